//! Joins the lines into which programs break encoded data.

use data_encoding::HEXLOWER_PERMISSIVE;

use super::log_files::is_text;

/// Fewer groups of hexadecimal digits may be a date.
const GROUPS_MIN: usize = 4;

/// The bytes that a line of a hexadecimal dump shows: its longest run of groups with one width.
fn dumped(line: &[u8]) -> Option<Vec<u8>> {
    let words = line.split(|byte| matches!(byte, b' ' | b'\t' | b'|'));
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    let is_group =
        |word: &[u8]| matches!(word.len(), 2 | 4) && word.iter().all(u8::is_ascii_hexdigit);
    let runs = words.chunk_by(|a, b| a.len() == b.len() && is_group(a) && is_group(b));
    let longest = runs.max_by_key(|run| run.len()).filter(|run| run.len() >= GROUPS_MIN)?;
    HEXLOWER_PERMISSIVE.decode(&longest.concat()).ok()
}

/// A text without its line breaks, also those that JSON has escaped, and with its dumps decoded. It is empty for other
/// bytes.
pub(super) fn joined(bytes: &[u8]) -> Vec<u8> {
    let mut all = vec![];
    if !is_text(bytes) || bytes.contains(&0) {
        return all;
    }
    let text = String::from_utf8_lossy(bytes).replace(r"\r", "").replace(r"\n", "\n");
    for line in text.lines().map(|line| line.trim().as_bytes()) {
        all.extend_from_slice(dumped(line).as_deref().unwrap_or(line));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapped_text_and_dumps_are_joined() {
        for text in [
            "Dec 29 05 body: abcd\r\n  efgh\n",
            r#"{"body":"abcd\r\nefgh"}"#,
            "000000 61 62 63 64  >abcd<\n000004 65 66 67 68  >efgh<\n",
            "12:00 0000  61 62 63 64 |abcd|\n12:00 0004  65 66 67 68 |efgh|\n",
            "00000000: 2020 2020 6162 6364  ....abcd\n00000008: 6566 6768 2020 2020  efgh....\n",
        ] {
            assert!(
                String::from_utf8_lossy(&joined(text.as_bytes())).contains("abcdefgh"),
                "{text}"
            );
        }
    }
}
