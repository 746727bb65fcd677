//! The times at which drills may run: the `windows` and `blackouts` of the configuration file. Pure.
//!
//! A local time that daylight saving time skips or repeats is resolved so that it allows less.

use std::time::Duration;

use jiff::civil::{Date, DateTime, Time, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::ValueError;

/// How many days ahead a window is searched.
const HORIZON_DAYS: usize = 400;
const DAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// A time of day, on some days of the week, in which drills may run.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Window {
    /// The days on which it opens, such as `mon-fri` or `[sat, sun]`. Default: all.
    days: Option<Days>,
    /// When it opens, such as `09:00`. Default: 00:00.
    #[serde(default)]
    from: TimeOfDay,
    /// When it closes. A time that is not after `from` is on the next day. Default: 24:00.
    #[serde(default)]
    to: TimeOfDay,
    /// The name of the time zone, such as `Europe/Berlin`. Default: UTC.
    #[serde(default)]
    timezone: Zone,
}

/// A time in which no drill may run, such as a release freeze.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(try_from = "RawBlackout")]
#[schemars(with = "RawBlackout")]
pub struct Blackout {
    from: Timestamp,
    to: Timestamp,
    reason: String,
    zone: Zone,
}

/// A time in which no drill may run, such as a release freeze.
#[derive(Deserialize, JsonSchema)]
#[serde(rename = "Blackout", deny_unknown_fields)]
struct RawBlackout {
    /// Its first day, such as `2026-12-20`, or its start, such as `2026-12-20 18:00`.
    from: String,
    /// Its last day, or its end.
    to: String,
    /// The reason, for messages.
    #[serde(default)]
    reason: String,
    /// The name of the time zone, such as `Europe/Berlin`. Default: UTC.
    #[serde(default)]
    timezone: Zone,
}

#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(try_from = "OneOrMore")]
#[schemars(with = "OneOrMore")]
struct Days(Vec<Weekday>);

#[derive(Deserialize, JsonSchema)]
#[serde(rename = "Days", untagged, expecting = "expected days such as mon-fri or [sat, sun]")]
enum OneOrMore {
    One(String),
    More(Vec<String>),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, PartialOrd, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String")]
struct TimeOfDay(Time);

#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(with = "String")]
struct Zone(TimeZone);

impl Default for Zone {
    fn default() -> Zone {
        Zone(TimeZone::UTC)
    }
}

impl TryFrom<String> for Zone {
    type Error = ValueError;
    fn try_from(name: String) -> Result<Zone, ValueError> {
        TimeZone::get(&name).map(Zone).map_err(|_| ValueError::UnknownTimeZone(name))
    }
}

impl TryFrom<String> for TimeOfDay {
    type Error = ValueError;
    fn try_from(text: String) -> Result<TimeOfDay, ValueError> {
        let time = Time::strptime("%H:%M", if text == "24:00" { "00:00" } else { &text });
        time.map(TimeOfDay).map_err(|_| ValueError::InvalidTimeOfDay(text))
    }
}

impl TryFrom<OneOrMore> for Days {
    type Error = ValueError;
    fn try_from(days: OneOrMore) -> Result<Days, ValueError> {
        let text = match days {
            OneOrMore::One(text) => text,
            OneOrMore::More(all) => all.join(","),
        };
        let day = |name: &str| {
            let name = name.trim().to_lowercase();
            let at = DAYS.iter().position(|day| name.len() >= 3 && day.starts_with(&name));
            at.map(|at| Weekday::Monday.wrapping_add(at as i64)).ok_or(ValueError::UnknownDay(name))
        };
        let mut all = vec![];
        for range in text.split(',') {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let (first, last) = (day(first)?, day(last)?);
            all.extend(first.cycle_forward().take(last.since(first) as usize + 1));
        }
        Ok(Days(all))
    }
}

impl TryFrom<RawBlackout> for Blackout {
    type Error = ValueError;
    fn try_from(
        RawBlackout { from, to, reason, timezone }: RawBlackout,
    ) -> Result<Self, ValueError> {
        let parse = |text: &str, is_end: bool| {
            if let Ok(exact) = text.parse::<Timestamp>() {
                return Some(exact);
            }
            let whole_day = i32::from(is_end && !text.contains(':'));
            let local = text.parse::<DateTime>().ok()?.checked_add(whole_day.days()).ok()?;
            resolve(&timezone.0, local, is_end)
        };
        let start = parse(&from, false).ok_or(ValueError::InvalidDate(from))?;
        let end = parse(&to, true).ok_or(ValueError::InvalidDate(to))?;
        if start < end {
            Ok(Blackout { from: start, to: end, reason, zone: timezone })
        } else {
            Err(ValueError::EmptyBlackout)
        }
    }
}

fn resolve(zone: &TimeZone, local: DateTime, prefers_later: bool) -> Option<Timestamp> {
    let time = zone.to_ambiguous_timestamp(local);
    if prefers_later { time.later() } else { time.earlier() }.ok()
}

impl Window {
    fn on(&self, day: Date) -> Option<(Timestamp, Timestamp)> {
        let last_day = if self.to <= self.from { day.tomorrow().ok()? } else { day };
        let from = resolve(&self.timezone.0, day.to_datetime(self.from.0), true)?;
        let to = resolve(&self.timezone.0, last_day.to_datetime(self.to.0), false)?;
        let is_listed = self.days.as_ref().is_none_or(|days| days.0.contains(&day.weekday()));
        (is_listed && from < to).then_some((from, to))
    }
}

/// The windows and blackouts. Without windows, all times outside the blackouts are open.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Calendar {
    pub(crate) windows: Vec<Window>,
    pub(crate) blackouts: Vec<Blackout>,
}

