//! The errors of this crate, and the reasons why a fault is left out.

/// A scenario that cannot be explored.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SettingError {
    #[error("expected the name of a fault, or one fault with its parameters")]
    NotAFault,
    #[error("unknown fault `{0}`")]
    UnknownFault(String),
    #[error("`explore` does not choose `{0}`; put it into the `faults` of a drill")]
    NotExplorable(String),
    #[error("`explore` chooses the nodes itself; remove `{0}`, and limit them in `explore.nodes`")]
    SelectsNodes(String),
    #[error("{0}: {1}")]
    Parameters(String, serde_json::Error),
    #[error("unknown group, node, zone or role `{0}`")]
    UnknownNodes(String),
    #[error(
        "nothing can find `{0}`; give its group a `client` or a `leader`, and write GROUP/leader \
         or GROUP/follower"
    )]
    UnknownRole(String),
    #[error("expected at least one entry; for the default, remove the field")]
    EmptyList,
    #[error("expected durations from 100ms to 1h")]
    Length,
    #[error("`explore` needs `checks` or `tests`, which say what counts as a failure")]
    NoChecks,
    #[error("this check refers to the scenario's own faults, which `explore` replaces; remove {0}")]
    CheckOfOwnFaults(&'static str),
    #[error("with `keep: true`, each trial would leave its containers behind; remove it")]
    KeepsProject,
    #[error("`explore` has no fault to try: {0}")]
    NothingToTry(String),
}

/// Why the search leaves out a fault.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Exclusion {
    #[error(
        "{0} has only one or two nodes that run; if none is missing, and it may lose one, name it \
         in `explore.nodes`"
    )]
    SmallGroup(String),
    #[error("it would not spare a majority of {0}")]
    Majority(String),
    #[error("it may damage a running system; to include it, name it in `explore.faults`")]
    Risky,
    #[error("it would empty {0}; if that holds no data, name the fault in `explore.faults`")]
    DiscardsData(String),
    #[error("its outage is expected, and would trip the guard of the availability")]
    TripsGuard,
    #[error("{0} no longer exists")]
    Gone(String),
    #[error("{0}")]
    Unsupported(String),
}

/// Why the results of two searches cannot be combined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum MergeError {
    #[error("it has {0}")]
    Differs(&'static str),
    #[error("shard {0} is given twice")]
    Duplicate(u32),
}
