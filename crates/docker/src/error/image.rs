//! Why a binary cannot be packed into an image. Each message follows the binary's path.

use std::io;
use std::path::PathBuf;

const MISSING_LIBRARY: &str = "it is not a static binary, and a shared library is missing";
const INSTALL_LIBRARY: &str = "install the library, or add its folder to LD_LIBRARY_PATH";

/// Why a binary cannot be packed into an image.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ImageError {
    #[error("it is not a 64-bit little-endian ELF file: an image needs a Linux binary")]
    NotElf,
    #[error("cannot read its program headers: {0}")]
    InvalidHeaders(object::read::Error),
    #[error(
        "it is not a static binary, and its shared libraries are available only on a machine for \
         {0}: run `firedrill image` there, or use a static binary, such as a release"
    )]
    NotStatic(&'static str),
    #[error(
        "it is not a static binary, and its dynamic loader {loader} does not list its shared \
         libraries: {source}; use a static binary, such as a release"
    )]
    Loader { loader: String, source: LoaderError },
    #[error("{MISSING_LIBRARY}: {name}; {INSTALL_LIBRARY}")]
    MissingLibrary { name: String },
    #[error("{MISSING_LIBRARY}: {path} ({source}); {INSTALL_LIBRARY}")]
    UnreadableLibrary { path: PathBuf, source: io::Error },
    #[error(
        "it is for an unsupported machine type, {0} (e_machine in elf(5)); use a binary for amd64 \
         (62) or arm64 (183)"
    )]
    UnsupportedMachine(u16),
    #[error("two binaries are for {0}: give at most one for each machine type")]
    DuplicateArchitecture(&'static str),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Why a dynamic loader did not list the libraries of a binary.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum LoaderError {
    #[error("it is not the absolute path of a dynamic loader")]
    NotALoader,
    #[error(transparent)]
    Spawn(io::Error),
    #[error("{stderr}")]
    Failed { stderr: String },
}
