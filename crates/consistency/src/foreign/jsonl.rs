//! Reads operations on registers and queues as JSON lines, one per line:
//!
//! ```json
//! {"c": CLIENT, "k": KEY, "f": "w", "v": VALUE, "t0": NS, "t1": NS, "s": "ok"}
//! ```
//!
//! - `f`: `r`, `w`, `cas` (from `v` to `v2`), `enq` or `deq`.
//! - `s`: `ok`, `fail` or `info` (the outcome is unknown; `t1` may be `null`). A `cas` fails if the register has
//!   another value.
//! - `process`, `key` and `value` are accepted for `c`, `k` and `v`, and the whole words for the values of `f`.

use std::io::{self, BufRead};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::line::{Line, parse_compact};
use super::{Foreign, LineError, Unused};
use crate::foreign::error::Malformed;
use firedrill_record::history::{Call, Operation, Outcome, Reply, Time, message};
use rayon::iter::{
    IndexedParallelIterator, IntoParallelRefIterator, ParallelExtend, ParallelIterator,
};

/// The block size in bytes. One block is read while the previous one is parsed.
const BLOCK_BYTES: usize = 2 << 20;

/// Reads a history. Needs a few MiB and the longest line in addition to the result.
pub fn read(mut text: impl BufRead + Send) -> Result<Foreign, LineError> {
    let mut operations = vec![];
    let mut before = 0;
    let mut unused = None;
    let mut block = Block::default();
    let mut next = Block::default();
    // A short history fits into one block.
    block.text.reserve(text.fill_buf().map_or(0, |start| start.len() + 1));
    block.fill(&[], &mut text);
    loop {
        let rest = &block.text[block.complete_len..];
        let parsed = match block.ended {
            Some(_) => block.parse(&mut operations),
            None => {
                let read = || next.fill(rest, &mut text);
                rayon::join(|| block.parse(&mut operations), read).0
            }
        };
        let found = parsed.map_err(|error| LineError { line: before + error.line, ..error })?;
        let found = found.map(|found| Unused { line: before + found.line, ..found });
        unused = unused.or(found);
        before += block.lines.len() + block.blank;
        match block.ended.take() {
            None => std::mem::swap(&mut block, &mut next),
            Some(Ok(())) => return Ok(Foreign { operations, unused, ..Foreign::default() }),
            Some(Err(e)) => return Err(Malformed::Io(e).at(before + 1)),
        }
    }
}

/// An estimate of the line length in bytes, which most lines exceed.
const ESTIMATED_LINE_BYTES: usize = 64;

/// A block of the text.
#[derive(Default)]
struct Block {
    text: Vec<u8>,
    /// The length of the complete lines. The rest belongs to the next block.
    complete_len: usize,
    /// The start and end of each line that is not blank.
    lines: Vec<(usize, usize)>,
    /// The number of blank lines.
    blank: usize,
    /// Set if this is the last block: the end of the text, or an error.
    ended: Option<io::Result<()>>,
}

impl Block {
    /// Reads the next block. `partial_line` is the incomplete line at the end of the previous one.
    fn fill(&mut self, partial_line: &[u8], text: &mut impl BufRead) {
        self.text.clear();
        self.text.extend_from_slice(partial_line);
        self.ended = self.read_lines(text).map(|is_at_end| is_at_end.then_some(())).transpose();
        self.lines.clear();
        self.lines.reserve(self.text.len() / ESTIMATED_LINE_BYTES);
        self.complete_len = 0;
        self.blank = 0;
        let last = matches!(self.ended, Some(Ok(()))).then_some(self.text.len());
        for end in memchr::memchr_iter(b'\n', &self.text).chain(last) {
            match self.text[self.complete_len..end].trim_ascii_start() {
                [] => self.blank += 1,
                _ => self.lines.push((self.complete_len, end)),
            }
            self.complete_len = self.text.len().min(end + 1);
        }
    }

    /// Appends text until the block is full and has a complete line, so that a long line is never copied to the next
    /// block. Returns whether the text has ended.
    fn read_lines(&mut self, text: &mut impl BufRead) -> io::Result<bool> {
        let mut has_line = false;
        while !has_line || self.text.len() < BLOCK_BYTES {
            let available = text.fill_buf()?;
            if available.is_empty() {
                return Ok(true);
            }
            let length = available.len().min(BLOCK_BYTES);
            has_line |= memchr::memchr(b'\n', &available[..length]).is_some();
            self.text.extend_from_slice(&available[..length]);
            text.consume(length);
        }
        Ok(false)
    }

