//! Decides which of a subscriber's missing messages an announced gap explains.
//!
//! A gap lies between the messages that arrived before its announcement and those that arrived after it. A message that
//! is missing elsewhere was lost silently.

use std::time::Duration;

use foldhash::HashMap;

use super::publications::Publication;
use firedrill_record::history::Time;

/// How far the messages of different publishers may overtake each other just before a gap. They take different paths,
/// each with its own queue.
const OVERTAKING: Duration = Duration::from_secs(1);

const NEVER: Time = Time(u64::MAX);

/// Returns for each message of a channel whether it is missing within a gap. `arrivals`: when each arrived first.
pub fn explained(
    channel: &[Publication],
    arrivals: &[Option<Time>],
    gaps: &[(Time, &str)],
) -> Vec<bool> {
    // For each position: the first arrival of any message at or after it, and of one from the same publisher.
    let mut next_of_all = vec![NEVER; channel.len() + 1];
    let mut next = vec![NEVER; channel.len()];
    let mut by_publisher = HashMap::default();
    for (position, publication) in channel.iter().enumerate().rev() {
        let arrival = arrivals[position].unwrap_or(NEVER);
        let first = by_publisher.entry(publication.message.sender).or_insert(NEVER);
        *first = arrival.min(*first);
        (next[position], next_of_all[position]) = (*first, arrival.min(next_of_all[position + 1]));
    }
    by_publisher.clear();
    let is_in_gap = |(position, publication): (usize, &Publication)| {
        let previous = by_publisher.entry(publication.message.sender).or_insert(Time::ZERO);
        if let Some(arrival) = arrivals[position] {
            *previous = arrival.max(*previous);
            return false;
        }
        let settled = publication.acknowledged.unwrap_or(NEVER) + OVERTAKING;
        let much_later = channel.partition_point(|other| other.sent <= settled);
        let from = publication.sent.max(*previous);
        let to = next[position].min(next_of_all[much_later]);
        gaps.get(gaps.partition_point(|(at, _)| *at < from)).is_some_and(|(at, _)| *at <= to)
    };
    channel.iter().enumerate().map(is_in_gap).collect()
}
