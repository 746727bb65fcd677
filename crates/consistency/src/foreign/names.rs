//! Assigns numbers to values that are names, and returns the names for reports. The numbers start at `i64::MIN`,
//! where no history has its own.

use std::collections::HashMap;

/// The quantity of numbers reserved for names.
const RESERVED: i64 = 1 << 32;

/// The names found so far.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Names {
    known: HashMap<String, i64>,
    /// The names by number, starting at `i64::MIN`.
    pub names: Vec<String>,
}

impl Names {
    /// Returns the number of a name.
    pub fn intern(&mut self, name: String) -> i64 {
        if let Some(number) = self.known.get(&name) {
            return *number;
        }
        let place = i64::try_from(self.names.len()).unwrap_or(i64::MAX);
        let number = i64::MIN.saturating_add(place);
        self.names.push(name.clone());
        self.known.insert(name, number);
        number
    }

    /// Returns the number itself, unless it lies in the range reserved for names.
    pub fn number(&mut self, number: i64) -> i64 {
        if number < i64::MIN + RESERVED { self.intern(number.to_string()) } else { number }
    }

    /// Returns the value of a word, which may be a number or a name.
    pub fn word(&mut self, word: &str) -> i64 {
        match word.parse() {
            Ok(number) => self.number(number),
            Err(_) => self.intern(word.to_string()),
        }
    }
}

/// Returns the name that a number stands for, or its digits if it stands for itself.
pub fn name_of(number: i64, names: &[String]) -> String {
    let place = usize::try_from(number.wrapping_sub(i64::MIN)).ok();
    place.and_then(|place| names.get(place)).map_or_else(|| number.to_string(), String::clone)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_restored_and_numbers_unchanged() {
        let mut names = Names::default();
        let all = ["x", "-7", "x", "-9223372036854775808", "é"].map(|word| names.word(word));
        assert_eq!(all, [i64::MIN, -7, i64::MIN, i64::MIN + 1, i64::MIN + 2]);
        let restored = [all[0], all[3], all[4] + 1, 7].map(|number| name_of(number, &names.names));
        assert_eq!(restored, ["x", "-9223372036854775808", "-9223372036854775805", "7"]);
    }
}
