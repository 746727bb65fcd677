//! Splits a text that was read into the values that were put or appended.

use crate::objects::Op;
use crate::objects::models::TextCall;

/// The values that a text consists of.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Split<'a> {
    /// It has only one split. For each of its values, these are all writes of that value.
    Unique(Vec<&'a [usize]>),
    /// It has several.
    Ambiguous,
    /// It has none. The values explain only this number of bytes.
    Impossible(usize),
}

/// The different values that were put or appended, sorted by their text.
pub(super) struct Values<'a> {
    sorted: Vec<Value<'a>>,
    /// Whether some put leaves the same text as the initial one.
    has_empty_put: bool,
}

struct Value<'a> {
    text: &'a [u8],
    writes: Vec<usize>,
    is_appended: bool,
    /// The nearest earlier value with which this one starts.
    prefix: Option<usize>,
}

/// The ways to split the start of a text, up to some position.
#[derive(Clone, Copy, Default)]
struct Ways {
    count: u8,
    /// The last value of one way. `None` at the first position.
    last: Option<u32>,
}

impl<'a> Values<'a> {
    /// Leaves out empty values, which no text shows.
    pub fn new(ops: &'a [Op<TextCall>]) -> Values<'a> {
        let mut values = Values { sorted: vec![], has_empty_put: false };
        let mut writes = vec![];
        for (op, Op { call, .. }) in ops.iter().enumerate() {
            match call {
                TextCall::Put(text) if text.is_empty() => values.has_empty_put = true,
                TextCall::Put(text) | TextCall::Append(text) if !text.is_empty() => {
                    writes.push((text.as_bytes(), op));
                }
                _ => {}
            }
        }
        writes.sort_unstable();
        for equal in writes.chunk_by(|one, other| one.0 == other.0) {
            let text = equal[0].0;
            let writes: Vec<_> = equal.iter().map(|(_, op)| *op).collect();
            let is_appended = writes.iter().any(|op| matches!(ops[*op].call, TextCall::Append(_)));
            let prefix = values.longest_prefix(text, values.sorted.len());
            values.sorted.push(Value { text, writes, is_appended, prefix });
        }
        values
    }

    /// Takes O(log n) for each value in the text.
    pub fn split(&self, text: &[u8]) -> Split<'_> {
        let mut ways = vec![Ways::default(); text.len() + 1];
        ways[0].count = 1 + u8::from(self.has_empty_put);
        let mut explained = 0;
        for start in 0..=text.len() {
            let count = ways[start].count;
            if count == 0 {
                continue;
            }
            explained = start;
            let rest = &text[start..];
            let smaller = self.sorted.partition_point(|value| value.text <= rest);
            let mut next = self.longest_prefix(rest, smaller);
            while let Some(index) = next {
                let value = &self.sorted[index];
                next = value.prefix;
                if value.is_appended || start == 0 {
                    let end = &mut ways[start + value.text.len()];
                    let last = Some(index as u32);
                    *end = Ways { count: end.count.saturating_add(count), last };
                }
            }
        }
        match ways[text.len()].count {
            0 => Split::Impossible(explained),
            1 => Split::Unique(self.only_way(&ways)),
            _ => Split::Ambiguous,
        }
    }

    /// The longest value with which `text` starts. `smaller` is the number of values that do not sort after `text`.
    /// The last of them also starts with each value that `text` starts with.
    fn longest_prefix(&self, text: &[u8], smaller: usize) -> Option<usize> {
        let mut index = smaller.checked_sub(1)?;
        while !text.starts_with(self.sorted[index].text) {
            index = self.sorted[index].prefix?;
        }
        Some(index)
    }

    fn only_way(&self, ways: &[Ways]) -> Vec<&[usize]> {
        let mut writes = vec![];
        let mut end = ways.len() - 1;
        while let Some(index) = ways[end].last {
            let value = &self.sorted[index as usize];
            writes.push(&value.writes[..]);
            end -= value.text.len();
        }
        writes.reverse();
        writes
    }
}
