//! One machine's part of a suite or a search.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

const COUNT_MAX: u32 = 1000;

/// Every `count`th item of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// From 1 to `count`.
    pub index: u32,
    /// The number of shards.
    pub count: u32,
}

impl Shard {
    /// Whether it has the item at this position, counted from 0.
    pub fn contains(self, position: usize) -> bool {
        position % self.count as usize + 1 == self.index as usize
    }
}

impl Default for Shard {
    fn default() -> Shard {
        Shard { index: 1, count: 1 }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

impl FromStr for Shard {
    type Err = &'static str;

    /// `0/N` is the same as `N/N`, so that shards can be counted from 0 or from 1.
    fn from_str(text: &str) -> Result<Shard, &'static str> {
        let (index, count) = text.split_once('/').unwrap_or_default();
        match (index.trim().parse(), count.trim().parse()) {
            (Ok(index), Ok(count @ 1..=COUNT_MAX)) if index <= count => {
                Ok(Shard { index: if index == 0 { count } else { index }, count })
            }
            _ => Err("expected I/N, such as 2/4, with N from 1 to 1000, and I at most N"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_position_is_in_one_shard() {
        let positions = |text: &str| -> Vec<usize> {
            let shard: Shard = text.parse().unwrap();
            (0..7).filter(|position| shard.contains(*position)).collect()
        };
        assert_eq!(["1/3", "2/3", "3/3"].map(positions), [vec![0, 3, 6], vec![1, 4], vec![2, 5]]);
        assert_eq!(positions("0/3"), positions("3/3"));
        for invalid in ["4/3", "1/0", "1", "a/b", "1/1001"] {
            assert!(invalid.parse::<Shard>().is_err(), "{invalid}");
        }
    }
}
