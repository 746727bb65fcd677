//! The graph of instants that follows from the history before any version order is chosen, and the choices that
//! remain open.
//!
//! Under snapshot isolation a transaction has two instants: it begins, when it reads, and it commits. If a
//! transaction follows another one in its session, reads from it, or replaces its version, the other one committed
//! before it began. If a transaction reads a version that another one replaces, it began before the other one
//! committed. A cycle of instants is therefore a cycle of ((SO ∪ WR ∪ WW) ; RW?). Snapshots explain the history if
//! and only if some version order has no such cycle (Cerone & Gotsman, "Analysing Snapshot Isolation", JACM 2018). In
//! a serial order both instants are the same.
//!
//! A transaction that reads a key and then writes it, writes the next version. Such versions form a chain, and only
//! the order of chains is open (Tan et al., "Cobra: Making Transactional Key-Value Stores Verifiably Serializable",
//! OSDI 2020).

use super::part::Part;
use crate::isolation::graph::Label;
use crate::isolation::writes::NONE;

/// An edge between two instants, with its reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    pub from: u32,
    pub to: u32,
    /// [`Label::Inner`]: both instants belong to one transaction, or the edge continues the previous one.
    pub label: Label,
    /// The key, for a data dependency.
    pub key: u32,
}

/// A sequence of versions of a key, each of which replaces the previous one.
#[derive(Debug, Clone, Copy)]
pub struct Chain {
    /// The transaction that wrote the first version.
    pub head: u32,
    /// The transaction that wrote the last version.
    pub tail: u32,
    /// The instant after the start of every transaction that read the last version and did not replace it; [`NONE`]
    /// if there is none.
    pub read: u32,
}

/// The known order and the open choices.
#[derive(Debug)]
pub struct Known {
    /// Whether a transaction has two instants.
    pub split: bool,
    /// The number of instants.
    pub nodes: u32,
    /// The known edges.
    pub links: Vec<Link>,
    /// For each instant that follows the start of all readers of a version: the writer of the version, and its key.
    pub readers: Vec<(u32, u32)>,
    /// The chains, grouped by key. Their order is open.
    pub chains: Vec<Chain>,
    /// The end of each key's chains.
    pub ends: Vec<u32>,
    /// The key of each chain.
    pub key_of: Vec<u32>,
}

/// The next version and the readers' instant of each version. The written versions come first, then the initial ones.
struct Versions {
    next: Vec<u32>,
    is_next: Vec<bool>,
    read: Vec<u32>,
}

impl Known {
    /// Derives the graph and the chains from the transactions. `split`: for snapshot isolation; otherwise for a
    /// serial order.
    pub fn new(part: &Part, split: bool) -> Known {
        let nodes = part.len() * (1 + u32::from(split));
        let links = Vec::with_capacity(part.txns.len() * 4);
        let readers = vec![];
        let chains = vec![];
        let ends = vec![];
        let key_of = vec![];
        let mut known = Known { split, nodes, links, readers, chains, ends, key_of };
        for txn in 0..part.len() {
            if split {
                known.link(known.begin(txn), known.commit(txn), Label::Inner, NONE);
            }
            if part.follows(txn) {
                known.link(known.commit(txn - 1), known.begin(txn), Label::Process, NONE);
            }
        }
        let versions = known.versions(part);
        known.chain(part, &versions);
        known
    }

    fn link(&mut self, from: u32, to: u32, label: Label, key: u32) {
        self.links.push(Link { from, to, label, key });
    }

    /// Returns the instant at which a transaction reads.
    pub fn begin(&self, txn: u32) -> u32 {
        if self.split { txn * 2 } else { txn }
    }

    /// Returns the instant at which the writes of a transaction take effect.
    pub fn commit(&self, txn: u32) -> u32 {
        if self.split { txn * 2 + 1 } else { txn }
    }

    /// Returns the transaction of an instant. For the instant of a version's readers, returns the writer and the key
    /// as `Err`.
    pub fn owner(&self, node: u32) -> Result<u32, (u32, u32)> {
        let txns = self.nodes - self.readers.len() as u32;
        match node.checked_sub(txns) {
            Some(reader) => Err(self.readers[reader as usize]),
            None if self.split => Ok(node / 2),
            None => Ok(node),
        }
    }

