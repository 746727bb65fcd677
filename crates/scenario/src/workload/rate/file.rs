//! Reads a rate from a CSV file, as Prometheus, Grafana and spreadsheets save it.

use std::io::Read;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use super::captions;
use super::numbers::{self, DECIMALS, Decimal};
use super::table::{self, Cell, Columns, Table};
use super::times::{self, DateOrder, Flaw, TimeUnit, Written};
use crate::error::RateError;
use crate::error::place::At;
use firedrill_text::quantity::{Rate, Span};

/// A load needs some operations at all times, to show whether the system works.
pub(super) const RATE_MIN: f64 = 0.1;

/// A rate over time, from a CSV file.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RateFile {
    /// The path of a CSV file, relative to the scenario, with at most 100,000 rows and 200 MiB.
    pub file: At<String>,
    /// How many times faster it is replayed. The rates stay the same. Default: 1.
    #[serde(default = "one")]
    speed: f64,
    /// The factor of its rates, which are operations per second. Default: 1.
    #[serde(default = "one")]
    scale: f64,
    /// The heading of the column with the rates. Default: the only one with numbers, apart from the times.
    column: Option<String>,
    /// The time in which a value without a unit counts operations. Default: as its heading says, or else 1s.
    per: Option<Span>,
    /// The sign before the fraction of a number: `point` or `comma`. Default: as the file shows.
    decimal: Option<Decimal>,
    /// `day-first` or `month-first`. Default: as the file shows.
    date_order: Option<DateOrder>,
    /// What times count if they are numbers: `milliseconds`, `seconds`, `minutes`, `hours` or `days`. Default: as the
    /// file shows, and otherwise seconds.
    time_unit: Option<TimeUnit>,
}

fn one() -> f64 {
    1.0
}

impl RateFile {
    /// Reads the times of the file from its start, and their rates.
    pub(super) fn corners(&self, file: impl Read) -> Result<Vec<(Duration, Rate)>, RateError> {
        if !(self.speed > 0.0 && self.scale > 0.0) {
            return Err(RateError::NotPositive);
        }
        let text = table::decode(file)?;
        let mut results =
            table::delimiters(&text).into_iter().map(|delimiter| self.parse(&text, delimiter));
        match results.next().unwrap_or(Err(RateError::NoRows)) {
            // Another delimiter would only cut the numbers of a table in two.
            Err(RateError::NoRows) => results.next().unwrap_or(Err(RateError::NoRows)),
            result => result,
        }
    }

    /// Chooses the decimal sign of a column.
    fn decimal(
        &self,
        table: &Table,
        cells: &[&Cell],
        usual: Option<Decimal>,
    ) -> Result<Decimal, RateError> {
        let texts: Vec<_> = cells.iter().map(|cell| cell.text.as_str()).collect();
        let choose = || numbers::choose(&texts, || numbers::only_reading(table.values()), usual);
        self.decimal.map_or_else(choose, Ok).map_err(|at| {
            let Cell { line, text } = cells[at].clone();
            let digits = numbers::split(&text).map_or("", |(digits, _)| digits);
            let readings =
                DECIMALS.map(|decimal| decimal.parse(digits).unwrap_or_default().to_string());
            RateError::TwoReadings {
                line,
                text,
                readings,
                fields: ["decimal: point", "decimal: comma"],
            }
        })
    }

    /// The time of each row in seconds. `usual`: see [`usual_decimal`].
    fn seconds(
        &self,
        table: &Table,
        columns: &Columns,
        usual: Option<Decimal>,
    ) -> Result<Vec<f64>, RateError> {
        let cells = &columns.times;
        let begins_with_number = cells
            .first()
            .is_some_and(|cell| DECIMALS.iter().any(|decimal| decimal.parse(&cell.text).is_some()));
        let has_packed_times = self.time_unit.is_none()
            && times::are_packed(cells.iter().map(|cell| cell.text.as_str()));
        let times = if begins_with_number && !has_packed_times {
            let decimal = self.decimal(table, &cells.iter().collect::<Vec<_>>(), usual)?;
            self.seconds_of_numbers(columns, decimal)
        } else {
            self.seconds_of_written(columns)
        };
        times.map_err(|flaw| time_error(flaw, cells))
    }

    /// Reads times that are plain numbers.
    fn seconds_of_numbers(&self, columns: &Columns, decimal: Decimal) -> Result<Vec<f64>, Flaw> {
        let mut numbers = vec![];
        for (at, cell) in columns.times.iter().enumerate() {
            // A spreadsheet has cut off the digits of a time such as 1.76726E+12.
            if cell.text.split_once("E+").is_some_and(|(digits, _)| digits.len() < 10) {
                return Err(Flaw::Invalid(at));
            }
            numbers.push(decimal.parse(&cell.text).ok_or(Flaw::Invalid(at))?);
        }
        let unit = match self.time_unit {
            Some(unit) => Some(unit.seconds()),
            None => columns.time_captions.iter().rev().find_map(|text| captions::time_unit(text)),
        };
        times::of_numbers(numbers, unit)
    }

