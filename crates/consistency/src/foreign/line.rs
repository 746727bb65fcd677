//! Parses a line of [`jsonl`](super::jsonl).

use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, Error, IgnoredAny, MapAccess, Visitor};
use serde_json::Value;

use firedrill_record::history::{Key, Process};

/// The fields of a line.
#[derive(Debug, PartialEq)]
pub struct Line<'a> {
    pub c: Process,
    pub k: Key,
    pub f: &'a str,
    pub v: Option<i64>,
    pub v2: Option<i64>,
    pub t0: u64,
    pub t1: Option<u64>,
    pub s: &'a str,
    /// The first unknown field.
    pub unused: Option<String>,
}

impl<'de> Deserialize<'de> for Line<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Line<'de>, D::Error> {
        deserializer.deserialize_map(LineVisitor)
    }
}

struct LineVisitor;

/// The known field names.
#[derive(Deserialize)]
#[serde(field_identifier, rename_all = "lowercase")]
enum Field {
    C,
    K,
    F,
    V,
    V2,
    T0,
    T1,
    S,
    Process,
    Key,
    Value,
    Other(String),
}

impl<'de> Visitor<'de> for LineVisitor {
    type Value = Line<'de>;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("an operation")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Line<'de>, A::Error> {
        let mut c = None;
        let mut k = None;
        let mut f = None;
        let mut v = None;
        let mut v2 = None;
        let mut t0 = None;
        let mut t1 = None;
        let mut s = None;
        let mut process = None;
        let mut key = None;
        let mut value = None;
        let mut unused = None;
        while let Some(field) = map.next_key()? {
            match field {
                Field::C => set(&mut c, "c", &mut map)?,
                Field::K => set(&mut k, "k", &mut map)?,
                Field::F => set(&mut f, "f", &mut map)?,
                Field::V => set(&mut v, "v", &mut map)?,
                Field::V2 => set(&mut v2, "v2", &mut map)?,
                Field::T0 => set(&mut t0, "t0", &mut map)?,
                Field::T1 => set(&mut t1, "t1", &mut map)?,
                Field::S => set(&mut s, "s", &mut map)?,
                Field::Process => process = Some(map.next_value()?),
                Field::Key => key = Some(map.next_value()?),
                Field::Value => value = Some(map.next_value()?),
                Field::Other(name) => {
                    map.next_value::<IgnoredAny>()?;
                    unused = unused.or(Some(name));
                }
            }
        }
        let missing = A::Error::missing_field;
        Ok(Line {
            c: short_or_long(c, "process", process, &mut unused)?.ok_or_else(|| missing("c"))?,
            k: short_or_long(k, "key", key, &mut unused)?.unwrap_or_default(),
            f: f.ok_or_else(|| missing("f"))?,
            v: short_or_long(v, "value", value, &mut unused)?.flatten(),
            v2: v2.flatten(),
            t0: t0.ok_or_else(|| missing("t0"))?,
            t1: t1.flatten(),
            s: s.ok_or_else(|| missing("s"))?,
            unused,
        })
    }
}

fn set<'de, T: Deserialize<'de>, A: MapAccess<'de>>(
    field: &mut Option<T>,
    name: &'static str,
    map: &mut A,
) -> Result<(), A::Error> {
    if field.is_some() {
        return Err(A::Error::duplicate_field(name));
    }
    *field = Some(map.next_value()?);
    Ok(())
}

/// Returns the field with the short name, or else the one with the long name. If both are present, the long one is
/// unused and may have any value.
fn short_or_long<T: for<'a> Deserialize<'a>, E: Error>(
    short: Option<T>,
    name: &'static str,
    long: Option<Value>,
    unused: &mut Option<String>,
) -> Result<Option<T>, E> {
    match (short, long) {
        (None, Some(long)) => {
            let read = T::deserialize(long).map(Some);
            read.map_err(|why| E::custom(format!("`{name}`: {why}")))
        }
        (short, long) => {
            if long.is_some() && unused.is_none() {
                *unused = Some(name.into());
            }
            Ok(short)
        }
    }
}

/// Parses a line in the most common form: these fields, in this order and without spaces. This is several times as
/// fast as a general JSON parser. Returns `None` if the line has another form.
pub fn parse_compact(text: &[u8]) -> Option<Line<'_>> {
    let mut rest = Rest(text);
    rest.eat(b"{\"c\":")?;
    let c = rest.number()?;
    rest.eat(b",\"k\":")?;
    let k = rest.number()?;
    rest.eat(b",\"f\":\"")?;
    let f = rest.word()?;
    rest.eat(b",\"v\":")?;
    let v = rest.value()?;
    let v2 = match rest.eat(b",\"v2\":") {
        Some(()) => rest.value()?,
        None => None,
    };
    rest.eat(b",\"t0\":")?;
    let t0 = rest.number()?;
    rest.eat(b",\"t1\":")?;
    let t1 = match rest.eat(b"null") {
        Some(()) => None,
        None => Some(rest.number()?),
    };
    rest.eat(b",\"s\":\"")?;
    let s = rest.word()?;
    rest.eat(b"}")?;
    let c = c.try_into().ok()?;
    let k = k.try_into().ok()?;
    rest.0.is_empty().then_some(Line { c, k, f, v, v2, t0, t1, s, unused: None })
}

/// The rest of the text.
struct Rest<'a>(&'a [u8]);

impl<'a> Rest<'a> {
    fn eat(&mut self, text: &[u8]) -> Option<()> {
        self.0 = self.0.strip_prefix(text)?;
        Some(())
    }
    /// Reads a number of up to 18 digits, which always fits.
    fn number(&mut self) -> Option<u64> {
        let text = self.0;
        let mut number = 0_u64;
        let mut count = 0;
        while let Some(digit @ b'0'..=b'9') = text.get(count) {
            number = number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
            count += 1;
        }
        let has_leading_zero = count > 1 && text.first() == Some(&b'0');
        self.0 = text.get(count..)?;
        ((1..=18).contains(&count) && !has_leading_zero).then_some(number)
    }
    fn value(&mut self) -> Option<Option<i64>> {
        if self.eat(b"null").is_some() {
            return Some(None);
        }
        let is_negative = self.eat(b"-").is_some();
        let number = i64::try_from(self.number()?).ok()?;
        Some(Some(if is_negative { -number } else { number }))
    }
    /// Reads one of the known words and the closing quote.
    fn word(&mut self) -> Option<&'static str> {
        let known = ["r", "w", "ok", "cas", "info", "fail", "enq", "deq"];
        let is_next = |word: &&str| {
            self.0.get(word.len()) == Some(&b'"') && self.0.starts_with(word.as_bytes())
        };
        let word = known.into_iter().find(is_next)?;
        self.0 = self.0.get(word.len() + 1..)?;
        Some(word)
    }
}
