//! What only a client or a further check can remove after the runner has died: credentials, restored copies, and
//! whatever a teardown with secrets removes.
//!
//! The run's folder has no secrets. So the journal's entry starts firedrill again, with a file that leads to the run's
//! scenario. That also has the commands that are redacted in the file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::journal::Undo;
use firedrill_core::secret::{self, REDACTED, files};
use firedrill_platform::provider::{Prepared, RunPaths};
use firedrill_record::inventory::NodeId;

/// The time limit of a removal.
pub(crate) const LIMIT: Duration = Duration::from_secs(600);

/// What to remove.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Leftover {
    /// The credentials of the model `access`, on nodes that had these addresses.
    Credentials(BTreeMap<NodeId, BTreeMap<String, String>>),
    /// The copy of the scenario's fault at this position, with this command.
    Copy(usize, Vec<String>),
    /// The step of `teardown` at this position, which has `env`.
    Teardown { index: usize, argv: Vec<String>, limit: Duration },
}

/// The file that leads to the run's scenario.
#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    pub run: String,
    pub file: PathBuf,
    #[serde(default)]
    pub environment: Option<String>,
    pub target: String,
    pub leftover: Leftover,
}

/// Whether a command of a [`Leftover`] has lost a secret.
pub(crate) fn is_redacted(argv: &[String]) -> bool {
    argv.iter().any(|argument| argument.contains(REDACTED))
}

impl Leftover {
    /// Replaces a command that has a secret with its redacted line.
    fn redacted(mut self) -> Leftover {
        if let Leftover::Copy(_, argv) | Leftover::Teardown { argv, .. } = &mut self
            && !secret::spans(&argv.join(" ")).is_empty()
        {
            *argv = ["sh".into(), "-c".into(), crate::public_text::command(argv)].into();
        }
        self
    }

    /// Writes it to the run's folder under this name, and returns the entry for the journal.
    pub fn save(self, name: &str, prepared: &Prepared, paths: &RunPaths) -> std::io::Result<Undo> {
        let job = Job {
            run: paths.run.clone(),
            file: prepared.file.clone().into(),
            environment: prepared.scenario.environment.clone(),
            target: prepared.plan.target.clone(),
            leftover: self.redacted(),
        };
        let path = paths.folder.join(format!("{name}.json"));
        files::write(&path, serde_json::to_vec(&job)?)?;
        let argv = [paths.binary.as_path(), Path::new("remove-leftovers"), &path];
        Ok(Undo::Teardown {
            argv: argv.map(|part| part.display().to_string()).into(),
            limit: if let Leftover::Teardown { limit, .. } = job.leftover { limit } else { LIMIT },
            removes: Some(match &job.leftover {
                Leftover::Credentials(_) => "the drill's credentials, named firedrill_*".into(),
                Leftover::Teardown { argv, .. } => format!(
                    "what this step of `teardown` removes, with its `env`: {}",
                    crate::public_text::command(argv)
                ),
                Leftover::Copy(_, argv) => format!(
                    "a restored copy; if it is separate from the source, this removes it: {}",
                    crate::public_text::command(argv)
                ),
            }),
        })
    }
}
