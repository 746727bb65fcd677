//! A fast hash that identifies a binary.

use std::hash::{BuildHasher, Hasher};
use std::io::{self, Read};

use foldhash::quality::FixedState;

/// Number of bytes that are read at a time.
const CHUNK_SIZE: u64 = 1 << 18;

/// Returns a hash of 16 hexadecimal digits. Every drill computes it, and a cryptographic hash would take a
/// considerable part of a second. Forgery is not a concern: with permission to add images to the engine, an attacker
/// needs no forged hash. Other versions of the hash function return other values, which is harmless, because they
/// belong to other binaries.
pub fn fingerprint(binary: &mut impl Read) -> io::Result<String> {
    let mut hasher = FixedState::default().build_hasher();
    let mut chunk = vec![];
    loop {
        // The hash depends on the chunk size, so always fill the chunk.
        chunk.clear();
        let length = binary.take(CHUNK_SIZE).read_to_end(&mut chunk)?;
        hasher.write(&chunk);
        if length == 0 {
            return Ok(format!("{:016x}", hasher.finish()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_changes_with_any_byte() {
        let hash = |bytes: &[u8]| fingerprint(&mut &bytes[..]).unwrap();
        let mut bytes: Vec<u8> = (0..CHUNK_SIZE * 2).map(|i| (i >> 8) as u8).collect();
        let first = hash(&bytes);
        assert_eq!((first.len(), hash(&bytes)), (16, first.clone()));
        let chunk = CHUNK_SIZE as usize;
        for offset in [0, chunk - 1, chunk, 2 * chunk - 1] {
            bytes[offset] ^= 1;
            assert_ne!(hash(&bytes), first, "byte {offset}");
            bytes[offset] ^= 1;
        }
        assert_ne!(hash(&bytes[1..]), first);
    }
}
