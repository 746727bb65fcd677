//! Saves the nodes' logs into the run's folder at the end of a drill, if the cluster allows it.

use std::io;
use std::pin::pin;

use futures::AsyncBufRead;
use futures::future::join_all;
use kube::api::LogParams;
use tokio::time::{Instant, timeout_at};

use crate::drill::running_target::RunningTarget;
use crate::error::describe_error;
use firedrill_platform::node_log::{self, LINES, NodeLog, READ_TIMEOUT};

/// Saves the logs since the start of the drill.
pub(crate) async fn save(target: &RunningTarget) {
    let folder = target.context.options.log_folder.as_deref();
    let Some(folder) = folder.and_then(node_log::folder) else { return };
    let deadline = Instant::now() + READ_TIMEOUT;
    let since = i64::try_from(target.started_at.elapsed().as_secs()).unwrap_or(i64::MAX - 1) + 1;
    let saved = target.context.members.values().map(|member| async {
        let current = member.current.borrow().clone();
        if current.uid.is_empty() {
            return;
        }
        let params = LogParams {
            container: Some(current.container.name.clone()),
            timestamps: true,
            since_seconds: Some(since),
            tail_lines: Some(LINES.into()),
            ..LogParams::default()
        };
        let pods = target.context.cluster_of(member).pods();
        let saved = match timeout_at(deadline, pods.log_stream(&current.pod, &params)).await {
            Ok(Ok(stream)) => match NodeLog::create(&folder, member.id.as_str()) {
                Ok(log) => read(stream, log, deadline).await,
                Err(e) => Err(e),
            },
            Ok(Err(e)) => {
                return tracing::info!("no log of {}: {}", member.id, describe_error(&e));
            }
            Err(_) => return tracing::info!("no log of {} within {READ_TIMEOUT:?}", member.id),
        };
        if let Err(e) = saved {
            tracing::warn!("{}, log of {}: {e}", folder.display(), member.id);
        }
    });
    join_all(saved).await;
}

async fn read(stream: impl AsyncBufRead, mut log: NodeLog, deadline: Instant) -> io::Result<()> {
    let mut stream = pin!(stream);
    loop {
        let part = std::future::poll_fn(|context| {
            stream.as_mut().poll_fill_buf(context).map_ok(<[u8]>::to_vec)
        });
        let part = match timeout_at(deadline, part).await {
            Ok(Ok(part)) => part,
            Ok(Err(e)) => return log.end(Some(&e.to_string())),
            Err(_) => return log.end(Some(&format!("reading took longer than {READ_TIMEOUT:?}"))),
        };
        if part.is_empty() {
            return log.end(None);
        }
        log.write(&part)?;
        stream.as_mut().consume(part.len());
    }
}
