//! Reads the files of a run that have one JSON value in each line.

use std::io::BufRead;
use std::path::Path;

use serde::de::{DeserializeOwned, IgnoredAny};

use super::error::HistoryError;

/// Passes each entry to `add`. Skips the entries of later releases, and a last line without an end, which a dead runner
/// leaves. Fails at any other line that is not JSON.
pub(super) fn read<T: DeserializeOwned>(
    path: &Path,
    mut input: impl BufRead,
    mut add: impl FnMut(T),
) -> Result<(), HistoryError> {
    let mut text = vec![];
    for line in 1.. {
        text.clear();
        input
            .read_until(b'\n', &mut text)
            .map_err(|source| HistoryError::Io { path: path.into(), source })?;
        let json = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text).trim_ascii();
        match serde_json::from_slice(json) {
            Ok(entry) => add(entry),
            Err(_) if !text.ends_with(b"\n") => break,
            Err(_) if json.is_empty() || serde_json::from_slice::<IgnoredAny>(json).is_ok() => {}
            Err(_) => {
                let why = "the line is damaged; copy the run again, or repeat the drill".into();
                return Err(HistoryError::Format { path: path.into(), line, why });
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_line_that_is_not_json_is_damage() {
        let read = |text: &str| {
            let mut all: Vec<u8> = vec![];
            read(Path::new("run.jsonl"), text.as_bytes(), |one| all.push(one)).map(|()| all)
        };
        assert_eq!(read("\u{feff}1\r\n\n{\"new\": 1}\n2\n{\"to").unwrap(), [1, 2]);
        assert!(read("1\n{\"new\": \n2\n").unwrap_err().to_string().starts_with("run.jsonl:2: "));
    }
}
