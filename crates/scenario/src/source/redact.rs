//! Finds secrets in a scenario's text, so that copies do not contain them: values of fields with a secret's name,
//! credentials and tokens in URLs, and passwords in command arguments.
//!
//! The search uses names instead of types, because error messages also quote scenarios that cannot be decoded.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::error::place::Place;
use crate::yaml::tree::{Entry, Node, Value};
use firedrill_core::secret::url::{self, Tokens};
use firedrill_core::secret::{self, REDACTED, forms, is_secret, is_setting};

/// The secrets in one source text.
#[derive(Debug, Default)]
pub struct Redactions {
    /// Their byte ranges, sorted and without overlaps.
    pub spans: Vec<Range<usize>>,
    /// Secrets that references could replace.
    pub clear_text: Vec<ClearTextSecret>,
    /// List items, such as command arguments, that contain a secret.
    pub arguments: Vec<ClearTextSecret>,
}

/// A secret in clear text that a reference could replace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClearTextSecret {
    /// Its path for `--set`: keys separated by dots.
    pub path: String,
    /// Its position.
    pub place: Place,
    /// Whether the secret is already redacted.
    pub is_redacted: bool,
}

/// Values of HTTP requests that are no secrets, whatever their field is called.
const PLACEHOLDERS: &[&str] = &["{id}", "{key}"];

/// The fields with the URL or the path of a request that firedrill sends.
const ADDRESSES: &[&str] = &["url", "proxy", "prometheus"];
const HTTP_PATHS: &[&str] = &["path", "get", "head", "post", "put", "patch", "delete"];

/// Finds the secrets in a tree. `text` is its source, and `path` the path to it. In an override (`--set`), the
/// environment variables of a node are secret whatever their names are, unless their values are plain settings.
pub fn find(root: &Node, text: &str, path: &str, is_override: bool) -> Redactions {
    let mut search = Search { text, is_override, ..Search::default() };
    let (parents, name) = path.rsplit_once('.').unwrap_or(("", path));
    search.value(parents, name, root);
    secret::exempt(search.ordinary);
    search.values.iter().for_each(|value| secret::remember(value));
    search.guesses.iter().for_each(|value| secret::remember_guess(value));
    let spans = with_copies(search.spans, text);
    let contains_secret = |bytes: &Range<usize>| {
        spans.iter().any(|span| span.start < bytes.end && bytes.start < span.end)
    };
    let arguments = search
        .items
        .into_iter()
        .filter(|(bytes, item)| item.is_redacted || contains_secret(bytes))
        .map(|(_, item)| item);
    Redactions { arguments: arguments.collect(), clear_text: search.clear_text, spans }
}

/// Finds secrets in text that is not valid YAML. Hides the rest of every line that contains a secret's name.
pub fn guess(text: &str) -> Redactions {
    let mut spans = vec![];
    let mut at = 0;
    for line in text.split_inclusive(['\n', '\r']) {
        let is_separator = |c: char| !c.is_alphanumeric() && c != '_' && c != '-';
        let named = line.match_indices([':', '=']).find(|(colon, _)| {
            let name = line[..*colon].trim_end_matches(['"', '\'', ' ']);
            is_secret(name.rsplit(is_separator).next().unwrap_or_default())
        });
        for span in url::secrets(line, Tokens::Likely) {
            url::values(&line[span.clone()]).for_each(|value| secret::remember(&value));
            spans.push(at + span.start..at + span.end);
        }
        let found = named.map(|(colon, _)| colon + 1..line.trim_end().len());
        let found = found.filter(|span| !line[span.clone()].trim().is_empty());
        spans.extend(found.map(|span| {
            let value = &line[span.clone()];
            let ends = ['"', '\'', ',', '}', ']', '#'];
            let unquoted = value.trim_start().trim_start_matches(['"', '\'']).split(ends).next();
            secret::remember(unquoted.unwrap_or_default().trim());
            at + span.start + value.len() - value.trim_start().len()..at + span.end
        }));
        at += line.len();
    }
    Redactions { spans: with_copies(spans, text), ..Redactions::default() }
}

/// Adds other occurrences of known secrets, for example in comments.
fn with_copies(mut spans: Vec<Range<usize>>, text: &str) -> Vec<Range<usize>> {
    // An alias has the same position as its anchor.
    spans.sort_by_key(|span| (span.start, span.end));
    spans.dedup_by(|next, before| {
        let overlaps = next.start < before.end;
        if overlaps {
            before.end = before.end.max(next.end);
        }
        overlaps
    });
    let apart = |a: &Range<usize>, b: &Range<usize>| a.end <= b.start || b.end <= a.start;
    let copies = secret::spans(text);
    let copies = copies.into_iter().filter(|copy| spans.iter().all(|span| apart(span, copy)));
    let copies: Vec<_> = copies.collect();
    spans.extend(copies);
    spans.sort_by_key(|span| span.start);
    spans
}

