//! Writes the checks of a suite's base, and its drills: some for each group, and some for the whole system.

mod group_drills;
mod spares;
mod start_order;
#[cfg(test)]
mod tests;
mod update;
mod zones;

use std::path::Path;

use super::recognize::{DraftGroup, Importance};
use super::{Draft, Layout, Load};
use crate::quote;

pub use update::{ExistingSuite, Update, UpdateError};
pub(super) use zones::zones_field;

pub(super) const HEAD: &str = "\
# What the drills in this folder share. Describe your workload here, once.
#
#   firedrill try FOLDER/base.yaml          sends each request without a fault, and shows its answer
#   firedrill run FOLDER --jobs 2           runs all drills, and sums them up
#   firedrill run FOLDER --label tier=pr    runs those that find most in at most five minutes
#
# If the system changes, repeat `firedrill new` with `--update`.

";

const SHARED_CHECKS: &str = "
blast_radius: {nodes: 1}

# Once the workload has a model of data, such as `set`, each drill checks for lost data.
check_data: true
";

/// When the first fault of a drill begins, in seconds.
const START: u32 = 5;
/// The seconds of load before a drill's faults and after them.
const SECONDS_AROUND_FAULTS: u32 = START + 10;
/// By how many seconds a fault outlasts its limit, so that only a failover can meet that.
const MARGIN: u32 = 5;
/// How many seconds Kubernetes needs, at most, to stop sending requests to the pods of a dead machine.
const CLUSTER_DELAY: u32 = 60;
/// How many unexpected deaths the base allows if the platform restarts programs.
const DEATHS_MAX: u32 = 20;

/// The most seconds that the drills with `tier: pr` take together.
const GATE_SECONDS_MAX: u32 = 300;
/// The seconds that each group adds to the gate, in addition to those of its two kills.
const GATE_SECONDS_PER_GROUP: u32 = 17;

/// How much a drill finds in its time, the most first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// It shows a missing failover or reconnect.
    Crash,
    /// It shows a missing drain, and addresses that are never looked up again.
    ReplacementWithSpare,
    ZoneLoss,
    /// It shows missing time-outs, leaks, and retries that repeat a write.
    Hang,
    ReplacementOfDependency,
    StartOrder,
    /// Without a spare, it mostly repeats the crash.
    SilentDeath,
    OtherReplacement,
}

/// A drill of a suite.
struct Drill {
    /// The name of its file, without the extension.
    name: String,
    description: String,
    /// Its faults and its checks.
    body: String,
    /// How long it takes on a healthy system.
    seconds: u32,
    rank: Rank,
    /// Whether it runs for each pull request.
    is_in_gate: bool,
}

impl Drill {
    fn path(&self) -> String {
        format!("{}.yaml", self.name)
    }

    /// `base` is the name of the base's file.
    fn text(&self, base: &str) -> String {
        format!(
            "extends: {}\ndescription: {}\nlabels: {{tier: {}}}\n{}",
            quote(base),
            quote(&self.description),
            if self.is_in_gate { "pr" } else { "nightly" },
            self.body
        )
    }
}

impl Draft {
    /// `base` is the path of this scenario.
    pub(super) fn suite(&mut self, layout: &Layout, base: &Path) {
        self.text += SHARED_CHECKS;
        let is_broker = matches!(layout.load, Load::Broker(_));
        if is_broker || layout.has_restart_policy() {
            self.text += "\n# Each drill adds its own checks to these. See `firedrill list \
                          checks`.\nchecks:\n";
        }
        if is_broker {
            self.text += "  - reconnect: {within: 30s, from: heal}\n";
        }
        if layout.has_restart_policy() {
            self.allow_deaths(DEATHS_MAX as usize);
        }

        let base = base.file_name().unwrap_or_default().to_string_lossy();
        self.drills = drills(layout).iter().map(|one| (one.path(), one.text(&base))).collect();
        self.advice.extend(zones::advice(layout));
    }
}

impl<'a> Layout<'a> {
    /// The groups that get drills, the most important one first.
    fn drilled_groups(&self) -> Vec<&'a DraftGroup<'a>> {
        let mut groups = self.by_importance();
        groups.retain(|group| group.importance(self.entry) != Importance::Tool);
        groups
    }
}

/// All drills of a suite, each with its tier.
fn drills(layout: &Layout) -> Vec<Drill> {
    let groups = layout.drilled_groups();
    let mut drills: Vec<Drill> =
        groups.iter().flat_map(|group| group_drills::of(layout, group)).collect();
    drills.extend(start_order::drill(layout));
    drills.extend(zones::drills(layout));
    choose_gate(&mut drills, groups.len() as u32);
    drills
}

/// Chooses the drills for pull requests: those that find most, as long as they fit into the time of the gate. That
/// grows with the system, so that a small one has a short gate.
fn choose_gate(drills: &mut [Drill], group_count: u32) {
    let mut candidates: Vec<_> = drills.iter_mut().collect();
    let kills = candidates.iter().filter(|one| matches!(one.rank, Rank::Crash | Rank::SilentDeath));
    let of_kills: u32 = kills.map(|drill| drill.seconds).sum();
    let mut seconds_left = GATE_SECONDS_MAX.min(of_kills + group_count * GATE_SECONDS_PER_GROUP);

    candidates.sort_by_key(|drill| drill.rank);
    for drill in candidates {
        if drill.seconds <= seconds_left {
            seconds_left -= drill.seconds;
            drill.is_in_gate = true;
        }
    }
}

/// The check that users are served again while a fault lasts.
fn recovery_during_fault(limit: u32) -> String {
    format!(
        "  # Users may get errors for {limit}s. Lower it to what you promise, and keep `for` above \
         it.\n  - recovery: {{within: {limit}s}}\n"
    )
}

/// The check that users are served again after a fault.
fn recovery_after_fault(limit: u32) -> String {
    format!(
        "  # Users may get errors during a fault, and for {limit}s after its end.\n  \
         - recovery: {{within: {limit}s, from: heal}}\n"
    )
}

/// The check that the members of a group catch up again, if a client can ask them.
fn redundancy(layout: &Layout, group: &DraftGroup) -> String {
    if !layout.knows_leader(group) {
        return String::new();
    }
    let scope = if group.is_cluster() {
        format!("group: {}, ", quote(&group.name))
    } else if group.name == layout.entry.name && group.product().is_some() {
        String::new()
    } else {
        return String::new();
    };
    format!(
        "  # The members catch up again, so that users are safe from the next fault.\n  \
         - redundancy: {{{scope}within: 2m}}\n"
    )
}
