//! Objects that only grow. A fixed number is in use at a time, and each is replaced by a new one after some
//! additions. (Jepsen and Elle do the same, so that reads stay short and histories can be checked.)

use super::Random;
use firedrill_record::history::Key;

pub(super) struct RollingKeys {
    in_use: Vec<Object>,
    next: Key,
    limit: u32,
}

struct Object {
    key: Key,
    additions: u32,
}

impl RollingKeys {
    /// Uses `width` objects at a time, each with at most `limit` additions.
    pub(super) fn new(width: u32, limit: u32) -> Self {
        let in_use = (0..width).map(|key| Object { key, additions: 0 }).collect();
        RollingKeys { in_use, next: width, limit }
    }

    /// Chooses an object to read.
    pub(super) fn pick(&self, random: &mut Random) -> Key {
        self.in_use[random.below(self.in_use.len() as u32) as usize].key
    }

    /// Chooses an object to add to. Returns its key, and its number of earlier additions.
    pub(super) fn add(&mut self, random: &mut Random) -> (Key, u32) {
        let index = random.below(self.in_use.len() as u32) as usize;
        let object = &mut self.in_use[index];
        if object.additions >= self.limit.div_ceil(random.share.count) {
            *object = Object { key: self.next, additions: 0 };
            self.next += 1;
        }
        object.additions += 1;
        (object.key, object.additions - 1)
    }

    /// Returns the keys of all objects that were ever in use.
    pub(super) fn used(&self) -> std::ops::Range<Key> {
        0..self.next
    }
}
