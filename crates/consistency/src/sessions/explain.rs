//! Explains violations: the operations involved, and why a read had to see a write.

use super::cycle::{Edge, EdgeLines, FREE, NO_READER, UNMERGED};
use super::reason::{Access, Reason, Version, Visibility};
use super::steps::{History, Kind, NOTHING, key, read, written};
use super::{Guarantee, Outcome};
use firedrill_record::history::Outcome as End;

/// Why a read must see a write: the reads that connect them, each with the write that it read from.
struct VisibilityPath {
    hops: Vec<(u32, u32)>,
    write: u32,
}

/// Consecutive steps of a session are explained as one, and so are a session's reads of a key: a write that must be
/// visible to one read must also be visible to the session's later reads.
impl EdgeLines for History<'_> {
    fn line(&self, edge: &Edge) -> u32 {
        let real = |node: u32| (node as usize) < self.steps.len();
        if edge.by != NO_READER {
            return self.sessions() as u32 + self.step(edge.by).session;
        }
        match (real(edge.from) && real(edge.to), real(edge.to)) {
            (true, _) if self.step(edge.from).session == self.step(edge.to).session => {
                self.step(edge.from).session
            }
            (_, true) => UNMERGED,
            (_, false) => FREE,
        }
    }

    fn instant(&self, node: u32) -> Option<u64> {
        ((node as usize) < self.steps.len()).then(|| self.operation(node).invoked.0)
    }
}

/// Explains a read that found nothing although a write must be visible. Picks the read with the simplest explanation.
pub fn missed(history: &History, guarantee: Guarantee, all: &[(u32, u32)]) -> Option<Outcome> {
    let paths =
        all.iter().map(|(write, read)| (*read, visibility_path(history, guarantee, *write, *read)));
    let (read, visibility_path) =
        paths.min_by_key(|(_, visibility_path)| visibility_path.hops.len())?;
    let o = history.operation(read);
    let known = visibility_path.known(history);
    let reason = Reason::Missed { process: o.process, key: key(&o.call), known };
    let mut steps = visibility_path.steps();
    steps.push(read);
    Some(violated(history, vec![reason], steps))
}

/// Explains a cycle of the order that the arbitration must respect.
pub fn cycle(history: &History, guarantee: Guarantee, cycle: &[Edge]) -> Outcome {
    let mut reasons = vec![];
    let mut steps = vec![];
    for hop in hops(history, cycle) {
        let (from, to) = (hop.from, hop.to);
        if hop.by != NO_READER {
            let visibility_path = visibility_path(history, guarantee, from, hop.by);
            let process = history.operation(hop.by).process;
            let known = visibility_path.known(history);
            let older = version(history, from);
            let newer = version(history, to);
            reasons.push(Reason::Overwritten { process, older, newer, known });
            steps.extend(visibility_path.steps());
            steps.extend([hop.by, to]);
        } else if history.step(from).session == history.step(to).session {
            let process = history.operation(from).process;
            reasons.push(Reason::Before(process, [access(history, from), access(history, to)]));
            steps.extend([from, to]);
        } else {
            if history.step(to).kind == Kind::Write {
                let process = history.operation(to).process;
                let both = [version(history, from), version(history, to)];
                reasons.push(Reason::Swapped(process, both));
            }
            steps.extend([from, to]); // The reader's own step describes a read.
        }
    }
    violated(history, reasons, steps)
}

fn violated(history: &History, reasons: Vec<Reason>, steps: Vec<u32>) -> Outcome {
    history.violated(reasons, steps.into_iter().map(|step| history.step(step).operation))
}

/// Explains a read of a value that no operation wrote.
pub fn never_written(history: &History, read: u32, value: i64) -> Outcome {
    let o = history.operation(read);
    let failed = history.operations.iter().position(|other| {
        matches!(other.outcome, End::Fail(_)) && written(other) == Some((key(&o.call), value))
    });
    let version = Version { key: key(&o.call), value: Some(value) };
    let reason = match failed {
        Some(place) => {
            let writer = history.operations[place].process;
            Reason::Failed { process: o.process, read: version, writer }
        }
        None => Reason::NeverWritten(o.process, version),
    };
    let failed = failed.map(|place| place as u32);
    history.violated(vec![reason], [history.step(read).operation].into_iter().chain(failed))
}

/// Explains a read of a value that the same session wrote later.
pub fn read_before_own_write(history: &History, read: u32, write: u32, value: i64) -> Outcome {
    let o = history.operation(read);
    let version = Version { key: key(&o.call), value: Some(value) };
    let reason = Reason::WrittenLater(o.process, version);
    history.violated(vec![reason], [read, write].map(|step| history.step(step).operation))
}

