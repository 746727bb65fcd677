//! The drill in which the whole system stops, and then starts in the worst order: each caller before what it calls.

use super::{DEATHS_MAX, Drill, Rank, SECONDS_AROUND_FAULTS, START, recovery_after_fault};
use crate::draft::recognize::{DraftGroup, Importance};
use crate::draft::{Layout, list};

/// The name of the drill.
pub(super) const NAME: &str = "starts-in-any-order";
/// The seconds until the first groups start, and between two steps of the order.
const DOWN: u32 = 2;
const GAP: u32 = 8;
/// The most steps before the stores. Docker doubles its delay at each restart of a program, so after more than 25 s,
/// the first step would not be ready within the default time-out.
const STEPS_MAX: usize = 3;
/// The limit in seconds. It allows for those delays, and for the election of a leader.
const LIMIT: u32 = 120;

/// `None`: the system is a single node, or nothing can keep its pods down.
pub(super) fn drill(layout: &Layout) -> Option<Drill> {
    let size: u32 = layout.drilled_groups().iter().map(|group| group.size()).sum();
    if size < 2 || !layout.can_kill() {
        return None;
    }
    let mut body = "blast_radius: null\nfaults:\n".to_string();
    let mut seconds = 0;
    for (position, groups) in (0..).zip(steps(layout)) {
        let names: Vec<_> = groups.iter().map(|group| format!("{}/all", group.name)).collect();
        let nodes = list(&names);
        seconds = DOWN + position * GAP;
        // A controller replaces a deleted pod at once.
        let fault = if layout.is_compose || position == 0 {
            format!("{{restart: {{nodes: {nodes}}}}}")
        } else {
            format!("{{kill: {{nodes: {nodes}, replace: false}}}}")
        };
        body += &format!("  - {{at: {START}s, for: {seconds}s, inject: {fault}}}\n");
    }
    body += &format!(
        "checks:\n{}  # A program may exit until what it needs is there, if the platform restarts \
         it.\n  - node-deaths: {{at_most: {}}}\n",
        recovery_after_fault(LIMIT),
        size * DEATHS_MAX
    );
    Some(Drill {
        name: NAME.into(),
        description: "The whole system stops, and each part starts before those that it needs, as \
                      after a reboot. The service returns."
            .into(),
        body,
        seconds: seconds + SECONDS_AROUND_FAULTS,
        rank: Rank::StartOrder,
        is_in_gate: false,
    })
}

/// The groups that start together, in their order. The stores are last, because any group may call them.
fn steps<'a>(layout: &Layout<'a>) -> Vec<Vec<&'a DraftGroup<'a>>> {
    let is_store = |group: &&DraftGroup| {
        group.has_data() || group.importance(layout.entry) == Importance::Store
    };
    let (stores, mut waiting): (Vec<_>, Vec<_>) =
        layout.drilled_groups().into_iter().partition(is_store);
    let mut steps = vec![];
    while steps.len() + 1 < STEPS_MAX {
        let is_called = |group: &&DraftGroup| waiting.iter().any(|other| other.calls(group));
        let (called, callers): (Vec<_>, Vec<_>) = waiting.iter().copied().partition(is_called);
        if callers.is_empty() {
            break;
        }
        steps.push(callers);
        waiting = called;
    }
    steps.extend([waiting, stores]);
    steps.retain(|groups| !groups.is_empty());
    steps
}
