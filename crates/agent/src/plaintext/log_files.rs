//! Tells log files from other files. Many databases also call their data a log, so a log file must be text.

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

/// The words in the names of logs.
const WORDS: [&str; 9] =
    ["log", "logs", "err", "out", "stderr", "stdout", "audit", "debug", "trace"];

/// Whether a file's path is that of a log, also of a rotated one.
pub fn has_log_name(path: &Path) -> bool {
    let path = path.to_string_lossy().to_lowercase();
    let (folders, name) = path.rsplit_once('/').unwrap_or(("", &path));
    let mut words = name.split(['.', '-', '_']);
    let is_log = words.any(|word| WORDS.contains(&word))
        || folders.split(['/', ':']).any(|folder| matches!(folder, "log" | "logs" | "pg_log"));
    is_log && name != "firedrill.log"
}

/// Whether a file that begins like this is text. That may have zeros: in UTF-16, and after it was truncated.
pub(super) fn is_text(start: &[u8]) -> bool {
    !start.iter().any(|byte| matches!(byte, 1..=6 | 14..=26))
}

/// Whether a file has the name of a log, and is text.
pub fn is_log(path: &Path, file: io::Result<fs::File>) -> bool {
    let mut start = vec![];
    has_log_name(path)
        && file.and_then(|file| file.take(4096).read_to_end(&mut start)).is_ok()
        && is_text(&start)
}

/// Whether a process may write to its descriptor with this number.
pub fn is_open_for_writing(pid: i32, number: u32) -> bool {
    flags_of(pid, number).intersects(OFlags::WRONLY | OFlags::RDWR)
}

/// The flags of a descriptor of a process.
pub fn flags_of(pid: i32, number: u32) -> OFlags {
    let info = fs::read_to_string(format!("/proc/{pid}/fdinfo/{number}")).unwrap_or_default();
    let flags = info.lines().find_map(|line| line.strip_prefix("flags:"));
    let flags = flags.and_then(|flags| u32::from_str_radix(flags.trim(), 8).ok());
    OFlags::from_bits_retain(flags.unwrap_or(0))
}

/// The logs that a process has open for writing, and the files of its output.
pub fn held_by(pid: i32) -> Vec<PathBuf> {
    let held = |entry: fs::DirEntry| {
        let number: u32 = entry.file_name().to_str()?.parse().ok()?;
        let path = fs::read_link(entry.path()).ok().filter(|path| path.is_file())?;
        let is_written = is_open_for_writing(pid, number);
        // A script may have redirected the output.
        (is_written && (number <= 2 || has_log_name(&path))).then_some(path)
    };
    fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(held)
        .collect()
}

/// The files with the name of a log in a folder, and in its folders down to `depth`.
pub fn near(folder: &Path, depth: usize) -> Vec<PathBuf> {
    let mut folders = vec![(folder.to_path_buf(), depth)];
    let mut found = vec![];
    while let Some((next, depth)) = folders.pop() {
        for entry in fs::read_dir(next).into_iter().flatten().flatten() {
            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.extend(depth.checked_sub(1).map(|depth| (path, depth)));
            } else if path.strip_prefix(folder).is_ok_and(has_log_name) {
                found.push(path);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_are_known_by_name_and_content() {
        for name in [
            "app.log",
            "db.err",
            "audit.jsonl",
            "error_log",
            "a.log.2.gz",
            "data/log/pg.csv",
            "db:/var/log/x",
            "LOG",
        ] {
            assert!(has_log_name(Path::new(name)), "{name}");
        }
        for name in ["catalog.json", "ib_logfile0", "blog/posts.txt", "appendonly.aof"] {
            assert!(!has_log_name(Path::new(name)), "{name}");
        }
        assert!(
            is_text("\x1b[1m12:00\tstarté\r\n".as_bytes())
                && is_text(b"\0\0a\0b")
                && !is_text(b"\0\0\0\x01value")
        );
    }
}
