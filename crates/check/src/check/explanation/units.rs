//! Formats durations for display.

/// Formats nanoseconds in the largest unit that fits, with up to three decimals.
pub fn span(ns: u64) -> String {
    format_nanos(ns, 3)
}

/// Like [`span`], but exact, so that events close to each other differ.
pub fn instant(ns: u64) -> String {
    format_nanos(ns, 9)
}

fn format_nanos(ns: u64, decimals: usize) -> String {
    let (digits, name) = match ns {
        0..1_000 => return format!("{ns} ns"),
        1_000..1_000_000 => (3, "us"),
        1_000_000..1_000_000_000 => (6, "ms"),
        _ => (9, "s"),
    };
    let unit = 10_u64.pow(digits);
    let rest = format!("{:0width$}", ns % unit, width = digits as usize);
    let rest: String = rest.chars().take(decimals).collect();
    let rest = rest.trim_end_matches('0');
    let dot = if rest.is_empty() { "" } else { "." };
    format!("{}{dot}{rest} {name}", ns / unit)
}