    /// Adds edges for reads and collects the next version of each version.
    fn versions(&mut self, part: &Part) -> Versions {
        let all = part.written.total() + part.keys.len();
        let next = vec![NONE; all];
        let is_next = vec![false; all];
        let mut versions = Versions { next, is_next, read: vec![NONE; all] };
        for txn in 0..part.len() {
            for (key, from) in part.reads.row(txn) {
                let version = match from {
                    &NONE => Some(part.written.total() + *key as usize),
                    from => part.version(*from, *key),
                };
                let Some(version) = version else { continue };
                if *from != NONE {
                    self.link(self.commit(*from), self.begin(txn), Label::Wr, *key);
                }
                // If two transactions replace the same version, the second counts as a plain reader. That is enough
                // for a contradiction.
                if let Some(next_version) = part.version(txn, *key)
                    && versions.next[version] == NONE
                    && !versions.is_next[next_version]
                {
                    versions.next[version] = txn;
                    versions.is_next[next_version] = true;
                    continue;
                }
                let read = &mut versions.read[version];
                if *read == NONE {
                    *read = self.nodes;
                    self.nodes += 1;
                    self.readers.push((*from, *key));
                }
                let read = *read;
                self.link(self.begin(txn), read, Label::Rw, *key);
            }
        }
        versions
    }

    /// Collects the chains of each key. The chain of the initial version comes before all others.
    fn chain(&mut self, part: &Part, versions: &Versions) {
        let mut heads: Vec<(u32, u32)> = vec![];
        for txn in 0..part.len() {
            let range = part.written.range(txn);
            let written_versions = part.written.row(txn).iter().zip(range);
            heads.extend(
                written_versions.filter(|(_, v)| !versions.is_next[*v]).map(|(key, _)| (*key, txn)),
            );
        }
        heads.sort_unstable();
        let mut heads = heads.into_iter().peekable();
        for key in 0..part.keys.len() as u32 {
            let initial = part.written.total() + key as usize;
            let first = self.follow(part, versions, key, (NONE, initial));
            while let Some((_, head)) = heads.next_if(|head| head.0 == key) {
                let Some(version) = part.version(head, key) else { continue };
                let chain = self.follow(part, versions, key, (head, version));
                let before = self.before(&first, &chain, key);
                self.links.extend(before.into_iter().flatten());
                self.chains.push(chain);
                self.key_of.push(key);
            }
            self.ends.push(self.chains.len() as u32);
        }
    }

    /// Returns the chain that starts with this version.
    fn follow(&mut self, part: &Part, versions: &Versions, key: u32, from: (u32, usize)) -> Chain {
        let (head, mut version) = from;
        let mut tail = head;
        while versions.next[version] != NONE {
            tail = versions.next[version];
            if versions.read[version] != NONE {
                self.link(versions.read[version], self.commit(tail), Label::Inner, key);
            }
            let Some(next) = part.version(tail, key) else { break };
            version = next;
        }
        Chain { head, tail, read: versions.read[version] }
    }

    /// Returns the edges that follow if chain `one` comes before chain `other`.
    pub fn before(&self, one: &Chain, other: &Chain, key: u32) -> [Option<Link>; 2] {
        let link = |from, to, label| Some(Link { from, to, label, key });
        let begin = self.begin(other.head);
        let commit = self.commit(other.head);
        let written = || link(self.commit(one.tail), begin, Label::Ww);
        let read = || link(one.read, commit, Label::Inner);
        let known = |at: u32| at != NONE;
        [known(one.tail).then(written).flatten(), known(one.read).then(read).flatten()]
    }

    /// Returns the chains of a key.
    pub fn chains(&self, key: u32) -> std::ops::Range<u32> {
        let from = key.checked_sub(1).map_or(0, |before| self.ends[before as usize]);
        from..self.ends[key as usize]
    }
}
