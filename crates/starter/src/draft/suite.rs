//! Writes the checks of a suite's base, and three short drills for each group.

use std::path::Path;

use super::recognize::{DraftGroup, Importance, used_databases};
use super::spares::Failover;
use super::{Draft, Layout, Load};
use crate::{name_of, quote};

pub(super) const HEAD: &str = "\
# What the drills in this folder share. Describe your workload here, once.
#
#   firedrill try FOLDER/base.yaml          sends each request without a fault, and shows its answer
#   firedrill run FOLDER --jobs 2           runs all drills, and sums them up
#   firedrill run FOLDER --label tier=pr    runs those that find most in about five minutes

";

const SHARED_CHECKS: &str = "
blast_radius: {nodes: 1}

# Once the workload has a model of data, such as `set`, each drill checks for lost data.
check_data: true
";

/// The folder of the drills that need an agent which the base does not have yet.
pub const AGENT_FOLDER: &str = "with-agent";
/// By how many seconds a fault outlasts its limit, so that only a failover can meet that.
const MARGIN: u32 = 5;
/// How many seconds Kubernetes needs, at most, to stop sending requests to the pods of a dead machine.
const CLUSTER_DELAY: u32 = 60;

/// The seconds of load that the drills with `tier: pr` have together.
const GATE_SECONDS: u32 = 300;
/// The seconds of load before a drill's fault and after it.
const SECONDS_AROUND_FAULT: u32 = 15;

/// What happens to a member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Event {
    Crash,
    SilentDeath,
    Restart,
}

impl Event {
    fn file_suffix(self) -> &'static str {
        match self {
            Event::Crash => "crashes",
            Event::SilentDeath => "machine-dies",
            Event::Restart => "restarts",
        }
    }

    /// The sentence for this member.
    fn describe(self, member: &str) -> String {
        match self {
            Event::Crash => format!("{member} crashes, which closes its connections"),
            Event::SilentDeath => format!("{member} dies with its machine, which closes nothing"),
            Event::Restart => format!("{member} is restarted gracefully"),
        }
    }
}

/// One drill of a group.
struct GroupDrill<'a> {
    layout: &'a Layout<'a>,
    group: &'a DraftGroup<'a>,
    event: Event,
    failover: Option<Failover>,
    /// Whether it runs for each pull request.
    is_in_gate: bool,
}

/// What a drill requires.
struct Demand {
    /// The end of the description.
    outcome: &'static str,
    /// The length of the fault.
    seconds: u32,
    /// The lines of its checks.
    checks: String,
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
            self.allow_deaths(20);
        }

        let base = base.file_name().unwrap_or_default().to_string_lossy();
        let mut drills = group_drills(layout);
        choose_gate(&mut drills);
        for drill in drills {
            let file = format!("{}-{}.yaml", name_of(&drill.group.name), drill.event.file_suffix());
            if !drill.waits_for_agent() {
                self.drills.push((file, drill.text(&base)));
            } else if !layout.is_compose {
                let text = drill.text(&format!("../{base}"));
                let advice = "# Runs with the suite as soon as the base has `agent_image`.";
                self.drills.push((format!("{AGENT_FOLDER}/{file}"), format!("{advice}\n{text}")));
            }
        }
    }
}

/// The drills of all groups, those of the most important group first.
fn group_drills<'a>(layout: &'a Layout<'a>) -> Vec<GroupDrill<'a>> {
    let mut drills = vec![];
    for group in layout.by_importance() {
        if group.importance(layout.entry) == Importance::Tool {
            continue;
        }
        for event in [Event::Crash, Event::SilentDeath, Event::Restart] {
            let failover = layout.failover(group);
            drills.push(GroupDrill { layout, group, event, failover, is_in_gate: false });
        }
    }
    drills
}

/// Chooses the drills for pull requests: those that find most, as long as they fit into [`GATE_SECONDS`].
fn choose_gate(drills: &mut [GroupDrill]) {
    let mut candidates: Vec<_> = drills.iter_mut().filter(|one| !one.waits_for_agent()).collect();
    candidates.sort_by_key(|drill| drill.rank());
    let mut total = 0;
    for drill in candidates {
        let seconds = drill.demand().seconds + SECONDS_AROUND_FAULT;
        if total + seconds <= GATE_SECONDS {
            total += seconds;
            drill.is_in_gate = true;
        }
    }
}

