//! Reads the times of a CSV file: numbers, times of day, and dates in the usual notations.
//!
//! Invariant: times with two readings get the one that the rest of the file shows, or none.
//!
//! Rejected: the crate dateparser. It reads each cell alone, so `03/04/2026` is always in March, and it refuses
//! `03.04.2026`.

use std::sync::LazyLock;

use jiff::civil::{Date, Weekday};
use regex::{Captures, Regex};

use super::pattern;
use schemars::JsonSchema;
use serde::Deserialize;

const HOUR: f64 = 3600.0;
const DAY: f64 = 24.0 * HOUR;
/// The beginnings of the names of months, in English, German, French, Spanish, Italian, Portuguese and Dutch.
const MONTHS: [&str; 12] = [
    "jan jän ene gen",
    "feb fév fev",
    "mar mär mrz maa mrt",
    "apr avr abr",
    "may mai mag mei",
    "jun juin giu",
    "jul juil lug",
    "aug aoû aou ago",
    "sep set",
    "oct okt ott out",
    "nov",
    "dec dez déc dic",
];
/// The days since 1900 with which spreadsheets write the years from 1995 to 2064.
const SERIAL_DAYS: std::ops::Range<f64> = 35_000.0..60_000.0;

static CLOCK: LazyLock<Regex> = LazyLock::new(|| {
    let time = r"(?<hour>\d+):(?<minute>\d\d)(?::(?<second>\d\d(?:[.,]\d+)?))?";
    let half = r"(?:(?<half>[ap])\.?\s?m\b\.?)?";
    let offset = r"(?:(?<sign>[-+])(?<offset_hours>\d\d?):?(?<offset_minutes>\d\d)?)?";
    pattern(&format!(r"t?{time}\s*{half}\s*(?:gmt|utc|z)?\s*{offset}"))
});

/// Other notations, each with the usual one.
static NOTATIONS: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
    let all = [
        (r"^((?:19|20)\d\d)(\d\d)(\d\d)[t ]?(\d\d):?(\d\d):?(\d\d)", "$1-$2-$3 $4:$5:$6"),
        (r"^((?:19|20)\d\d)(\d\d)(\d\d)[t ]?(\d\d):?(\d\d)", "$1-$2-$3 $4:$5"),
        (r"^((?:19|20)\d\d)(\d\d)(\d\d)$", "$1-$2-$3"),
        (r"^0 days ", ""),
        (r"^(\d+)/(\p{L}+)/(\d{4}):", "$1 $2 $3 "),
        (r"(\d{4}\.?,? \d\d?)\.(\d\d)$", "$1:$2"),
        (r"(\d)[h時](\d\d)分?$", "$1:$2"),
        (r"(?:上午|午前|오전) ?([\d:]+)", " $1 am"),
        (r"(?:下午|午後|오후) ?([\d:]+)", " $1 pm"),
        // Spreadsheets leave out the hours if they show parts of a second.
        (r"^(\d\d:\d\d[.,]\d+)$", "0:$1"),
    ];
    all.into_iter().map(|(notation, usual)| (pattern(notation), usual)).collect()
});

/// Whether numbers are dates such as `20260331`, or times of day such as `0930` and `9.30`.
pub fn are_packed<'a>(cells: impl Iterator<Item = &'a str> + Clone) -> bool {
    let all = |is_so: fn(&str) -> bool| cells.clone().all(is_so);
    let is_clock = |cell: &str| {
        Written::parse(&unpack(cell, false)).is_some_and(|time| time.clock < Some(DAY))
    };
    let is_date = |cell: &str| {
        [8, 12, 14].contains(&cell.len()) && Written::parse(&unpack(cell, false)).is_some()
    };
    let has_zero =
        cells.clone().any(|cell| cell.starts_with('0') && cell.len() == 4 && !cell.contains('.'));
    let has_points = all(|cell| cell.len() > 3 && cell.find('.') == Some(cell.len() - 3))
        && cells.clone().next().is_some_and(|first| !first.starts_with('0'));
    all(is_date) || (has_zero || has_points) && all(is_clock)
}

/// Adds the colon to a time of day such as `0930` or `9.30`, and with `has_no_hours`, the hours.
pub fn unpack(cell: &str, has_no_hours: bool) -> String {
    let digits = cell.replacen('.', "", 1);
    if (3..=4).contains(&digits.len())
        && let Ok(number) = digits.parse::<u16>()
    {
        return format!("{}:{:02}", number / 100, number % 100);
    }
    if has_no_hours
        && let Some((minutes, rest)) = cell.split_once(':')
        && let Ok(minutes) = minutes.parse::<u32>()
    {
        return format!("{}:{:02}:{rest}", minutes / 60, minutes % 60);
    }
    cell.into()
}

