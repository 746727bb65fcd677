//! Reads a rate from a CSV file, as Prometheus, Grafana and spreadsheets save it.

use std::time::Duration;

use jiff::civil::{DateTime, Time};
use schemars::JsonSchema;
use serde::Deserialize;

use super::RatePlan;
use crate::error::RateError;
use crate::fault::At;
use firedrill_record::quantity::Rate;

const ROWS_MAX: usize = 100_000;
/// A load needs some operations at all times, to show whether the system works.
const RATE_MIN: f64 = 0.1;
/// The formats of dates, in the order in which they are tried.
const DATES: [&str; 8] = [
    "%Y-%m-%d", "%Y/%m/%d", "%d.%m.%y", "%d.%m.%Y", "%m/%d/%y", "%d/%m/%y", "%m/%d/%Y", "%d/%m/%Y",
];
const TIMES: [&str; 4] = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S %p", "%I:%M %p"];

/// A rate over time, from a CSV file whose first column has times.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RateFile {
    /// Its path, relative to the scenario.
    pub file: At<String>,
    /// How many times faster it is replayed. Default: 1.
    #[serde(default = "one")]
    speed: f64,
    /// The factor of its rates, which are operations per second. Default: 1.
    #[serde(default = "one")]
    scale: f64,
    /// The heading of the column with the rates. Default: the only one after the times.
    column: Option<String>,
}

fn one() -> f64 {
    1.0
}

