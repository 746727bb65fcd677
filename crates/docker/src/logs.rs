//! Saves the nodes' logs to the run's folder when the drill ends.

use std::io;

use bollard::query_parameters::LogsOptionsBuilder;
use futures::StreamExt;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use super::running::RunningTarget;
use crate::error::describe;
use firedrill_target::node_log::{self, LINES, NodeLog, READ_TIMEOUT};

/// The maximum number of log chunks that are written at once.
const CHUNKS_MAX: usize = 1000;

/// Saves the nodes' logs since the drill began.
pub(super) async fn save(target: &RunningTarget) {
    let Some(folder) = node_log::folder(&target.context.options.folder) else { return };
    let deadline = Instant::now() + READ_TIMEOUT;
    let saved = target.members.values().map(|member| async {
        let log = NodeLog::create(&folder, member.id.as_str());
        let saved = match log {
            Ok(log) => read(target, &member.container(), log, deadline).await,
            Err(e) => Err(e),
        };
        if let Err(e) = saved {
            tracing::warn!("{}: cannot save the log of {}: {e}", folder.display(), member.id);
        }
    });
    join_all(saved).await;
}

async fn read(
    target: &RunningTarget,
    container: &str,
    mut log: NodeLog,
    deadline: Instant,
) -> io::Result<()> {
    let options = LogsOptionsBuilder::default()
        .stdout(true)
        .stderr(true)
        .timestamps(true)
        .since(target.started_at)
        .tail(&LINES.to_string())
        .build();
    // The engine sends each line as a chunk of its own.
    let mut chunks = target.context.api.logs(container, Some(options)).ready_chunks(CHUNKS_MAX);
    loop {
        match timeout_at(deadline, chunks.next()).await {
            Ok(Some(chunks)) => {
                let mut bytes = vec![];
                for chunk in chunks {
                    match chunk {
                        Ok(chunk) => bytes.extend_from_slice(&chunk.into_bytes()),
                        Err(e) => {
                            log.write(&bytes)?;
                            return log.end(Some(&describe(&e)));
                        }
                    }
                }
                log.write(&bytes)?;
            }
            Ok(None) => return log.end(None),
            Err(_) => return log.end(Some(&format!("reading timed out after {READ_TIMEOUT:?}"))),
        }
    }
}