/// Which of day and month comes first in a date.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DateOrder {
    /// 31/12/2026
    DayFirst,
    /// 12/31/2026
    MonthFirst,
}

/// What a time counts if it is a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum TimeUnit {
    /// Milliseconds.
    Milliseconds,
    /// Seconds.
    Seconds,
    /// Minutes.
    Minutes,
    /// Hours.
    Hours,
    /// Days, as in spreadsheets.
    Days,
}

impl TimeUnit {
    pub(super) fn seconds(self) -> f64 {
        [1e-3, 1.0, 60.0, HOUR, DAY][self as usize]
    }
}

/// Why times cannot be read. Each has the position of a cell.
#[derive(Debug, Clone, Copy)]
pub enum Flaw {
    Invalid(usize),
    /// With its dates if the day or the month comes first.
    DayOrMonth(usize, [Date; 2]),
    SecondsOrDays(usize),
}

/// A time that is not a plain number.
#[derive(Debug, Clone, Copy)]
pub struct Written {
    /// Its date if the day or the month comes first. `None`: it has only a time of day.
    pub dates: Option<[Option<Date>; 2]>,
    /// The seconds since midnight.
    pub clock: Option<f64>,
    /// The seconds by which its zone is ahead of UTC.
    offset: Option<f64>,
}

/// The number of the last month that a text names. The name of a day, such as `mardi`, comes before that of the month.
fn named_month(text: &str) -> Option<i16> {
    let index = text.rsplit(|c: char| !c.is_alphabetic()).find_map(|word| {
        MONTHS.iter().position(|names| names.split(' ').any(|name| word.starts_with(name)))
    })?;
    Some(index as i16 + 1)
}

/// The date, if it exists. A year below 100 counts from 2000.
fn date(year: i16, month: i16, day: i16) -> Option<Date> {
    let year = if year < 100 { year + 2000 } else { year };
    Date::new(year, month.try_into().ok()?, day.try_into().ok()?).ok()
}

/// The dates that a text without a time of day can be: if the day comes first, and if the month does. They are equal if
/// the notation shows the order. A date without a year is in 2000, a leap year. `None`: neither date exists.
fn dates(text: &str) -> Option<[Option<Date>; 2]> {
    let parts: Vec<_> =
        text.split(|c: char| !c.is_ascii_digit()).filter(|part| !part.is_empty()).collect();
    let numbers: Vec<i16> = parts.iter().map(|part| part.parse().ok()).collect::<Option<_>>()?;
    let is_year_first = parts.first()?.len() == 4;
    let all = match (named_month(text), &numbers[..]) {
        (Some(month), &[year, day]) if is_year_first => [date(year, month, day); 2],
        (Some(month), &[day, year]) => [date(year, month, day); 2],
        (Some(month), &[day]) if !text.contains('/') => [date(2000, month, day); 2],
        (None, &[year, month, day]) if is_year_first => [date(year, month, day); 2],
        // A year has at least two digits.
        (None, [_, _, _]) if parts[2].len() == 1 => return None,
        (None, &[day, month, year]) if text.contains('.') => [date(year, month, day); 2],
        (None, &[first, second, year]) => [date(year, second, first), date(year, first, second)],
        (None, &[first, second]) if text.contains('/') && !text.contains(char::is_alphabetic) => {
            [date(2000, second, first), date(2000, first, second)]
        }
        (None, &[day, month]) if text.matches('.').count() == 2 => [date(2000, month, day); 2],
        _ => return None,
    };
    all.iter().any(Option::is_some).then_some(all)
}

/// A cell in lower case, and in the usual notation if it has one of the [`NOTATIONS`].
fn normalize(cell: &str) -> String {
    let text = cell.to_lowercase();
    match NOTATIONS.iter().find(|(notation, _)| notation.is_match(&text)) {
        Some((notation, usual)) => notation.replace(&text, *usual).into_owned(),
        None => text,
    }
}

/// The number in a group of a match of [`CLOCK`].
fn clock_number(parts: &Captures, group: &str) -> Option<f64> {
    parts.name(group)?.as_str().replace(',', ".").parse().ok()
}

