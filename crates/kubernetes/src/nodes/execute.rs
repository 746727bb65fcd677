//! Runs a command of the scenario in a node's container, as `kubectl exec` does.

use kube::Api;
use kube::api::AttachParams;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::timeout;

use crate::error::{ExecError, NodeError};
use crate::objects::Pod;
use crate::objects::pod::PodState;
use firedrill_host::command::{Output, OutputSink, TAIL_BYTES, quote};
use firedrill_platform::{NodeCommand, feed_input};

/// Fails unless the command exits with 0 in time. The API cannot end it, so it may outlast its limit.
pub(crate) async fn execute(
    pods: &Api<Pod>,
    pod: &PodState,
    mut command: NodeCommand,
) -> Result<Output, NodeError> {
    if !pod.container.running {
        return Err(NodeError::ContainerNotRunning(pod.container.reason.clone()));
    }
    let line = quote(&command.argv);
    if !command.variables.is_empty() {
        command = through_shell(command);
    }
    let NodeCommand { argv, limit, sink, input, .. } = command;
    let output: [Mutex<Vec<u8>>; 2] = Default::default();
    let run = async {
        let params = AttachParams::default().container(&pod.container.name).stdin(input.is_some());
        let process = pods.exec(&pod.pod, argv, &params).await;
        let mut process = process.map_err(|e| ExecError::Api(e.into()))?;
        let status = process.take_status().ok_or(ExecError::NoStatus)?;
        let (stdout, stderr) =
            process.stdout().zip(process.stderr()).ok_or(ExecError::NoStreams)?;
        let read = async {
            let sink = sink.as_deref();
            tokio::join!(keep_end(stdout, &output[0], sink), keep_end(stderr, &output[1], sink));
            status.await.ok_or(ExecError::NoStatus)
        };
        tokio::select! {
            status = read => status,
            () = feed_input(input, process.stdin()) => Err(ExecError::NoStatus),
        }
    };
    let result = timeout(limit, run).await.unwrap_or(Err(ExecError::Timeout(limit)));
    let output = Output::of([&output[0].lock(), &output[1].lock()]);
    let mut causes =
        result.iter().filter_map(|status| status.details.as_ref()?.causes.as_ref()).flatten();
    let exit = causes.rfind(|cause| cause.reason.as_deref() == Some("ExitCode"));
    let code = exit.and_then(|cause| cause.message.as_ref()?.parse().ok());
    let cause = match result {
        Ok(status) if status.status.as_deref() == Some("Success") => return Ok(output),
        Ok(status) => status.message.unwrap_or_default(),
        Err(error) => error.to_string(),
    };
    Err(NodeError::CommandFailed { command: line, cause, code, output: output.text() })
}

/// The API cannot set variables, and arguments appear in its audit log. So a shell reads them from its input.
fn through_shell(command: NodeCommand) -> NodeCommand {
    let (script, input) = tokio::sync::mpsc::unbounded_channel();
    let variables = quote(&command.assignments());
    let _ = script.send(format!("export {variables}; exec {} </dev/null\n", quote(&command.argv)));
    NodeCommand { argv: vec!["sh".into()], input: Some(input), ..command }
}

/// Reads a stream, and keeps only the end of the output.
async fn keep_end(
    mut stream: impl AsyncRead + Unpin,
    output: &Mutex<Vec<u8>>,
    sink: Option<&dyn OutputSink>,
) {
    let mut part = [0; 1024];
    while let Ok(length @ 1..) = stream.read(&mut part).await {
        if let Some(sink) = sink {
            sink.write(&part[..length]);
        }
        let mut output = output.lock();
        output.extend(&part[..length]);
        let excess = output.len().saturating_sub(TAIL_BYTES);
        output.drain(..excess);
    }
}
