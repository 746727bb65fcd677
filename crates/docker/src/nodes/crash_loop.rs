//! Explains a failed start by a container that keeps crashing. More time would not help it, so the message has its log
//! in place of that advice.

use bollard::Docker as Api;
use bollard::query_parameters::LogsOptionsBuilder;
use futures::TryStreamExt;

use crate::Options;
use crate::api::engine;
use crate::discovery::discover;
use firedrill_core::wait;
use firedrill_platform::TargetError;
use firedrill_platform::node_log::NOT_QUOTED;
use firedrill_platform::versions::without_secrets;
use firedrill_record::inventory::NodeId;

/// A container of the drill's own project that the engine has restarted this often is in a loop, even if it runs just
/// now. The count of any other container includes its whole past.
const RESTARTS_MIN: i64 = 3;
/// How many lines of its log the message has.
const LOG_LINES: &str = "5";

/// Puts the first node that keeps crashing before the error of a start. Returns the error itself if there is none.
pub(crate) async fn explain(api: &Api, options: &Options, error: TargetError) -> TargetError {
    for found in discover::find(api, &options.selector, &options.zones).await.unwrap_or_default() {
        let container = &found.state.container;
        let Ok(details) = engine::inspect(api, container).await else { continue };
        let details = serde_json::json!(details);
        let restarts = details["RestartCount"].as_i64().unwrap_or_default();
        let is_own = options.compose.is_some();
        let waits_for_restart = found.state.restarting && found.state.exit_code != 0;
        let is_not_up = found.state.healthy == Some(false) || names_node(&error, &found.node);
        let keeps_dying = is_own && is_not_up && restarts >= RESTARTS_MIN;
        if !waits_for_restart && !keeps_dying {
            continue;
        }

        let request = LogsOptionsBuilder::default().stdout(true).stderr(true).tail(LOG_LINES);
        let lines: Vec<_> =
            api.logs(container, Some(request.build())).try_collect().await.unwrap_or_default();
        let mut lines: Vec<_> =
            lines.iter().map(|line| format!("\n  {}", line.to_string().trim_end())).collect();
        lines.dedup();
        let variables = details["Config"]["Env"].as_array().into_iter().flatten();
        let variables = variables.filter_map(|entry| entry.as_str()?.split_once('='));
        let log = if options.quotes_logs {
            without_secrets(lines.concat(), variables)
        } else {
            NOT_QUOTED.into()
        };
        let text = wait::after_crash_loop(&found.node, &log, &error);
        return TargetError::platform(std::io::Error::other(text));
    }
    error
}

fn names_node(error: &TargetError, id: &NodeId) -> bool {
    matches!(error, TargetError::Node { node, .. } if node == id)
}
