//! The texts by which a log can mention an operation: its value, its trace, and the IDs in its answer.

use firedrill_core::exchange::Exchange;

/// A shorter ID could be any number, so it counts only after a word for its kind.
const UNIQUE_LENGTH: usize = 12;
/// How many IDs of an answer are searched.
const IDS_MAX: usize = 3;

/// A text to find.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wanted {
    pub(crate) text: String,
    /// The word before it must begin with this one, which is in lower case. `None`: it is unique.
    noun: Option<String>,
}

impl From<&str> for Wanted {
    fn from(text: &str) -> Wanted {
        Wanted { text: text.into(), noun: None }
    }
}

impl Wanted {
    /// Whether its text is meant, if it is between these parts of a line. `v0-14` is not in `v0-140`.
    pub(super) fn is_between(&self, before: &[u8], after: &[u8]) -> bool {
        let Some(noun) = &self.noun else { return !after.first().is_some_and(u8::is_ascii_digit) };
        let mut words = before.rsplit(|byte| !byte.is_ascii_alphanumeric());
        // A path with it is only firedrill's own request in an access log.
        let stands_alone = !before.ends_with(b"/")
            && words.next().is_none_or(<[u8]>::is_empty)
            && !after.first().is_some_and(u8::is_ascii_alphanumeric);
        let word = words.find(|word| !word.is_empty() && !word.eq_ignore_ascii_case(b"id"));
        stands_alone
            && word.is_some_and(|word| word.to_ascii_lowercase().starts_with(noun.as_bytes()))
    }
}

/// The texts that identify an operation in logs. Its answer may be cut off, so it is not parsed.
pub(crate) fn wanted(exchange: &Exchange) -> Vec<Wanted> {
    let own = [&exchange.value, &exchange.trace].into_iter().filter(|text| !text.is_empty());
    let mut texts: Vec<Wanted> = own.map(|text| text.as_str().into()).collect();
    if exchange.value.is_empty() {
        return texts;
    }
    let path = exchange.request.split([' ', '?']).nth(1).unwrap_or_default();
    let resource = path.rsplit('/').find(|part| part.starts_with(char::is_alphabetic));
    let parts: Vec<_> = exchange.answer.split("\":").collect();
    let ids = parts.windows(2).filter_map(|pair| {
        let name = pair[0].rsplit('"').next()?;
        let noun = match name {
            "id" | "_id" | "ID" | "uuid" => resource.unwrap_or("id").trim_end_matches('s'),
            _ => ["_id", "Id", "ID"].iter().find_map(|end| name.strip_suffix(end))?,
        };
        let value = pair[1].trim_start().trim_start_matches('"');
        let text = &value[..value.find(['"', ',', '}', ' ']).filter(|end| *end > 0)?];
        // An ID that the request has belongs to a parent, which other operations share.
        let mut sent = exchange.request.split(|c: char| !c.is_alphanumeric() && c != '-');
        let noun = (text.len() < UNIQUE_LENGTH).then(|| noun.to_lowercase());
        (text != "null" && !sent.any(|word| word == text))
            .then(|| Wanted { text: text.into(), noun })
    });
    texts.extend(ids.take(IDS_MAX));
    texts
}
