//! Writes the faults and the checks of one gentle drill, which a healthy system passes whatever its design.

use super::recognize::{DraftGroup, Importance};
use super::{Draft, Layout, Load};
use crate::quote;

pub(super) const HEAD: &str = "\
# A first drill of this system: the groups that matter most each lose one member.
#
#   firedrill plan FILE     shows which faults the drill would inject, where and when
#   firedrill try FILE      sends each request without a fault, and shows its answer
#   firedrill run FILE      runs the drill, checks the results, and writes a report
#
# `firedrill new drills/ --from SOURCE` writes stricter drills, which also test each failover.
";

pub(super) const FAULTS_HEAD: &str = "
# Your own tests can run under the faults, too:
# tests: [{run: [pytest], repeat: true}]

# See `firedrill list faults`. With `silent: true`, a node dies like a machine, and closes no \
connection.
faults:
";

/// How many groups get faults.
const GROUPS_MAX: usize = 6;
/// The times of the plan, in seconds: the steady state, each fault, and the most for each group and for the end.
const START: usize = 5;
const FAULT_LENGTH: usize = 3;
const TIME_PER_GROUP: usize = 25;
const RECOVER_MAX: usize = 10;

/// The values of `inject` for these groups: first a crash of each, and then a silent death.
fn kills(layout: &Layout, groups: &[&DraftGroup]) -> Vec<String> {
    let crashes =
        groups.iter().map(|group| format!("{{kill: {{nodes: {}}}}}", layout.victim(group)));
    let deaths = groups
        .iter()
        .filter(|group| group.accepts_agents())
        .map(|group| format!("{{kill: {{nodes: {}, silent: true}}}}", layout.victim(group)));
    crashes.chain(deaths).collect()
}

impl Draft {
    /// `has_api`: whether the workload comes from the description of an API.
    pub(super) fn first_drill(&mut self, layout: &Layout, has_api: bool) {
        let groups = layout.by_importance();
        let count = groups
            .iter()
            .take(GROUPS_MAX)
            .filter(|group| group.importance(layout.entry) < Importance::Tool)
            .count();
        let (drilled, others) = groups.split_at(count);
        self.first_faults(layout, drilled, others);

        let is_broker = matches!(layout.load, Load::Broker(_));
        if is_broker {
            self.text += "\n# Adds the check `delivery`, with the guarantee of the client.\n\
                          check_data: true\n";
        }
        self.text += "\n# Each fault waits until the system has recovered from the one before.\n\
                      steady_state: {before: each}\n\
                      blast_radius: {nodes: 1}\n\n\
                      # See `firedrill list checks`.\nchecks:\n  \
                      - recovery: {within: 15s, from: heal}   # without `from`: during the fault\n";
        if is_broker {
            self.text += "  - reconnect: {within: 30s, from: heal}\n";
        } else if has_api || matches!(layout.load, Load::Database) {
            self.text += "  - lost-writes\n";
        }
        if layout.has_restart_policy() {
            self.allow_deaths(10 * count);
        }
        for group in drilled.iter().filter(|group| group.is_cluster()) {
            self.text +=
                &format!("  - redundancy: {{group: {}, within: 60s}}\n", quote(&group.name));
        }
    }

    fn first_faults(&mut self, layout: &Layout, drilled: &[&DraftGroup], others: &[&DraftGroup]) {
        let faults = kills(layout, drilled);
        let length = TIME_PER_GROUP * drilled.len() - START;
        let interval = (length - START) / faults.len();

        self.text += FAULTS_HEAD;
        for (index, inject) in faults.iter().chain(&kills(layout, others)).enumerate() {
            if index == faults.len() {
                self.text += "  # The other groups. Remove the `#` to drill them, too.\n";
            }
            let mark = if index < faults.len() { "" } else { "# " };
            let at = START + interval * index;
            self.text +=
                &format!("  {mark}- {{at: {at}s, for: {FAULT_LENGTH}s, inject: {inject}}}\n");
        }
        let last_heal = START + interval * (faults.len() - 1) + FAULT_LENGTH;
        if length - last_heal < RECOVER_MAX {
            self.text += &format!("recover: {}s\n", length - last_heal);
        }
    }

    /// Writes the check `node-deaths`.
    pub(super) fn allow_deaths(&mut self, count: usize) {
        self.text += "  # Programs may exit while another one is down, and are then restarted. \
                      Lower it to what you accept.\n";
        self.text += &format!("  - node-deaths: {{at_most: {count}}}\n");
    }
}
