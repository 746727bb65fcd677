//! The text that only a run's own values have, in the encodings that are mistaken for encryption.

use std::sync::Arc;
use std::time::SystemTime;

use aho_corasick::AhoCorasick;
use data_encoding::{BASE32_NOPAD, BASE64_NOPAD, BASE64URL_NOPAD, Encoding, HEXLOWER};
use serde::{Deserialize, Serialize};

use firedrill_record::history::calls::Value;

/// No form of a mark is longer, with the rest of its label.
const WINDOW: usize = 512;

/// The key of a set, and one of its elements.
pub type Label = (u32, i64);

/// What a search is for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Goal {
    /// The files that have the mark.
    #[default]
    Files,
    /// The same among the log files that have changed since this time.
    LogFiles(SystemTime),
    /// The labels that begin with the mark: `MARKvKEY-ELEMENTz`.
    Labels,
}

/// The text to search for. The default finds nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "(String, Goal)", into = "(String, Goal)")]
pub struct Marks {
    text: String,
    goal: Goal,
    /// Finds the forms. Next to it is how to read the label at each.
    finder: Option<Arc<(AhoCorasick, Vec<Form>)>>,
}

impl PartialEq for Marks {
    fn eq(&self, other: &Marks) -> bool {
        (&self.text, self.goal) == (&other.text, other.goal)
    }
}

impl Eq for Marks {}

/// An encoding of the mark.
#[derive(Debug, Clone, Copy)]
enum Form {
    Plain,
    Hexadecimal,
    Utf16,
    /// With the number of characters before the next group of four.
    Base64(usize),
    /// One in which labels are not read.
    Other,
}

/// The characters that encode these bytes whatever surrounds them, for each position in a group of `size` bytes. Also
/// returns how many characters of the first group are left out.
fn cores(bytes: &[u8], encoding: &Encoding, size: usize) -> Vec<(Vec<u8>, usize)> {
    let core = |offset: usize| {
        let text = encoding.encode(&[&vec![0; offset], bytes].concat()).into_bytes();
        let width = encoding.bit_width();
        let start = (8 * offset).div_ceil(width);
        (text[start..8 * (offset + bytes.len()) / width].to_vec(), start)
    };
    (0..size).map(core).collect()
}

fn forms(text: &str) -> Vec<(Vec<u8>, Form)> {
    let plain = text.as_bytes();
    let hexadecimal = HEXLOWER.encode(plain).into_bytes();
    // Without a zero at either end, it has both orders of bytes.
    let utf16 = plain.iter().map(|byte| vec![*byte]).collect::<Vec<_>>().join(&0);
    let rot13 = |byte: &u8| match byte {
        b'a'..=b'z' => (byte - b'a' + 13) % 26 + b'a',
        other => *other,
    };
    let numbers: Vec<_> = plain.iter().map(u8::to_string).collect();
    let mut all = vec![
        (plain.to_vec(), Form::Plain),
        (plain.to_ascii_uppercase(), Form::Plain),
        (hexadecimal.to_ascii_uppercase(), Form::Hexadecimal),
        (hexadecimal.clone(), Form::Hexadecimal),
        (utf16.clone(), Form::Utf16),
    ];
    let mut others = vec![
        plain.iter().map(rot13).collect(),
        numbers.join(",").into(),
        numbers.join(", ").into(),
    ];
    let spaced = hexadecimal.chunks(2).collect::<Vec<_>>().join(&b' ');
    others.extend([spaced.to_ascii_uppercase(), spaced]);
    let mut inner = vec![hexadecimal, utf16];
    for encoding in [BASE64_NOPAD, BASE64URL_NOPAD] {
        for (core, start) in cores(plain, &encoding, 3) {
            inner.push(core.clone());
            all.push((core, Form::Base64((4 - start) % 4)));
        }
    }
    others.extend(
        inner.iter().flat_map(|inner| cores(inner, &BASE64_NOPAD, 3)).map(|(core, _)| core),
    );
    others.extend(cores(plain, &BASE32_NOPAD, 5).into_iter().map(|(core, _)| core));
    all.extend(others.into_iter().map(|form| (form, Form::Other)));
    all
}

impl Form {
    /// Decodes the bytes from the start of a mark, as far as they have this form.
    fn decode(self, bytes: &[u8]) -> Vec<u8> {
        let digits = |bytes: &[u8], width: u32, value: fn(u8) -> Option<u32>| {
            let mut decoded = vec![];
            let mut bits = 0;
            let mut count = 0;
            let unwrapped = bytes.iter().filter(|byte| !matches!(byte, b'\r' | b'\n'));
            for digit in unwrapped.map_while(|byte| value(*byte)) {
                bits = (bits & 0xff) << width | digit;
                count += width;
                if count >= 8 {
                    count -= 8;
                    decoded.push((bits >> count) as u8);
                }
            }
            decoded
        };
        match self {
            Form::Plain => bytes.to_ascii_lowercase(),
            Form::Utf16 => bytes.iter().copied().step_by(2).collect(),
            Form::Hexadecimal => digits(bytes, 4, |byte| char::from(byte).to_digit(16)),
            Form::Base64(skipped) => digits(&bytes[skipped..], 6, |byte| match byte {
                b'A'..=b'Z' => Some(u32::from(byte - b'A')),
                b'a'..=b'z' => Some(u32::from(byte - b'a') + 26),
                b'0'..=b'9' => Some(u32::from(byte - b'0') + 52),
                b'+' | b'-' => Some(62),
                b'/' | b'_' => Some(63),
                _ => None,
            }),
            Form::Other => vec![],
        }
    }
}

