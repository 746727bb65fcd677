//! Runs a command of the scenario in a node's container, as `docker exec` does.

use std::time::Duration;

use bollard::Docker as Api;
use bollard::exec::{CreateExecOptions, StartExecResults};
use futures::TryStreamExt;
use tokio::time::{sleep, timeout};

use crate::error::NodeError;

/// How many bytes at the end of the output an error shows.
const OUTPUT_MAX: usize = 2_000;

/// Fails unless the command exits with 0 within `limit`. The engine cannot end it, so it may outlast the limit.
pub(super) async fn execute(
    api: &Api,
    container: &str,
    options: CreateExecOptions<String>,
    limit: Duration,
) -> Result<(), NodeError> {
    let (mut output, argv) = (vec![], options.cmd.clone().unwrap_or_default());
    let run = async {
        let options =
            CreateExecOptions { attach_stdout: Some(true), attach_stderr: Some(true), ..options };
        let id = api.create_exec(container, options).await?.id;
        if let StartExecResults::Attached { output: mut stream, .. } =
            api.start_exec(&id, None).await?
        {
            while let Some(chunk) = stream.try_next().await? {
                output.extend(chunk.into_bytes());
                output.drain(..output.len().saturating_sub(OUTPUT_MAX));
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
    let code = match timeout(limit, run).await {
        Ok(Ok(0)) => return Ok(()),
        Ok(Ok(code)) => Some(code),
        Ok(Err(error)) => return Err(NodeError::Execute(error)),
        Err(_) => None,
    };
    let (command, output) =
        (firedrill_agent::command::quote(&argv), String::from_utf8_lossy(&output));
    Err(NodeError::CommandFailed { command, code, output: output.trim().into() })
}
