//! Asks an engine for the kernel that its containers use.

use super::engine;

/// The release of the engine's kernel, such as `6.1.0-50-amd64`. `None` if the engine does not answer.
pub async fn kernel(engine: Option<&str>) -> Option<String> {
    let api = engine::connect(engine).await.ok()?;
    api.version().await.ok()?.kernel_version
}
