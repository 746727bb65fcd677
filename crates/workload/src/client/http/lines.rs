//! Reads the body of an answer while it arrives, and decodes gzip as a browser does.

use std::io::{self, Write};

use bytes::Bytes;
use flate2::write::MultiGzDecoder;
use futures::stream::{BoxStream, StreamExt, try_unfold};

use super::answer::{BODY_LIMIT, is_gzip};
use super::root_cause;
use super::transport::Response;
use crate::error::{AnswerError, Error};

type Decoder = MultiGzDecoder<Vec<u8>>;

/// The decoded parts of a body.
pub(super) fn chunks(response: Response) -> BoxStream<'static, io::Result<Bytes>> {
    let decoder = is_gzip(response.headers()).then(|| MultiGzDecoder::new(vec![]));
    let next = |(mut response, mut decoder): (Response, Option<Decoder>)| async move {
        let Some(mut chunk) = response.chunk().await.map_err(io::Error::other)? else {
            return Ok(None);
        };
        if let Some(decoder) = &mut decoder {
            decoder.write_all(&chunk).and_then(|()| decoder.flush())?;
            chunk = std::mem::take(decoder.get_mut()).into();
        }
        Ok(Some((chunk, (response, decoder))))
    };
    try_unfold((response, decoder), next).boxed()
}

/// A body that may be a stream of lines.
pub(super) struct Lines {
    chunks: BoxStream<'static, io::Result<Bytes>>,
    /// What has arrived, and has not been taken.
    pub buffer: Vec<u8>,
}

impl Lines {
    pub fn new(response: Response) -> Lines {
        Lines { chunks: chunks(response), buffer: vec![] }
    }

    /// Waits for more of the body, and returns whether there was more. Cancel-safe.
    pub async fn fill(&mut self) -> Result<bool, Error> {
        let chunk =
            self.chunks.next().await.transpose().map_err(|e| Error::External(root_cause(&e)))?;
        self.buffer.extend_from_slice(chunk.as_deref().unwrap_or_default());
        if self.buffer.len() > BODY_LIMIT {
            return Err(AnswerError::TooLong(BODY_LIMIT).into());
        }
        Ok(chunk.is_some())
    }

    /// Whether the first line is complete, and a JSON object.
    pub fn starts_with_json(&self) -> bool {
        let line = memchr::memchr(b'\n', &self.buffer).map(|end| &self.buffer[..end]);
        line.is_some_and(|line| serde_json::from_slice::<serde_json::Map<_, _>>(line).is_ok())
    }

    /// Takes the lines that are complete.
    pub fn take(&mut self) -> String {
        let end = memchr::memrchr(b'\n', &self.buffer).map_or(0, |end| end + 1);
        String::from_utf8_lossy(self.buffer.drain(..end).as_slice()).into()
    }
}
