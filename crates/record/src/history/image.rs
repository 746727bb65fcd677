//! The images with which the nodes ran when the drill began.

use serde::{Deserialize, Serialize};

/// The image of a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Image {
    /// Its name with the tag.
    pub name: String,
    /// `sha256:HEX`, as the platform reports it for the container. Empty: unknown.
    pub digest: String,
}
