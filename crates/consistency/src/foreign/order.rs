//! Checks that the events of a Jepsen history are sorted by `:index`, because the order of events determines real
//! time. Some hand-written histories use an index twice; their indexes are ignored.

use crate::foreign::error::Malformed;

/// The indexes so far.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Order {
    /// The first and last index of each run without gaps.
    runs: Vec<(i64, i64)>,
    has_duplicates: bool,
}

impl Order {
    /// Adds the index of the next event, if it has one.
    pub fn push(&mut self, index: Option<i64>) -> Result<(), Malformed> {
        if self.has_duplicates {
            return Ok(());
        }
        let Some(current) = index else { return Ok(()) };
        match self.runs.last_mut() {
            Some((_, last)) if current == last.saturating_add(1) => *last = current,
            Some((_, last)) if current <= *last => {
                let last = *last;
                self.has_duplicates =
                    self.runs.iter().any(|(from, to)| (*from..=*to).contains(&current));
                if !self.has_duplicates {
                    return Err(Malformed::UnsortedEvents { index: current, previous: last });
                }
            }
            _ => self.runs.push((current, current)),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_index_is_ignored_and_decreasing_index_is_rejected() {
        let all = |indexes: &[i64]| {
            let mut order = Order::default();
            indexes.iter().try_for_each(|index| order.push(Some(*index))).map_err(|e| e.to_string())
        };
        assert_eq!(all(&[0, 1, 2, 7, 9, 10]), Ok(()));
        assert_eq!(all(&[5, 6, 5, 6, 7, 1]), Ok(()));
        let why = "index 3 after 5: the events are not in their order";
        assert_eq!(all(&[1, 2, 4, 5, 3]), Err(why.into()));
    }
}
