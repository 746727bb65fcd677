//! Parses YAML into a tree in which every node has its position.
//!
//! Invariant: the size is limited for any input: at most [`SOURCE_BYTES_MAX`] bytes, [`DEPTH_MAX`] levels, and
//! [`NODES_MAX`] nodes after expanding all aliases. Duplicate keys, multiple documents and tags are rejected.
//!
//! The dependency `serde_yaml` is serde-saphyr, because the original is archived and has no position for each value.

use std::collections::HashMap;
use std::ops::Range;

use serde_yaml::granit_parser::{
    Event, Marker, Options, Parser, ScalarStyle, ScanError, Span, options,
};

use crate::error::YamlError;
use crate::error::place::Place;
use crate::yaml::lines;
use firedrill_text::shorten;

/// Maximum size of a source text, in bytes.
pub const SOURCE_BYTES_MAX: usize = 1 << 20;
/// Maximum nesting depth.
pub const DEPTH_MAX: usize = 32;
/// Maximum number of nodes after expanding all aliases.
pub const NODES_MAX: usize = 50_000;

/// Identifies a node in its tree, so that it can be dropped.
pub type Id = u32;

/// A value with its position.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// Unique in the tree.
    pub id: Id,
    /// The position of its first character.
    pub place: Place,
    /// Its byte range in the source. Empty for generated nodes.
    pub bytes: Range<usize>,
    /// The value.
    pub value: Value,
}

/// The value of a node.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// A text.
    Scalar {
        /// The text with escape sequences resolved.
        text: String,
        /// Whether the text is unquoted, so that it may be a number or a boolean.
        plain: bool,
    },
    /// A list.
    List(Vec<Node>),
    /// A mapping with its entries in their original order.
    Map(Vec<Entry>),
}

/// An entry of a mapping.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// The key.
    pub key: String,
    /// The position of the key.
    pub place: Place,
    /// Its value.
    pub value: Node,
}

/// Invalid YAML, or a text that exceeds the limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyntaxError {
    /// The position of the error.
    pub place: Place,
    /// The error.
    pub kind: YamlError,
}

impl Node {
    /// Whether the value is empty or null.
    pub fn is_null(&self) -> bool {
        matches!(&self.value, Value::Scalar { text, plain: true }
            if matches!(text.as_str(), "" | "~" | "null"))
    }
    /// Whether the value is `null` or `~`, and not only missing.
    pub fn is_written_null(&self) -> bool {
        let is_written = matches!(&self.value, Value::Scalar { text, .. }
            if !text.is_empty() && text.len() == self.bytes.len());
        self.is_null() && is_written
    }
    /// The text of a scalar that is not null.
    pub fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Scalar { text, .. } if !self.is_null() => Some(text),
            _ => None,
        }
    }
    /// The entries of a mapping. Any other value has none.
    pub fn entries(&self) -> &[Entry] {
        match &self.value {
            Value::Map(entries) => entries,
            _ => &[],
        }
    }
    /// The value of a mapping for this key.
    pub fn field(&self, key: &str) -> Option<&Node> {
        self.entries().iter().find(|entry| entry.key == key).map(|entry| &entry.value)
    }
    /// Like [`Node::field`], to change the value.
    pub fn field_mut(&mut self, key: &str) -> Option<&mut Node> {
        let Value::Map(entries) = &mut self.value else { return None };
        entries.iter_mut().find(|entry| entry.key == key).map(|entry| &mut entry.value)
    }
    /// Adds an entry to a mapping, at this index.
    pub fn insert_field(&mut self, index: usize, key: &str, value: Node) {
        if let Value::Map(entries) = &mut self.value {
            entries.insert(index, Entry { key: key.into(), place: value.place, value });
        }
    }
    /// Removes the entries with these keys from a mapping.
    pub fn remove_fields(&mut self, keys: &[&str]) {
        if let Value::Map(entries) = &mut self.value {
            entries.retain(|entry| !keys.contains(&entry.key.as_str()));
        }
    }
    /// The kind that the value chooses: `http` for both `http` and `{http: {...}}`.
    pub fn variant(&self) -> Option<&str> {
        match self.entries() {
            [only] => Some(&only.key),
            _ => self.text(),
        }
    }
    /// Whether the value is `{env: NAME}` or `{file: PATH}`.
    pub fn is_secret_reference(&self) -> bool {
        matches!(self.entries(), [only]
            if matches!(only.key.as_str(), "env" | "file" | "compose" | "kubernetes")
                && only.value.text().is_some())
    }
    /// Whether this node, or one inside it, is at this position.
    pub fn contains(&self, place: Place) -> bool {
        let is_inside = match &self.value {
            Value::Scalar { .. } => false,
            Value::List(items) => items.iter().any(|item| item.contains(place)),
            Value::Map(entries) => entries.iter().any(|entry| entry.value.contains(place)),
        };
        is_inside || self.place == place
    }
    /// The number of nodes, including this one.
    pub fn count(&self) -> usize {
        size(self).0
    }
    /// Describes the value for messages such as `expected ..., found ...`.
    pub fn describe(&self) -> String {
        match &self.value {
            _ if self.is_null() => "nothing".into(),
            Value::Scalar { text, .. } => format!("`{}`", shorten::text(text, 60)),
            Value::List(_) => "a list".into(),
            Value::Map(_) => "a mapping".into(),
        }
    }
}

