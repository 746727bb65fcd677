//! Which user a connection logs in as.

use firedrill_record::history::Key;

/// The users of a drill, numbered from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Users {
    /// The number of all users.
    pub count: u32,
    /// With direct messages, the first users are the recipients, and the others send. `None`: all users are alike.
    pub recipients: Option<Recipients>,
}

/// The users who get direct messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recipients {
    /// Their number. Each is one key.
    pub count: u32,
    /// The number of devices of each.
    pub devices: u32,
}

impl Users {
    /// The user of the worker or the publisher with this number.
    pub fn of_publisher(self, number: u32) -> u32 {
        let first = self.recipients.map_or(0, |recipients| recipients.count);
        first + number % self.count.saturating_sub(first).max(1)
    }

    /// The user of the subscriber with this number and this channel.
    pub fn of_subscriber(self, number: u32, key: Key) -> u32 {
        if self.recipients.is_some() { key } else { number % self.count.max(1) }
    }

    /// The user who reads the stored messages of a channel at the end.
    pub fn of_history(self, key: Key) -> u32 {
        self.of_subscriber(0, key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn senders_of_direct_messages_are_no_recipients() {
        let users = Users { count: 5, recipients: Some(Recipients { count: 3, devices: 2 }) };
        assert_eq!([0, 1, 2].map(|number| users.of_publisher(number)), [3, 4, 3]);
        assert_eq!([users.of_subscriber(5, 2), users.of_history(2)], [2, 2]);
        let users = Users { count: 4, recipients: None };
        assert_eq!(
            [users.of_publisher(5), users.of_subscriber(5, 2), users.of_history(2)],
            [1, 1, 0]
        );
    }
}
