//! The bytes that the probe `tls` sends and reads without a TLS library, which supports no old versions.

use jiff::Timestamp;

/// Asks PostgreSQL for TLS.
pub const POSTGRES_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// The cipher suites of TLS 1.2 and earlier that servers commonly have.
const SUITES: [u16; 20] = [
    0xc02b, 0xc02f, 0xc02c, 0xc030, 0xcca9, 0xcca8, 0xc023, 0xc027, 0xc009, 0xc013, 0xc00a, 0xc014,
    0x009e, 0x009c, 0x009d, 0x0033, 0x0039, 0x002f, 0x0035, 0x000a,
];

fn with_length(bytes: &[u8], size: usize) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[4 - size..], bytes].concat()
}

fn list(numbers: &[u16]) -> Vec<u8> {
    with_length(&numbers.iter().flat_map(|number| number.to_be_bytes()).collect::<Vec<_>>(), 2)
}

/// A ClientHello that allows all versions up to 3.`minor`. TLS 1.1 is 3.2.
pub fn client_hello(minor: u8, name: Option<&str>) -> Vec<u8> {
    let extension = |kind: u8, data: Vec<u8>| [vec![0, kind], with_length(&data, 2)].concat();
    let name =
        name.map(|name| with_length(&[vec![0], with_length(name.as_bytes(), 2)].concat(), 2));
    let extensions = [
        name.map(|name| extension(0, name)).unwrap_or_default(),
        extension(10, list(&[29, 23, 24, 25])),
        extension(11, vec![1, 0]),
        extension(
            13,
            list(&[0x0403, 0x0503, 0x0603, 0x0807, 0x0804, 0x0805, 0x0401, 0x0501, 0x0201]),
        ),
        extension(23, vec![]),
    ];
    let body = [
        vec![3, minor],
        vec![7; 32],
        vec![0],
        list(&SUITES),
        vec![1, 0],
        with_length(&extensions.concat(), 2),
    ];
    [vec![22, 3, 1], with_length(&[vec![1], with_length(&body.concat(), 3)].concat(), 2)].concat()
}

/// The name of the version that an answer agrees to, if it is a ServerHello.
pub fn agreed_version(answer: &[u8]) -> Option<&'static str> {
    let [22, _, _, _, _, 2, _, _, _, 3, minor, ..] = answer else { return None };
    ["SSL 3.0", "TLS 1.0", "TLS 1.1", "TLS 1.2"].get(usize::from(*minor)).copied()
}

/// PostgreSQL's first message of a login.
pub fn postgres_login(user: &str, database: &str, replicates: bool) -> Vec<u8> {
    let option = if replicates { "replication\0true\0" } else { "" };
    let body = format!("\0\x03\0\0user\0{user}\0database\0{database}\0{option}\0");
    [&(body.len() as u32 + 4).to_be_bytes(), body.as_bytes()].concat()
}

/// Whether MySQL's greeting offers TLS.
pub fn mysql_offers_tls(greeting: &[u8]) -> bool {
    let version_length = greeting.iter().skip(5).take_while(|byte| **byte != 0).count();
    greeting.get(version_length + 20).is_some_and(|capabilities| capabilities & 0x08 != 0)
}

/// Splits DER into the content of its first value, and the rest.
fn split(der: &[u8]) -> Option<(&[u8], &[u8])> {
    let [_, first, rest @ ..] = der else { return None };
    let (digits, rest) = rest.split_at_checked(usize::from(first.saturating_sub(0x80)))?;
    let long =
        digits.iter().fold(0usize, |length, byte| length.wrapping_shl(8) | usize::from(*byte));
    rest.split_at_checked(if *first < 0x80 { usize::from(*first) } else { long })
}

/// The fields of a certificate that place it in a chain (RFC 5280, 4.1).
pub struct Certificate<'a> {
    pub issuer: &'a [u8],
    pub subject: &'a [u8],
    pub expires_at: Timestamp,
}

/// Reads a certificate in DER.
pub fn certificate(der: &[u8]) -> Option<Certificate<'_>> {
    let fields = split(split(der)?.0)?.0;
    let before_issuer = if fields.first() == Some(&0xa0) { 3 } else { 2 };
    let (issuer, rest) =
        split((0..before_issuer).try_fold(fields, |rest, _| Some(split(rest)?.1))?)?;
    let (validity, rest) = split(rest)?;
    let text = std::str::from_utf8(split(split(validity)?.1)?.0).ok()?;
    let century = match (text.len(), text < "50") {
        (13, true) => "20",
        (13, false) => "19",
        _ => "",
    };
    let time = jiff::civil::DateTime::strptime("%Y%m%d%H%M%SZ", format!("{century}{text}")).ok()?;
    Some(Certificate {
        issuer,
        subject: split(rest)?.0,
        expires_at: jiff::tz::Offset::UTC.to_timestamp(time).ok()?,
    })
}
