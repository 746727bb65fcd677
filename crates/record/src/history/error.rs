//! The errors of the files of a record.

/// An error while a history is written or read.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// An I/O error.
    #[error("{path}: {source}", path = path.display())]
    Io {
        /// The file.
        path: std::path::PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A line does not match the format.
    #[error("{path}:{line}: {why}", path = path.display())]
    Format {
        /// The file.
        path: std::path::PathBuf,
        /// The line, from 1.
        line: usize,
        /// The reason.
        why: String,
    },
}

/// Why the bytes of a file are no text.
#[derive(Debug, thiserror::Error)]
pub(super) enum DecodeError {
    #[error("line {line} is not in UTF-8: save the file as UTF-8")]
    UnsupportedEncoding { line: usize },
    #[cfg(not(feature = "zstd"))]
    #[error(
        "it is packed by Zstandard, which this program was built without: unpack it first \
         (`zstd -d`), or build with the feature `zstd`, which firedrill has by default"
    )]
    ZstdUnsupported,
    #[error("it unpacks to more than {max} times its size: unpack it first if it should")]
    CompressionRatio { max: u64 },
}
