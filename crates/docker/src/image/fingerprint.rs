//! A fast hash that identifies a binary.

use std::hash::{BuildHasher, Hasher};
use std::io::{self, Read};

use foldhash::quality::FixedState;

/// Number of bytes that are read at a time.
const PART: u64 = 1 << 18;

/// Returns a hash of 16 hexadecimal digits. Every drill computes it, and a cryptographic hash would take a
/// considerable part of a second. Forgery is not a concern: with permission to add images to the engine, an attacker
/// needs no forged hash. Other versions of the hash function return other values, which is harmless, because they
/// belong to other binaries.
pub fn fingerprint(binary: &mut impl Read) -> io::Result<String> {
    let (mut hasher, mut part) = (FixedState::default().build_hasher(), vec![]);
    loop {
        // The hash depends on the chunk size, so always fill the chunk.
        part.clear();
        let length = binary.take(PART).read_to_end(&mut part)?;
        hasher.write(&part);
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
        let of = |bytes: &[u8]| fingerprint(&mut &bytes[..]).unwrap();
        let mut bytes: Vec<u8> = (0..PART * 2).map(|i| (i >> 8) as u8).collect();
        let first = of(&bytes);
        assert_eq!((first.len(), of(&bytes)), (16, first.clone()));
        let part = PART as usize;
        for at in [0, part - 1, part, 2 * part - 1] {
            bytes[at] ^= 1;
            assert_ne!(of(&bytes), first, "byte {at}");
            bytes[at] ^= 1;
        }
        assert_ne!(of(&bytes[1..]), first);
    }
}
