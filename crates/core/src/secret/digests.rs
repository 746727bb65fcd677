//! Salted hashes of the known secrets. With them, a later process can redact a text without knowing the values.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::redaction::{LENGTH_MIN, is_inside_word, known_forms};
use super::remember;

/// The hashes. A weak password can be guessed from its hash, so only their owner may read them.
#[derive(Debug, Serialize, Deserialize)]
pub struct Digests {
    salt: u64,
    /// By a checksum of the first bytes, which tells where in a text a hash is worth computing.
    by_start: HashMap<u16, Vec<Hashed>>,
}

/// One form of a secret.
#[derive(Debug, Serialize, Deserialize)]
struct Hashed {
    length: usize,
    is_word: bool,
    hash: [u8; 32],
}

impl Digests {
    /// Hashes the secrets that this process knows.
    pub fn take() -> Digests {
        let mut digests = Digests { salt: rand::random(), by_start: HashMap::new() };
        for (form, is_word) in known_forms() {
            let Some(start) = form.as_bytes().first_chunk() else { continue };
            let hashed = Hashed { length: form.len(), is_word, hash: digests.hash(&form) };
            digests.by_start.entry(digests.checksum(*start)).or_default().push(hashed);
        }
        digests
    }

    /// Finds the hashed secrets in a text, and adds them to those that this process knows.
    pub fn remember_from(&self, text: &str) {
        for (at, _) in text.char_indices() {
            let Some(start) = text.as_bytes()[at..].first_chunk() else { break };
            for hashed in self.by_start.get(&self.checksum(*start)).into_iter().flatten() {
                let span = at..at + hashed.length;
                if let Some(found) = text.get(span.clone())
                    && !(hashed.is_word && is_inside_word(text, &span))
                    && self.hash(found) == hashed.hash
                {
                    remember(found);
                }
            }
        }
    }

    fn hash(&self, text: &str) -> [u8; 32] {
        Sha256::new().chain_update(self.salt.to_le_bytes()).chain_update(text).finalize().into()
    }

    /// Multiply-shift hashing, with the salt as its odd factor.
    fn checksum(&self, start: [u8; LENGTH_MIN]) -> u16 {
        (u64::from(u32::from_le_bytes(start)).wrapping_mul(self.salt | 1) >> 48) as u16
    }
}