/// Generates node IDs that are unique across the file and its overrides.
#[derive(Debug, Default)]
pub struct Ids {
    next: Id,
}

impl Ids {
    /// The next ID.
    pub fn next(&mut self) -> Id {
        self.next += 1;
        self.next
    }
}

/// Parses one YAML document. `source` is the source index for all positions. Never panics.
pub fn read(text: &str, source: u32, ids: &mut Ids) -> Result<Node, SyntaxError> {
    let start = Place { source, line: 1, column: 1, width: 1 };
    if text.len() > SOURCE_BYTES_MAX {
        let kind = YamlError::TooLong { max: SOURCE_BYTES_MAX, found: text.len() };
        return Err(SyntaxError { place: start, kind });
    }
    let lines = lines::lines(text).count() as u32;
    let mut reader = Reader { source, text, lines, ids, anchors: HashMap::new(), nodes: 0 };
    let options: Options = options! { emit_comments: false };
    reader.document(&mut Parser::new_from_str_with_options(text, options), start)
}

/// Returns a mapping with the entries of a text that have these keys. After a syntax error, parses each by itself.
pub fn read_fields(text: &str, source: u32, keys: &[&str], ids: &mut Ids) -> Node {
    let mut parse = |text: &str| match read(text, source, ids) {
        Ok(Node { value: Value::Map(entries), .. }) => Some(entries),
        _ => None,
    };
    let mut entries: Vec<Entry> = parse(text).unwrap_or_else(|| {
        keys.iter().filter_map(|key| parse(&only_field(text, key))).flatten().collect()
    });
    entries.retain(|entry| keys.contains(&entry.key.as_str()));
    Node { id: ids.next(), place: Place::default(), bytes: 0..0, value: Value::Map(entries) }
}

/// Replaces all but the top-level entry `key` with spaces, so that its positions stay the same.
fn only_field(text: &str, key: &str) -> String {
    let mut is_within = false;
    let blank = |line: &str| {
        if line.starts_with(char::is_alphabetic) {
            is_within = line.strip_prefix(key).is_some_and(|rest| rest.starts_with(':'));
        }
        let content = lines::lines(line).next().unwrap_or_default();
        if is_within {
            line.to_string()
        } else {
            " ".repeat(content.len()) + &line[content.len()..]
        }
    };
    text.split_inclusive('\n').map(blank).collect()
}

struct Reader<'a> {
    source: u32,
    text: &'a str,
    lines: u32,
    ids: &'a mut Ids,
    anchors: HashMap<usize, Node>,
    nodes: usize,
}

type Events<'a> = dyn Iterator<Item = Result<(Event<'a>, Span), ScanError>> + 'a;

impl<'a> Reader<'a> {
    fn document(&mut self, events: &mut Events<'a>, start: Place) -> Result<Node, SyntaxError> {
        let mut root: Option<Node> = None;
        while let Some(next) = events.next() {
            let (event, span) = next.map_err(|e| self.scan_error(&e))?;
            match event {
                Event::StreamEnd { .. } => break,
                Event::DocumentStart { .. } if root.is_some() => {
                    return self.refuse(&span, YamlError::SecondDocument);
                }
                event if event.is_node() => root = Some(self.node(event, span, events, 0)?),
                _ => {}
            }
        }
        match root {
            Some(root) if !root.is_null() => Ok(root),
            _ => Err(SyntaxError { place: start, kind: YamlError::Empty }),
        }
    }

