//! Violations of the rules that involve several fields.

use super::deploy::DeployError;
use super::geography::GeographyError;
use super::group::GroupError;
use super::message::MessageError;
use super::operation::OperationError;
use super::pod::PodError;
use super::protection::ProtectionError;
use super::rate::RateError;
use super::value::ValueError;
use crate::error::suggest::name_hint;
use firedrill_core::model::Model;

/// A violated rule. `known` lists the valid names, for the hint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum RuleError {
    #[error(transparent)]
    Value(#[from] ValueError),
    #[error(transparent)]
    Group(GroupError),
    #[error(transparent)]
    Pod(PodError),
    #[error(transparent)]
    Rate(RateError),
    #[error("this probe would replace the one that `preflight` in {0} asks; give it another name")]
    ReplacesPreflightProbe(String),
    #[error(
        "an empty value in `windows` would restrict nothing; fill it in, or remove it to allow \
         all times; to allow none, add a blackout"
    )]
    EmptyWindow,
    #[error(transparent)]
    Protection(ProtectionError),
    #[error(transparent)]
    Deploy(DeployError),
    #[error(transparent)]
    Geography(GeographyError),
    #[error(transparent)]
    Site(super::SiteError),
    #[error(transparent)]
    Dependency(super::DependencyError),
    #[error("expected one of {}, found none", list(.0))]
    NoneOf(Vec<&'static str>),
    #[error("expected one of {}, found several", list(.0))]
    SeveralOf(Vec<&'static str>),

    // Known failures
    #[error("the scenario has no check `{name}`")]
    UnknownMarkedCheck { name: String, known: Vec<String> },
    #[error("expected the reason for the failure, such as its ticket, found an empty text")]
    KnownFailureWithoutReason,

    // Targets
    #[error("duplicate target `{0}`")]
    DuplicateTarget(String),
    #[error("the scenario has no `{0}` target to switch to")]
    MissingTarget(String),
    #[error("`{0}` needs `compose`")]
    NeedsCompose(&'static str),
    #[error("expected a selection of pods, found nothing")]
    EmptyPodSelection,
    #[error("expected either `zones` or `nodes`, found both")]
    BothZonesAndNodes,
    #[error("expected 1 to {max} nodes in all, found {found}")]
    NodeCountOutOfRange { max: usize, found: u64 },
    #[error("invalid name for a {kind}: `{name}`")]
    InvalidName { kind: &'static str, name: String },
    #[error("invalid name for a {kind}: `{name}` is a reserved word")]
    ReservedName { kind: &'static str, name: String },
    #[error("invalid name for a port: `{0}`")]
    InvalidPortName(String),
    #[error("duplicate port `{0}`")]
    DuplicatePort(String),
    #[error("unknown port `{port}`")]
    UnknownLocalPort { port: String, known: Vec<String> },
    #[error("unknown port `{port}`: it is not in `ports`")]
    UnknownContainerPort { port: String, known: Vec<String> },
    #[error("unknown port `{port}` in `{template}`")]
    UnknownTemplatePort { port: String, template: String, known: Vec<String> },
    #[error("`{{{0}}}` is not allowed in `peers`")]
    PlaceholderInPeers(String),
    #[error("expected a program in `command`, found an empty list")]
    EmptyCommand,
    #[error("`bugs` apply only to the embedded store: leave out `bugs` or `command`")]
    BugsWithCommand,

    // Clients
    #[error("the model {model} needs at least {min} keys, found {found}")]
    TooFewKeys { model: Model, min: u32, found: u32 },
    #[error(
        "client `{client}` does not support the model `{model}`; it supports {}",
        supported.iter().map(|model| model.name()).collect::<Vec<_>>().join(", ")
    )]
    UnsupportedModel { client: &'static str, model: Model, supported: &'static [Model] },
    #[error("client `{0}` does not support the embedded store")]
    ClientOnEmbeddedStore(&'static str),
    #[error("`tls` has a `cert` without its `key`")]
    CertWithoutKey,
    #[error("`tls` has a `key` without its `cert`")]
    KeyWithoutCert,
    #[error("`sslmode: disable` excludes `tls`")]
    TlsDisabled,
    #[error("`sslmode: verify-ca` needs `tls: {{ca: FILE}}`")]
    VerifyWithoutCa,
    #[error("expected either `token`, or `username` and `password`")]
    IncompleteAuth,

    // The model `messages`
    #[error(transparent)]
    Message(#[from] MessageError),

    // The `http` client
    #[error(transparent)]
    Operation(#[from] OperationError),
    #[error("client `http` connects to the unknown port `{port}`")]
    UnknownHttpPort { port: String, known: Vec<String> },
    #[error("`path` has no effect with `requests`")]
    PathWithRequests { path: String },
    #[error("`new_logins` needs a `login`, and another model than `messages`")]
    NewLoginsWithoutLogin,
    #[error("`login` has no `weight`: each worker logs in once")]
    LoginWithWeight,
    #[error("invalid address of the nodes in `url`")]
    InvalidNodeAddress,
    #[error("both `url` and `port` name a port")]
    TwoPorts,
    #[error("the paths of `requests` cannot be appended to a `url` with `?` or `#`")]
    QueryWithRequests,
    #[error("a request without a method")]
    MissingMethod,
    #[error("a request with two methods")]
    TwoMethods,
    #[error("a request with two bodies")]
    TwoBodies,
    #[error("a line break or another control character in `body`")]
    ControlCharacterInBody,
    #[error("`contains` without a text")]
    EmptyContains,
    #[error("the answer to a HEAD request has no content")]
    ContainsWithHead,
    #[error("`contains` can search a compressed answer only if it is in gzip")]
    ContainsWithCompression,
    #[error("a path cannot contain {0:?}")]
    InvalidPathCharacter(char),
    #[error("unknown placeholder `{{{0}}}`")]
    UnknownPathPlaceholder(String),
    #[error("invalid name of a header: {0:?}")]
    InvalidHeaderName(String),
    #[error("the client sets the header `{0}` itself")]
    ReservedHeader(String),
    #[error("the header `{name}` {error}")]
    InvalidHeaderValue { name: String, error: HeaderError },

    // Checks, probes and guards
    /// The message of `firedrill_judge`.
    #[error("{0}")]
    InvalidCheck(String),
    #[error("`sessions` has no guarantees to check")]
    NoGuarantees,
    #[error("`fail_fast` requires the check `linearizable` or `log`")]
    FailFastWithoutCheck,
    #[error("`traces` requires the client `http` or `websocket`")]
    TracesWithoutHttp,
    #[error("expected HOST:PORT as the `receiver`, found `{0}`")]
    InvalidAlertReceiver(String),
    #[error("duplicate probe `{0}`")]
    DuplicateProbe(String),
    #[error("unknown probe `{name}`: it is not in `probes`")]
    UnknownProbe { name: String, known: Vec<String> },
    #[error("expected either `availability` or `probe`")]
    AvailabilityOrProbe,
    #[error("`above` and `below` are for figures of a `probe`")]
    LimitsWithoutProbe,
    #[error("`on_no_data` is for a `probe`")]
    OnNoDataWithoutProbe,

    // Drills without a workload
    #[error("expected a `workload`, `tests`, or `probes` that observe the system, found none")]
    NothingObserved,
    #[error("another fault on demand has the name `{0}`")]
    DuplicateOnDemand(String),
    #[error(
        "`{name}` cannot be improvised; list a fault that runs commands or destroys data under \
         `on_demand`. These can: {possible}"
    )]
    NotImprovisable { name: String, possible: String },
    #[error(
        "`repair: team` needs containers of Docker, because only there can people start a node \
         that the platform does not start by itself; remove it"
    )]
    RepairWithoutDocker,
    #[error("expected one of `run`, `wait`, `ask`, `stop` and `start`; write a step for each")]
    OneActionPerStep,
    #[error("`{0}` has no effect without {1}; remove it")]
    UnusedInStep(&'static str, &'static str),
    #[error("{list} takes no `{field}`; its fields are {known}")]
    MisplacedField { field: &'static str, list: &'static str, known: String },
    #[error("missing field `run`")]
    MissingRun,
    #[error("`{0}` cannot be the name of an environment variable; use letters, digits and `_`")]
    InvalidVariable(String),
    #[error("`in` selects the nodes, too; remove `nodes`")]
    BothNodesAndIn,
    #[error("another test has the name `{0}`; give each its own `name`")]
    DuplicateTest(String),
    #[error("`{0}` needs a program on firedrill's own machine; remove `in`")]
    OnlyOnThisMachine(&'static str),
    #[error("missing field `until`, required by `every`")]
    MissingUntil,
    #[error("a test has `repeat`, so the plan needs an end; add `until` here, or set `duration`")]
    RepeatWithoutEnd,
    #[error("the previous faults have no end; give them `until`, or use `at` here")]
    AfterEndless,
    #[error("a `context` has its own address; remove either it or `engine`")]
    BothEngineAndContext,
    #[error("nothing would show its effect; add `moves: GROUP/leader`, or `until` to a step")]
    SwitchoverWithoutEvidence,
    #[error("expected `leader` or `GROUP/leader` in `moves`")]
    MovesNoLeader,
    #[error("a switchover needs at least one entry in `steps`")]
    SwitchoverWithoutSteps,
    #[error("expected a `timeout` above 0s")]
    ZeroTimeout,
    #[error("expected either `probe` with its limits, or `webhook`")]
    ProbeOrWebhook,
    /// The message of `firedrill_judge`.
    #[error("{0}")]
    CheckWithoutWorkload(String),
    #[error("`fail_fast` {NO_WORKLOAD}")]
    FailFastWithoutWorkload,
    #[error("`availability` {NO_WORKLOAD}")]
    GuardWithoutWorkload,
    #[error("`{field}` {NO_WORKLOAD}")]
    SteadyStateWithoutWorkload { field: &'static str },
    #[error("`{fault}` needs the leader, which only the client of a `workload` finds")]
    LeaderWithoutWorkload { fault: &'static str },
}

const NO_WORKLOAD: &str = "judges the operations of clients, but there is no `workload`";

/// Formats the names of fields as an enumeration in a sentence.
fn list(fields: &[&str]) -> String {
    let names: Vec<String> = fields.iter().map(|name| format!("`{name}`")).collect();
    match names.split_last() {
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
        None => String::new(),
    }
}

impl RuleError {
    /// The valid names, or how to fix the error.
    pub fn help(&self) -> Option<String> {
        let help = match self {
            Self::UnknownLocalPort { port: name, known }
            | Self::UnknownContainerPort { port: name, known }
            | Self::UnknownTemplatePort { port: name, known, .. }
            | Self::UnknownHttpPort { port: name, known }
            | Self::UnknownProbe { name, known } => return name_hint(name, known),
            Self::UnknownMarkedCheck { name, known } => &match name_hint(name, known) {
                Some(hint) => format!("name one of its checks, or remove `known_failure`; {hint}"),
                None => "add it to `checks`, or remove `known_failure`".into(),
            },
            Self::Operation(error) => return error.help(),
            Self::Message(error) => return error.help(),
            Self::Group(error) => return error.help(),
            Self::Pod(error) => return error.help(),
            Self::Protection(error) => return error.help(),
            Self::MissingTarget(kind) => {
                &format!("add one to `targets`, or give --set target={{{kind}: ...}}")
            }
            Self::InvalidName { .. } => "use letters, digits, `-`, `_` and `.`, at most 63",
            Self::InvalidPortName(_) => "use letters, digits and `-`",
            Self::PlaceholderInPeers(_) => "`peers` supports name, zone, index, address.PORT",
            Self::ClientOnEmbeddedStore(name) => &format!(
                "give `target.local` a `command` that starts {name}, or use the client `store`"
            ),
            Self::PathWithRequests { path } => {
                &format!("add `- get: {path}` to `requests`, and leave out `path`")
            }
            Self::LoginWithWeight => "leave out `weight`",
            Self::InvalidNodeAddress => {
                "write `{address}` or `{address.PORT}`, with the name of a port of `target`"
            }
            Self::TwoPorts => "leave out `port`",
            Self::QueryWithRequests => "move that part of the URL to the paths of the requests",
            Self::MissingMethod => {
                "add one with its path, such as `get: /`: get, head, post, put, patch, delete"
            }
            Self::TwoMethods => "write a request for each",
            Self::TwoBodies => "use only one of `json`, `form` and `body`",
            Self::ControlCharacterInBody => "write the body to a file, and `body: {file: PATH}`",
            Self::EmptyContains | Self::ReservedHeader(_) => "leave it out",
            Self::ContainsWithHead => "use `get`",
            Self::ContainsWithCompression => {
                "set the header `Accept-Encoding` to gzip, or leave it out"
            }
            Self::Value(ValueError::RelativeUrlPath(_)) => "add the `/`; the host belongs in `url`",
            Self::InvalidPathCharacter(_) => "encode it as in a URL, such as `%20` for a space",
            Self::UnknownPathPlaceholder(_) => {
                "known: {id}, a unique number, and {key}, a number below `keys`"
            }
            Self::InvalidHeaderName(_) => "use ASCII letters, digits and `-`",
            Self::InvalidHeaderValue { .. } => {
                "write it in one line, and encode other characters as the service expects"
            }
            Self::NoGuarantees => "add some, such as `guarantees: [read-your-writes]`",
            Self::FailFastWithoutCheck => "add one of them to `checks`, or leave out `fail_fast`",
            Self::TracesWithoutHttp => {
                "other clients send no header for traces; leave out `traces`"
            }
            Self::InvalidAlertReceiver(_) => "for example 0.0.0.0:9099",
            Self::NothingObserved => {
                "with a `workload`, clients generate the load; without one, your `tests` or the \
                 users do"
            }
            Self::CheckWithoutWorkload(_) => {
                "add a `workload`, or judge a probe: `probe: {name: NAME}`"
            }
            Self::FailFastWithoutWorkload => "leave it out, or add a `workload`",
            Self::GuardWithoutWorkload => {
                "use a probe instead: `abort_when: {probe: NAME, for: 30s}`"
            }
            Self::SteadyStateWithoutWorkload { .. } => {
                "use a probe instead: `steady_state: {probes: [{probe: NAME}]}`"
            }
            Self::LeaderWithoutWorkload { .. } => {
                "select the nodes by name, by zone or with `one`, or add a `workload`"
            }
            _ => return None,
        };
        Some(help.to_string())
    }
}

/// A text that cannot be the value of a header. The message follows the name of the value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// It contains a line break.
    #[error("contains a line break, which a header cannot transport")]
    LineBreak,
    /// It contains another character that is not printable ASCII.
    #[error("contains a character that is not ASCII text, which a header cannot transport")]
    NotAscii,
}

/// A secret whose value cannot be used. The message follows the secret's reference, and never quotes the value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// The URL of a WebSocket has another scheme.
    #[error("its value is not a URL that starts with ws:// or wss://")]
    InvalidWebsocketUrl,
    /// The field needs a URL.
    #[error("is not a URL: expected http://HOST[:PORT]/PATH")]
    InvalidUrl,
    /// The field is a header.
    #[error(transparent)]
    Header(#[from] HeaderError),
}
