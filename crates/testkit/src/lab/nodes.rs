//! Access to the lab's nodes: their processes and images.

use std::fs;
use std::path::Path;
use std::sync::Once;

use super::{Cluster, folder};

/// The process ID of the init process of a node of the lab. The process is in the node's namespaces.
pub fn first_process(machine: &str) -> String {
    let file = folder().join(format!("run/{machine}.init"));
    let process = fs::read_to_string(&file).unwrap_or_else(|e| panic!("{machine}: {e}"));
    process.trim().to_string()
}

impl Cluster {
    /// Loads an image that contains only busybox into every node of the lab. Returns the image's name.
    pub fn bring_busybox(&self) -> &'static str {
        static LOADED: Once = Once::new();
        let found = ["/usr/bin/busybox", "/bin/busybox"].map(Path::new);
        let found = found.into_iter().find(|path| path.exists());
        let found = found.expect("busybox (Debian: busybox-static)");
        LOADED.call_once(|| self.bring(found, "lab.local/busybox:1"));
        "lab.local/busybox:1"
    }
}
