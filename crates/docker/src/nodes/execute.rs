//! Runs a command of the scenario in a node's container, as `docker exec` does.

use std::time::Duration;

use bollard::Docker as Api;
use bollard::container::LogOutput;
use bollard::exec::{CreateExecOptions, StartExecResults};
use futures::TryStreamExt;
use tokio::time::{sleep, timeout};

use crate::error::NodeError;
use firedrill_agent::command::{Output, TAIL_BYTES, quote};

/// Fails unless the command exits with 0 within `limit`. The engine cannot end it, so it may outlast the limit.
pub(crate) async fn execute(
    api: &Api,
    container: &str,
    options: CreateExecOptions<String>,
    limit: Duration,
) -> Result<Output, NodeError> {
    let (mut output, argv) = ([vec![], vec![]], options.cmd.clone().unwrap_or_default());
    let run = async {
        let options =
            CreateExecOptions { attach_stdout: Some(true), attach_stderr: Some(true), ..options };
        let id = api.create_exec(container, options).await?.id;
        if let StartExecResults::Attached { output: mut stream, .. } =
            api.start_exec(&id, None).await?
        {
            while let Some(chunk) = stream.try_next().await? {
                let tail = &mut output[usize::from(matches!(chunk, LogOutput::StdErr { .. }))];
                tail.extend(chunk.into_bytes());
                tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
            }
        }
        // A command may close its output before it exits.
        loop {
            let state = api.inspect_exec(&id).await?;
            match state.exit_code.filter(|_| state.running != Some(true)) {
                Some(code) => return Ok::<_, bollard::errors::Error>(code),
                None => sleep(Duration::from_millis(50)).await,
            }
        }
    };
    let result = timeout(limit, run).await;
    let output = Output::of([&output[0], &output[1]]);
    let code = match result {
        Ok(Ok(0)) => return Ok(output),
        Ok(Ok(code)) => Some(code),
        Ok(Err(error)) => return Err(NodeError::Execute(error)),
        Err(_) => None,
    };
    Err(NodeError::CommandFailed { command: quote(&argv), code, output: output.text() })
}