impl GroupDrill<'_> {
    fn text(&self, base: &str) -> String {
        let Demand { outcome, seconds, checks } = self.demand();
        let description = format!("{}. {outcome}.", self.event.describe(&self.member()));
        format!(
            "extends: {}\ndescription: {}\nlabels: {{tier: {}}}\n\
             faults: [{{at: 5s, for: {seconds}s, {}inject: {}}}]\nchecks:\n{checks}{}{}",
            quote(base),
            quote(&description),
            if self.is_in_gate { "pr" } else { "nightly" },
            if self.replaces_leader() { "heal_when: recovered, " } else { "" },
            self.fault(),
            self.redundancy(),
            self.accept()
        )
    }

    fn demand(&self) -> Demand {
        match self.failover {
            Some(failover) => self.demand_with_spare(failover),
            None => self.demand_without_spare(),
        }
    }

    /// Whether it needs an agent that the base does not have.
    fn waits_for_agent(&self) -> bool {
        self.event == Event::SilentDeath && !self.group.accepts_agents()
    }

    /// Whether its outage is the expected one. After the first errors of another fault, a worse outage may follow.
    fn replaces_leader(&self) -> bool {
        let has_leader = self.failover.is_some_and(|failover| failover.handover.is_some());
        has_leader && self.layout.knows_leader(self.group)
    }

    /// The lower, the more it finds in its time. A crash shows a missing failover or reconnect. With a spare, a restart
    /// shows a missing drain, and a silent death a missing timeout. Without one, both mostly repeat the crash.
    fn rank(&self) -> u8 {
        match (self.event, self.failover) {
            (Event::Crash, _) => 0,
            (Event::Restart, Some(_)) => 1,
            (Event::SilentDeath, Some(_)) => 2,
            (Event::SilentDeath, None) => 3,
            (Event::Restart, None) => 4,
        }
    }

    /// Lets the drill of a group pass that the load need not reach.
    fn accept(&self) -> &'static str {
        let Layout { groups, entry, .. } = self.layout;
        let required = used_databases(groups, entry).into_iter().chain([*entry]);
        if required.map(|group| &group.name).any(|name| *name == self.group.name) {
            return "";
        }
        "# The workload may not use this group. Remove this line if it must.\n\
         accept: [unused-node]\n"
    }

    fn member(&self) -> String {
        let name = &self.group.name;
        if self.layout.knows_leader(self.group) {
            format!("The leader of {name}")
        } else if self.group.size() > 1 {
            format!("A member of {name}")
        } else {
            name.clone()
        }
    }

    fn fault(&self) -> String {
        let nodes = self.layout.victim(self.group);
        // A new pod must not pass for a failover.
        let stays_down = self.failover.is_some() && !self.layout.is_compose;
        match self.event {
            Event::Crash if stays_down => format!("{{kill: {{nodes: {nodes}, replace: false}}}}"),
            Event::Crash => format!("{{kill: {{nodes: {nodes}}}}}"),
            Event::SilentDeath => format!("{{kill: {{nodes: {nodes}, silent: true}}}}"),
            Event::Restart => format!("{{restart: {{nodes: {nodes}}}}}"),
        }
    }

    fn demand_with_spare(&self, failover: Failover) -> Demand {
        let limit = match (self.event, failover.handover) {
            (Event::Crash, _) => failover.crash,
            (Event::SilentDeath, _) if self.layout.is_compose => failover.silence,
            (Event::SilentDeath, _) => failover.silence + CLUSTER_DELAY,
            (Event::Restart, Some(handover)) => handover,
            (Event::Restart, None) => {
                let checks = "  # At most one request in 100 may fail, as during a deploy.\n  \
                              - availability: {at_least: 99%}\n";
                return Demand {
                    outcome: "Users hardly notice",
                    seconds: 5,
                    checks: checks.into(),
                };
            }
        };
        let checks = format!(
            "  # Users may get errors for {limit}s. Lower it to what you promise, and keep `for` \
             above it.\n  - recovery: {{within: {limit}s}}\n"
        );
        Demand { outcome: "The others take over", seconds: limit + MARGIN, checks }
    }

    fn demand_without_spare(&self) -> Demand {
        // Pods, and servers on the JVM or on Erlang, start slowly.
        let is_slow = !self.layout.is_compose || self.group.product().is_some();
        let limit = if is_slow { 90 } else { 30 };
        let mut checks = format!(
            "  # Users may get errors while it is down, and for {limit}s after it has been \
             started.\n  - recovery: {{within: {limit}s, from: heal}}\n"
        );
        if self.group.size() > 1 {
            checks += "  # Does something replace a lost member? Then remove `from`, and raise \
                       `for` above the limit.\n";
        } else if self.group.may_be_cache() && self.group.name != self.layout.entry.name {
            checks += "  # Is it only a cache, without which users must be served? Then add:\n  \
                       # - recovery: {within: 5s}\n";
        }
        let seconds = if self.event == Event::Restart { 2 } else { 10 };
        Demand { outcome: "The service returns with it", seconds, checks }
    }

    fn redundancy(&self) -> String {
        if !self.layout.knows_leader(self.group) {
            return String::new();
        }
        let scope = if self.group.is_cluster() {
            format!("group: {}, ", quote(&self.group.name))
        } else if self.group.name == self.layout.entry.name && self.group.product().is_some() {
            String::new()
        } else {
            return String::new();
        };
        format!(
            "  # The member catches up again, so that users are safe from the next fault.\n  \
             - redundancy: {{{scope}within: 2m}}\n"
        )
    }
}
