//! The log file, which is append-only. Each record is a line with a CRC-32 in 8 hexadecimal digits, a space, JSON,
//! and a line feed. Truncating the log appends a record, too.
//!
//! A last line without a line feed is from a write that a crash interrupted. It was never acknowledged, so it is
//! removed. Any other invalid line is corruption and causes an error, because skipping it could lose acknowledged
//! data.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::error::{Corruption, DiskError};
use crate::raft::LogEntry;

/// A record of the log file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Record {
    /// The next log entry.
    Entry(LogEntry),
    /// Removes all entries from this index to the end.
    Truncate(u64),
}

impl Record {
    /// Formats the record as a line.
    pub(super) fn line(&self) -> Result<Vec<u8>, serde_json::Error> {
        let json = serde_json::to_vec(self)?;
        let mut line = format!("{:08x} ", crc32fast::hash(&json)).into_bytes();
        line.extend_from_slice(&json);
        line.push(b'\n');
        Ok(line)
    }

    fn parse(line: &[u8]) -> Result<Record, Corruption> {
        let (sum, json) = match line.get(8) {
            Some(b' ') => (&line[..8], &line[9..]),
            _ => return Err(Corruption::NoChecksum),
        };
        let expected = std::str::from_utf8(sum).ok().and_then(|s| u32::from_str_radix(s, 16).ok());
        let found = crc32fast::hash(json);
        if expected != Some(found) {
            let stored = String::from_utf8_lossy(sum).into_owned();
            return Err(Corruption::ChecksumMismatch { stored, computed: found });
        }
        serde_json::from_slice(json).map_err(Corruption::InvalidRecord)
    }
}

/// Reads the file and removes an incomplete last line. Returns the valid entries, and the file ready for appending.
pub(super) fn open(path: &Path) -> Result<(Vec<LogEntry>, File), DiskError> {
    let io = |source| DiskError::Io { path: path.to_path_buf(), source };
    let file = File::options().read(true).append(true).create(true).open(path).map_err(io)?;
    let mut input = BufReader::new(&file);
    let mut entries = vec![];
    let mut line = vec![];
    let mut offset = 0_u64;
    loop {
        line.clear();
        let length = input.read_until(b'\n', &mut line).map_err(io)? as u64;
        if line.last() != Some(&b'\n') {
            break; // the end, or a line that a crash truncated
        }
        let corrupt = |cause| DiskError::Corrupt { path: path.to_path_buf(), offset, cause };
        let record = Record::parse(&line[..line.len() - 1]).map_err(corrupt)?;
        replay(&mut entries, record).map_err(corrupt)?;
        offset += length;
    }
    if !line.is_empty() {
        tracing::warn!(path = %path.display(), offset, bytes = line.len(), "cut a torn record off");
        file.set_len(offset).map_err(io)?;
        file.sync_data().map_err(io)?;
    }
    Ok((entries, file))
}

fn replay(entries: &mut Vec<LogEntry>, record: Record) -> Result<(), Corruption> {
    match record {
        Record::Entry(entry) if entry.log_id.index == entries.len() as u64 => entries.push(entry),
        Record::Entry(entry) => {
            let index = entry.log_id.index;
            let expected = entries.len();
            return Err(Corruption::UnexpectedIndex { index, expected });
        }
        Record::Truncate(index) => entries.truncate(usize::try_from(index).unwrap_or(usize::MAX)),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use openraft::EntryPayload;

    use super::*;

    fn entry(index: u64) -> LogEntry {
        let log_id = openraft::testing::log_id::<crate::raft::TypeConfig>(1, 0, index);
        LogEntry { log_id, payload: EntryPayload::Blank }
    }

    fn write_log(records: &[Record]) -> (tempfile::TempDir, PathBuf, Vec<u8>) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let bytes: Vec<u8> = records.iter().flat_map(|r| r.line().unwrap()).collect();
        std::fs::write(&path, &bytes).unwrap();
        (folder, path, bytes)
    }

    #[test]
    fn entries_and_truncations_are_replayed_in_order() {
        let records = [entry(0), entry(1), entry(2)].map(Record::Entry);
        let mut records = records.to_vec();
        records.extend([Record::Truncate(1), Record::Entry(entry(1))]);
        let (_folder, path, _) = write_log(&records);
        assert_eq!(open(&path).unwrap().0, [entry(0), entry(1)]);
    }

    #[test]
    fn torn_last_record_is_removed() {
        let records = [Record::Entry(entry(0)), Record::Entry(entry(1))];
        let (_folder, path, bytes) = write_log(&records);
        let first = records[0].line().unwrap().len();
        for torn in first..bytes.len() {
            std::fs::write(&path, &bytes[..torn]).unwrap();
            assert_eq!(open(&path).unwrap().0, [entry(0)], "torn at byte {torn}");
            assert_eq!(std::fs::metadata(&path).unwrap().len(), first as u64);
        }
    }

    #[test]
    fn corruption_is_an_error_with_file_and_offset() {
        let records = [0, 1, 2].map(|index| Record::Entry(entry(index)));
        let (_folder, path, mut bytes) = write_log(&records);
        let second = records[0].line().unwrap().len();
        bytes[second + 20] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        let error = open(&path).unwrap_err().to_string();
        assert!(error.contains(path.to_str().unwrap()), "{error}");
        assert!(error.contains(&format!("corrupt record at byte {second}")), "{error}");
    }

    #[test]
    fn missing_log_entry_is_corruption() {
        let (_folder, path, _) = write_log(&[Record::Entry(entry(0)), Record::Entry(entry(2))]);
        let error = open(&path).unwrap_err().to_string();
        assert!(error.contains("entry 2 where entry 1 belongs"), "{error}");
    }
}
