//! Saves the nodes' logs to the run's folder when the drill ends.

use std::io;

use bollard::query_parameters::LogsOptionsBuilder;
use futures::StreamExt;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use super::engine::words;
use super::up::RunningTarget;
use firedrill_target::node_log::{self, LINES, NodeLog, PATIENCE};

/// The maximum number of log chunks that are written at once.
const PARTS: usize = 1000;

/// Saves the nodes' logs since the drill began.
pub(super) async fn save(up: &RunningTarget) {
    let Some(folder) = node_log::folder(&up.with.options.folder) else { return };
    let deadline = Instant::now() + PATIENCE;
    let saved = up.members.values().map(|member| async {
        let log = NodeLog::create(&folder, member.id.as_str());
        let saved = match log {
            Ok(log) => read(up, &member.container(), log, deadline).await,
            Err(e) => Err(e),
        };
        if let Err(e) = saved {
            tracing::warn!("{}: cannot save the log of {}: {e}", folder.display(), member.id);
        }
    });
    join_all(saved).await;
}

async fn read(
    up: &RunningTarget,
    container: &str,
    mut log: NodeLog,
    deadline: Instant,
) -> io::Result<()> {
    let options = LogsOptionsBuilder::default()
        .stdout(true)
        .stderr(true)
        .timestamps(true)
        .since(up.since)
        .tail(&LINES.to_string())
        .build();
    // The engine sends each line as a chunk of its own.
    let mut parts = up.with.api.logs(container, Some(options)).ready_chunks(PARTS);
    loop {
        match timeout_at(deadline, parts.next()).await {
            Ok(Some(parts)) => {
                let mut bytes = vec![];
                for part in parts {
                    match part {
                        Ok(part) => bytes.extend_from_slice(&part.into_bytes()),
                        Err(e) => {
                            log.write(&bytes)?;
                            return log.end(Some(&words(&e)));
                        }
                    }
                }
                log.write(&bytes)?;
            }
            Ok(None) => return log.end(None),
            Err(_) => return log.end(Some(&format!("reading timed out after {PATIENCE:?}"))),
        }
    }
}
