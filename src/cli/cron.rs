//! Cron expressions with five fields. Pure.
//!
//! Rejected: the crate croner. Its errors do not name the field, it accepts `L`, `#` and `+`, which the schedulers do
//! not, and it would replace only the parser, not the conversions.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const WEEKDAYS: [&str; 7] = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];
const NAMED: [(&str, &str); 4] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
];

/// The values of a field. `None`: all.
type Field = Option<BTreeSet<i8>>;

/// A cron expression. If it restricts both the day and the weekday, either is enough.
#[derive(Debug, Clone)]
pub struct Cron {
    minutes: Field,
    hours: Field,
    days: Field,
    months: Field,
    weekdays: Field,
}

/// Why a text is no cron expression.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum CronError {
    /// It has too few or too many fields.
    #[error("expected five fields in quotes, such as '0 3 * * 1-5'")]
    Fields,
    /// A field is invalid.
    #[error(
        "`{0}` is not a valid {1}; expected *, a number, a range such as 1-5, a step such as \
         */2, or a list"
    )]
    Field(String, &'static str),
    /// Schedulers disagree about its meaning, or it has no time.
    #[error("{0}")]
    Unusable(&'static str),
}

/// Parses a field, which is a list with commas. `what` names it in errors. `all` are its valid values, and `names` are
/// words for them, from the first.
fn field(
    text: &str,
    what: &'static str,
    all: RangeInclusive<i8>,
    names: &[&str],
) -> Result<Field, CronError> {
    if text == "*" {
        return Ok(None);
    }
    let mut values = BTreeSet::new();
    for item in text.split(',') {
        let Some(item_values) = parse_item(item, &all, names) else {
            return Err(CronError::Field(text.into(), what));
        };
        values.extend(item_values);
    }
    Ok(Some(values))
}

/// Returns the values of one item of a list: `*`, `5` or `1-5`, each with an optional step such as `/2`.
fn parse_item(item: &str, all: &RangeInclusive<i8>, names: &[&str]) -> Option<Vec<i8>> {
    let (range, step) = match item.split_once('/') {
        Some((range, step)) => (range, Some(step)),
        None => (item, None),
    };
    let (from, to) = if range == "*" {
        (*all.start(), *all.end())
    } else if let Some((from, to)) = range.split_once('-') {
        (parse_value(from, all, names)?, parse_value(to, all, names)?)
    } else {
        // With a step, a single value starts a range that has no end.
        let value = parse_value(range, all, names)?;
        (value, if step.is_some() { *all.end() } else { value })
    };
    let step: usize = step.unwrap_or("1").parse().ok()?;
    if step == 0 || from > to {
        return None;
    }
    Some((from..=to).step_by(step).collect())
}

/// Parses a name or a number. `None`: it is neither, or is outside `all`.
fn parse_value(text: &str, all: &RangeInclusive<i8>, names: &[&str]) -> Option<i8> {
    let value: i8 = match names.iter().position(|name| name.eq_ignore_ascii_case(text)) {
        Some(index) => index as i8 + all.start(),
        None => text.parse().ok()?,
    };
    all.contains(&value).then_some(value)
}

impl FromStr for Cron {
    type Err = CronError;

    fn from_str(text: &str) -> Result<Cron, CronError> {
        let text =
            NAMED.iter().find(|(name, _)| *name == text.trim()).map_or(text, |(_, fields)| fields);
        let fields: [&str; 5] = text
            .split_whitespace()
            .collect::<Vec<_>>()
            .try_into()
            .map_err(|_| CronError::Fields)?;
        let [minute, hour, day, month, weekday] = fields;
        let cron = Cron {
            minutes: field(minute, "minute", 0..=59, &[])?,
            hours: field(hour, "hour", 0..=23, &[])?,
            days: field(day, "day", 1..=31, &[])?,
            months: field(month, "month", 1..=12, &MONTHS)?,
            weekdays: field(weekday, "weekday", 0..=7, &WEEKDAYS)?
                .map(|all| all.iter().map(|day| day % 7).collect()),
        };
        if day != "*" && weekday != "*" && (day.starts_with('*') || weekday.starts_with('*')) {
            return Err(CronError::Unusable(
                "schedulers disagree about a step in the day or weekday if both are set; list \
                 the days",
            ));
        }
        let mut leap_year = Date::constant(2024, 1, 1).series(1.day()).take(366);
        if leap_year.any(|date| cron.has_date(date)) {
            Ok(cron)
        } else {
            Err(CronError::Unusable("no month has this day"))
        }
    }
}

fn has(field: &Field, value: i8) -> bool {
    field.as_ref().is_none_or(|values| values.contains(&value))
}

/// Whether the clocks showed the same time before, because daylight saving time has ended.
pub fn is_repeated(zone: &TimeZone, at: Timestamp) -> bool {
    zone.to_ambiguous_timestamp(zone.to_datetime(at)).earlier().is_ok_and(|first| first != at)
}

/// Lists the values, and joins three or more consecutive ones by `dash`.
fn list(field: &Field, dash: &str, show: impl Fn(i8) -> String) -> String {
    let Some(values) = field else { return "*".into() };
    let values: Vec<_> = values.iter().copied().collect();
    let runs = values.chunk_by(|a, b| a + 1 == *b).flat_map(|run| match run {
        [first, _, .., last] => vec![format!("{}{dash}{}", show(*first), show(*last))],
        _ => run.iter().copied().map(&show).collect(),
    });
    runs.into_iter().collect::<Vec<_>>().join(",")
}

/// The form that all schedulers accept: only numbers, ranges and lists.
impl std::fmt::Display for Cron {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        let fields = [&self.minutes, &self.hours, &self.days, &self.months, &self.weekdays];
        f.write_str(&fields.map(|field| list(field, "-", |value| value.to_string())).join(" "))
    }
}

