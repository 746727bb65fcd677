//! Reads the units that headings and titles name, in the languages in which they are common.

use std::sync::LazyLock;

use regex::Regex;

use super::pattern;

/// The seconds of each unit of time, with its names.
const UNITS: [(f64, &str); 5] = [
    (1e-3, "ms millis milliseconds millisekunden"),
    (
        1.0,
        "s sec secs second seconds sek sekunde sekunden seconde secondes segundo segundos \
         secondo secondi с сек 秒 초",
    ),
    (
        60.0,
        "m min mins minute minutes minuten minuto minutos minuti minuut мин минута минуты минуту \
         分 分钟 분",
    ),
    (
        3600.0,
        "h hr hrs hour hours std stunde stunden heure heures hora horas ora ore uur час часы 時 小时",
    ),
    (86_400.0, "d day days tag tage jour jours día días dia dias giorno giorni"),
];

static PER: LazyLock<Regex> = LazyLock::new(|| {
    let start = r"\S/|^/| / |\b(?:per|pro|par|por|je|al|в) |(?:increase|count over time)\(.*\[";
    let period = format!(r"(?:{start})\s*(\d*) ?(\p{{L}}+)");
    pattern(&format!(r"{period}|\b[km]?(?:[rcoqtem]|req|msg)p([smh])\b"))
});
static FORMULA_END: LazyLock<Regex> = LazyLock::new(|| pattern(r"\)\s*([*/])\s*(\d+)\s*$"));
static THOUSANDS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"\bk ?(?:[rcoqt]p[smh]\b|(?:req|ops?|msg)/)|[x×] ?1[., ]?000\b|thousands|tausend")
});

/// The seconds of a unit of time.
pub fn seconds_of(unit: &str) -> Option<f64> {
    let unit = unit.to_lowercase();
    UNITS
        .iter()
        .find(|(_, names)| names.split(' ').any(|name| name == unit))
        .map(|(seconds, _)| *seconds)
}

/// A caption in lower case, with spaces between the words of `requestsPerMinute` and `per_minute`.
fn normalize(caption: &str) -> String {
    let mut text = String::new();
    let mut was_lower = false;
    for letter in caption.chars() {
        if letter.is_uppercase() && was_lower {
            text.push(' ');
        }
        text.extend(if letter == '_' { ' ' } else { letter }.to_lowercase());
        was_lower = letter.is_lowercase();
    }
    text
}

/// The seconds of the unit that the heading of times names. In `hour of day`, that is the first one.
pub fn time_unit(caption: &str) -> Option<f64> {
    if period(caption).is_some() {
        return None;
    }
    normalize(caption).split(|c: char| !c.is_alphabetic()).find_map(seconds_of)
}

/// The seconds in which the values of a caption were counted.
pub fn period(caption: &str) -> Option<f64> {
    let text = normalize(caption);
    let named = PER.captures_iter(&text).find_map(|parts| {
        let count = parts.get(1).and_then(|count| count.as_str().parse().ok()).unwrap_or(1.0);
        Some(count * seconds_of(parts.get(2).or(parts.get(3))?.as_str())?)
    });
    let is_hourly = ["hourly requests", "hourly messages", "hourly count"]
        .iter()
        .any(|words| text.contains(words));
    // A formula may convert the unit, as `rate(...) * 60` does.
    let converted = FORMULA_END.captures(&text).and_then(|parts| {
        let before = named.unwrap_or(1.0);
        let number = parts[2].parse::<f64>().ok()?;
        let after = if &parts[1] == "*" { before * number } else { before / number };
        UNITS[1..].iter().any(|(seconds, _)| *seconds == after).then_some(after)
    });
    converted.or(named).or(is_hourly.then_some(3600.0))
}

/// Whether a caption says that events were counted in some period.
pub fn is_count(caption: &str) -> bool {
    let text = normalize(caption);
    let has = |word| text.split(|c: char| !c.is_alphabetic()).any(|other| other == word);
    ["increase(", "count over time("].iter().any(|function| text.contains(function))
        || has("count") && !has("rate") && !has("irate")
}

/// Whether the values of a caption are thousands.
pub fn has_thousands(caption: &str) -> bool {
    THOUSANDS.is_match(&caption.to_lowercase())
}
