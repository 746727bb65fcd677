//! The errors of this crate, and their messages. The modules that return them re-export them.

use std::io;

/// Maximum length of an image's tag (OCI Distribution Specification).
pub(crate) const TAG_MAX: usize = 128;

/// Why an image name is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReferenceError {
    /// The tag is missing.
    #[error(
        "`{0}` has no tag: expected a name and a tag, such as \
         registry.example.com/firedrill/agent:0.2.0"
    )]
    NoTag(String),
    /// The repository is invalid.
    #[error(
        "invalid repository `{0}`: expected parts separated by `/`, of lower-case letters and \
         digits with `.`, `_` or `-` between them"
    )]
    Repository(String),
    /// The tag is invalid.
    #[error(
        "invalid tag `{0}`: expected at most {TAG_MAX} letters, digits, `.`, `_` and `-`, not \
         starting with `.` or `-`"
    )]
    Tag(String),
    /// The registry is invalid.
    #[error("invalid registry `{0}`: expected a host, optionally with `:` and a port")]
    Registry(String),
}

/// The text is not a valid name pattern.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid name pattern `{0}`: write `*`, `*.example.com` or `db.example.com`, in lower case \
     and without a trailing dot"
)]
pub struct InvalidPattern(pub(crate) String);

/// The operating system refused a thread or a file descriptor for the runtime.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the async runtime: {0}")]
pub struct StartError(pub(crate) io::Error);