/// The hour in a match of [`CLOCK`], on a clock of 24 hours.
fn clock_hour(parts: &Captures) -> Option<f64> {
    let hour = clock_number(parts, "hour")?;
    match parts.name("half").map(|half| half.as_str()) {
        Some("p") => Some(hour % 12.0 + 12.0),
        Some(_) => Some(hour % 12.0),
        None => Some(hour),
    }
}

/// The offset such as `+02:00` in a match of [`CLOCK`], in seconds.
fn clock_offset(parts: &Captures) -> Option<f64> {
    let hours = clock_number(parts, "offset_hours")?;
    let minutes = clock_number(parts, "offset_minutes").unwrap_or(0.0);
    let seconds = hours * HOUR + minutes * 60.0;
    let is_behind = parts.name("sign").is_some_and(|sign| sign.as_str() == "-");
    Some(if is_behind { -seconds } else { seconds })
}

impl Written {
    /// Parses a date, a time of day, or both. Without a date, the hours may exceed 24.
    pub fn parse(cell: &str) -> Option<Written> {
        if !cell.contains(|c: char| c.is_ascii_digit()) || cell.len() < 4 {
            return None;
        }
        let text = normalize(cell);
        let Some(parts) = CLOCK.captures(&text) else {
            return Some(Written { dates: Some(dates(&text)?), clock: None, offset: None });
        };

        // The date is in the text around the time of day.
        let range = parts.get(0)?.range();
        let rest = format!("{} {}", &text[..range.start], &text[range.end..]);
        let has_date = rest.contains(|c: char| c.is_ascii_digit());
        let dates = if has_date { Some(dates(&rest)?) } else { None };

        let hour = clock_hour(&parts)?;
        let minute = clock_number(&parts, "minute")?;
        let second = clock_number(&parts, "second").unwrap_or(0.0);
        let is_valid = minute < 60.0 && second <= 60.0 && (!has_date || hour <= 24.0);
        if !is_valid {
            return None;
        }
        let clock = Some(hour * HOUR + minute * 60.0 + second);

        let is_utc = text[range.start..].contains("utc") || parts[0].ends_with('z');
        let offset = match clock_offset(&parts) {
            None if is_utc => Some(0.0),
            offset => offset,
        };
        Some(Written { dates, clock, offset })
    }

    /// Whether clocks may have been changed shortly before it.
    fn may_follow_clock_change(&self, order: usize) -> bool {
        let date = self.dates.and_then(|dates| dates[order]);
        self.offset.is_none()
            && self.clock.is_some_and(|clock| clock <= 4.0 * HOUR)
            && date.is_some_and(|date| {
                date.weekday() == Weekday::Sunday && [3, 4, 9, 10, 11].contains(&date.month())
            })
    }
}

/// The position of the first time that is before the one above.
fn first_disorder(times: &[f64]) -> Option<usize> {
    times.windows(2).position(|pair| pair[1] < pair[0]).map(|at| at + 1)
}

/// Returns times that rise, or with the newest row first, fall. `repair` corrects times that should rise; its second
/// argument gives the row of a position.
fn in_order(
    mut times: Vec<f64>,
    repair: impl Fn(&mut [f64], &dyn Fn(usize) -> usize),
) -> Result<Vec<f64>, Flaw> {
    let mut reversed: Vec<_> = times.iter().rev().copied().collect();
    let last = times.len().saturating_sub(1);
    let falls = times.windows(2).filter(|pair| pair[1] < pair[0]).count();
    let is_newest_first = last > 1 && 2 * falls > last;
    repair(&mut times, &|at| at);
    repair(&mut reversed, &|at| last - at);
    match (first_disorder(&times), first_disorder(&reversed)) {
        (None, _) if !is_newest_first => Ok(times),
        (_, None) => Ok(reversed.into_iter().rev().collect()),
        (Some(at), _) if !is_newest_first => Err(Flaw::Invalid(at)),
        (_, Some(at)) => Err(Flaw::Invalid(last - at)),
    }
}