impl Cron {
    fn has_date(&self, date: Date) -> bool {
        let day = has(&self.days, date.day());
        let weekday = has(&self.weekdays, date.weekday().to_sunday_zero_offset());
        let is_either = self.days.is_some() && self.weekdays.is_some();
        has(&self.months, date.month()) && if is_either { day || weekday } else { day && weekday }
    }

    fn has(&self, time: DateTime) -> bool {
        has(&self.minutes, time.minute())
            && has(&self.hours, time.hour())
            && self.has_date(time.date())
    }

    /// Whether its latest time is less than `within` ago. A local time that daylight saving time skips never comes,
    /// and one that it repeats counts once, unless the hour is `*`.
    pub fn is_due(&self, zone: &TimeZone, now: Timestamp, within: Duration) -> bool {
        let second = now.as_second();
        let within = within.as_secs().min(86_400) as i64;
        let minutes =
            (0..).map(|ago| (second / 60 - ago) * 60).take_while(|at| second - at < within);
        let mut times = minutes.filter_map(|at| Timestamp::from_second(at).ok());
        let latest = times.find(|at| self.has(zone.to_datetime(*at)));
        latest.is_some_and(|at| self.hours.is_none() || !is_repeated(zone, at))
    }

    /// Its times in the year after `now`, in order.
    pub fn times_in_a_year(&self, zone: &TimeZone, now: Timestamp) -> Vec<Timestamp> {
        let dates = zone.to_datetime(now).date().series(1.day()).take(366);
        let mut times = vec![];
        for date in dates.filter(|date| self.has_date(*date)) {
            for hour in (0..24).filter(|hour| has(&self.hours, *hour)) {
                let minutes = (0..60).filter(|minute| has(&self.minutes, *minute));
                times.extend(minutes.filter_map(|minute| {
                    let local = date.at(hour, minute, 0, 0);
                    let at = zone.to_ambiguous_timestamp(local).earlier().ok()?;
                    (at > now && zone.to_datetime(at) == local).then_some(at)
                }));
            }
        }
        times
    }

