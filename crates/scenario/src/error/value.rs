//! Errors in a single value or mapping, which decoding finds.

use firedrill_text::quantity::{Span, SpanRange};

/// A value that is out of range, or fields of one mapping that do not fit together.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum ValueError {
    #[error("expected a number from {low} to {high}, found `{found}`")]
    NumberOutOfRange { low: u32, high: u32, found: u32 },
    #[error(
        "expected a name of letters, digits, `-`, `_` and `.`, at most 100, not beginning \
         with a dot; found `{0}`"
    )]
    InvalidScenarioName(String),
    #[error(
        "expected a URL with `{{trace}}`, such as \"https://jaeger.example/trace/{{trace}}\"; \
         found `{0}`"
    )]
    InvalidTraceUrl(String),
    #[error("expected a duration above 0s, found `0s`")]
    ZeroDuration,
    #[error("expected a lease from 1s to 1h, found `{0}`")]
    LeaseOutOfRange(Span),
    #[error("expected a time-out from 1ms to 10m, found `{0}`")]
    TimeoutOutOfRange(Span),
    #[error("expected 1 to 1000000 keys, found `{0}`")]
    KeysOutOfRange(u32),
    /// The credentials in the URL are redacted.
    #[error("expected `http://HOST[:PORT]/PATH` or `https://...`, found `{0}`")]
    InvalidUrl(String),
    #[error("expected a URL")]
    MissingUrl,
    #[error("expected HOST:PORT, found `{0}`")]
    InvalidAddress(String),
    #[error("expected a path that begins with `/`, found `{0}`")]
    RelativeUrlPath(String),
    #[error("expected a program and its arguments, such as [systemctl, stop, app]")]
    MissingProgram,

    // `node_commands`
    #[error("unknown placeholder `{{{0}}}`: expected {{machine}} or {{zone}}")]
    UnknownCommandPlaceholder(String),
    #[error("`{command}` requires `{revert}`, which reverts it")]
    CommandWithoutRevert { command: &'static str, revert: &'static str },
    #[error("`{revert}` reverts `{command}`, which is missing")]
    RevertWithoutCommand { command: &'static str, revert: &'static str },

    // Windows and blackouts
    #[error("unknown time zone `{0}`; expected a name such as Europe/Berlin or UTC")]
    UnknownTimeZone(String),
    #[error("expected a time from 00:00 to 24:00, such as 09:30, found `{0}`")]
    InvalidTimeOfDay(String),
    #[error("expected a day of the week, such as mon or mon-fri, found `{0}`")]
    UnknownDay(String),
    #[error("expected a date such as 2026-12-20, or 2026-12-20 18:00, found `{0}`")]
    InvalidDate(String),
    #[error("this blackout ends before it begins")]
    EmptyBlackout,

    // Entries of `faults`
    #[error("missing field `at` (or `after`, or `every` and `until`)")]
    MissingTime,
    #[error("expected either `after` or a time (`at`, `every`, `from`, `until`), found both")]
    AfterWithTime,
    #[error("`timeout` needs `after`")]
    TimeoutWithoutAfter,
    #[error("expected either `at` or `every`, found both")]
    BothAtAndEvery,
    #[error("`until` and `from` require `every`, not `at`")]
    PeriodWithoutEvery,
    #[error("expected `until` after `from`, found `until` {until} and `from` {from}")]
    EmptyPeriod { from: Span, until: Span },
    #[error("expected `every` of at least 10ms")]
    IntervalTooShort,
    #[error("expected `for` above 0s, found `{0}`")]
    ZeroLength(SpanRange),
    #[error("missing field `for`")]
    MissingLength,
    #[error("a switchover has no heal; remove `for`")]
    SwitchoverWithLength,
    #[error("a `command` with `once` has no heal, so remove `for`")]
    EventWithLength,
    #[error("the recovery of the service cannot end a `{0}`, so remove `heal_when`")]
    HealWhenWithOwnEnd(&'static str),
    #[error("missing field `inject` (or `choose`)")]
    MissingFault,
    #[error("expected either `inject` or `choose`, found both")]
    BothInjectAndChoose,
    #[error("expected at least one fault in `choose`")]
    EmptyChoice,

    // Network faults
    #[error("expected either `nodes` or `between`")]
    NodesOrBetween,
    #[error("expected a latency above 0s")]
    ZeroLatency,
    #[error("expected a latency above 0s: without latency, no packet can overtake another")]
    ReorderWithoutLatency,
    #[error("expected a probability above 0%")]
    ZeroProbability,
    #[error("expected exactly one of `halves`, `isolate`, `bridge`, `majorities-ring` or `zones`")]
    NotOneShape,
    #[error("`outside` requires `isolate`, which selects the nodes")]
    OutsideWithoutIsolate,
    #[error("`outside` needs `nodes` in place of `between`")]
    OutsideWithoutNodes,
    #[error("`clients: only` needs `nodes`, and goes with neither `between` nor `outside`")]
    OnlyClientsWithOtherLinks,
    #[error("`clients: only` needs `isolate`, which selects the nodes, and no `outside`")]
    OnlyClientsWithoutIsolate,
    #[error("`outside` already names the hosts to cut off: leave out `clients`")]
    OutsideWithClients,
    #[error("expected a host name or an address in `outside`, found `{0}`; put ports into `ports`")]
    InvalidHost(String),
    #[error("a bridge or ring has no direction: leave out `direction`")]
    DirectionOfSymmetricShape,
    #[error("a ring does not isolate any node, so it cannot cut off clients: leave out `clients`")]
    RingWithClients,
    #[error("expected at least one name in `names`")]
    NoDnsNames,
    #[error("`address` requires `answer: wrong`")]
    UnusedDnsAddress,

    // Faults of resources and clocks
    #[error("expected 1 to 1024 workers, found {0}")]
    WorkersOutOfRange(u32),
    #[error("expected a load above 0%, found 0%")]
    ZeroLoad,
    #[error("expected a pattern of files such as \"**/*.blk\", found `{pattern}`: {reason}")]
    InvalidFilePattern { pattern: String, reason: &'static str },
    #[error("expected 1 to 4194304 processes, found {0}")]
    ProcessesOutOfRange(u32),
    #[error(
        "unknown field `{name}` in {list}: {}",
        crate::error::suggest::name_hint(name, known).unwrap_or_default()
    )]
    UnknownStepField { name: String, list: &'static str, known: Vec<&'static str> },
    #[error("expected `read`, `write` or both")]
    MissingThroughput,
    #[error("expected `size`, or `oom: true` to fill the node's whole limit")]
    MissingMemorySize,
    #[error("`oom: true` fills the node's whole limit; remove `size`")]
    SizeWithOom,
    #[error("expected an absolute `path` without `..`, found `{0}`")]
    InvalidDiskPath(String),
    #[error("expected an offset other than 0s")]
    ZeroOffset,
}

/// An invalid template, or one that cannot be expanded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// An unmatched brace.
    #[error("unmatched brace in `{0}`; write literal braces as {{{{ and }}}}")]
    Brace(String),
    /// An unknown placeholder.
    #[error(
        "unknown placeholder `{{{name}}}`: {}",
        crate::error::suggest::name_hint(name, known).unwrap_or_default()
    )]
    Unknown {
        /// The name in the braces.
        name: String,
        /// The valid names.
        known: &'static [&'static str],
    },
    /// The placeholder with this name has no value in this context.
    #[error("`{{{0}}}` has no value here")]
    NoValue(String),
}
