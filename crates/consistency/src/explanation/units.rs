//! Formats durations for display.

/// Formats nanoseconds in the largest unit that fits, with up to three decimals.
pub fn span(ns: u64) -> String {
    let (digits, name) = match ns {
        0..1_000 => return format!("{ns} ns"),
        1_000..1_000_000 => (3, "us"),
        1_000_000..1_000_000_000 => (6, "ms"),
        _ => (9, "s"),
    };
    let unit = 10_u64.pow(digits);
    let rest = format!("{:0width$}", ns % unit, width = digits as usize);
    let rest: String = rest.chars().take(3).collect();
    let rest = rest.trim_end_matches('0');
    let dot = if rest.is_empty() { "" } else { "." };
    format!("{}{dot}{rest} {name}", ns / unit)
}

/// Like [`span`], but rounded to four digits.
pub fn instant(ns: u64) -> String {
    let step = 10_u64.pow(ns.checked_ilog10().unwrap_or(0).saturating_sub(3));
    span(ns.saturating_add(step / 2) / step * step)
}
