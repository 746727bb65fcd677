//! The texts of a run's messages: `fd3a9c41e07bm2-17-4` is message 4 of publisher 17 to channel 2.
//!
//! The start is random, so that messages of users and of other runs are ignored.

use firedrill_record::history::deliveries::DAMAGED;
use firedrill_record::history::{Key, Message};

/// Writes and recognizes the texts of one run.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub struct Texts {
    prefix: String,
}

impl Texts {
    /// Returns the texts of a new run.
    pub fn random() -> Texts {
        Texts { prefix: format!("fd{:010x}m", rand::random::<u64>() >> 24) }
    }

    /// The name of the run: letters and digits.
    #[cfg(any(feature = "http", feature = "mqtt", feature = "nats"))]
    pub fn run(&self) -> &str {
        self.prefix.trim_end_matches('m')
    }

    /// Whether a text has the name of any run, as all values and messages do.
    #[cfg(feature = "http")]
    pub fn has_run_name(text: &str) -> bool {
        text.as_bytes().windows(13).any(|part| {
            let [b'f', b'd', digits @ .., b'v' | b'm' | b' '] = part else { return false };
            digits.iter().all(u8::is_ascii_hexdigit)
        })
    }

    /// Replaces `{run}` and `{key}` in the name of a channel.
    #[cfg(any(feature = "mqtt", feature = "nats"))]
    pub fn channel(&self, pattern: &str, key: Key) -> String {
        pattern.replace("{run}", self.run()).replace("{key}", &key.to_string())
    }

    /// The text of a message.
    pub fn text(&self, key: Key, Message { sender, sequence }: Message) -> String {
        format!("{}{key}-{sender}-{sequence}", self.prefix)
    }

    /// The text of the message that the current operation publishes.
    pub fn publish(&self, key: Key, message: Message) -> String {
        firedrill_core::exchange::note_value(self.text(key, message))
    }

    /// Whether a text that has a message consists of nothing else.
    pub fn is_plain(&self, text: &str) -> bool {
        let rest = text.strip_prefix(self.prefix.as_str());
        rest.is_some_and(|rest| rest.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-'))
    }

    /// Finds the run's messages in a text, in order.
    pub fn find<'a>(&'a self, text: &'a str) -> impl Iterator<Item = (Key, Message)> + 'a {
        let parse = |rest: &str| {
            let end = rest.find(|c: char| !c.is_ascii_digit() && c != '-').unwrap_or(rest.len());
            let mut numbers = rest[..end].split('-').map(|number| number.parse().ok());
            let key = numbers.next()??;
            Some((key, Message { sender: numbers.next()??, sequence: numbers.next()?? }))
        };
        text.split(self.prefix.as_str()).skip(1).map(move |rest| parse(rest).unwrap_or(DAMAGED))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_of_the_run_are_found() {
        let texts = Texts::random();
        let message = Message { sender: 17, sequence: 4 };
        let [own, other] = [&texts, &Texts::random()].map(|texts| texts.text(2, message));
        let cut = own.trim_end_matches("-4");
        let found: Vec<_> =
            texts.find(&format!(r#"["{own}","{other}","{cut}"] é {own}"#)).collect();
        assert_eq!(found, [(2, message), DAMAGED, (2, message)]);
    }
}
