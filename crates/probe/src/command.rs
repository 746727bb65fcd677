//! Runs a program of the user, and reads a figure from its output.

use std::time::Duration;

use futures::future::BoxFuture;

use super::{Error, Probe, Reading};
use firedrill_host::command::{self, CommandEnv, CommandError};
use firedrill_record::history::SampleValue;

/// A program that prints a number, or whose exit code tells whether a condition holds.
#[derive(Debug)]
pub struct Program {
    /// The program and its arguments.
    pub argv: Vec<String>,
    /// After this time the program is killed.
    pub timeout: Duration,
    /// Its environment.
    pub env: CommandEnv,
}

impl Probe for Program {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async {
            let result = command::output(self.argv.clone(), self.timeout, self.env.clone()).await;
            let answer = || result.as_ref().map_or_else(CommandError::reason, String::clone);
            crate::exchange::show(&command::quote(&self.argv), answer);
            let value = match result {
                Ok(output) => parse_output(&output),
                Err(
                    error @ (CommandError::Start { .. }
                    | CommandError::Cancelled { .. }
                    | CommandError::TooMuchOutput { .. }),
                ) => {
                    return Err(Error::Command(error));
                }
                Err(error @ CommandError::TimedOut { .. }) => SampleValue::Unknown(error.reason()),
                Err(error) => SampleValue::Fails(error.reason()),
            };
            Ok(value.into())
        })
    }
}

/// Reads the last line that is not empty.
fn parse_output(output: &str) -> SampleValue {
    let last = output.lines().rev().map(str::trim).find(|line| !line.is_empty());
    last.and_then(|line| line.parse().ok()).map_or(SampleValue::Holds, SampleValue::number)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn run(script: &str) -> Result<SampleValue, String> {
        let argv = ["sh", "-c", script].map(String::from).to_vec();
        let timeout = Duration::from_secs(30);
        Program { argv, timeout, env: CommandEnv::default() }
            .sample()
            .await
            .map(|mut reading| reading.values.remove(0))
            .map_err(|e| e.to_string())
    }

    #[tokio::test]
    async fn output_is_a_figure_and_exit_code_a_condition() {
        assert_eq!(run("echo replicas:; echo 3; echo").await, Ok(SampleValue::Number(3.0)));
        assert_eq!(run("echo ready; echo 4 >&2").await, Ok(SampleValue::Holds));
        let failed = run("echo 3; echo no such host >&2; exit 2").await;
        assert!(
            matches!(failed, Ok(SampleValue::Fails(reason)) if reason.contains("no such host"))
        );
        assert!(matches!(run("echo NaN").await, Ok(SampleValue::Unknown(_))));
    }

    #[tokio::test]
    async fn endless_output_is_refused() {
        assert!(run("yes").await.unwrap_err().contains("more than 1 MiB"));
        assert!(
            run("head -c 2000000 /dev/zero >&2").await.unwrap_err().contains("more than 1 MiB")
        );
    }

    #[tokio::test]
    async fn missing_program_can_never_have_a_result() {
        let argv = vec!["/no/such/program".to_string()];
        let env = CommandEnv::default();
        let program = Program { argv, timeout: Duration::from_secs(1), env };
        assert!(program.sample().await.unwrap_err().to_string().contains("could not be started"));
    }
}