/// Parses `1234.5`, `1,234.5` and `1.2K req/s`. With `has_decimal_comma`, the point and the comma change roles.
fn number(text: &str, has_decimal_comma: bool) -> Option<f64> {
    let text: String =
        text.chars().filter(|c| !c.is_whitespace() && !['\'', '’'].contains(c)).collect();
    let text = if has_decimal_comma {
        text.replace('.', "").replace(',', ".")
    } else {
        text.replace(',', "")
    };
    if let Ok(number) = text.parse::<f64>() {
        return Some(number).filter(|number| number.is_finite());
    }
    let (digits, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let (size, unit) = match unit.split_at_checked(1) {
        Some(("k" | "K", rest)) => (1e3, rest),
        _ => (1.0, unit.strip_prefix("Mil").or(unit.strip_prefix('M')).map_or(unit, |_| "M")),
    };
    let per_second = match unit {
        "" => 1.0,
        "M" => 1e6,
        _ => format!("1 {}", unit.replace("ops/", "op/")).parse::<Rate>().ok()?.per_second(),
    };
    Some(digits.parse::<f64>().ok()? * size * per_second)
}

/// Whether a comma in these numbers is the decimal sign.
fn has_decimal_comma(cells: &[&str], delimiter: u8) -> bool {
    let digits_after = |cell: &str, sign| {
        Some(cell.rsplit_once(sign)?.1.chars().take_while(char::is_ascii_digit).count())
    };
    let is_decimal = |sign, other| {
        cells.iter().any(|cell| {
            digits_after(cell, sign).is_some_and(|n| {
                n != 3 || cell.rfind(other).is_some_and(|at| Some(at) < cell.rfind(sign))
            })
        })
    };
    is_decimal(',', '.')
        || delimiter == b';' && !is_decimal('.', ',') && cells.iter().any(|cell| cell.contains(','))
}

/// Returns the times in seconds, by the first format in which they are all valid and in order. `Err`: the first cell
/// that no format reaches.
fn seconds(cells: &[&str], delimiter: u8) -> Result<Vec<f64>, usize> {
    let has_comma = has_decimal_comma(cells, delimiter);
    // Exports have seconds or milliseconds since 1970.
    let plain = |cell: &str| {
        let value = number(cell, has_comma)
            .filter(|_| cell.matches('.').count() < 2 && !cell.contains(':'))?;
        // A spreadsheet has cut off the digits of a time such as 1.76726E+12.
        if cell.split_once("E+").is_some_and(|(digits, _)| digits.len() < 10) {
            return None;
        }
        Some(if value > 1e11 { value / 1e3 } else { value })
    };
    let exact =
        |cell: &str| Some(cell.parse::<jiff::Timestamp>().ok()?.as_duration().as_secs_f64());
    let of_day = |cell: &str| {
        Some(
            TIMES
                .iter()
                .find_map(|format| Time::strptime(format, cell).ok())?
                .duration_since(Time::MIN)
                .as_secs_f64(),
        )
    };
    let dated = |format: &str, cell: &str| {
        let (date, time) = cell.split_once([' ', 'T']).unwrap_or((cell, "0:00"));
        let day = jiff::civil::Date::strptime(format, date.trim_end_matches(',')).ok()?;
        Some(
            DateTime::from(day).duration_since(DateTime::default()).as_secs_f64()
                + of_day(time.trim())?,
        )
    };
    let in_order = |parse: &dyn Fn(&str) -> Option<f64>| {
        let mut all: Vec<f64> = vec![];
        for cell in cells {
            match parse(cell).filter(|time| all.last().is_none_or(|last| last <= time)) {
                Some(time) => all.push(time),
                None => break,
            }
        }
        all
    };
    let all = [in_order(&plain), in_order(&exact), in_order(&of_day)].into_iter();
    let all = Vec::from_iter(all.chain(DATES.map(|format| in_order(&|cell| dated(format, cell)))));
    // If day and month can be swapped, the shorter curve is the right one.
    let length = |times: &&Vec<f64>| {
        times.last().zip(times.first()).map(|(last, first)| (last - first) as u64)
    };
    let complete = all.iter().filter(|times| times.len() == cells.len()).min_by_key(length);
    complete.cloned().ok_or_else(|| all.iter().map(Vec::len).max().unwrap_or_default())
}

impl RateFile {
    /// Parses the text of the file. Rows without a rate are left out.
    pub fn parse(&self, text: &str) -> Result<RatePlan, RateError> {
        if !(self.speed > 0.0 && self.scale > 0.0) {
            return Err(RateError::NotPositive);
        }
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let last = text
            .lines()
            .rfind(|line| line.contains(|c: char| c.is_ascii_digit()))
            .unwrap_or_default();
        let delimiter =
            [b'\t', b';'].into_iter().find(|sign| last.as_bytes().contains(sign)).unwrap_or(b',');
        let mut reader = csv::ReaderBuilder::new();
        let reader = reader
            .delimiter(delimiter)
            .has_headers(false)
            .flexible(true)
            .trim(csv::Trim::All)
            .from_reader(text.as_bytes());
        let is_data = |row: &csv::StringRecord| {
            row.iter().any(|cell| !cell.is_empty()) && !row[0].starts_with("sep=")
        };
        let mut rows: Vec<_> =
            reader.into_records().flatten().filter(is_data).take(ROWS_MAX + 2).collect();
        let headings = rows
            .first()
            .is_some_and(|row| !row[0].starts_with(|c: char| c.is_ascii_digit()))
            .then(|| rows.remove(0));
        let names = Vec::from_iter(
            headings.iter().flatten().skip(1).filter(|name| !name.is_empty()).map(String::from),
        );
        let has_more = rows.iter().any(|row| row.iter().skip(2).any(|cell| !cell.is_empty()));
        let column = match &self.column {
            _ if rows.len() > ROWS_MAX => return Err(RateError::TooManyRows(ROWS_MAX)),
            Some(name) => headings
                .iter()
                .flatten()
                .position(|heading| heading == name)
                .ok_or(RateError::Column(names))?,
            None if has_more => return Err(RateError::Column(names)),
            None => 1,
        };
        rows.retain(|row| {
            row.get(column).is_some_and(|cell| !["", "NaN", "null", "undefined"].contains(&cell))
        });
        let cells = |column| Vec::from_iter(rows.iter().map(|row| &row[column]));
        let place = |row: usize, column| {
            (rows[row].position().map_or(0, csv::Position::line), String::from(&rows[row][column]))
        };
        let times = seconds(&cells(0), delimiter)
            .map_err(|row| place(row, 0))
            .map_err(|(line, text)| RateError::Time { line, text })?;
        let has_comma = has_decimal_comma(&cells(column), delimiter);
        let corners =
            cells(column).into_iter().zip(&times).enumerate().map(|(row, (cell, time))| {
                let rate = number(cell, has_comma)
                    .filter(|rate| *rate >= 0.0)
                    .and_then(|rate| Rate::per_second_of((rate * self.scale).max(RATE_MIN)));
                let rate = rate
                    .ok_or_else(|| place(row, column))
                    .map_err(|(line, text)| RateError::Value { line, text })?;
                Ok((
                    Duration::try_from_secs_f64((time - times[0]) / self.speed)
                        .unwrap_or(Duration::MAX),
                    rate,
                ))
            });
        RatePlan::new(corners.collect::<Result<_, _>>()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str, column: Option<&str>) -> Result<Vec<(u64, f64)>, String> {
        let file = RateFile {
            file: At::without_place(String::new()),
            speed: 60.0,
            scale: 1.0,
            column: column.map(String::from),
        };
        Ok(file
            .parse(text)
            .map_err(|error| error.to_string())?
            .corners()
            .map(|(at, rate)| (at.as_secs(), rate))
            .collect())
    }

    #[test]
    fn exports_and_spreadsheets_give_the_same_curve() {
        for text in [
            "1756684800,12.5\n1756688400,1500\n",
            "\"Time\",\"rate\"\r\n1756684800000,12.5\r\n1756686600000,\r\n1756688400000,1.5e3\r\n,\r\n",
            "sep=,\n\"Time\",\"rate\"\n2025-09-01 00:00:00,12.5 req/s\n2025-09-01 01:00:00,1.5K req/s",
            "time\trate\r2025-09-01T00:00:00Z\t12.5\r2025-09-01T03:00:00+02:00\t1500\r",
            "Zeit;Rate\n01.09.2025 00:00;12,5\n01.09.2025 01:00;1.500\n",
            "Time,rate,\n9/1/2025 11:30 PM,12.5,\n9/2/2025 12:30 AM,\"1,500\",\n",
            "Time,rate\n01/09/25 23:30,12.5\n02/09/25 00:30,1500\n",
            "0:00, 12.5\n1:00, 1 500\n",
        ] {
            assert_eq!(parse(text, None), Ok(vec![(0, 12.5), (60, 1_500.0)]), "{text}");
        }
        assert_eq!(parse("t,a,b\n0,1,0\n60,2,4\n", Some("b")), Ok(vec![(0, 0.1), (1, 4.0)]));
    }

    #[test]
    fn errors_name_their_line() {
        for (text, expected) in [
            ("t,a,b\n0,1,2\n", "`column`"),
            ("t,a\n60,1\n0,2\n", "line 3: expected a time"),
            ("t,a\n0,1\n60,5 ms\n", "line 3: expected a rate"),
            ("t,a\n1.76726E+12,1\n1.76727E+12,2\n", "line 2: expected a time"),
            ("0,-1\n", "line 1: expected a rate"),
            ("t,a\n", "at least one"),
            ("0,1\n9000000,1\n", "24 h"),
        ] {
            assert!(parse(text, None).unwrap_err().contains(expected), "{text}");
        }
    }
}
