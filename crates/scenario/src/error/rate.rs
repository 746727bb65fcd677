//! Errors in a rate that changes.

use firedrill_text::quantity::Span;

/// A curve, a surge or a check of scaling that cannot be planned.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum RateError {
    #[error("expected at least one rate")]
    Empty,
    #[error("the rates last {0}, but a load at most 24 h; shorten them, or raise `speed`")]
    TooLong(Span),
    #[error("each stage needs either `hold` or `ramp`")]
    HoldOrRamp,
    #[error(
        "the first stage cannot be a `ramp`; begin with `hold`, such as `{{hold: 0/s, for: 1s}}`"
    )]
    StartsWithRamp,
    #[error("`speed` and `scale` must be above 0")]
    NotPositive,
    #[error("it has more than {0} rows; export it with a longer step")]
    TooManyRows(usize),
    #[error("it has more than {} MiB; export fewer columns", .0 >> 20)]
    TooLarge(usize),
    #[error("{0}")]
    Unreadable(String),
    #[error("line {0} has more cells than the headings; put quotes around numbers with commas")]
    ExtraCell(u64),
    #[error(
        "its values look like a counter; export their `rate()`, or set `per: 1s` if they are rates"
    )]
    Counter,
    #[error(
        "no row has a time and a rate, with a comma, a semicolon or a tab between them; a file \
         without a byte-order mark must be UTF-8"
    )]
    NoRows,
    #[error("its heading counts events, but names no period; set `per`, such as `per: 1m`")]
    Period,
    #[error("it is a workbook; save it as CSV")]
    Workbook,
    #[error(
        "line {0} has the time of an earlier line, for another series; export one series, or \
         their sum"
    )]
    SeveralSeries(u64),
    #[error(
        "line {line}: `{text}` may be {}; set `{}`",
        .readings.join(" or "),
        .fields.join("` or `")
    )]
    TwoReadings { line: u64, text: String, readings: [String; 2], fields: [&'static str; 2] },
    #[error("set `column` to the heading of the rates; the headings are: {}", .0.join(", "))]
    Column(Vec<String>),
    #[error(
        "line {line}: expected a time with all its digits that continues the order of the rows, \
         found `{text}`; export dates with times, in UTC"
    )]
    Time { line: u64, text: String },
    #[error("line {line}: expected a rate from 0 to 1000000 per second, found `{text}`")]
    Value { line: u64, text: String },
    #[error("expected a `factor` above 1, and at most 1000")]
    Factor,
    #[error("a surge multiplies the rate of a `workload`, and this scenario has none")]
    SurgeWithoutWorkload,
    #[error("with this surge, the rate is above 1000000/s")]
    SurgeTooHigh,
    #[error(
        "the number of local nodes is fixed; `scaling` needs the target `docker` or `kubernetes`"
    )]
    ScalingOfLocalNodes,
    #[error("expected `at_least` to be above 0")]
    ScalingToZero,
    #[error(
        "`scaling` needs a reason to scale: let the `rate` rise, or add a fault such as `surge`"
    )]
    ScalingWithoutRise,
    #[error(
        "`back_within` counts from the return of the rate; end its stages at the rate from which \
         it rose"
    )]
    ScalingWithoutReturn,
}