/// Why a drill may not start now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Closed {
    cause: Cause,
    /// The start of the next open time that is long enough.
    next: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Cause {
    Blackout { reason: String, until: String },
    OutsideWindows,
    TooShort { needed: Duration, closes: String },
}

impl Calendar {
    /// Whether a drill of this length may start now. Returns when it must have ended, if there is such a time.
    pub fn admit(&self, now: Timestamp, length: Duration) -> Result<Option<Timestamp>, Closed> {
        let open = self.open_times(now);
        let fits = |(from, to): &&(Timestamp, Timestamp)| {
            Duration::try_from(to.duration_since(now.max(*from))).is_ok_and(|left| left >= length)
        };
        let current = open.iter().find(|(from, to)| (*from..*to).contains(&now));
        if let Some((_, to)) = current.filter(fits) {
            return Ok(Some(*to).filter(|to| *to != Timestamp::MAX));
        }
        let blackout = self.blackouts.iter().find(|b| (b.from..b.to).contains(&now));
        let cause = match (blackout, current) {
            (Some(b), _) => Cause::Blackout { reason: b.reason.clone(), until: self.format(b.to) },
            (None, Some((_, to))) => Cause::TooShort { needed: length, closes: self.format(*to) },
            (None, None) => Cause::OutsideWindows,
        };
        let next = open.iter().filter(|(from, _)| *from > now).find(fits);
        Err(Closed { cause, next: next.map(|(from, _)| self.format(*from)) })
    }

    /// The disjoint open times from yesterday on, in order.
    pub fn open_times(&self, now: Timestamp) -> Vec<(Timestamp, Timestamp)> {
        let first = TimeZone::UTC.to_datetime(now).date().saturating_sub(2.days());
        let days = || first.series(1.day()).take(HORIZON_DAYS);
        let mut open: Vec<_> =
            self.windows.iter().flat_map(|w| days().filter_map(|day| w.on(day))).collect();
        open.extend(self.windows.is_empty().then_some((Timestamp::MIN, Timestamp::MAX)));
        open.sort();
        open.dedup_by(|next, last| {
            let touches = next.0 <= last.1;
            last.1 = if touches { last.1.max(next.1) } else { last.1 };
            touches
        });
        for blackout in &self.blackouts {
            let around = |(from, to): (Timestamp, Timestamp)| {
                [(from, to.min(blackout.from)), (from.max(blackout.to), to)]
            };
            open = open.into_iter().flat_map(around).filter(|(from, to)| from < to).collect();
        }
        open
    }

    fn format(&self, time: Timestamp) -> String {
        let zones =
            self.windows.iter().map(|w| &w.timezone).chain(self.blackouts.iter().map(|b| &b.zone));
        let zone = zones.into_iter().next().cloned().unwrap_or_default().0;
        time.to_zoned_datetime(zone).strftime("%a %Y-%m-%d %H:%M %Z").to_string()
    }
}