    /// Parses the lines in parallel and appends the operations in order. An invalid line takes a placeholder, and the
    /// whole call then fails. Returns the first unused field.
    fn parse(&self, operations: &mut Vec<Operation>) -> Result<Option<Unused>, LineError> {
        let [first_invalid, unused] = [usize::MAX; 2].map(AtomicUsize::new);
        let first = operations.len();
        let unknown = || Arc::<str>::from("its outcome is unknown");
        let convert = |unknown: &mut Arc<str>, (n, (start, end)): (usize, &(usize, usize))| {
            let parsed = parse_line(&self.text[*start..*end], unknown);
            let (operation, field) = parsed.unwrap_or_else(|_| {
                first_invalid.fetch_min(n, Ordering::Relaxed);
                let outcome = Outcome::Unknown(Arc::clone(unknown));
                (Operation::new(0, Call::Balances, Time(0), None, outcome), None)
            });
            if field.is_some() {
                unused.fetch_min(n, Ordering::Relaxed);
            }
            Operation { id: (first + n) as u64, ..operation }
        };
        if self.lines.len() <= MIN_LINES_PER_THREAD {
            let mut unknown = unknown();
            operations
                .extend(self.lines.iter().enumerate().map(|line| convert(&mut unknown, line)));
        } else {
            let lines = self.lines.par_iter().enumerate().with_min_len(MIN_LINES_PER_THREAD);
            operations.par_extend(lines.map_init(unknown, convert));
        }
        let reparse = |n: AtomicUsize| {
            let (start, end) = self.lines.get(n.into_inner())?;
            let line = 1 + message::count_line_breaks(&self.text[..*start]);
            Some((line, parse_line(&self.text[*start..*end], &unknown())))
        };
        if let Some((line, parsed)) = reparse(first_invalid) {
            let why = parsed.err().map(|problem| problem.to_string()).unwrap_or_default();
            return Err(LineError { line, why });
        }
        Ok(reparse(unused).and_then(|(line, parsed)| Some(Unused { line, field: parsed.ok()?.1? })))
    }
}

/// The minimum number of lines that a thread parses at once.
const MIN_LINES_PER_THREAD: usize = 512;

/// Parses a line. Returns the operation and the first unused field.
fn parse_line(text: &[u8], unknown: &Arc<str>) -> Result<(Operation, Option<String>), Malformed> {
    let line = match parse_compact(text) {
        Some(line) => line,
        None => serde_json::from_slice(text).map_err(Malformed::Json)?,
    };
    Ok((operation(&line, unknown)?, line.unused))
}

