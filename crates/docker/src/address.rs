//! Describes the engine's address and host name, for the confirmation prompt before a drill.

use std::time::Duration;

use super::engine;

/// Timeout for the engine to return its host name.
const ANSWER: Duration = Duration::from_secs(5);

/// Returns the engine's address and the host name of its machine, as text for the user. `host` overrides the address
/// that Docker's client uses.
pub async fn described(host: Option<&str>) -> String {
    let address = match engine::find(host) {
        Ok(found) if found.source.contains("context") => {
            format!("{} ({})", found.host, found.source)
        }
        Ok(found) => found.host,
        Err(why) => return why,
    };
    let name = async { engine::connect(host).await.ok()?.info().await.ok()?.name };
    match tokio::time::timeout(ANSWER, name).await {
        Ok(Some(name)) => format!("{address} on {name}"),
        _ => format!("{address}, which does not answer"),
    }
}