impl std::error::Error for Closed {}

impl std::fmt::Display for Closed {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        match &self.cause {
            Cause::Blackout { reason, until } if reason.is_empty() => {
                write!(f, "blackout until {until}")
            }
            Cause::Blackout { reason, until } => write!(f, "blackout until {until} ({reason})"),
            Cause::OutsideWindows => write!(f, "outside the windows for drills"),
            Cause::TooShort { needed, closes } => {
                let needed = firedrill_text::quantity::Span::secs(needed.as_secs().max(1));
                write!(f, "the plan needs {needed}, but the window closes {closes}")
            }
        }?;
        match &self.next {
            Some(next) => write!(f, "; the next window opens {next}"),
            None => write!(f, "; no window within a year is long enough"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(windows: &str, blackouts: &str, now: &str, minutes: u64) -> String {
        let windows = serde_yaml::from_str(windows).unwrap();
        let blackouts = serde_yaml::from_str(blackouts).unwrap();
        match (Calendar { windows, blackouts })
            .admit(now.parse().unwrap(), Duration::from_secs(60 * minutes))
        {
            Ok(end) => end.map_or("open".into(), |end| format!("open until {end}")),
            Err(closed) => closed.to_string(),
        }
    }

    #[test]
    fn window_keeps_its_local_time_across_both_changes() {
        let office = "[{days: mon-fri, from: '09:00', to: '16:00', timezone: Europe/Berlin}]";
        let at = |now| admit(office, "[]", now, 10);
        assert_eq!(
            at("2026-03-27T07:30Z"),
            "outside the windows for drills; the next window opens Fri 2026-03-27 09:00 CET"
        );
        assert_eq!(
            at("2026-03-27T14:55Z"),
            "the plan needs 10m, but the window closes Fri 2026-03-27 16:00 CET; the next window opens Mon 2026-03-30 09:00 CEST"
        );
        assert_eq!(at("2026-03-30T07:30Z"), "open until 2026-03-30T14:00:00Z");
        assert_eq!(at("2026-10-23T07:00Z"), "open until 2026-10-23T14:00:00Z");
        assert_eq!(
            at("2026-10-26T07:00Z"),
            "outside the windows for drills; the next window opens Mon 2026-10-26 09:00 CET"
        );
    }

    #[test]
    fn night_of_a_change_has_its_real_length() {
        let night = "[{days: [sat], from: '23:00', to: '04:00', timezone: Europe/Berlin}]";
        assert_eq!(admit(night, "[]", "2026-03-28T22:00Z", 240), "open until 2026-03-29T02:00:00Z");
        assert!(
            admit(night, "[]", "2026-03-28T22:00Z", 241)
                .ends_with("opens Sat 2026-04-04 23:00 CEST")
        );
        assert_eq!(admit(night, "[]", "2026-10-24T21:00Z", 360), "open until 2026-10-25T03:00:00Z");
        let changed_hour = "[{from: '02:10', to: '02:50', timezone: Europe/Berlin}]";
        assert!(
            admit(changed_hour, "[]", "2026-03-29T01:20Z", 1)
                .ends_with("opens Mon 2026-03-30 02:10 CEST")
        );
        assert!(
            admit(changed_hour, "[]", "2026-10-25T00:20Z", 1)
                .ends_with("opens Mon 2026-10-26 02:10 CET")
        );
    }

    #[test]
    fn blackout_includes_its_last_day() {
        let freeze =
            "[{from: 2026-12-20, to: 2027-01-04, reason: freeze, timezone: Europe/Berlin}]";
        assert_eq!(
            admit("[]", freeze, "2027-01-04T22:00Z", 1),
            "blackout until Tue 2027-01-05 00:00 CET (freeze); the next window opens Tue 2027-01-05 00:00 CET"
        );
        assert_eq!(admit("[]", freeze, "2027-01-04T23:00Z", 1), "open");
        assert_eq!(
            admit("[{days: fri-mon}]", freeze, "2026-12-18T12:00Z", 1),
            "open until 2026-12-19T23:00:00Z"
        );
        assert!(
            admit("[{to: '00:05'}]", "[]", "2026-12-18T00:00Z", 6)
                .ends_with("no window within a year is long enough")
        );
    }
}
