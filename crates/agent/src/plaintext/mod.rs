//! Searches streams, files and archives for the marks that only a run's own values have.
//!
//! Invariant: a result says where a mark is, and has no other content.

mod lines;
pub mod log_files;
mod marks;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::sync::OnceLock;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use marks::continue_stream;
pub use marks::{Goal, Label, Marks};

/// How many archives within archives are opened.
const DEPTH_MAX: usize = 6;
/// How many places a result lists.
const PLACES_MAX: usize = 100;
/// The length of a header of tar, which is enough to recognise all formats.
const HEADER: u64 = 512;

/// The result of a search.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    /// How many bytes were examined.
    pub bytes: u64,
    /// The files or links that have a mark.
    pub found: BTreeSet<String>,
    /// The files that could not be read, each with the reason.
    pub skipped: BTreeSet<String>,
    /// The labels in each file, if they are the goal.
    pub labels: BTreeMap<String, BTreeSet<Label>>,
}

impl Scan {
    /// The result of a search that has failed.
    pub fn failed(error: impl ToString) -> Scan {
        Scan { skipped: [error.to_string()].into(), ..Scan::default() }
    }

    /// Adds another result.
    pub fn add(&mut self, other: Scan) {
        self.bytes += other.bytes;
        self.found.extend(other.found.into_iter().take(PLACES_MAX));
        self.skipped.extend(other.skipped.into_iter().take(PLACES_MAX));
        self.labels.extend(other.labels);
    }

    /// Records that something could not be read.
    pub fn skip(&mut self, name: &str, why: impl std::fmt::Display) {
        self.skipped.insert(format!("{name}: {why}"));
    }

    /// Searches all files below a folder, and calls them `name/...`. Follows only links to files. Blocks.
    pub fn search_folder(&mut self, marks: &Marks, name: &str, folder: &Path) {
        let mut paths = vec![folder.to_path_buf()];
        let is_for_logs = matches!(marks.goal(), Goal::LogFiles(_));
        while let Some(path) = paths.pop() {
            let below = path.strip_prefix(folder).unwrap_or(&path);
            let name = Path::new(name).join(below).display().to_string();
            let name = name.trim_end_matches('/');
            let result = fs::symlink_metadata(&path).and_then(|found| {
                if found.is_dir() {
                    paths.extend(fs::read_dir(&path)?.flatten().map(|entry| entry.path()));
                } else if path.is_file() {
                    if !is_for_logs || log_files::has_log_name(Path::new(name)) {
                        self.search_file(marks, name, &path);
                    }
                } else if leaves_folder(&path, folder)
                    && (!is_for_logs || log_files::has_log_name(&below.join("x")))
                {
                    return Err(io::Error::other("it is a link to another folder"));
                }
                Ok(())
            });
            self.skip_unless_gone(name, result);
        }
    }

    /// A running system removes files.
    fn skip_unless_gone(&mut self, name: &str, result: io::Result<()>) {
        result
            .err()
            .filter(|e| e.kind() != ErrorKind::NotFound)
            .iter()
            .for_each(|e| self.skip(name, e));
    }

    /// Searches the file at a path, unless the goal is newer logs. Blocks.
    pub fn search_file(&mut self, marks: &Marks, name: &str, path: &Path) {
        let result = fs::metadata(path).and_then(|found| {
            let is_old = matches!(marks.goal(), Goal::LogFiles(since) if found.modified()? < since);
            if found.is_file() && !is_old {
                self.search(marks, name, &mut File::open(path)?);
            }
            Ok(())
        });
        self.skip_unless_gone(name, result);
    }

    /// Searches a file, and what it contains as gzip, zstd or tar. Blocks.
    pub fn search(&mut self, marks: &Marks, name: &str, file: &mut dyn Read) {
        // An archive that is still being written has no end.
        let error = self
            .unpack(marks, name, file, 0)
            .err()
            .filter(|e| e.kind() != ErrorKind::UnexpectedEof);
        // The errors of archives can quote their content.
        error.iter().for_each(|error| self.skip(name, error.kind()));
    }

