//! Reads facts about an engine: its address and host name for the confirmation prompt, and its kernel.

use std::time::Duration;

use crate::api::engine;

/// Timeout for the engine to return its host name.
const INFO_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the engine's address and the host name of its machine, as text for the user. `host` overrides the address
/// that Docker's client uses.
pub async fn describe(host: Option<&str>) -> String {
    let address = match engine::find(host) {
        Ok(found) if found.is_context => {
            format!("{} ({})", found.host, found.source)
        }
        Ok(found) => found.host,
        Err(error) => return error.to_string(),
    };
    let name = async { engine::connect(host).await.ok()?.info().await.ok()?.name };
    match tokio::time::timeout(INFO_TIMEOUT, name).await {
        Ok(Some(name)) => format!("{address} on {name}"),
        _ => format!("{address}, which does not answer"),
    }
}

/// The release of the engine's kernel, such as `6.1.0-50-amd64`. `None` if the engine does not answer.
pub async fn kernel(engine: Option<&str>) -> Option<String> {
    let api = engine::connect(engine).await.ok()?;
    api.version().await.ok()?.kernel_version
}
