//! Reads the parts of TLS that are in clear text: the server name, and the types of the records (RFC 8446).

const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;
/// The length of a record's header.
const HEADER: usize = 5;
/// The lengths of the record with which a client ends a handshake of TLS 1.3, for SHA-256 and SHA-384.
const FINISHED: [usize; 2] = [53, 69];

/// Whether these bytes can be the start of a connection with TLS.
pub(super) fn is_start(bytes: &[u8]) -> bool {
    matches!(bytes, [HANDSHAKE] | [HANDSHAKE, 3, ..])
}

/// Splits off a field that begins with its length in this many bytes.
fn field<'a>(bytes: &mut &'a [u8], width: usize) -> Option<&'a [u8]> {
    let length =
        bytes.split_off(..width)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte));
    bytes.split_off(..length)
}

/// The first message of a client, which may span records. `None`: it is not complete.
pub(super) fn client_hello(mut bytes: &[u8]) -> Option<Vec<u8>> {
    let mut messages = vec![];
    loop {
        bytes.split_off(..3)?;
        messages.extend(field(&mut bytes, 2)?);
        if let Some(hello) = messages.get(1..).and_then(|mut rest| field(&mut rest, 3)) {
            return Some(hello.into());
        }
    }
}

/// The server name in that message.
pub(super) fn server_name(hello: &[u8]) -> Option<String> {
    String::from_utf8(field(&mut extension(hello, 0)?.get(3..)?, 2)?.into()).ok()
}

/// Whether that message offers HTTP (RFC 7301).
pub(super) fn offers_http(hello: &[u8]) -> bool {
    let mut names = extension(hello, 16).and_then(|list| list.get(2..)).unwrap_or_default();
    std::iter::from_fn(|| field(&mut names, 1)).any(|name| matches!(name, b"h2" | b"http/1.1"))
}

fn extension(hello: &[u8], number: u8) -> Option<&[u8]> {
    // The version and the random bytes; then the session, the ciphers and the compressions.
    let mut rest = hello.get(34..)?;
    [1, 2, 1].into_iter().try_for_each(|width| field(&mut rest, width).map(drop))?;
    let mut extensions = field(&mut rest, 2)?;
    loop {
        let kind = extensions.split_off(..2)?;
        let data = field(&mut extensions, 2)?;
        if kind == [0, number] {
            return Some(data);
        }
    }
}

/// Follows the records of a client, until its first request.
#[derive(Debug, Default)]
pub(super) struct Records {
    header: Vec<u8>,
    /// The bytes that the current record still has.
    remaining: usize,
    has_encrypted: bool,
}

impl Records {
    /// Reads the next bytes. Returns how many of them belong to the handshake, if a request follows.
    pub fn find_request(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        while let Some(byte) = bytes.get(at) {
            let skipped = self.remaining.min(bytes.len() - at);
            self.remaining -= skipped;
            at += skipped.max(1);
            self.header.extend((skipped == 0).then_some(byte));
            if let [kind, _, _, high, low] = self.header[..] {
                self.remaining = u16::from_be_bytes([high, low]).into();
                self.header.clear();
                let is_first =
                    kind == APPLICATION_DATA && !std::mem::replace(&mut self.has_encrypted, true);
                if kind == APPLICATION_DATA && !(is_first && FINISHED.contains(&self.remaining)) {
                    return Some(at.saturating_sub(HEADER));
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(kind: u8, data: &[u8]) -> Vec<u8> {
        [&[kind, 3, 3][..], &(data.len() as u16).to_be_bytes(), data].concat()
    }

    #[test]
    fn name_is_read_from_a_hello_in_two_records() {
        let extensions = b"\0\x12\0\x0b\0\0\0\0\0\x0a\0\x08\0\0\x05a.b.c";
        let hello = [&[0; 34][..], b"\0\0\x02\x13\x01\x01\0", extensions].concat();
        let message = [&[1, 0, 0, hello.len() as u8][..], &hello].concat();
        let bytes = [record(HANDSHAKE, &message[..9]), record(HANDSHAKE, &message[9..])].concat();
        assert_eq!(client_hello(&bytes[..bytes.len() - 1]), None);
        assert_eq!(server_name(&client_hello(&bytes).unwrap()).as_deref(), Some("a.b.c"));
    }

    #[test]
    fn request_follows_the_end_of_the_handshake() {
        let handshake =
            [record(HANDSHAKE, &[23; 9]), record(20, &[1]), record(23, &[0; 53])].concat();
        let mut records = Records::default();
        assert_eq!(records.find_request(&handshake[..17]), None);
        let rest = [&handshake[17..], &record(23, &[0; 53])].concat();
        assert_eq!(records.find_request(&rest), Some(handshake.len() - 17));
    }
}