    fn unpack(
        &mut self,
        marks: &Marks,
        name: &str,
        file: &mut dyn Read,
        depth: usize,
    ) -> io::Result<()> {
        // A file may be named after a value.
        let own_name = name.rsplit('/').next().unwrap_or_default().as_bytes();
        if marks.goal() == Goal::Labels {
            marks
                .labels(own_name)
                .into_iter()
                .for_each(|label| _ = self.labels.entry(name.into()).or_default().insert(label));
        } else if marks.goal() == Goal::Files && marks.are_in(own_name) {
            self.found.insert(name.into());
        }
        let mut header = vec![];
        let started = file.take(HEADER).read_to_end(&mut header);
        let mut file = header.as_slice().chain(file);
        let is_tar = header.get(257..262) == Some(b"ustar");
        match header.as_slice() {
            _ if depth > DEPTH_MAX => Err(ErrorKind::Unsupported.into()),
            [0x1f, 0x8b, 8, ..] => {
                self.unpack(marks, name, &mut flate2::read::MultiGzDecoder::new(file), depth + 1)
            }
            // pzstd begins with a frame that has no data.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => {
                self.unpack(marks, name, &mut zstd::Decoder::new(file)?, depth + 1)
            }
            // xz, bzip2, zip, lz4, 7-Zip, and the custom format of pg_dump
            [0xfd, b'7', b'z', b'X', ..]
            | [b'B', b'Z', b'h', _, b'1', b'A', ..]
            | [b'P', b'K', 3, 4, ..]
            | [4, 0x22, 0x4d, 0x18, ..]
            | [b'7', b'z', 0xbc, 0xaf, ..]
            | [b'P', b'G', b'D', b'M', b'P', _, _, _, _, _, 1, ..] => {
                self.skip(name, "firedrill cannot open its compression");
                Ok(())
            }
            _ if is_tar => tar::Archive::new(file).entries()?.try_for_each(|entry| {
                let mut entry = entry?;
                let name = format!("{name}/{}", entry.path()?.display());
                self.unpack(marks, &name, &mut entry, depth + 1)
            }),
            _ if matches!(marks.goal(), Goal::LogFiles(_)) && !log_files::is_text(&header) => {
                Ok(())
            }
            _ => {
                let mut buffer = vec![0; 64 << 10];
                let mut tail = vec![];
                while let count @ 1.. = file.read(&mut buffer)? {
                    // An archive without files has only zeros.
                    if buffer[..count].iter().any(|byte| *byte != 0) {
                        self.bytes += count as u64;
                    }
                    let bytes = &buffer[..count];
                    if marks.goal() == Goal::Labels {
                        let labels = |all: &[u8]| {
                            [all, &lines::joined(all)].map(|text| marks.labels(text)).concat()
                        };
                        for label in continue_stream(&mut tail, bytes, labels) {
                            self.labels.entry(name.into()).or_default().insert(label);
                        }
                    } else if continue_stream(&mut tail, bytes, |all| {
                        marks.are_in(all) || marks.are_in(&lines::joined(all))
                    }) {
                        self.found.insert(name.into());
                        break;
                    }
                }
                started.map(drop)
            }
        }
    }
}

/// Whether a path is a link to a folder outside `folder`.
pub fn leaves_folder(path: &Path, folder: &Path) -> bool {
    let is_outside = |(path, folder): (std::path::PathBuf, _)| {
        path.is_dir() && !path.starts_with::<std::path::PathBuf>(folder)
    };
    path.is_symlink()
        && path.canonicalize().ok().zip(folder.canonicalize().ok()).is_some_and(is_outside)
}

/// Searches the traffic of links, once it knows the marks.
#[derive(Debug, Default)]
pub struct Tap {
    /// The marks.
    pub marks: OnceLock<Marks>,
    /// The result so far.
    pub scan: Mutex<Scan>,
}

impl Tap {
    /// Searches the next bytes of one direction of a connection. `tail` belongs to that direction.
    pub fn feed(&self, link: &str, tail: &mut Vec<u8>, bytes: &[u8]) {
        let Some(marks) = self.marks.get() else { return };
        let is_found = continue_stream(tail, bytes, |all| marks.are_in(all));
        let mut scan = self.scan.lock();
        scan.bytes += bytes.len() as u64;
        scan.found.extend(is_found.then(|| link.to_string()));
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    const MARK: &str = "5f3a9c41e07b";

    fn scan(bytes: &[u8]) -> Scan {
        let mut scan = Scan::default();
        scan.search(&Marks::new(MARK.into()), "backup", &mut &*bytes);
        scan
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(vec![], flate2::Compression::best());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn finds_marks_in_nested_archives_and_across_reads() {
        let content = zstd::encode_all(format!("{}{MARK}", "x".repeat(506)).as_bytes(), 3).unwrap();
        let mut archive = tar::Builder::new(vec![]);
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, "base/1.zst", content.as_slice()).unwrap();
        let found = scan(&gzip(&archive.into_inner().unwrap())).found;
        assert_eq!(found.into_iter().collect::<Vec<_>>(), ["backup/base/1.zst"]);
        assert_eq!(scan(b"X'356633613963343165303762'").found.len(), 1);
    }

    #[test]
    fn counts_what_it_has_examined_and_reports_damage() {
        assert_eq!(scan(&gzip(&[7; 2_000])), Scan { bytes: 2_000, ..Scan::default() });
        assert_eq!(scan(&gzip(&[0; 10_240])).bytes, 0);
        assert_eq!(scan(b"PGDMP\x01\x0e\0\x04\x08\x01\x01").skipped.len(), 1);
        assert_eq!(scan(&[&gzip(b"text")[..10], &[0xff; 50]].concat()).skipped.len(), 1);
    }
}
