//! Commands for faults of Kubernetes nodes that the API does not support, such as calls to a cloud provider or a
//! hypervisor.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::error::ValueError;
use crate::values::argv::Argv;
use crate::values::braces::names_in;

/// Commands to control Kubernetes nodes. Each is a program with its arguments, in which `{machine}` is replaced with
/// the Kubernetes node's name and `{zone}` with its zone. Each has a command that reverts it, which must also succeed
/// if there is nothing to revert. The commands run on the machine that runs firedrill.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(try_from = "Raw")]
#[schemars(with = "Raw")]
pub struct NodeCommands {
    /// Switches a Kubernetes node off, and on again.
    pub off: Option<(Argv, Argv)>,
    /// Isolates a Kubernetes node from the network, and reconnects it.
    pub cut: Option<(Argv, Argv)>,
}

/// Commands to control Kubernetes nodes. Each is a program with its arguments, in which `{machine}` is replaced with
/// the Kubernetes node's name and `{zone}` with its zone. They run on the machine that runs firedrill.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename = "NodeCommands", deny_unknown_fields)]
struct Raw {
    /// Switch a Kubernetes node off, like a power failure. Requires `start`.
    kill: Option<Argv>,
    /// Switch the Kubernetes node on again. Must also succeed if it is on.
    start: Option<Argv>,
    /// Isolate a Kubernetes node from the network, like an unplugged cable. Requires `join`.
    cut: Option<Argv>,
    /// Reconnect the Kubernetes node. Must also succeed if it is connected.
    join: Option<Argv>,
}

impl TryFrom<Raw> for NodeCommands {
    type Error = ValueError;
    fn try_from(raw: Raw) -> Result<Self, ValueError> {
        let all = [&raw.kill, &raw.start, &raw.cut, &raw.join];
        if let Some(name) = all.into_iter().flatten().find_map(|argv| unknown_placeholder(argv)) {
            return Err(ValueError::UnknownCommandPlaceholder(name.into()));
        }
        let pair = |commands, [command, revert]: [&'static str; 2]| match commands {
            (Some(apply), Some(undo)) => Ok(Some((apply, undo))),
            (None, None) => Ok(None),
            (Some(_), None) => Err(ValueError::CommandWithoutRevert { command, revert }),
            (None, Some(_)) => Err(ValueError::RevertWithoutCommand { command, revert }),
        };
        Ok(NodeCommands {
            off: pair((raw.kill, raw.start), ["kill", "start"])?,
            cut: pair((raw.cut, raw.join), ["cut", "join"])?,
        })
    }
}

/// The first unknown placeholder: a name in braces other than `machine` and `zone`.
fn unknown_placeholder(args: &[String]) -> Option<&str> {
    let is_name = |name: &&str| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
    };
    names_in(args).filter(is_name).find(|name| !matches!(*name, "machine" | "zone"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_placeholder_is_found() {
        let args = |text: &str| text.split(' ').map(String::from).collect::<Vec<_>>();
        assert_eq!(unknown_placeholder(&args("x {node}")), Some("node"));
        assert_eq!(unknown_placeholder(&args("x --of={machine}.{zone} {\"a\":1} {} {")), None);
    }
}
