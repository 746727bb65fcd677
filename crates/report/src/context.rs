//! The parts of a report that put its result into context: its origin, its headlines, where it was sent, and its
//! mark of a known failure.

use serde::{Deserialize, Serialize};

use super::status::Status;

/// Who ran a drill, and where.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// The account of the runner's process.
    pub user: String,
    /// The person who used `sudo` or started the CI job, according to the environment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_behalf_of: Option<String>,
    /// The runner's machine or pod.
    pub host: String,
    /// The URL of the CI job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Where the nodes ran: the Docker engine, or the cluster and the namespace.
    pub system: String,
    /// The commit from which the runner was built. Empty: unknown.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub commit: String,
}

/// A figure for the first screen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Headline {
    /// `Outage`, `Data loss` or `Availability`.
    pub label: String,
    /// The rounded value with its unit, or why there is none.
    pub value: String,
    /// What was measured.
    pub note: String,
    /// The limits that the checks set.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<Limit>,
    /// For the outage: the percentage of the operations that succeeded in its time, unless hardly any did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_percent: Option<u8>,
}

impl Headline {
    /// The label on a page.
    pub fn title(&self) -> &str {
        if self.label == "Outage" { "Recovery time" } else { &self.label }
    }
}

/// The limit of a check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    /// Whether it was met.
    pub status: Status,
    /// The limit, and the check's own figure if that is not the headline's.
    pub text: String,
    /// That figure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measured: Option<String>,
    /// The name of the check's case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub case: Option<String>,
}

/// An issue or a page to which a result was sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// `jira` or `confluence`.
    pub receiver: String,
    /// Its URL.
    pub url: String,
    /// What identifies it for later runs: the label, or the page's title.
    pub subject: String,
}

/// The mark of a scenario, applied to a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownFailureReport {
    /// What the mark means for the run.
    pub state: KnownFailureState,
    /// The names of the cases that may fail.
    pub cases: Vec<String>,
    /// The user's description of the defect.
    pub reason: String,
    /// The last day on which the mark holds, in UTC: `2027-03-01`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// How many runs of the drill have passed in a row, up to this one. `None`: this one has not, or its history is
    /// unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passes_in_a_row: Option<usize>,
}

/// What a mark means for a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KnownFailureState {
    /// Only marked cases failed, so the run counts as passed.
    Applies,
    /// The run passed.
    Passed,
    /// A marked case failed, but the run started after `until`.
    Expired,
    /// Another case failed, a verdict is missing, or the target is not restored.
    DoesNotApply,
}
