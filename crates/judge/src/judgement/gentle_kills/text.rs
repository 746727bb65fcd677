//! The doubts that follow the summary of a check after a kill with SIGTERM.

use std::collections::BTreeSet;

use firedrill_record::inventory::NodeId;
use firedrill_text::shorten;

/// How many nodes a doubt names.
const NAMES_MAX: usize = 5;

pub fn could_save(nodes: BTreeSet<&NodeId>) -> String {
    doubt(nodes, "save data")
}

pub fn could_hand_over(nodes: BTreeSet<&NodeId>) -> String {
    doubt(nodes, "hand over")
}

pub fn could_answer(nodes: BTreeSet<&NodeId>) -> String {
    doubt(nodes, "answer the requests that would have missed the limit")
}

fn doubt(nodes: BTreeSet<&NodeId>, action: &str) -> String {
    format!(
        "; but {} got SIGTERM before SIGKILL, and had time to {action}: a real kill needs \
         `agent_image`, and a pod that admits its agent; if you mean a forced deletion, add \
         `accept: [gentle-kill]`",
        shorten::list(nodes, NAMES_MAX)
    )
}