    /// Its minutes in any time zone, as a field. The offsets of all zones are multiples of 15 minutes.
    pub fn minutes_in_any_zone(&self) -> String {
        let shifted = |all: &BTreeSet<i8>| {
            all.iter().flat_map(|at| [0, 15, 30, 45].map(|by| (at + by) % 60)).collect()
        };
        list(&self.minutes.as_ref().map(shifted), "-", |minute| minute.to_string())
    }

    /// The same times as calendar events of systemd, without the time zone.
    pub fn calendar_events(&self) -> Vec<String> {
        let numbers = |field| list(field, "..", |value| format!("{value:02}"));
        let time = format!("{}:{}:00", numbers(&self.hours), numbers(&self.minutes));
        // The week of systemd starts on Monday.
        let from_monday =
            self.weekdays.as_ref().map(|all| all.iter().map(|day| (day + 6) % 7 + 1).collect());
        let weekdays = list(&from_monday, "..", |day| WEEKDAYS[day as usize % 7].into());
        let by_weekday =
            from_monday.map(|_| format!("{weekdays} *-{}-* {time}", numbers(&self.months)));
        let has_days = self.days.is_some() || by_weekday.is_none();
        let by_day =
            has_days.then(|| format!("*-{}-{} {time}", numbers(&self.months), numbers(&self.days)));
        by_weekday.into_iter().chain(by_day).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_are_converted() {
        let convert = |text: &str| {
            text.parse::<Cron>()
                .map(|cron| format!("{cron} | {}", cron.calendar_events().join(" | ")))
        };
        assert_eq!(convert("0 3 * * mon-FRI").unwrap(), "0 3 * * 1-5 | Mon..Fri *-*-* 03:00:00");
        assert_eq!(
            convert("*/30 9-17 1,15 jan 5-7").unwrap(),
            "0,30 9-17 1,15 1 0,5,6 | Fri..Sun *-01-* 09..17:00,30:00 | *-01-01,15 09..17:00,30:00"
        );
        assert_eq!(convert("@daily").unwrap(), "0 0 * * * | *-*-* 00:00:00");
        for invalid in
            ["0 3 * *", "60 3 * * *", "0 3 30 2 *", "*/0 * * * *", "0 5-3 * * *", "0 3 */2 * 1"]
        {
            assert!(convert(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn missed_time_is_not_made_up_and_repeated_time_counts_once() {
        let cron = "30 2 * * *".parse::<Cron>().unwrap();
        let zone = TimeZone::get("Europe/Berlin").unwrap();
        let is_due = |now: &str| cron.is_due(&zone, now.parse().unwrap(), Duration::from_secs(600));
        let times = [
            "2026-01-05T01:29:59Z",
            "2026-01-05T01:30:00Z",
            "2026-01-05T01:39:59Z",
            "2026-01-05T01:40:00Z",
        ];
        assert_eq!(times.map(is_due), [false, true, true, false]);
        assert_eq!(
            ["2026-03-29T00:30Z", "2026-03-29T01:00Z", "2026-03-29T01:30Z"].map(is_due),
            [false; 3]
        );
        assert_eq!(["2026-10-25T00:30Z", "2026-10-25T01:30Z"].map(is_due), [true, false]);
        // The job of the second 02:00 must not count as a late one of the first 02:30.
        let twice = "0,30 2 * * *".parse::<Cron>().unwrap();
        let is_due =
            |now: &str| twice.is_due(&zone, now.parse().unwrap(), Duration::from_secs(3600));
        let times =
            ["2026-10-25T00:00Z", "2026-10-25T00:30Z", "2026-10-25T01:00Z", "2026-10-25T01:30Z"];
        assert_eq!(times.map(is_due), [true, true, false, false]);
        let year = cron.times_in_a_year(&zone, "2026-01-01T12:00Z".parse().unwrap());
        assert_eq!(year.len(), 364, "one time is skipped, and none is repeated");
    }
}