    fn node(
        &mut self,
        event: Event<'a>,
        span: Span,
        events: &mut Events<'a>,
        depth: usize,
    ) -> Result<Node, SyntaxError> {
        if depth >= DEPTH_MAX {
            return self.refuse(&span, YamlError::TooDeep { max: DEPTH_MAX });
        }
        if event.tag().is_some() {
            return self.refuse(&span, YamlError::Tag);
        }
        self.count(1, &span)?;
        let place = self.place(&span);
        let id = self.ids.next();
        let (value, anchor) = match event {
            Event::Scalar { value, style, anchor_id, .. } => {
                let plain = matches!(style, ScalarStyle::Plain { .. });
                (Value::Scalar { text: value.into_owned(), plain }, anchor_id)
            }
            Event::SequenceStart { anchor_id, .. } => (self.list(events, depth)?, anchor_id),
            Event::MappingStart { anchor_id, .. } => (self.map(events, depth)?, anchor_id),
            Event::Alias { anchor_id, .. } => return self.alias(anchor_id, &span, depth),
            _ => return self.refuse(&span, YamlError::MissingValue),
        };
        let bytes = span.byte_range().unwrap_or_default();
        let node = Node { id, place, bytes, value };
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn list(&mut self, events: &mut Events<'a>, depth: usize) -> Result<Value, SyntaxError> {
        let mut items = vec![];
        loop {
            match self.next(events)? {
                (Event::SequenceEnd { .. }, _) => return Ok(Value::List(items)),
                (event, span) if event.is_node() => {
                    items.push(self.node(event, span, events, depth + 1)?);
                }
                _ => {}
            }
        }
    }

    fn map(&mut self, events: &mut Events<'a>, depth: usize) -> Result<Value, SyntaxError> {
        let mut entries: Vec<Entry> = vec![];
        let mut known: HashMap<String, u32> = HashMap::new();
        loop {
            let (event, span) = self.next(events)?;
            let key = match event {
                Event::MappingEnd { .. } => return Ok(Value::Map(entries)),
                Event::Scalar { value, .. } => value.into_owned(),
                event if event.is_node() => {
                    return self.refuse(&span, YamlError::ComplexKey);
                }
                _ => continue,
            };
            let place = self.place(&span);
            if let Some(line) = known.insert(key.clone(), place.line) {
                return self.refuse(&span, YamlError::DuplicateKey { key, line });
            }
            let (event, span) = loop {
                let (event, span) = self.next(events)?;
                if event.is_node() {
                    break (event, span);
                }
            };
            let value = self.node(event, span, events, depth + 1)?;
            entries.push(Entry { key, place, value });
        }
    }

    /// Expands an alias into a copy of its anchor's node, with the same positions but new IDs.
    fn alias(&mut self, anchor: usize, span: &Span, depth: usize) -> Result<Node, SyntaxError> {
        let Some(node) = self.anchors.get(&anchor).cloned() else {
            return self.refuse(span, YamlError::RecursiveAlias);
        };
        let (nodes, levels) = size(&node);
        self.count(nodes, span)?;
        if depth + levels > DEPTH_MAX {
            return self.refuse(span, YamlError::TooDeep { max: DEPTH_MAX });
        }
        let mut copy = node;
        renumber(&mut copy, self.ids);
        Ok(copy)
    }

    fn next(&self, events: &mut Events<'a>) -> Result<(Event<'a>, Span), SyntaxError> {
        match events.next() {
            Some(Ok(next)) => Ok(next),
            Some(Err(error)) => Err(self.scan_error(&error)),
            None => {
                let line = self.lines;
                let place = Place { source: self.source, line, column: 1, width: 1 };
                Err(SyntaxError { place, kind: YamlError::UnexpectedEnd })
            }
        }
    }

    fn count(&mut self, nodes: usize, span: &Span) -> Result<(), SyntaxError> {
        self.nodes += nodes;
        if self.nodes > NODES_MAX {
            self.refuse(span, YamlError::TooManyValues { max: NODES_MAX })
        } else {
            Ok(())
        }
    }

    fn refuse<T>(&self, span: &Span, kind: YamlError) -> Result<T, SyntaxError> {
        Err(SyntaxError { place: self.place(span), kind })
    }

    fn scan_error(&self, error: &ScanError) -> SyntaxError {
        let place = self.clamp_to_text(error.marker(), 1);
        let info = error.info();
        let message = info.split(" at byte").next().unwrap_or(&info).trim();
        SyntaxError { place, kind: YamlError::Invalid(message.into()) }
    }

    fn place(&self, span: &Span) -> Place {
        let raw = span.slice(self.text).unwrap_or_default();
        let first = raw.split(['\n', '\r']).next().unwrap_or_default();
        self.clamp_to_text(&span.start, first.trim_end().chars().count().max(1) as u32)
    }

    /// The parser may report a position after the end of the text. It is moved to the beginning of the last line.
    fn clamp_to_text(&self, mark: &Marker, width: u32) -> Place {
        let source = self.source;
        let line = mark.line() as u32;
        if line > self.lines {
            Place { source, line: self.lines, column: 1, width: 1 }
        } else {
            Place { source, line: line.max(1), column: mark.col() as u32 + 1, width }
        }
    }
}

fn size(node: &Node) -> (usize, usize) {
    let children: Vec<&Node> = match &node.value {
        Value::Scalar { .. } => vec![],
        Value::List(items) => items.iter().collect(),
        Value::Map(entries) => entries.iter().map(|e| &e.value).collect(),
    };
    children
        .into_iter()
        .map(size)
        .fold((1, 1), |(nodes, levels), (n, l)| (nodes + n, levels.max(l + 1)))
}

fn renumber(node: &mut Node, ids: &mut Ids) {
    node.id = ids.next();
    match &mut node.value {
        Value::Scalar { .. } => {}
        Value::List(items) => items.iter_mut().for_each(|item| renumber(item, ids)),
        Value::Map(entries) => entries.iter_mut().for_each(|e| renumber(&mut e.value, ids)),
    }
}
