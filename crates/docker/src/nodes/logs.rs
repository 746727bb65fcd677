//! Saves the nodes' logs to the run's folder when the drill ends.

use std::io;

use bollard::Docker as Api;
use bollard::query_parameters::LogsOptionsBuilder;
use futures::StreamExt;
use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use crate::Options;
use crate::api::engine;
use crate::discovery::discover;
use crate::error::describe;
use crate::nodes::member::Member;
use crate::nodes::running::RunningTarget;
use firedrill_core::secret::remember_variable;
use firedrill_platform::node_log::{self, LINES, NodeLog, READ_TIMEOUT};

/// The maximum number of log chunks that are written at once.
const CHUNKS_MAX: usize = 1000;

/// Saves the nodes' logs since the drill began.
pub(crate) async fn save(target: &RunningTarget) {
    let deadline = Instant::now() + READ_TIMEOUT;
    let saved = target.members.values().map(|member| async {
        if let Some((log, broken)) = append(target, member, deadline).await
            && let Err(e) = log.end(broken.as_deref())
        {
            tracing::warn!("cannot save the log of {}: {e}", member.id);
        }
    });
    join_all(saved).await;
}

/// Saves the logs of a project that Compose could not start.
pub(crate) async fn save_unstarted(api: &Api, options: &Options) {
    let Some(folder) = options.log_folder.as_deref().and_then(node_log::folder) else { return };
    let deadline = Instant::now() + READ_TIMEOUT;
    for found in discover::find(api, &options.selector, &options.zones).await.unwrap_or_default() {
        let saved = async {
            let mut log = NodeLog::create(&folder, found.node.as_str())?;
            let broken = read(api, &found.state.container, 0, &mut log, deadline).await?;
            log.end(broken.as_deref())
        };
        if let Err(e) = saved.await {
            tracing::warn!("cannot save the log of {}: {e}", found.node);
        }
    }
}

/// Saves the log of a container that is about to be removed. That of the node's next one follows in the same file.
pub(crate) async fn keep(target: &RunningTarget, member: &Member) {
    let log = append(target, member, Instant::now() + READ_TIMEOUT).await;
    *member.log.lock() = log.map(|(log, _)| log);
}

/// Returns the node's log with the output of its container, and why the end of that is missing.
async fn append(
    target: &RunningTarget,
    member: &Member,
    deadline: Instant,
) -> Option<(NodeLog, Option<String>)> {
    let folder = node_log::folder(target.context.options.log_folder.as_ref()?)?;
    let earlier = member.log.lock().take();
    let appended = async {
        let mut log = earlier.map_or_else(|| NodeLog::create(&folder, member.id.as_str()), Ok)?;
        let broken =
            read(&target.context.api, &member.container(), target.started_at, &mut log, deadline)
                .await?;
        io::Result::Ok((log, broken))
    };
    let warn =
        |e| tracing::warn!("{}: cannot save the log of {}: {e}", folder.display(), member.id);
    appended.await.map_err(warn).ok()
}

async fn read(
    api: &Api,
    container: &str,
    since: i32,
    log: &mut NodeLog,
    deadline: Instant,
) -> io::Result<Option<String>> {
    // A server may log its settings, and those of a running container are in no file that firedrill has read.
    let details = engine::inspect(api, container).await.ok().flatten();
    for entry in details.and_then(|found| found.config?.env).unwrap_or_default() {
        if let Some((name, value)) = entry.split_once('=') {
            remember_variable(name, value);
        }
    }
    let options = LogsOptionsBuilder::default()
        .stdout(true)
        .stderr(true)
        .timestamps(true)
        .since(since)
        .tail(&LINES.to_string())
        .build();
    // The engine sends each line as a chunk of its own.
    let mut chunks = api.logs(container, Some(options)).ready_chunks(CHUNKS_MAX);
    loop {
        match timeout_at(deadline, chunks.next()).await {
            Ok(Some(chunks)) => {
                let mut bytes = vec![];
                for chunk in chunks {
                    match chunk {
                        Ok(chunk) => bytes.extend_from_slice(&chunk.into_bytes()),
                        Err(e) => {
                            log.write(&bytes)?;
                            return Ok(Some(describe(&e)));
                        }
                    }
                }
                log.write(&bytes)?;
            }
            Ok(None) => return Ok(None),
            Err(_) => return Ok(Some(format!("reading timed out after {READ_TIMEOUT:?}"))),
        }
    }
}
