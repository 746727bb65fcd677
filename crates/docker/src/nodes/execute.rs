//! Runs a command of the scenario in a node's container, as `docker exec` does.

use std::time::Duration;

use bollard::Docker as Api;
use bollard::container::LogOutput;
use bollard::exec::{CreateExecOptions, StartExecResults};
use futures::{FutureExt, TryStreamExt};
use tokio::time::{sleep, timeout};

use crate::error::NodeError;
use firedrill_host::command::{Output, TAIL_BYTES, quote};
use firedrill_platform::{NodeCommand, feed_input};

/// Fails unless the command exits with 0 in time. The engine cannot end it, so it may outlast its limit.
pub(crate) async fn execute(
    api: &Api,
    container: &str,
    options: CreateExecOptions<String>,
    command: NodeCommand,
) -> Result<Output, NodeError> {
    let options = CreateExecOptions {
        cmd: Some(command.argv.clone()),
        env: Some([options.env.unwrap_or_default(), command.assignments()].concat()),
        attach_stdin: Some(command.input.is_some()),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        ..options
    };
    let NodeCommand { argv, limit, sink, input, .. } = command;
    let mut output = [vec![], vec![]];
    let run = async {
        let id = api.create_exec(container, options).await?.id;
        if let StartExecResults::Attached { output: stream, input: stdin } =
            api.start_exec(&id, None).await?
        {
            let read = stream.try_for_each(|chunk| {
                if let Some(sink) = &sink {
                    sink.write(chunk.as_ref());
                }
                let tail = &mut output[usize::from(matches!(chunk, LogOutput::StdErr { .. }))];
                tail.extend(chunk.into_bytes());
                tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
                // Endless output must not keep the drill's loop from its work.
                tokio::task::yield_now().map(Ok)
            });
            tokio::select! {
                result = read => result?,
                () = feed_input(input, Some(stdin)) => {}
            }
        }
        // A command may close its output before it exits.
        loop {
            let state = api.inspect_exec(&id).await?;
            if let Some(code) = state.exit_code
                && state.running != Some(true)
            {
                return Ok::<_, bollard::errors::Error>(code);
            }
            sleep(Duration::from_millis(50)).await;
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
