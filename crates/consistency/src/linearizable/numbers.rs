//! Numbers values in order of appearance: 0 for the initial value of a register, 1 and up for the others.

use std::collections::HashMap;

use foldhash::fast::RandomState;

/// The numbers assigned so far.
#[derive(Debug)]
pub(super) struct Numbers {
    /// The numbers of small values, indexed by value. 0: not assigned yet.
    small: Vec<u32>,
    /// Values below this limit are in `small`, all others in `others`.
    small_limit: usize,
    others: HashMap<i64, u32, RandomState>,
    initial: Option<i64>,
    next: u32,
    /// Whether the register is unset at first.
    pub unset: bool,
}

impl Numbers {
    /// Numbers for a register with this initial value. `operations` is an estimate that sets the limit for small
    /// values.
    pub fn new(initial: Option<i64>, operations: usize) -> Numbers {
        Numbers {
            small: vec![],
            small_limit: 8 * operations,
            others: HashMap::default(),
            initial,
            next: 1,
            unset: initial.is_none(),
        }
    }

    /// The number of this value; assigns one if needed.
    pub fn number(&mut self, value: i64) -> u32 {
        if self.initial == Some(value) {
            return 0;
        }
        let number = match usize::try_from(value).ok().filter(|at| *at < self.small_limit) {
            Some(at) => {
                if at >= self.small.len() {
                    self.small.resize((at + 1).next_power_of_two(), 0);
                }
                &mut self.small[at]
            }
            None => self.others.entry(value).or_default(),
        };
        if *number == 0 {
            *number = self.next;
            self.next += 1;
        }
        *number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_get_unique_numbers() {
        let mut numbers = Numbers::new(None, 5);
        let values: Vec<i64> = (0..1000).map(|n| (n - 500) << 40).collect();
        let assigned: Vec<u32> = values.iter().map(|value| numbers.number(*value)).collect();
        assert_eq!(assigned, (1..=1000).collect::<Vec<_>>());
        assert_eq!(values.iter().map(|value| numbers.number(*value)).collect::<Vec<_>>(), assigned);
        let mut numbers = Numbers::new(Some(7), 1);
        assert_eq!([7, 8, 7, 9, -1, 8].map(|value| numbers.number(value)), [0, 1, 0, 2, 3, 1]);
    }
}
