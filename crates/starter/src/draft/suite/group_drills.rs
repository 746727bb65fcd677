//! The drills of one group: a member crashes, dies with its machine, hangs, or is replaced.

use super::spares::Failover;
use super::{
    Drill, MARGIN, Rank, SECONDS_AROUND_FAULTS, START, recovery_after_fault, recovery_during_fault,
    redundancy,
};
use crate::draft::recognize::{DraftGroup, Importance, used_databases};
use crate::draft::{GENTLE_KILL_COMMENT, Layout};
use crate::{file_name_of, quote};

/// The ends of the drills' names, after that of the group.
pub(super) const SUFFIXES: [&str; 5] =
    ["-crashes", "-machine-dies", "-hangs", "-replaced", DELETED_SUFFIX];
/// The end of the name of the drill that replaces the crash in a cluster without an agent.
pub(super) const DELETED_SUFFIX: &str = "-is-deleted";
/// What a description promises if the group has no spare.
pub(super) const WITHOUT_SPARE: &str = "The service returns with it";
/// What it promises if it has one.
pub(super) const WITH_SPARE: &str = "The others take over";

// All times are in seconds.

/// How long a node without a spare stays dead.
const DEATH: u32 = 10;
/// The limits for the return of a node. Pods, and servers on the JVM or on Erlang, start slowly.
const START_LIMIT: u32 = 30;
const SLOW_START_LIMIT: u32 = 90;
/// The limit for callers to find or to trust a node again. Caches of names and circuit breakers often take 30 s.
const CALLER_LIMIT: u32 = 60;

/// A pool that leaks a few connections at each hang is empty after this many.
const SHORT_HANGS: u32 = 6;
/// The length of each, and the time between two, which is the window of the steady state.
const SHORT_HANG: u32 = 3;
/// The last hang outlasts the usual time-outs of callers, which are up to 10 s.
const LONG_HANG: u32 = 12;

/// How long a member is away at its replacement.
const DOWN: u32 = 2;
/// The time between two replacements. nginx avoids a failed server for 10 s, and HAProxy needs two checks in 4 s.
const PAUSE: u32 = 15;
/// About how long a Compose project needs to start. A drill that replaces containers cannot use a shared copy.
const OWN_COPY: u32 = 10;

/// Returns the drills that apply to a group.
pub(super) fn of(layout: &Layout, group: &DraftGroup) -> Vec<Drill> {
    let drills = GroupDrills { layout, group, failover: layout.failover(group) };
    if !layout.can_kill() {
        return vec![drills.deletion(), drills.replacement()];
    }
    let mut all = vec![drills.crash()];
    if group.accepts_agents() {
        all.push(drills.silent_death());
    }
    all.push(drills.replacement());
    if drills.is_dependency() {
        all.push(drills.hang());
    }
    all
}

struct GroupDrills<'a> {
    layout: &'a Layout<'a>,
    group: &'a DraftGroup<'a>,
    failover: Option<Failover>,
}

/// The part of a drill that differs by its question.
struct Question {
    /// The first sentence of the description.
    event: String,
    /// The second one.
    outcome: &'static str,
    /// The section `faults`, and the settings that these need.
    faults: String,
    /// The lines of its checks.
    checks: String,
    /// The time of its faults.
    seconds: u32,
}

