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
use firedrill_record::quantity::{Rate, Span};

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

    fn seconds(
        &self,
        table: &Table,
        columns: &Columns,
        usual: Option<Decimal>,
    ) -> Result<Vec<f64>, RateError> {
        let cells = &columns.times;
        let is_number =
            |cell: &Cell| DECIMALS.iter().any(|decimal| decimal.parse(&cell.text).is_some());
        let has_packed_times = self.time_unit.is_none()
            && times::are_packed(cells.iter().map(|cell| cell.text.as_str()));
        let has_no_hours = columns.captions[0].iter().any(|text| {
            let text = text.to_lowercase();
            text.contains("mm:ss") && !text.contains("h:mm")
        });
        let times = if cells.first().is_some_and(is_number) && !has_packed_times {
            let decimal = self.decimal(table, &cells.iter().collect::<Vec<_>>(), usual)?;
            // A spreadsheet has cut off the digits of a time such as 1.76726E+12.
            let is_cut =
                |text: &str| text.split_once("E+").is_some_and(|(digits, _)| digits.len() < 10);
            let parse = |(at, cell): (usize, &Cell)| {
                if is_cut(&cell.text) {
                    return Err(Flaw::Invalid(at));
                }
                decimal.parse(&cell.text).ok_or(Flaw::Invalid(at))
            };
            let unit = self.time_unit.map(TimeUnit::seconds).or_else(|| {
                columns.captions[0].iter().rev().find_map(|text| captions::time_unit(text))
            });
            cells
                .iter()
                .enumerate()
                .map(parse)
                .collect::<Result<_, _>>()
                .and_then(|all| times::of_numbers(all, unit))
        } else {
            let parse = |(at, cell): (usize, &Cell)| {
                Written::parse(&times::unpack(&cell.text, has_no_hours)).ok_or(Flaw::Invalid(at))
            };
            let all: Result<Vec<_>, _> = cells.iter().enumerate().map(parse).collect();
            all.and_then(|all| times::of_written(&all, self.date_order))
        };
        times.map_err(|flaw| {
            let (Flaw::Invalid(at) | Flaw::DayOrMonth(at, _) | Flaw::SecondsOrDays(at)) = flaw;
            let Cell { line, text } = cells[at].clone();
            let (readings, fields) = match flaw {
                Flaw::Invalid(_) => return RateError::Time { line, text },
                Flaw::DayOrMonth(_, dates) => (
                    dates.map(|date| date.strftime("%-d %B").to_string()),
                    ["date_order: day-first", "date_order: month-first"],
                ),
                Flaw::SecondsOrDays(_) => (
                    ["a number of seconds".into(), "the date of a spreadsheet".into()],
                    ["time_unit: seconds", "time_unit: days"],
                ),
            };
            RateError::TwoReadings { line, text, readings, fields }
        })
    }

    fn parse(&self, text: &str, delimiter: u8) -> Result<Vec<(Duration, Rate)>, RateError> {
        let table = Table::parse(text, delimiter)?;
        let columns = table.columns(self.column.as_deref())?;
        // Countries that write dates with points mostly write fractions with commas.
        let first = columns.times.first().and_then(|cell| cell.text.split(' ').next());
        let has_dotted_dates = first.is_some_and(|date| date.matches('.').count() == 2);
        let has_comma = columns.rates.iter().any(|cell| cell.text.contains(','));
        let usual = match delimiter {
            b';' if has_comma || has_dotted_dates => Some(Decimal::Comma),
            b',' if !has_dotted_dates => Some(Decimal::Point),
            b'\t' | b'|' if !has_comma && !has_dotted_dates => Some(Decimal::Point),
            _ => None,
        };
        let times = self.seconds(&table, &columns, usual)?;
        let decimal = self.decimal(&table, &columns.rates, usual)?;
        let above = || columns.captions[1].iter().rev();
        let period = self.per.map(|per| per.0.as_secs_f64());
        let period = period.or_else(|| above().find_map(|text| captions::period(text)));
        let is_count = above().any(|text| captions::is_count(text))
            && columns.rates.iter().all(|cell| decimal.parse(&cell.text).is_some())
            && !times.windows(2).any(|pair| (pair[1] - pair[0]).abs() == 1.0);
        let of_times = || columns.captions[0].last().and_then(|text| captions::period(text));
        let period = match period {
            None if is_count => Some(of_times().ok_or(RateError::Period)?),
            known => known,
        };
        let unit = if above().any(|text| captions::has_thousands(text)) { 1e3 } else { 1.0 }
            / period.unwrap_or(1.0);
        let start = times.iter().copied().fold(f64::INFINITY, f64::min);
        let corner = |(cell, time): (&&Cell, &f64)| {
            let rate = decimal.rate(&cell.text, unit).filter(|rate| *rate >= 0.0);
            let rate = rate.and_then(|rate| Rate::per_second_of((rate * self.scale).max(RATE_MIN)));
            let rate =
                rate.ok_or_else(|| RateError::Value { line: cell.line, text: cell.text.clone() })?;
            Ok((
                Duration::try_from_secs_f64((time - start) / self.speed).unwrap_or(Duration::MAX),
                rate,
            ))
        };
        let mut corners =
            columns.rates.iter().zip(&times).map(corner).collect::<Result<Vec<_>, _>>()?;
        if times.first() > times.last() {
            corners.reverse();
        }
        let is_counter = above().any(|text| text.contains("_total") && !text.contains('('));
        if period.is_none() && is_counter && corners.is_sorted_by_key(|(_, rate)| rate.per_second())
        {
            Err(RateError::Counter)
        } else {
            Ok(corners)
        }
    }
}
