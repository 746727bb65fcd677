//! The version of the software that a node runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// What one deploy changes. The default is nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Release {
    /// The image of the node's container.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Its program with the arguments. For a local node, they may have placeholders.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<Vec<String>>,
    /// Variables to add to its environment.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
}

/// The releases on top of a node's original version, each with its position. A later one overrides the earlier ones.
///
/// A node that is down or paused gets its version when it runs again.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version(pub BTreeSet<(u32, Release)>);

impl Version {
    /// Returns true if there is no release.
    pub fn is_original(&self) -> bool {
        self.0.is_empty()
    }

    /// The releases in order.
    pub fn releases(&self) -> impl Iterator<Item = &Release> {
        self.0.iter().map(|(_, release)| release)
    }

    /// All its changes as one release.
    pub fn combined(&self) -> Release {
        self.releases().cloned().fold(Release::default(), |earlier, later| Release {
            image: later.image.or(earlier.image),
            command: later.command.or(earlier.command),
            env: earlier.env.into_iter().chain(later.env).collect(),
        })
    }

    /// Combines the releases of both sides.
    #[must_use]
    pub fn join(mut self, mut other: Version) -> Version {
        self.0.append(&mut other.0);
        self
    }
}

impl Release {
    /// Names the result for people. `base` is the image or the command. The values of variables may be secret.
    pub fn label(&self, base: &str) -> String {
        let names = self.env.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        if names.is_empty() { base.into() } else { format!("{base} with {names}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_release_overrides_only_what_it_sets() {
        let version = |text| serde_json::from_str::<Version>(text).unwrap();
        let later = version(r#"[[2, {"image": "a", "env": {"X": "2"}}]]"#);
        let earlier =
            version(r#"[[1, {"image": "b", "command": ["c"], "env": {"X": "1", "Y": "1"}}]]"#);
        let expected = r#"{"image": "a", "command": ["c"], "env": {"X": "2", "Y": "1"}}"#;
        assert_eq!(later.join(earlier).combined(), serde_json::from_str(expected).unwrap());
    }
}
