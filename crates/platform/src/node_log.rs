//! A node's log in the run's folder. It has the node's output since the drill began, or only the last part if that is
//! long.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use firedrill_core::secret::{files, scrub_bytes};

/// How the first line of a saved log begins if a part of it is missing.
pub const INCOMPLETE: &str = "[firedrill: ";

/// Takes the place of the end of a log in an error, if the run may not keep logs.
pub const NOT_QUOTED: &str = "\n  not read from a running system; `show_logs: true` shows it";

/// A line that reaches this length, in bytes, is searched for secrets in parts.
const LINE_MAX: usize = 1 << 20;
/// The maximum size of a saved log, in bytes.
const LIMIT: u64 = 50_000_000;
/// The maximum number of lines to request from the end of a log.
pub const LINES: u32 = 100_000;
/// The timeout for saving the logs of all nodes.
pub const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates the folder of the nodes' logs in a run's folder.
pub fn folder(run: &Path) -> Option<PathBuf> {
    let folder = run.join("nodes");
    let created = files::create_folder(&folder);
    created.map_err(|e| tracing::warn!("{}: {e}", folder.display())).ok()?;
    Some(folder)
}

/// A log that is being written.
#[derive(Debug)]
pub struct NodeLog {
    path: PathBuf,
    file: File,
    limit: u64,
    length: u64,
    /// The number of bytes that have been removed from the file.
    cut: u64,
    lines: u32,
    /// The incomplete last line, because secrets are searched for in whole lines.
    line: Vec<u8>,
}

impl NodeLog {
    /// Creates the log of a node in this folder.
    pub fn create(folder: &Path, node: &str) -> io::Result<NodeLog> {
        NodeLog::limited(folder.join(format!("{node}.log")), LIMIT)
    }

    /// Creates a log that keeps the last `limit` bytes.
    pub fn limited(path: PathBuf, limit: u64) -> io::Result<NodeLog> {
        let mut options = files::options();
        let file = options.read(true).write(true).create(true).truncate(true).open(&path)?;
        Ok(NodeLog { path, file, limit, length: 0, cut: 0, lines: 0, line: vec![] })
    }

    /// Appends output.
    pub fn write(&mut self, part: &[u8]) -> io::Result<()> {
        self.line.extend_from_slice(part);
        let end = match memchr::memrchr(b'\n', &self.line) {
            Some(end) => end + 1,
            None if self.line.len() >= LINE_MAX => self.line.len(),
            None => return Ok(()),
        };
        let rest = self.line.split_off(end);
        let lines = std::mem::replace(&mut self.line, rest);
        self.write_lines(&lines)
    }

    fn write_lines(&mut self, lines: &[u8]) -> io::Result<()> {
        let part = &scrub_bytes(lines)[..];
        self.file.write_all(part)?;
        self.length += part.len() as u64;
        let lines = memchr::memchr_iter(b'\n', part).count();
        self.lines = self.lines.saturating_add(u32::try_from(lines).unwrap_or(u32::MAX));
        // Shorten at twice the limit, so that each byte is moved at most once.
        if self.length >= 2 * self.limit { self.shorten() } else { Ok(()) }
    }

    /// Completes a log that has received all lines.
    pub fn end_whole(self) -> io::Result<()> {
        NodeLog { lines: 0, ..self }.end(None)
    }

    /// Completes the log. `broken`: why the rest of the output is missing. If anything is missing, the first line of
    /// the log says so.
    pub fn end(mut self, broken: Option<&str>) -> io::Result<()> {
        let rest = std::mem::take(&mut self.line);
        self.write_lines(&rest)?;
        if self.length > self.limit {
            self.shorten()?;
        }
        let mut remarks = vec![];
        if self.cut > 0 {
            remarks.push(format!("the first {} bytes are left out", self.cut));
        }
        if self.lines >= LINES {
            remarks.push(format!("only the last {LINES} lines were read"));
        }
        remarks.extend(broken.map(|why| format!("the end is missing: {why}")));
        if remarks.is_empty() {
            return Ok(());
        }
        let part = self.path.with_extension("log.part");
        let mut whole = files::create(&part)?;
        writeln!(whole, "{INCOMPLETE}{}]", remarks.join("; "))?;
        self.file.seek(SeekFrom::Start(0))?;
        io::copy(&mut self.file, &mut whole)?;
        std::fs::rename(part, &self.path)
    }

    /// Moves the last part to the front of the file, from the start of a line.
    fn shorten(&mut self) -> io::Result<()> {
        let mut from = self.length - self.limit;
        let mut to = 0;
        let mut part = vec![0; 1 << 20];
        let mut at_line = false;
        while from < self.length {
            self.file.seek(SeekFrom::Start(from))?;
            let read = self.file.read(&mut part)?;
            if read == 0 {
                break;
            }
            from += read as u64;
            let mut kept = &part[..read];
            if !at_line {
                let Some(end) = memchr::memchr(b'\n', kept) else { continue };
                kept = &kept[end + 1..];
                at_line = true;
            }
            self.file.seek(SeekFrom::Start(to))?;
            self.file.write_all(kept)?;
            to += kept.len() as u64;
        }
        self.file.set_len(to)?;
        self.file.seek(SeekFrom::Start(to))?;
        self.cut += self.length - to;
        self.length = to;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_log_keeps_its_last_lines_and_reports_the_cut() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("n1.log");
        let mut log = NodeLog::limited(path.clone(), 100).unwrap();
        let lines: Vec<String> = (0..1000).map(|n| format!("line {n}\n")).collect();
        lines.iter().for_each(|line| log.write(line.as_bytes()).unwrap());
        log.end(None).unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        let (first, rest) = text.split_once('\n').unwrap();
        let all = lines.concat();
        assert!(rest.len() <= 100 && rest.len() > 80 && all.ends_with(rest), "{rest}");
        assert!(first.contains(&format!("{} bytes", all.len() - rest.len())), "{first}");
        assert!(rest.starts_with("line "));
    }

    #[test]
    fn short_log_is_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = NodeLog::create(folder.path(), "n1").unwrap();
        log.write(b"one\ntwo").unwrap();
        log.end(None).unwrap();
        assert_eq!(std::fs::read(folder.path().join("n1.log")).unwrap(), b"one\ntwo");
    }
}