/// The seconds of plain numbers. `unit`: the seconds of each, if the file or the scenario says so.
pub fn of_numbers(numbers: Vec<f64>, unit: Option<f64>) -> Result<Vec<f64>, Flaw> {
    let numbers = in_order(numbers, |_, _| {})?;
    let steps = || numbers.windows(2).map(|pair| (pair[1] - pair[0]).abs());
    let first = numbers.first().copied().unwrap_or(0.0);
    let has_fractions = numbers.iter().any(|n| n.fract() != 0.0);
    let is_serial = numbers.iter().all(|number| SERIAL_DAYS.contains(number));
    // Spreadsheets write a time of day as a part of the day.
    let is_part_of_day = numbers.iter().all(|number| *number <= 1.0)
        && numbers.iter().any(|n| (n * 1e3 - (n * 1e3).round()).abs() > 1e-6);
    let unit = match unit {
        Some(unit) => unit,
        None if is_part_of_day || is_serial && has_fractions && steps().any(|step| step < 0.25) => {
            DAY
        }
        None if is_serial && steps().next().is_some() && steps().all(|step| step <= 1.0) => {
            return Err(Flaw::SecondsOrDays(0));
        }
        // Exports have seconds since 1970, or parts of them.
        None => [(1e17, 1e-9), (1e14, 1e-6), (1e11, 1e-3)]
            .iter()
            .find(|(least, _)| first > *least)
            .map_or(1.0, |(_, unit)| *unit),
    };
    // Days have too few digits for parts of a second.
    Ok(numbers
        .iter()
        .map(|number| if unit == DAY { (number * unit).round() } else { number * unit })
        .collect())
}

/// The seconds of written times. `order`: 0 if the day comes first, and otherwise 1.
fn of_written_in(all: &[Written], order: usize) -> Result<Vec<f64>, Flaw> {
    let has_dates = all.first().is_some_and(|first| first.dates.is_some());
    let seconds = |(at, one): (usize, &Written)| {
        let day = match one.dates {
            Some(dates) if has_dates => {
                dates[order].ok_or(Flaw::Invalid(at))?.duration_since(Date::ZERO).as_secs_f64()
            }
            None if !has_dates => 0.0,
            _ => return Err(Flaw::Invalid(at)),
        };
        Ok(day + one.clock.unwrap_or(0.0) - one.offset.unwrap_or(0.0))
    };
    let repair = |times: &mut [f64], row: &dyn Fn(usize) -> usize| {
        let steps: Vec<_> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
        let mut shift = 0.0;
        for (at, step) in steps.iter().enumerate() {
            let neighbours = [at.checked_sub(1), Some(at + 1)].map(|other| steps.get(other?));
            let fits = |step: f64| step > 0.0 && neighbours.contains(&Some(&step));
            let is_change = all[row(at + 1)].may_follow_clock_change(order) && !fits(*step);
            shift += match *step {
                _ if !has_dates && *step < -DAY / 2.0 => DAY,
                _ if is_change
                    && *step <= 0.0
                    && (fits(step + HOUR) || *step < 0.0 && *step > -HOUR) =>
                {
                    HOUR
                }
                _ if is_change && fits(step - HOUR) => -HOUR,
                _ => 0.0,
            };
            times[at + 1] += shift;
        }
    };
    in_order(all.iter().enumerate().map(seconds).collect::<Result<_, _>>()?, repair)
}

/// The seconds of written times.
pub fn of_written(all: &[Written], order: Option<DateOrder>) -> Result<Vec<f64>, Flaw> {
    if let Some(order) = order {
        return of_written_in(all, order as usize);
    }
    let length = |times: &[f64]| {
        times.last().zip(times.first()).map_or(0.0, |(last, first)| (last - first).abs())
    };
    match [0, 1].map(|order| of_written_in(all, order)) {
        [Ok(a), Ok(b)] => {
            // With several rows in a day, the reading with a gap of months is wrong.
            let has_hours =
                a.windows(2).chain(b.windows(2)).any(|pair| (pair[1] - pair[0]).abs() < DAY);
            let mut both = all
                .iter()
                .enumerate()
                .filter_map(|(at, one)| Some((at, [one.dates?[0]?, one.dates?[1]?])));
            let is_ambiguous = !has_hours && length(&a) != length(&b);
            if is_ambiguous && let Some((at, dates)) = both.find(|(_, [a, b])| a != b) {
                return Err(Flaw::DayOrMonth(at, dates));
            }
            Ok(if length(&a) <= length(&b) { a } else { b })
        }
        [Ok(times), _] | [_, Ok(times)] => Ok(times),
        [Err(Flaw::Invalid(a)), Err(Flaw::Invalid(b))] => Err(Flaw::Invalid(a.max(b))),
        [Err(flaw), _] => Err(flaw),
    }
}