impl From<(String, Goal)> for Marks {
    fn from((text, goal): (String, Goal)) -> Marks {
        let finder = Some(&text).filter(|text| !text.is_empty()).and_then(|text| {
            let (patterns, forms): (Vec<_>, _) = forms(text).into_iter().unzip();
            Some(Arc::new((AhoCorasick::new(patterns).ok()?, forms)))
        });
        Marks { text, goal, finder }
    }
}

impl From<Marks> for (String, Goal) {
    fn from(marks: Marks) -> (String, Goal) {
        (marks.text, marks.goal)
    }
}

impl Marks {
    /// Searches for this text of letters and digits.
    pub fn new(text: String) -> Marks {
        Marks::from((text, Goal::Files))
    }

    /// The same mark, for another goal.
    #[must_use]
    pub fn with_goal(&self, goal: Goal) -> Marks {
        Marks { goal, ..self.clone() }
    }

    /// What the search is for.
    pub fn goal(&self) -> Goal {
        self.goal
    }

    /// Whether the bytes have the mark.
    pub fn are_in(&self, bytes: &[u8]) -> bool {
        self.finder.as_ref().is_some_and(|finder| finder.0.is_match(bytes))
    }

    /// The key of each value in these bytes, with the text after it.
    fn texts(&self, bytes: &[u8]) -> Vec<(u32, String)> {
        let Some((finder, forms)) = self.finder.as_deref() else { return vec![] };
        // The decoded bytes may lack the start of the mark.
        let end = self.text.get(3..).unwrap_or_default();
        let read = |found: aho_corasick::Match| {
            let window = &bytes[found.start()..bytes.len().min(found.end() + 96)];
            let decoded = forms[found.pattern()].decode(window);
            let text = String::from_utf8_lossy(&decoded);
            let (key, rest) = text.split_once(end)?.1.trim_start_matches('v').split_once('-')?;
            Some((key.parse().ok()?, rest.into()))
        };
        finder.find_iter(bytes).filter_map(read).collect()
    }

    /// The complete labels in these bytes.
    pub(super) fn labels(&self, bytes: &[u8]) -> Vec<Label> {
        let read = |(key, rest): (u32, String)| Some((key, rest.split_once('z')?.0.parse().ok()?));
        self.texts(bytes).into_iter().filter_map(read).collect()
    }

    /// The values in these bytes: elements as `KEY-ELEMENT`, and messages as `KEY-mSENDER-SEQUENCE`, also without `m`.
    pub(crate) fn values(&self, bytes: &[u8]) -> Vec<Value> {
        let read = |(key, rest): (u32, String)| {
            let rest = rest.trim_start_matches('m');
            let digits = rest.split(|c: char| !c.is_ascii_digit() && c != '-').next()?;
            let numbers = digits.split('-').take(2).map_while(|number| number.parse().ok());
            Some([key.into()].into_iter().chain(numbers).collect::<Value>())
                .filter(|all| all.len() > 1)
        };
        self.texts(bytes).into_iter().filter_map(read).collect()
    }
}

/// Calls `search` with the next bytes of a stream, after the end of the earlier ones, which `tail` keeps.
pub(super) fn continue_stream<T>(
    tail: &mut Vec<u8>,
    bytes: &[u8],
    search: impl FnOnce(&[u8]) -> T,
) -> T {
    tail.extend_from_slice(bytes);
    let result = search(tail);
    tail.drain(..tail.len().saturating_sub(WINDOW));
    result
}

#[cfg(test)]
mod tests {
    use data_encoding::{BASE32, BASE64, BASE64URL, HEXUPPER};

    use super::*;

    const MARK: &str = "fd5f3a9c41e0v";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn mark_and_label_are_found_in_each_encoding_at_each_offset() {
        let marks = Marks::new(MARK.into());
        for offset in 0..5 {
            let text = format!("{}{MARK}3-1207z", "?".repeat(offset));
            let encoded = |encoding: Encoding, bytes: &[u8]| encoding.encode(bytes).into_bytes();
            let base64 = encoded(BASE64, text.as_bytes());
            for form in [
                text.clone().into(),
                base64.clone(),
                encoded(BASE64_NOPAD, text.as_bytes()),
                encoded(BASE64URL, text.as_bytes()),
                encoded(HEXUPPER, text.as_bytes()),
                utf16(&text, u16::to_le_bytes),
                utf16(&text, u16::to_be_bytes),
            ] {
                assert_eq!(
                    marks.labels(&[b"\x01", &form[..], b"77"].concat()),
                    [(3, 1207)],
                    "{form:?}"
                );
            }
            for form in [
                encoded(BASE64, &base64),
                encoded(BASE64, &utf16(&text, u16::to_le_bytes)),
                encoded(BASE32, text.as_bytes()),
                format!("{:?}", text.as_bytes()).into(),
                b"sq5s3n9p41r0i".into(),
            ] {
                assert!(marks.are_in(&form), "{form:?}");
            }
        }
    }

    #[test]
    fn other_run_and_incomplete_label_are_not_found() {
        let marks = Marks::new(MARK.into());
        assert!(!marks.are_in(BASE64.encode(b"fd5f3a9c41e1v3-1z").as_bytes()));
        assert!(!Marks::default().are_in(b"text"));
        assert_eq!(marks.labels(format!("{MARK}3-12{MARK}3-t1 {MARK}3-7z").as_bytes()), [(3, 7)]);
    }
}