#[derive(Default)]
struct Search<'a> {
    text: &'a str,
    is_override: bool,
    spans: Vec<Range<usize>>,
    clear_text: Vec<ClearTextSecret>,
    items: Vec<(Range<usize>, ClearTextSecret)>,
    values: Vec<String>,
    /// Values that only their place marks as secrets.
    guesses: Vec<String>,
    ordinary: BTreeSet<String>,
}

impl<'a> Search<'a> {
    fn value(&mut self, parents: &str, name: &str, node: &'a Node) {
        let path = if parents.is_empty() { name.into() } else { format!("{parents}.{name}") };
        let is_node_env = self.is_override && (parents == "env" || parents.ends_with(".env"));
        // The URL of a Slack webhook is its only protection.
        let named = is_secret(name) || name == "url" && parents.ends_with("slack");
        let named = named && !names_http_value(parents, node);
        let is_setting =
            matches!(&node.value, Value::Scalar { text, .. } if is_setting(name, text));
        let is_sensitive = is_node_env && !is_setting || named;
        match &node.value {
            _ if node.is_null() => {}
            Value::Map(entries) if is_sensitive && is_reference(entries) => {}
            Value::Map(entries) => {
                for entry in entries {
                    self.ordinary.insert(entry.key.clone());
                    self.value(&path, &entry.key, &entry.value);
                }
            }
            Value::List(items) => self.list(&path, is_sensitive, items),
            Value::Scalar { text, .. }
                if is_sensitive && !PLACEHOLDERS.contains(&text.as_str())
                    || name == "body" && has_secret_field(text) =>
            {
                let is_redacted = text == REDACTED;
                self.clear_text.push(ClearTextSecret { path, place: node.place, is_redacted });
                // A short value may be an ordinary word, which must stay readable in the output.
                if named || text.len() >= 8 {
                    self.values.push(text.clone());
                }
                self.hide(node, 0..node.bytes.len());
            }
            Value::Scalar { text, .. } => {
                // Values such as `postgres` in `user: postgres` are ordinary words. Values with digits or symbols are
                // not, because they may be passwords under an unusual name.
                if text.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-') {
                    self.ordinary.insert(text.clone());
                }
                if name == "name" {
                    let name_parts = text.split(|c: char| !c.is_alphanumeric());
                    self.ordinary.extend(name_parts.map(String::from));
                }
                self.frame(parents, text);
                let is_address = ADDRESSES.contains(&name)
                    || HTTP_PATHS.contains(&name) && is_in_http_client(parents);
                let tokens = if is_address { Tokens::Likely } else { Tokens::Named };
                let takes_references = matches!(name, "url" | "proxy") || parents.ends_with("env");
                if self.url(node, text, tokens) && takes_references {
                    let is_redacted = text.contains(REDACTED);
                    self.clear_text.push(ClearTextSecret { path, place: node.place, is_redacted });
                }
            }
        }
    }

    /// Collects the tokens of a WebSocket frame that is written as a text with JSON in it.
    fn frame(&mut self, parents: &str, text: &str) {
        if !parents.contains("client.websocket") {
            return;
        }
        let tokens = secret::json_secrets(text);
        self.values.extend(
            tokens.filter(|t| !crate::workload::http::is_only_placeholder(t)).map(String::from),
        );
    }

    /// A list may be a command, in which a password follows `--password`.
    fn list(&mut self, path: &str, is_sensitive: bool, items: &'a [Node]) {
        let parents = path;
        self.client_options(items);
        let mut expects_secret = false;
        for (i, item) in items.iter().enumerate() {
            let Value::Scalar { text, .. } = &item.value else {
                self.value(path, &i.to_string(), item);
                continue;
            };
            let path = format!("{path}.{i}");
            let argument =
                ClearTextSecret { path, place: item.place, is_redacted: text.contains(REDACTED) };
            self.items.push((item.bytes.clone(), argument));
            if is_sensitive || expects_secret && is_literal(text) {
                self.values.push(text.clone());
                self.hide(item, 0..item.bytes.len());
                expects_secret = false;
            } else {
                self.url(item, text, Tokens::Named);
                self.frame(parents, text);
                expects_secret = self.arguments(item);
            }
        }
    }

    /// Hides the passwords in the options of common clients, such as `mysql -pX`.
    fn client_options(&mut self, items: &[Node]) {
        let arguments: Vec<&str> = items.iter().map(|item| item.text().unwrap_or("")).collect();
        let passwords = forms::spans(&arguments.join(" "));
        let mut offset = 0;
        for (item, argument) in items.iter().zip(arguments) {
            let own = offset..offset + argument.len();
            for span in passwords.iter().filter(|span| own.contains(&span.start)) {
                let start = span.start - offset;
                // In an argument of its own, a password may have spaces and quotes.
                let is_whole = !argument[..start].contains([' ', '/']);
                let end = if is_whole { argument.len() } else { span.end - offset };
                self.guesses.push(argument[start..end].into());
                self.hide_part(item, argument, start..end);
            }
            offset = own.end + 1;
        }
    }

    /// Searches the words of an argument, which may be a shell command line. Returns whether the next argument is a
    /// password.
    fn arguments(&mut self, node: &Node) -> bool {
        let raw = self.text.get(node.bytes.clone()).unwrap_or_default();
        let mut expects_secret = false;
        let mut at = 0;
        for word in raw.split_inclusive(char::is_whitespace) {
            let token = word.trim_end().trim_matches(['"', '\'']);
            let start = at + word.find(token).unwrap_or_default();
            at += word.len();
            let found = match token.split_once('=') {
                _ if token.is_empty() => continue,
                _ if expects_secret => Some((start, token)),
                _ if token.contains("://") && token.find("://") < token.find('=') => None,
                Some((name, value)) if is_secret(name) => Some((start + name.len() + 1, value)),
                _ => None,
            };
            expects_secret = token.starts_with('-') && !token.contains('=') && is_secret(token);
            if let Some((start, value)) = found.filter(|(_, value)| is_literal(value)) {
                self.values.push(value.trim_matches(['"', '\'']).to_string());
                self.hide(node, start..start + value.len());
            }
        }
        expects_secret
    }

    /// Hides the credentials and tokens in the URLs of a text. Returns whether there are any.
    fn url(&mut self, node: &Node, text: &str, tokens: Tokens) -> bool {
        let spans = url::secrets(text, tokens);
        for span in &spans {
            self.values.extend(url::values(&text[span.clone()]));
            self.hide_part(node, text, span.clone());
        }
        !spans.is_empty()
    }

    /// Hides a part of a node's value `text`, which its source may have in quotes or with escape sequences.
    fn hide_part(&mut self, node: &Node, text: &str, part: Range<usize>) {
        let raw = self.text.get(node.bytes.clone()).unwrap_or_default();
        let value = &text[part.clone()];
        let found: Vec<usize> = match raw.find(text) {
            Some(start) => vec![start + part.start],
            None => raw.match_indices(value).map(|(start, _)| start).collect(),
        };
        // If the secret contains escape sequences, its position is unknown, so all of the text is hidden.
        if found.is_empty() {
            self.hide(node, 0..raw.len());
        }
        found.into_iter().for_each(|start| self.hide(node, start..start + value.len()));
    }

    /// Hides a part of a node's text.
    fn hide(&mut self, node: &Node, part: Range<usize>) {
        let span = node.bytes.start + part.start..node.bytes.start + part.end;
        // For a text of several lines, the parser's range includes the line breaks after it.
        let text = self.text.get(span.clone()).unwrap_or_default().trim_end();
        if !text.is_empty() {
            self.spans.push(span.start..span.start + text.len());
        }
    }
}

