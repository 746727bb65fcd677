//! The commands of the checks `invariant`.

use crate::Scenario;
use crate::fault::RunnableCommand;
use crate::source::diagnostic::Diagnostic;
use crate::source::recover;
use crate::yaml::tree::{Node, Value};
use firedrill_judge::Spec;
use firedrill_text::quantity::Span;

/// What a drill needs to test an invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invariant {
    /// The name of its result.
    pub name: String,
    /// One attempt.
    pub command: RunnableCommand,
    /// How long attempts are repeated.
    pub within: Span,
}

/// The fields `run` and `in` of each invariant in a scenario's tree. The judge knows neither nodes nor positions, so
/// they are decoded a second time.
pub(crate) fn command_nodes(root: &Node) -> Vec<Node> {
    let field = |node: &Node, name: &str| match &node.value {
        Value::Map(all) => {
            Some(all.iter().find(|one| one.key.eq_ignore_ascii_case(name))?.value.clone())
        }
        _ => None,
    };
    let Some(Node { value: Value::List(checks), .. }) = field(root, "checks") else {
        return vec![];
    };
    let mut all: Vec<_> = checks.iter().filter_map(|check| field(check, "invariant")).collect();
    for node in &mut all {
        if let Value::Map(fields) = &mut node.value {
            fields.retain(|one| ["run", "in"].contains(&one.key.to_lowercase().as_str()));
        }
    }
    all
}

impl Scenario {
    /// Decodes the result of [`command_nodes`].
    pub(crate) fn set_invariants(&mut self, nodes: Vec<Node>) -> Result<(), Vec<Diagnostic>> {
        let checks = self.checks.iter().filter_map(|check| match &check.value {
            Spec::Invariant(invariant) => Some(invariant),
            _ => None,
        });
        for (check, node) in checks.zip(nodes) {
            let name = check.label().to_string();
            let place = node.place;
            if self.invariants.iter().any(|other| other.name == name) {
                let message = format!("two invariants have the name `{name}`");
                let help = "give each its own `name`";
                return Err(vec![self.sources.diagnose(place, message, Some(help.into()))]);
            }
            let command =
                RunnableCommand { timeout: check.timeout, ..recover::decode(node, &self.sources)? };
            self.invariants.push(Invariant { name, command, within: check.within });
        }
        Ok(())
    }
}
