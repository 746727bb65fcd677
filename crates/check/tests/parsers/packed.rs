//! Tests histories compressed with gzip and Zstandard: truncated files, damaged files, and decompression bombs.

use std::io::Write;
use std::path::Path;

use firedrill_check::check::objects;
use firedrill_check::history::{foreign, transactions};

use crate::mutate::Rng;
use crate::reading::{ReadResult, Reader, read};
use crate::seeds::SEEDS;

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut packed = flate2::write::GzEncoder::new(vec![], flate2::Compression::best());
    packed.write_all(text).unwrap();
    packed.finish().unwrap()
}

#[cfg(feature = "zstd")]
fn zstd(text: &[u8]) -> Vec<u8> {
    zstd::encode_all(text, 19).unwrap()
}

type Packer = fn(&[u8]) -> Vec<u8>;

const PACKERS: &[Packer] = &[
    gzip,
    #[cfg(feature = "zstd")]
    zstd,
];

/// Whether a text starts with the signature of a compressed format.
pub fn is_compressed(text: &[u8]) -> bool {
    text.starts_with(b"\x1f\x8b") || text.starts_with(b"\x28\xb5\x2f\xfd")
}

fn read_bytes(reader: Reader, path: &Path, text: &[u8]) -> ReadResult {
    std::fs::write(path, text).unwrap();
    read(reader, path)
}

#[test]
fn format_is_detected_in_compressed_files() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history");
    let line = br#"{"c":4,"k":2,"f":"r","v":null,"t0":1,"t1":2,"s":"ok"}"#.to_vec();
    let marked = [b"\xef\xbb\xbf", &line[..]].concat();
    for text in [line, marked] {
        for bytes in PACKERS.iter().map(|packer| packer(&text)).chain([text.clone()]) {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(foreign::read(&path, None).unwrap().operations.len(), 1);
        }
    }
}

#[test]
fn truncated_compressed_history_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history");
    for seed in SEEDS.iter().step_by(3) {
        for packer in PACKERS {
            let packed = packer(seed.text.as_bytes());
            assert!(
                matches!(read_bytes(seed.reader, &path, &packed), ReadResult::Read(_)),
                "{}",
                seed.name
            );
            for end in (1..packed.len()).rev().step_by(7) {
                let read =
                    matches!(read_bytes(seed.reader, &path, &packed[..end]), ReadResult::Read(_));
                assert!(!read, "{}, {end} bytes of {}", seed.name, packed.len());
            }
        }
    }
}

#[test]
fn damaged_compressed_history_does_not_panic() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history");
    for n in 0..400 {
        let mut rng = Rng(n);
        let seed = rng.choose(SEEDS);
        let mut packed = rng.choose(PACKERS)(seed.text.as_bytes());
        for _ in 0..=rng.below(3) {
            let at = rng.below(packed.len());
            packed[at] ^= 1 << rng.below(8);
        }
        if let ReadResult::Invalid { message, .. } | ReadResult::Unreadable(message) =
            read_bytes(seed.reader, &path, &packed)
        {
            assert!(!message.chars().any(char::is_control), "case {n}: {message:?}");
        }
    }
}

/// Creates files that decompress to 1.5 GiB, by repeating a compressed part.
pub fn bombs() -> impl Iterator<Item = (&'static str, Reader, Vec<u8>)> {
    let readers = [
        ("registers, JSON lines", Reader::Operations(Some(foreign::Format::JsonLines))),
        ("calls", Reader::Operations(Some(foreign::Format::Calls))),
        ("EDN", Reader::Operations(Some(foreign::Format::Jepsen))),
        ("transactions", Reader::Transactions(Some(transactions::Format::JsonLines))),
        ("intervals", Reader::Object(Some(objects::Format::Intervals))),
        ("texts by key", Reader::Object(Some(objects::Format::Store))),
        ("a drill", Reader::Record),
    ];
    readers.into_iter().enumerate().map(|(n, (name, reader))| {
        let part = PACKERS[n % PACKERS.len()](&vec![b' '; 1 << 24]);
        (name, reader, part.repeat(96))
    })
}