impl GroupDrills<'_> {
    fn crash(&self) -> Drill {
        // A new pod must not pass for a failover.
        let stays_down = self.failover.is_some() && !self.layout.is_compose;
        let options = if stays_down { ", replace: false" } else { "" };
        let limit = self.failover.map(|failover| failover.crash);
        let question = self.kill("crashes, which closes its connections", options, limit);
        self.drill("-crashes", Rank::Crash, question)
    }

    /// The new pod comes at once, so nothing has to take over.
    fn deletion(&self) -> Drill {
        let fault = format!("{{kill: {{nodes: {}}}}}", self.layout.victim(self.group));
        let question = Question {
            event: format!("{} is deleted by force", self.member()),
            outcome: "The service returns",
            faults: format!("faults: [{{at: {START}s, for: {DEATH}s, inject: {fault}}}]\n"),
            checks: recovery_after_fault(self.start_limit()),
            seconds: DEATH,
        };
        self.drill(DELETED_SUFFIX, Rank::Crash, question)
    }

    fn silent_death(&self) -> Drill {
        let limit = self.layout.limit_of_silence(self.group);
        let event = "dies with its machine, which closes nothing";
        let question = self.kill(event, ", silent: true", limit);
        self.drill("-machine-dies", Rank::SilentDeath, question)
    }

    /// `limit`: the time in which a spare takes over.
    fn kill(&self, event: &str, options: &str, limit: Option<u32>) -> Question {
        let seconds = limit.map_or(DEATH, |limit| limit + MARGIN);
        let fault = format!("{{kill: {{nodes: {}{options}}}}}", self.layout.victim(self.group));
        let heal = self.early_heal();
        let faults =
            format!("faults: [{{at: {START}s, for: {seconds}s, {heal}inject: {fault}}}]\n");
        let event = format!("{} {event}", self.member());
        if let Some(limit) = limit {
            let checks = self.setting_comment() + &recovery_during_fault(limit);
            return Question { event, outcome: WITH_SPARE, faults, checks, seconds };
        }
        let mut checks = recovery_after_fault(self.start_limit());
        if self.group.size() > 1 {
            checks += "  # Does something replace a lost member? Then remove `from`, and raise \
                       `for` above the limit.\n";
        }
        Question { event, outcome: WITHOUT_SPARE, faults, checks, seconds }
    }

    /// Several short hangs, and then a long one, in which a leader has to be replaced. Nothing requires that of other
    /// members, because a proxy without active health checks cannot avoid a server that accepts connections.
    fn hang(&self) -> Drill {
        let of_leader = self.failover.filter(|failover| failover.handover.is_some());
        let limit = of_leader.map(|failover| failover.silence);
        let long_hang = limit.map_or(LONG_HANG, |limit| limit + MARGIN);
        let inject = format!("inject: {{pause: {{nodes: {}}}}}", self.layout.victim(self.group));
        let from = START - SHORT_HANG;
        let until = from + SHORT_HANGS * 2 * SHORT_HANG;
        let faults = format!(
            "faults:\n  \
             - {{every: {SHORT_HANG}s, from: {from}s, until: {until}s, for: {SHORT_HANG}s, \
             {inject}}}\n  \
             - {{after: previous, for: {long_hang}s, {}{inject}}}\n\
             steady_state: {{before: each, wait: {CALLER_LIMIT}s}}\n",
            self.early_heal()
        );
        let mut checks = recovery_after_fault(CALLER_LIMIT);
        if let Some(limit) = limit {
            checks += &self.setting_comment();
            checks += &format!(
                "  # During the last hang, users may get errors for {limit}s.\n  \
                 - recovery: {{within: {limit}s, fault: {}}}\n",
                SHORT_HANGS + 1
            );
        }
        let question = Question {
            event: format!("{} hangs, again and again", self.member()),
            outcome: if limit.is_some() { WITH_SPARE } else { "Its callers recover" },
            faults,
            checks,
            seconds: until + SHORT_HANG + long_hang - START,
        };
        self.drill("-hangs", Rank::Hang, question)
    }

    /// The section `faults` that replaces each member.
    fn replacement_faults(&self) -> String {
        let nodes = quote(&format!("{}/all", self.group.name));
        if self.group.size() == 1 {
            let fault = format!("{{restart: {{nodes: {nodes}, recreate: true}}}}");
            return format!("faults: [{{at: {START}s, for: {DOWN}s, inject: {fault}}}]\n");
        }
        let fields = format!("nodes: {nodes}, down: {DOWN}s, pause: {PAUSE}s, recreate: true");
        let mut text =
            format!("faults: [{{at: {START}s, inject: {{rolling-restart: {{{fields}}}}}}}]\n");
        // A member must have the data again before the next one goes.
        if self.group.has_data() {
            text += "steady_state: {before: each, members: true, wait: 2m}\n";
        }
        text
    }

    fn replacement(&self) -> Drill {
        let (outcome, checks, rank) = match self.failover {
            Some(Failover { handover: None, .. }) if self.importance() != Importance::Store => {
                let checks = "  # As during a deploy, no request may fail.\n  \
                              - availability: {at_least: 100%}\n";
                ("Users notice nothing", checks.into(), Rank::ReplacementWithSpare)
            }
            Some(Failover { handover, crash, .. }) => {
                let checks = format!(
                    "{}  # Users may get errors for {limit}s at each member. Lower it to what you \
                     promise.\n  - recovery: {{within: {limit}s}}\n",
                    self.setting_comment(),
                    limit = handover.unwrap_or(crash)
                );
                (WITH_SPARE, checks, Rank::ReplacementOfDependency)
            }
            None => {
                let checks = recovery_after_fault(self.start_limit().max(CALLER_LIMIT));
                let rank = if self.is_dependency() {
                    Rank::ReplacementOfDependency
                } else {
                    Rank::OtherReplacement
                };
                (WITHOUT_SPARE, checks, rank)
            }
        };
        let name = &self.group.name;
        let size = self.group.size();
        let event = match size {
            1 => format!("{name} is replaced, at a new address"),
            _ => format!("One member of {name} after the other is replaced, at a new address"),
        };
        let faults = self.replacement_faults();
        let start = if self.layout.is_compose { OWN_COPY } else { 0 };
        let shutdown = self.failover.map_or(0, |failover| failover.shutdown);
        let seconds = start + shutdown + size * DOWN + (size - 1) * PAUSE;
        self.drill("-replaced", rank, Question { event, outcome, faults, checks, seconds })
    }

    fn drill(&self, suffix: &str, rank: Rank, question: Question) -> Drill {
        let Question { event, outcome, faults, checks, seconds } = question;
        let redundancy = redundancy(self.layout, self.group);
        Drill {
            name: file_name_of(&self.group.name) + suffix,
            description: format!("{event}. {outcome}."),
            body: format!("{faults}checks:\n{checks}{redundancy}{}", self.accept(rank)),
            seconds: seconds + SECONDS_AROUND_FAULTS,
            rank,
            is_in_gate: false,
        }
    }

    /// Names the settings of the product that its failover waits for.
    fn setting_comment(&self) -> String {
        match self.failover.and_then(|failover| failover.settings) {
            Some(settings) => format!("  # By default, {settings}.\n"),
            None => String::new(),
        }
    }

    fn importance(&self) -> Importance {
        self.group.importance(self.layout.entry)
    }

    /// Whether programs call it, and not only users.
    fn is_dependency(&self) -> bool {
        let has_port = self.group.has(|one| !one.ports.is_empty());
        match self.importance() {
            Importance::Entry => self.group.has_data(),
            Importance::Store => true,
            _ => has_port || self.layout.groups.iter().any(|other| other.calls(self.group)),
        }
    }

    fn start_limit(&self) -> u32 {
        let is_slow = !self.layout.is_compose || self.group.product().is_some();
        if is_slow { SLOW_START_LIMIT } else { START_LIMIT }
    }

    /// Ends the fault of a leader after its failover. After the first errors of another fault, a worse outage may
    /// follow.
    fn early_heal(&self) -> &'static str {
        let has_leader = self.failover.is_some_and(|failover| failover.handover.is_some());
        if has_leader && self.layout.knows_leader(self.group) {
            "heal_when: recovered, "
        } else {
            ""
        }
    }

    /// The field `accept`, with the gaps that say nothing about this group, or that its kills have too.
    fn accept(&self, rank: Rank) -> String {
        let Layout { groups, entry, .. } = self.layout;
        let mut comments = String::new();
        let mut codes = vec![];
        let mut required = used_databases(groups, entry).into_iter().chain([*entry]);
        if required.all(|group| group.name != self.group.name) {
            comments += "# The workload may not use this group. Remove `unused-node` if it must.\n";
            codes.push("unused-node");
        }
        let is_kill = matches!(rank, Rank::Crash | Rank::SilentDeath);
        let ends_group = self.group.size() == 1 && rank != Rank::Hang;
        if ends_group && self.group.name != entry.name && !(is_kill && self.is_main_store()) {
            comments += "# Reads may go on without it.\n";
            codes.push("cached-reads");
        }
        if is_kill && !self.layout.can_kill() {
            comments += GENTLE_KILL_COMMENT;
            codes.push("gentle-kill");
        }
        if codes.is_empty() {
            return String::new();
        }
        format!("{comments}accept: [{}]\n", codes.join(", "))
    }

    /// Whether the users' data seems to end up here. Next to another database, Redis is a queue or a cache.
    fn is_main_store(&self) -> bool {
        let is_durable = |group: &DraftGroup| group.is_database() && !group.may_be_cache();
        is_durable(self.group)
            || self.group.is_database() && !self.layout.groups.iter().any(is_durable)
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
}
