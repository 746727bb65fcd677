//! Reduces the content of a request to the drill's values in it, and to hashes.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Read;

use flate2::read::GzDecoder;
use serde_json::Value;

use super::rules::Request;
use crate::plaintext::Marks;
use firedrill_record::history::calls::{DependencyCall, IdempotencyKey};

/// How much of a body is searched, before and after it is unpacked.
const BODY_MAX: usize = 4 << 20;
const GZIP_START: [u8; 3] = [0x1f, 0x8b, 0x08];

/// A request, until its call ends.
#[derive(Debug, Default)]
pub(super) struct Content {
    request: Request,
    /// With names in lower case.
    headers: Vec<(String, Vec<u8>)>,
    body: Vec<u8>,
    is_cut_off: bool,
}

impl Content {
    pub fn new<'a>(
        request: &Request,
        headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    ) -> Content {
        let headers =
            headers.map(|(name, value)| (name.to_ascii_lowercase(), value.into())).collect();
        Content { request: request.clone(), headers, ..Content::default() }
    }

    pub fn add(&mut self, data: &[u8]) {
        let room = BODY_MAX - self.body.len();
        self.is_cut_off |= data.len() > room;
        self.body.extend(&data[..data.len().min(room)]);
    }

    pub fn has_path(&self, pattern: &str) -> bool {
        self.request.has_path(pattern)
    }

    fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers
            .iter()
            .find(|(own, _)| own.eq_ignore_ascii_case(name))
            .map(|(_, value)| &value[..])
    }

    /// Sets the values and the hashes of a call. `salt` is the start of the values, which differs between runs.
    pub fn describe(
        &self,
        call: &mut DependencyCall,
        marks: &Marks,
        salt: &str,
        key: Option<&IdempotencyKey>,
    ) {
        let hash = |parts: &[&[u8]]| {
            let mut hasher = DefaultHasher::new();
            (salt, parts).hash(&mut hasher);
            // Exact in all JSON parsers.
            hasher.finish() >> 11
        };
        let encodings = self.header("content-encoding").or(self.header("grpc-encoding"));
        let encodings = String::from_utf8_lossy(encodings.unwrap_or_default()).to_ascii_lowercase();
        let encodings: Vec<&str> =
            encodings.split([',', ' ']).filter(|one| !one.is_empty()).collect();
        let is_chunked = encodings.contains(&"aws-chunked");
        let joined = if is_chunked { join_chunks(&self.body) } else { None };
        let sent = joined.as_ref().unwrap_or(&self.body);
        let unpacked = if encodings.is_empty() { vec![] } else { unpack(sent) };
        let body = if unpacked.is_empty() { sent } else { &unpacked };
        let is_unreadable = is_chunked && joined.is_none()
            || encodings.iter().any(|name| !["gzip", "identity", "aws-chunked"].contains(name));
        call.is_partial = self.is_cut_off || unpacked.len() == BODY_MAX || is_unreadable;
        let headers = self.headers.iter().map(|(_, value)| &value[..]);
        let line = format!("{} {}", self.request.method, self.request.path);
        let parts = headers.chain([line.as_bytes(), sent, &unpacked]);
        call.values = parts.flat_map(|part| marks.values(part)).collect();
        call.values.sort();
        call.values.dedup();
        call.marks = memchr::memmem::find_iter(body, salt).count() as u32;
        call.hash = hash(&[line.as_bytes(), body]);
        let key = match key {
            Some(IdempotencyKey::Header(name)) => self.header(name).map(Vec::from),
            Some(IdempotencyKey::Json(path)) => {
                json_field(body, path).map(|field| field.to_string().into())
            }
            _ => None,
        };
        call.key = key.filter(|key| !key.is_empty() && key != b"\"\"").map(|key| hash(&[&key]));
    }
}

/// Unpacks all parts in gzip, because each message of gRPC is packed on its own.
fn unpack(body: &[u8]) -> Vec<u8> {
    let mut unpacked = vec![];
    for start in memchr::memmem::find_iter(body, &GZIP_START) {
        let room = (BODY_MAX - unpacked.len()) as u64;
        let _ = GzDecoder::new(&body[start..]).take(room).read_to_end(&mut unpacked);
    }
    unpacked
}

/// The data of an upload to S3, without the sizes and the signatures of its chunks. A call that was reset ends at any
/// byte. `None`: it has another form.
fn join_chunks(mut body: &[u8]) -> Option<Vec<u8>> {
    let mut data = vec![];
    while let httparse::Status::Complete((start, size)) = httparse::parse_chunk_size(body).ok()?
        && size > 0
    {
        let rest = &body[start..];
        let length = usize::try_from(size).ok()?.min(rest.len());
        data.extend(&rest[..length]);
        body = rest.get(length + b"\r\n".len()..).unwrap_or_default();
    }
    Some(data)
}

/// The field at a path such as `$.messages[0].id`.
fn json_field(body: &[u8], path: &str) -> Option<Value> {
    let steps = path.trim_start_matches('$').split(['.', '[', ']']).filter(|step| !step.is_empty());
    let pointer: String = steps.map(|step| format!("/{step}")).collect();
    let mut json: Value = serde_json::from_slice(body).ok()?;
    Some(json.pointer_mut(&pointer)?.take()).filter(|field| !field.is_null())
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn describe(headers: &[(&str, &str)], body: &[u8], key: IdempotencyKey) -> DependencyCall {
        let request = Request { path: "/fd5f3a9c41v1-2z".into(), ..Request::default() };
        let mut content =
            Content::new(&request, headers.iter().map(|(name, value)| (*name, value.as_bytes())));
        content.add(body);
        let mut call = DependencyCall::default();
        content.describe(&mut call, &Marks::new("fd5f3a9c41v".into()), "salt", Some(&key));
        call
    }

    #[test]
    fn values_and_keys_are_found_in_packed_bodies() {
        let json = br#"{"all": [{"id": 7, "text": "fd5f3a9c41v3-m4-5 fd5f3a9c41v3-t1"}]}"#;
        let mut packed = flate2::write::GzEncoder::new(vec![], Default::default());
        packed.write_all(json).unwrap();
        let key = || IdempotencyKey::Json("$.all[0].id".into());
        let plain = describe(&[], json, key());
        assert_eq!((&plain.values, plain.is_partial), (&vec![vec![1, 2], vec![3, 4, 5]], false));
        assert_eq!(
            describe(&[("Content-Encoding", "gzip")], &packed.finish().unwrap(), key()),
            plain
        );
        assert!(
            plain.key.is_some() && describe(&[("Content-Encoding", "br")], b"?", key()).is_partial
        );
        let (first, second) = json.split_at(35);
        let signed = format!("\r\n{:x};chunk-signature=ab12\r\n", second.len());
        let chunks =
            [b"23\r\n", first, signed.as_bytes(), second, b"\r\n0\r\nx-amz-checksum:1\r\n\r\n"];
        assert_eq!(
            describe(&[("Content-Encoding", "aws-chunked")], &chunks.concat(), key()),
            plain
        );
        for length in [0, 2, 10, 40] {
            let reset = &chunks.concat()[..length];
            assert!(!describe(&[("Content-Encoding", "aws-chunked")], reset, key()).is_partial);
        }
        let header =
            |value| describe(&[("key", value)], b"", IdempotencyKey::Header("Key".into())).key;
        assert!(header("a") == header("a") && header("a") != header("b") && header("").is_none());
    }
}
