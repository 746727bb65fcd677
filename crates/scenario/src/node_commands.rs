//! Commands for machine faults that the Kubernetes API does not support, such as calls to a cloud provider or a
//! hypervisor.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::fault::Argv;

/// Commands to control machines. Each is a program with its arguments, in which `{machine}` is replaced with the
/// machine's name and `{zone}` with its zone. Each has a command that reverts it, which must also succeed if there is
/// nothing to revert. The commands run on the machine that runs firedrill.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(try_from = "Raw")]
#[schemars(with = "Raw")]
pub struct NodeCommands {
    /// Switches a machine off, and on again.
    pub off: Option<(Argv, Argv)>,
    /// Isolates a machine from the network, and reconnects it.
    pub cut: Option<(Argv, Argv)>,
}

/// Commands to control machines. Each is a program with its arguments, in which `{machine}` is replaced with the
/// machine's name and `{zone}` with its zone. They run on the machine that runs firedrill.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(rename = "NodeCommands", deny_unknown_fields)]
struct Raw {
    /// Switch a machine off, like a power failure. Requires `start`.
    kill: Option<Argv>,
    /// Switch the machine on again. Must also succeed if it is on.
    start: Option<Argv>,
    /// Isolate a machine from the network, like an unplugged cable. Requires `join`.
    cut: Option<Argv>,
    /// Reconnect the machine. Must also succeed if it is connected.
    join: Option<Argv>,
}

impl TryFrom<Raw> for NodeCommands {
    type Error = String;
    fn try_from(raw: Raw) -> Result<Self, String> {
        let all = [&raw.kill, &raw.start, &raw.cut, &raw.join];
        if let Some(name) = all.into_iter().flatten().find_map(|argv| unknown(argv)) {
            return Err(format!(
                "unknown placeholder `{{{name}}}`: expected {{machine}} or {{zone}}"
            ));
        }
        let both = |of: Option<Argv>, undo: Option<Argv>, names: [&str; 2]| match (of, undo) {
            (Some(of), Some(undo)) => Ok(Some((of, undo))),
            (None, None) => Ok(None),
            (Some(_), None) => {
                Err(format!("`{}` requires `{}`, which reverts it", names[0], names[1]))
            }
            (None, Some(_)) => {
                Err(format!("`{}` reverts `{}`, which is missing", names[1], names[0]))
            }
        };
        Ok(NodeCommands {
            off: both(raw.kill, raw.start, ["kill", "start"])?,
            cut: both(raw.cut, raw.join, ["cut", "join"])?,
        })
    }
}

/// The first unknown placeholder: a name in braces other than `machine` and `zone`.
fn unknown(words: &[String]) -> Option<&str> {
    let names = words.iter().flat_map(|word| word.split('{').skip(1));
    let names = names.filter_map(|rest| Some(rest.split_once('}')?.0));
    let is_name = |name: &&str| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
    };
    names.filter(is_name).find(|name| !matches!(*name, "machine" | "zone"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_placeholder_is_found() {
        let words = |text: &str| text.split(' ').map(String::from).collect::<Vec<_>>();
        assert_eq!(unknown(&words("x {node}")), Some("node"));
        assert_eq!(unknown(&words("x --of={machine}.{zone} {\"a\":1} {} {")), None);
    }
}