fn operation(line: &Line, unknown: &Arc<str>) -> Result<Operation, Malformed> {
    let key = line.k;
    let absent = |field| Malformed::MissingArgument { function: line.f.into(), field };
    let (call, reply) = match line.f {
        "r" | "read" => (Call::Read { key }, Reply::Value(line.v)),
        "w" | "write" => {
            (Call::Write { key, value: line.v.ok_or_else(|| absent("v"))? }, Reply::Done)
        }
        "cas" => {
            let from = line.v.ok_or_else(|| absent("v"))?;
            let to = line.v2.ok_or_else(|| absent("v2"))?;
            (Call::Cas { key, from, to }, Reply::Swapped(line.s == "ok"))
        }
        "enq" | "enqueue" => {
            (Call::Enqueue { key, element: line.v.ok_or_else(|| absent("v"))? }, Reply::Done)
        }
        "deq" | "dequeue" => (Call::Dequeue { key }, Reply::Value(line.v)),
        other => return Err(Malformed::UnknownFunction(other.into())),
    };
    let outcome = match line.s {
        "ok" => Outcome::Ok(reply),
        "fail" if line.f == "cas" => Outcome::Ok(reply),
        "fail" => Outcome::Fail("it failed".into()),
        "info" => Outcome::Unknown(Arc::clone(unknown)),
        other => return Err(Malformed::UnknownStatus(other.into())),
    };
    let returned = match (&outcome, line.t1) {
        (Outcome::Unknown(_), end) => end,
        (_, Some(end)) if end >= line.t0 => Some(end),
        (_, Some(end)) => {
            return Err(Malformed::ReturnBeforeCall {
                invoked: line.t0.into(),
                returned: end.into(),
            });
        }
        (_, None) => return Err(Malformed::OperationWithoutEnd { status: line.s.into() }),
    };
    let process = line.c;
    let at = Time(line.t0);
    Ok(Operation::new(process, call, at, returned.map(Time), outcome))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(text: &str) -> String {
        read(text.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn each_line_is_an_operation() {
        let text = r#"{"c":4,"k":2,"f":"r","v":null,"t0":1,"t1":2,"s":"ok"}
{"c":1,"f":"w","v":1,"t0":3,"t1":null,"s":"info"}

{"c":2,"k":0,"f":"cas","v":2,"v2":4,"t0":4,"t1":9,"s":"fail"}
"#;
        let read = read(text.as_bytes()).unwrap().operations;
        assert_eq!(read[0].call, Call::Read { key: 2 });
        assert_eq!(read[0].outcome, Outcome::Ok(Reply::Value(None)));
        assert!(matches!(read[1].outcome, Outcome::Unknown(_)) && read[1].returned.is_none());
        assert_eq!(read[2].outcome, Outcome::Ok(Reply::Swapped(false)));
        assert_eq!((read[2].id, read[2].returned), (2, Some(Time(9))));
    }

    #[test]
    fn fast_parser_agrees_with_serde_json() {
        for line in [
            r#"{"c":4,"k":2,"f":"r","v":null,"t0":1,"t1":2,"s":"ok"}"#,
            r#"{"c":4,"k":2,"f":"w","v":-7,"t0":1,"t1":null,"s":"info"}"#,
            r#"{"c":0,"k":0,"f":"cas","v":1,"v2":0,"t0":123456789012345678,"t1":2,"s":"fail"}"#,
        ] {
            let any = serde_json::from_str(line).ok();
            assert!(any.is_some() && parse_compact(line.as_bytes()) == any, "{line}");
        }
        for line in [
            r#"{"c":4,"k":2,"f":"r","v":null,"t0":1,"t1":2,"s":"ok"} x"#,
            r#"{"c":04,"k":2,"f":"r","v":null,"t0":1,"t1":2,"s":"ok"}"#,
            r#"{"c":4294967296,"k":2,"f":"r","v":null,"t0":1,"t1":2,"s":"ok"}"#,
            r#"{"c":4,"k":2,"f":"r","v":1.5,"t0":1,"t1":2,"s":"ok"}"#,
            r#"{"c":4,"k":2,"f":"r","v":1,"t0":1234567890123456789012,"t1":2,"s":"ok"}"#,
        ] {
            assert_eq!(parse_compact(line.as_bytes()), None, "{line}");
        }
    }

    #[test]
    fn long_history_is_read_in_blocks() {
        let line = |v: u64| {
            let spaced = if v.is_multiple_of(7) { " " } else { "" };
            format!(
                "{{\"c\":1,\"k\":2,\"f\":\"w\",{spaced}\"v\":{v},\"t0\":1,\"t1\":2,\"s\":\"ok\"}}\n"
            )
        };
        let blank = |v: u64| if v.is_multiple_of(1000) { "\n" } else { "" };
        let mut text: String = (0..90_000).map(|v| line(v) + blank(v)).collect();
        assert!(text.len() > 2 * BLOCK_BYTES);
        let all = read(text.as_bytes()).unwrap().operations;
        let is = |(v, o): (u64, &Operation)| {
            o.id == v && o.call == Call::Write { key: 2, value: v as i64 }
        };
        assert!(all.len() == 90_000 && (0..).zip(&all).all(is));
        text.push('x');
        assert!(error_of(&text).starts_with("90091: "), "{}", error_of(&text));
    }

    #[test]
    fn long_names_are_accepted_and_unused_fields_reported() {
        let short = r#"{"c":4,"k":2,"f":"r","v":7,"t0":1,"t1":2,"s":"ok"}"#;
        let long = r#"{"process":4,"key":2,"f":"read","value":7,"t0":1,"t1":2,"s":"ok"}"#;
        let both = short.replace("\"k\":2", "\"key\":\"accounts\",\"k\":2");
        let node = short.replace("\"k\":2", "\"k\":2,\"node\":\"n1\"");
        let read = |text: &str| read(text.as_bytes()).unwrap();
        assert_eq!(read(long), read(short));
        let found = read(&[short, long, &both, &node].join("\n"));
        assert!(found.operations.iter().all(|o| o.call == found.operations[0].call));
        assert_eq!(found.unused, Some(Unused { line: 3, field: "key".into() }));
        assert_eq!(read(&node).unused.unwrap().to_string(), "1: the field `node` is not used");
        assert!(error_of(&long.replace("7", "\"seven\"")).contains("`value`"));
    }

    #[test]
    fn errors_are_reported_with_their_line() {
        let fine = r#"{"c":4,"k":2,"f":"r","v":null,"t0":1,"t1":2,"s":"ok"}"#;
        let second = |line: &str| error_of(&format!("{fine}\n{line}\n"));
        assert!(second("{").starts_with("2: EOF"), "{}", second("{"));
        let backwards = fine.replace("\"t1\":2", "\"t1\":0");
        assert_eq!(second(&backwards), "2: it returns at 0, before its call at 1");
        assert!(second(&fine.replace("\"t1\":2", "\"t1\":null")).contains("without an end"));
        assert!(second(&fine.replace("\"r\"", "\"x\"")).contains("known: r, w, cas, enq, deq"));
        assert!(second(&fine.replace("\"r\"", "\"w\"")).contains("`w` without `v`"));
    }
}
