//! The text for limits.

use super::Limit;

impl Limit {
    /// Describes the limit as the end of a sentence: `after 10 s`. `steps`: what the search counts, such as `states`.
    pub fn describe(&self, steps: &str) -> String {
        match self {
            Limit::Time(time) => format!("after {}", humantime::format_duration(*time)),
            Limit::Steps(taken) => format!("after {taken} {steps}"),
            Limit::Memory(bytes) => format!("at the memory limit of {}", megabytes(*bytes)),
            Limit::DefaultMemory(taken) => {
                format!("at the default memory limit, after {taken} {steps}")
            }
        }
    }
}

/// Formats bytes as `64 MB` or `0.5 MB`.
fn megabytes(bytes: usize) -> String {
    let megabytes = bytes as f64 / 1e6;
    if megabytes >= 10.0 { format!("{megabytes:.0} MB") } else { format!("{megabytes:.1} MB") }
}