    /// Reads times that are dates, times of day, or both.
    fn seconds_of_written(&self, columns: &Columns) -> Result<Vec<f64>, Flaw> {
        let has_no_hours = columns.time_captions.iter().any(|text| {
            let text = text.to_lowercase();
            text.contains("mm:ss") && !text.contains("h:mm")
        });
        let mut all = vec![];
        for (at, cell) in columns.times.iter().enumerate() {
            let text = times::unpack(&cell.text, has_no_hours);
            all.push(Written::parse(&text).ok_or(Flaw::Invalid(at))?);
        }
        times::of_written(&all, self.date_order)
    }

    /// The seconds in which a value counts operations. `None`: neither `per` nor a caption names them.
    fn period(
        &self,
        columns: &Columns,
        times: &[f64],
        decimal: Decimal,
    ) -> Result<Option<f64>, RateError> {
        if let Some(per) = self.per {
            return Ok(Some(per.0.as_secs_f64()));
        }
        let of_rates = columns.rate_captions.iter().rev().find_map(|text| captions::period(text));
        if of_rates.is_some() {
            return Ok(of_rates);
        }
        // Counts that are one second apart are rates already.
        let is_count = columns.rate_captions.iter().any(|text| captions::is_count(text))
            && columns.rates.iter().all(|cell| decimal.parse(&cell.text).is_some())
            && !times.windows(2).any(|pair| (pair[1] - pair[0]).abs() == 1.0);
        if !is_count {
            return Ok(None);
        }
        let of_times = columns.time_captions.last().and_then(|text| captions::period(text));
        of_times.map(Some).ok_or(RateError::Period)
    }

    /// The scaled rate of a cell. `unit`: the operations per second that a plain 1 means.
    fn rate(&self, cell: &Cell, decimal: Decimal, unit: f64) -> Result<Rate, RateError> {
        if let Some(value) = decimal.rate(&cell.text, unit)
            && value >= 0.0
            && let Some(rate) = Rate::per_second_of((value * self.scale).max(RATE_MIN))
        {
            return Ok(rate);
        }
        Err(RateError::Value { line: cell.line, text: cell.text.clone() })
    }

    /// Reads the text as a table with this delimiter. Returns the same as [`RateFile::corners`].
    fn parse(&self, text: &str, delimiter: u8) -> Result<Vec<(Duration, Rate)>, RateError> {
        let table = Table::parse(text, delimiter)?;
        let columns = table.columns(self.column.as_deref())?;
        let usual = usual_decimal(&columns, delimiter);
        let times = self.seconds(&table, &columns, usual)?;
        let decimal = self.decimal(&table, &columns.rates, usual)?;
        let period = self.period(&columns, &times, decimal)?;
        let has_thousands = columns.rate_captions.iter().any(|text| captions::has_thousands(text));
        let factor = if has_thousands { 1e3 } else { 1.0 };
        let unit = factor / period.unwrap_or(1.0);

        let start = times.iter().copied().fold(f64::INFINITY, f64::min);
        let mut corners = vec![];
        for (cell, time) in columns.rates.iter().zip(&times) {
            let at = Duration::try_from_secs_f64((time - start) / self.speed);
            corners.push((at.unwrap_or(Duration::MAX), self.rate(cell, decimal, unit)?));
        }
        let is_newest_first = times.first() > times.last();
        if is_newest_first {
            corners.reverse();
        }

        // A counter of Prometheus only grows, unless a function such as `rate(...)` is applied to it.
        let names_counter =
            columns.rate_captions.iter().any(|text| text.contains("_total") && !text.contains('('));
        if period.is_none()
            && names_counter
            && corners.is_sorted_by_key(|(_, rate)| rate.per_second())
        {
            return Err(RateError::Counter);
        }
        Ok(corners)
    }
}

/// The decimal sign that files with this delimiter and such dates usually have.
fn usual_decimal(columns: &Columns, delimiter: u8) -> Option<Decimal> {
    // Countries that write dates with points mostly write fractions with commas.
    let first = columns.times.first().and_then(|cell| cell.text.split(' ').next());
    let has_dotted_dates = first.is_some_and(|date| date.matches('.').count() == 2);
    let has_comma = columns.rates.iter().any(|cell| cell.text.contains(','));
    match delimiter {
        b';' if has_comma || has_dotted_dates => Some(Decimal::Comma),
        b',' if !has_dotted_dates => Some(Decimal::Point),
        b'\t' | b'|' if !has_comma && !has_dotted_dates => Some(Decimal::Point),
        _ => None,
    }
}

/// The error for a flaw in one of these times.
fn time_error(flaw: Flaw, cells: &[Cell]) -> RateError {
    let (Flaw::Invalid(at) | Flaw::DayOrMonth(at, _) | Flaw::SecondsOrDays(at)) = flaw;
    let Cell { line, text } = cells[at].clone();
    match flaw {
        Flaw::Invalid(_) => RateError::Time { line, text },
        Flaw::DayOrMonth(_, dates) => RateError::TwoReadings {
            line,
            text,
            readings: dates.map(|date| date.strftime("%-d %B").to_string()),
            fields: ["date_order: day-first", "date_order: month-first"],
        },
        Flaw::SecondsOrDays(_) => RateError::TwoReadings {
            line,
            text,
            readings: ["a number of seconds".into(), "the date of a spreadsheet".into()],
            fields: ["time_unit: seconds", "time_unit: days"],
        },
    }
}
