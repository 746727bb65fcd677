//! Finds out who runs a drill, and where, for the audit trail.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use firedrill_platform::provider::Prepared;
use firedrill_report::Origin;
use firedrill_scenario::Scenario;

/// The variables in which CI systems and `sudo` name a person.
const PERSONS: [&str; 4] = ["GITHUB_ACTOR", "GITLAB_USER_LOGIN", "BUILD_USER_ID", "SUDO_USER"];

/// The variables in which GitHub Actions and GitLab name the commit of a job.
const JOB_COMMITS: [&str; 2] = ["GITHUB_SHA", "CI_COMMIT_SHA"];
/// The label for that commit.
pub const COMMIT_LABEL: &str = "commit";

/// The variables in which they name a pipeline. It stays the same when a job is retried.
const PIPELINES: [&str; 2] = ["GITHUB_RUN_ID", "CI_PIPELINE_ID"];

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Names the commit of this program for its reports. Only the binary knows it, so that a commit rebuilds no library.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn account() -> (String, Option<String>) {
    let id = rustix::process::geteuid().as_raw().to_string();
    let accounts = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let account = accounts.lines().find(|line| line.split(':').nth(2) == Some(&id));
    let name = account.and_then(|line| line.split(':').next().map(String::from));
    (id, name.or_else(|| variable("USER")))
}

/// The name of the person who runs this process, or else of its account.
pub fn user() -> String {
    let (id, name) = account();
    PERSONS.into_iter().find_map(variable).or(name).unwrap_or(format!("uid {id}"))
}

/// The name of this machine.
pub fn host() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The commit of the CI job, unless the scenario has its own label for it.
pub fn job_commit(scenario: &Scenario) -> Option<String> {
    let commit = JOB_COMMITS.into_iter().find_map(variable);
    commit.filter(|_| !scenario.labels.contains_key(COMMIT_LABEL))
}

/// The ID of the CI pipeline that runs this process.
pub fn pipeline() -> Option<String> {
    PIPELINES.into_iter().find_map(variable)
}

/// The labels of a run of this scenario.
pub(crate) fn labels(scenario: &Scenario) -> BTreeMap<String, String> {
    let mut labels = scenario.labels.clone();
    labels.extend(job_commit(scenario).map(|commit| (COMMIT_LABEL.into(), commit)));
    labels
}

pub(crate) fn origin(prepared: &Prepared) -> Origin {
    let github = || {
        let [server, repository, run] =
            ["GITHUB_SERVER_URL", "GITHUB_REPOSITORY", "GITHUB_RUN_ID"].map(variable);
        Some(format!("{}/{}/actions/runs/{}", server?, repository?, run?))
    };
    let (id, name) = account();
    Origin {
        user: name.map_or(format!("uid {id}"), |name| format!("{name} (uid {id})")),
        on_behalf_of: PERSONS.into_iter().find_map(variable),
        host: host(),
        job: github().or_else(|| variable("CI_JOB_URL")).or_else(|| variable("BUILD_URL")),
        system: prepared.platform.describe(),
        commit: COMMIT.get().copied().unwrap_or_default().into(),
    }
}
