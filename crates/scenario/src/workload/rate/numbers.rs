//! Reads the numbers of a CSV file, with their units.
//!
//! Invariant: a number with two readings, such as `1.200`, gets the one that the rest of the file shows, or none.

use std::sync::LazyLock;

use regex::Regex;

use super::pattern;
use schemars::JsonSchema;
use serde::Deserialize;

use super::captions::seconds_of;

/// The sign before the fraction of a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Decimal {
    /// 1,200.5
    Point,
    /// 1.200,5
    Comma,
}

pub const DECIMALS: [Decimal; 2] = [Decimal::Point, Decimal::Comma];

/// Things that a unit can count, directly after the letter of a factor.
const COUNTED: &str = "c|p|op|ops|req|requests|msg|evt|rd|wr|io|rec|rows";

static QUANTITY: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^'?\+?(-?[\d.,][\d.,\s'’]*(?:[eE][-+]?\d+)?)\s*(.*)$"));
static FACTOR: LazyLock<Regex> = LazyLock::new(|| {
    pattern(&format!(r"^(k|K|Mil|M)(?:$|\s+(.*)$|((?:{COUNTED})?/.*|rp[sm]|Hz)$)"))
});
static UNIT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"^(?:([\p{L}_ ]*|1)\s*(?:/|\b(?:per|pro) )\s*(\w+)|(?:r|c|o|q|t|e|m|req|msg)p([smh]))$",
    )
});

/// Whether a cell says that there is no value.
pub fn is_missing(cell: &str) -> bool {
    let words = [
        "",
        "nan",
        "null",
        "none",
        "nil",
        "undefined",
        "n/a",
        "na",
        "n.a.",
        "k.a.",
        "no data",
        "-",
        "--",
        "–",
        "—",
    ];
    // Errors of formulas begin with `#`.
    cell.starts_with('#') && cell.contains(char::is_alphabetic)
        || words.iter().any(|word| cell.eq_ignore_ascii_case(word))
}

/// The factor from a unit such as `msg/min` or `rpm` to operations per second.
fn per_second(unit: &str) -> Option<f64> {
    let unit = unit.trim().to_lowercase();
    let Some(parts) = UNIT.captures(&unit) else {
        return ["hz", "ops", "iops"].contains(&unit.as_str()).then_some(1.0);
    };
    let counted = parts.get(1).map_or("", |word| word.as_str().trim());
    let size = counted.trim_start_matches(['k', 'm', 'g']).trim_start_matches('i');
    let is_data = ["b", "bit", "bits", "byte", "bytes"].contains(&size);
    if is_data {
        return None;
    }
    let is_counted = |word: &str| COUNTED.split('|').any(|known| known == word);
    let factor = if counted.strip_prefix('m').is_some_and(is_counted) { 1e-3 } else { 1.0 };
    Some(factor / seconds_of(parts.get(2).or(parts.get(3))?.as_str())?)
}

impl Decimal {
    /// Parses a number whose groups of digits are in their places.
    pub fn parse(self, text: &str) -> Option<f64> {
        let (sign, separator) = if self == Decimal::Point { ('.', ',') } else { (',', '.') };
        let text: String =
            text.chars().filter(|c| !c.is_whitespace() && !['\'', '’'].contains(c)).collect();
        let (whole, fraction) = text.split_once(sign).unwrap_or((&text, ""));
        // India has groups of two digits before the last one.
        let groups: Vec<_> = whole.trim_start_matches('-').split(separator).collect();
        let is_grouped = match groups[..] {
            [first, ref middle @ .., last] => {
                (1..=3).contains(&first.len())
                    && !first.starts_with('0')
                    && middle.iter().all(|group| (2..=3).contains(&group.len()))
                    && last.len() == 3
                    && last.bytes().all(|byte| byte.is_ascii_digit())
            }
            _ => true,
        };
        let plain = text.replace(separator, "").replace(sign, ".");
        plain.parse().ok().filter(|number: &f64| {
            number.is_finite() && is_grouped && !fraction.contains(separator)
        })
    }

    /// Parses a rate such as `1.2K req/s`. `unit`: the factor of one without a unit.
    pub fn rate(self, cell: &str, unit: f64) -> Option<f64> {
        let (digits, rest) = split(cell)?;
        let (size, rest) = match FACTOR.captures(rest) {
            Some(parts) => {
                let size = if parts[1].starts_with('M') { 1e6 } else { 1e3 };
                (size, parts.get(2).or(parts.get(3)).map_or("", |rest| rest.as_str()))
            }
            None => (1.0, rest),
        };
        Some(self.parse(digits)? * size * if rest.is_empty() { unit } else { per_second(rest)? })
    }
}

/// Splits a cell into its number and the rest.
pub fn split(cell: &str) -> Option<(&str, &str)> {
    if cell.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return (!cell.is_empty()).then_some((cell, ""));
    }
    let parts = QUANTITY.captures(cell)?;
    Some((parts.get(1)?.as_str().trim(), parts.get(2)?.as_str()))
}

/// The sign of the first of these cells that has only one reading.
pub fn only_reading<'a>(mut cells: impl Iterator<Item = &'a str>) -> Option<Decimal> {
    cells.find_map(|cell| match DECIMALS.map(|decimal| decimal.rate(cell, 1.0)) {
        [Some(_), None] => Some(Decimal::Point),
        [None, Some(_)] => Some(Decimal::Comma),
        _ => None,
    })
}

/// Whether a cell has a different value with each sign, as `1.200` has.
fn is_ambiguous(cell: &str) -> bool {
    matches!(DECIMALS.map(|decimal| decimal.rate(cell, 1.0)), [Some(a), Some(b)] if a != b)
}

/// The number of a cell without its unit. Empty if it has none.
fn digits_of(cell: &str) -> &str {
    split(cell).map_or("", |(digits, _)| digits)
}

/// Chooses the sign for a column. `shown`: by a number in another column. `usual`: for the file's delimiter and dates.
/// `Err`: the position of a cell with two readings.
pub fn choose(
    cells: &[&str],
    shown: impl FnOnce() -> Option<Decimal>,
    usual: Option<Decimal>,
) -> Result<Decimal, usize> {
    let in_column = only_reading(cells.iter().copied());
    let Some(position) = cells.iter().copied().position(is_ambiguous) else {
        return Ok(in_column.unwrap_or(Decimal::Point));
    };
    if let Some(decimal) = in_column.or_else(shown) {
        return Ok(decimal);
    }

    // The signs with which the ambiguous cell has a fraction (1.2), or groups of digits (1200).
    let (as_fraction, as_groups) = if digits_of(cells[position]).contains('.') {
        (Decimal::Point, Decimal::Comma)
    } else {
        (Decimal::Comma, Decimal::Point)
    };
    let largest_integer = cells.iter().filter_map(|cell| digits_of(cell).parse::<u64>().ok()).max();
    let has_zeros = cells.iter().any(|cell| is_ambiguous(cell) && digits_of(cell).ends_with('0'));
    let by_neighbours = match largest_integer {
        None | Some(0) => None,
        // A program that writes `1200` does not group digits.
        Some(1000..) => return Ok(as_fraction),
        // A program that writes `800` writes `1.2`, and not `1.200`.
        Some(_) if has_zeros => return Ok(as_groups),
        Some(100..) => Some(as_groups),
        Some(_) => Some(as_fraction),
    };

    // The size of the neighbours is only a hint: it can rule out the usual sign, but cannot replace it.
    let Some(usual) = usual else { return Err(position) };
    if by_neighbours.is_some_and(|hint| hint != usual) {
        return Err(position);
    }
    Ok(usual)
}