/// Reduces the cycle to real steps: skips inner nodes of covers and merges consecutive steps of a session.
fn hops(history: &History, cycle: &[Edge]) -> Vec<Edge> {
    let real = |node: u32| (node as usize) < history.steps.len();
    // Start where the line changes, preferably at an edge that a read implies.
    let changes = |at: usize| {
        let before = &cycle[(at + cycle.len() - 1) % cycle.len()];
        real(cycle[at].from) && !continues(history, before, &cycle[at])
    };
    let reads = |at: usize| changes(at) && (cycle[at].by != NO_READER || !real(cycle[at].to));
    let places = 0..cycle.len();
    let begin =
        places.clone().find(|at| reads(*at)).or_else(|| places.clone().find(|at| changes(*at)));
    let mut cycle = cycle.to_vec();
    cycle.rotate_left(begin.unwrap_or(0));
    let mut all: Vec<Edge> = vec![];
    for edge in cycle {
        match all.last_mut() {
            Some(last) if !real(last.to) => (last.to, last.by) = (edge.to, edge.by),
            Some(last) if last.from != edge.to && continues(history, last, &edge) => {
                (last.to, last.by) = (edge.to, edge.by)
            }
            _ => all.push(edge),
        }
    }
    all
}

fn continues(history: &History, one: &Edge, next: &Edge) -> bool {
    let line = history.line(one);
    line < FREE && line == history.line(next) && one.continues_with(next)
}

/// Returns what a step wrote or read.
fn version(history: &History, step: u32) -> Version {
    let o = history.operation(step);
    let value = match history.step(step).kind {
        Kind::Write => written(o).map(|(_, value)| value),
        Kind::Read(_) => read(o),
    };
    Version { key: key(&o.call), value }
}

fn access(history: &History, step: u32) -> Access {
    match history.step(step).kind {
        Kind::Write => Access::Wrote(version(history, step)),
        Kind::Read(_) => Access::Read(version(history, step)),
    }
}

impl VisibilityPath {
    fn steps(&self) -> Vec<u32> {
        let hops = self.hops.iter().flat_map(|(read, found)| [*read, *found]);
        hops.chain([self.write]).collect()
    }

    fn known(&self, history: &History) -> Visibility {
        let Some(((_, first), rest)) = self.hops.split_first() else {
            return Visibility::Wrote(version(history, self.write));
        };
        let mut through = vec![];
        let mut writer = *first;
        for (_, found) in rest {
            through.push((history.operation(writer).process, version(history, *found)));
            writer = *found;
        }
        let wrote = (writer != self.write)
            .then(|| (history.operation(writer).process, version(history, self.write)));
        Visibility::Read { first: version(history, *first), through, wrote }
    }
}

/// The steps `from..to` of a session, which precede the read, and how that is known.
struct Part {
    session: u32,
    from: u32,
    to: u32,
    /// The part with the read that led here, that read, and the write it read from.
    by: Option<(usize, u32, u32)>,
}

/// Explains why a read must see a write, with as few reads between them as possible. The search is breadth-first and
/// visits each step at most twice.
fn visibility_path(
    history: &History,
    guarantee: Guarantee,
    write: u32,
    read: u32,
) -> VisibilityPath {
    use Guarantee::{
        Causal, MonotonicReads, MonotonicWrites, Pram, ReadYourWrites, WritesFollowReads,
    };
    let sees_own_writes = matches!(guarantee, ReadYourWrites | Pram | Causal);
    let sees_read_writes = matches!(guarantee, MonotonicReads | Pram | Causal);
    let sees_earlier_writes = matches!(guarantee, MonotonicWrites | Pram | Causal);
    let is_transitive = matches!(guarantee, WritesFollowReads | Causal);
    let target = history.step(write).session;
    let session = history.step(read).session;
    let mut known = history.starts.clone();
    let mut parts =
        vec![Part { session, from: history.session(session).start, to: read, by: None }];
    let mut at = 0;
    while let Some(part) = parts.get(at) {
        let part_session = part.session;
        let from = part.from;
        let to = part.to;
        let first = part.by.is_none();
        if part_session == target
            && write < to
            && if first { sees_own_writes } else { sees_earlier_writes }
        {
            return back(&parts, at, None, write);
        }
        for step in from..to {
            let Some(from) = history.found(step) else { continue };
            if from == write && if first { sees_read_writes } else { is_transitive } {
                return back(&parts, at, Some(step), write);
            }
            let session = history.step(from).session;
            let before = &mut known[session as usize];
            if (first || is_transitive) && *before < from {
                parts.push(Part { session, from: *before, to: from, by: Some((at, step, from)) });
                *before = from;
            }
        }
        at += 1;
    }
    VisibilityPath { hops: vec![], write }
}

fn back(parts: &[Part], mut at: usize, last: Option<u32>, write: u32) -> VisibilityPath {
    let mut hops: Vec<(u32, u32)> = last.map(|read| (read, write)).into_iter().collect();
    while let Some((from, read, found)) = parts[at].by {
        hops.push((read, found));
        at = from;
    }
    hops.reverse();
    VisibilityPath { hops, write }
}

const _: () = assert!(NOTHING == NO_READER);