/// Whether a field of the `http` client only says where a value comes from: a placeholder, or a part of an answer.
fn names_http_value(parents: &str, node: &Node) -> bool {
    let Value::Scalar { text, .. } = &node.value else { return false };
    let is_selector = matches!(
        parents.rsplit('.').collect::<Vec<_>>()[..],
        ["capture", _, "prepare" | "operations" | "replies" | "login", ..]
            | ["capture", "login", ..]
            | [_, "capture", _, "prepare" | "operations" | "login", ..]
            | [_, "capture", "login", ..]
            | ["next", _, "operations", ..]
            | ["next", "history", ..]
    );
    is_in_http_client(parents) && (is_selector || crate::workload::http::is_only_placeholder(text))
}

fn is_in_http_client(parents: &str) -> bool {
    parents.contains("client.http") || parents.contains("client.websocket")
}

/// Whether the text of a request contains a secret after its name: `user=drill&password=...`.
fn has_secret_field(text: &str) -> bool {
    text.match_indices([':', '=']).any(|(at, _)| {
        let name = text[..at].trim_end_matches(['"', '\'', ' ']);
        let other = |c: char| !c.is_alphanumeric() && c != '_' && c != '-';
        is_secret(name.rsplit(other).next().unwrap_or_default())
    })
}

/// Whether this is a reference such as `{env: NAME}`.
fn is_reference(entries: &[Entry]) -> bool {
    let kinds = ["env", "file", "compose", "kubernetes"];
    matches!(entries, [only] if kinds.contains(&only.key.as_str()))
}

/// Whether an argument is a literal value, not an option, a variable or a placeholder.
fn is_literal(argument: &str) -> bool {
    let argument = argument.trim_start_matches(['"', '\'']);
    !argument.is_empty() && !argument.starts_with(['-', '$', '{'])
}
