//! Error messages for a scenario: the position, the line with a caret, the expected value and the most similar valid
//! name.
//!
//! Pure: a diagnostic is data, and `render` returns plain text. The command line adds colours.

use std::ops::Range;
use std::path::Path;

use annotate_snippets::{Annotation, AnnotationKind, Group, Level, Renderer, Snippet};

use crate::error::place::Place;
use crate::source::redact::{ClearTextSecret, Redactions};
use crate::yaml::lines::lines;
use crate::yaml::lookalikes;
use crate::yaml::tree::Node;
use firedrill_core::secret::REDACTED;

/// An error in a scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    /// The scenario or the configuration file as given on the command line, or `--set` for an override.
    pub file: String,
    /// Line number from 1.
    pub line: u32,
    /// Column in characters, from 1.
    pub column: u32,
    /// Number of characters to underline, at least 1.
    pub width: u32,
    /// The error: a lower-case phrase that contains the invalid value.
    pub message: String,
    /// A hint with the valid names or how to fix it.
    pub help: Option<String>,
    /// The line as written, with secrets redacted.
    pub excerpt: String,
    /// Column of the caret in the excerpt. Differs from `column` if a secret before it was redacted.
    pub caret: u32,
}

/// Maximum length of an excerpt, in characters.
const EXCERPT_CHARS_MAX: usize = 160;
/// Enough columns for any excerpt and its margin. A tab takes four.
const RENDER_WIDTH: usize = 5 * EXCERPT_CHARS_MAX;

impl Diagnostic {
    /// Renders a few lines of plain text without a final line break. The first is `FILE:LINE:COLUMN: message`, which
    /// editors parse.
    pub fn render(&self) -> String {
        let title = format!("{}:{}:{}: {}", self.file, self.line, self.column, self.message);
        let help = self.help.as_deref().map(|help| Level::HELP.no_name().message(help));
        let group = Group::with_level(Level::ERROR).elements(self.snippet()).elements(help);
        if group.is_empty() {
            return title;
        }
        // The excerpt is already shortened, so the renderer must not trim it.
        let details = Renderer::plain().term_width(RENDER_WIDTH).render(&[group]);
        format!("{title}\n{}", details.trim_end())
    }

    /// The beginning of the line, with the invalid value underlined. `None`: the line is blank.
    fn snippet(&self) -> Option<Snippet<'_, Annotation<'_>>> {
        // A position beyond the visible part of the line moves to its end.
        let offset = |chars: usize| {
            let character = self.excerpt.char_indices().nth(chars.min(EXCERPT_CHARS_MAX));
            character.map_or(self.excerpt.len(), |(offset, _)| offset)
        };
        let visible = &self.excerpt[..offset(EXCERPT_CHARS_MAX)];
        let first = self.caret.max(1) as usize - 1;
        let span = offset(first)..offset(first + self.width.max(1) as usize);
        let snippet = Snippet::source(visible).line_start(self.line as usize);
        (!visible.trim().is_empty()).then(|| snippet.annotation(AnnotationKind::Primary.span(span)))
    }
}

impl std::fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str(&self.render())
    }
}

impl std::error::Error for Diagnostic {}

/// The name and the text of a configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigFile {
    /// Its path, as errors show it. Relative paths in the file start at its folder.
    pub name: String,
    /// Its text.
    pub text: String,
}

/// The index of the configuration file among the sources.
pub(crate) const CONFIG: u32 = 1;
/// The index of the file that the scenario extends. The base of that file has the next one.
pub(crate) const FIRST_BASE: u32 = 1 << 24;

/// The scenario's files, the configuration file and the overrides, with secrets redacted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sources {
    /// The scenario's own file, the configuration file and the overrides.
    all: Vec<Source>,
    /// The files that it extends, from the nearest one.
    bases: Vec<Source>,
    /// The whole scenario, if its own file is not that.
    merged: Option<String>,
    has_config: bool,
    clear_text: Vec<ClearTextSecret>,
    arguments: Vec<ClearTextSecret>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Source {
    name: String,
    text: String,
    redacted_spans: Vec<RedactedSpan>,
}

/// The position of a redacted secret, in characters.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RedactedSpan {
    line: u32,
    column: u32,
    width: u32,
    /// The column of its replacement.
    redacted_column: u32,
}

impl Source {
    fn new(name: &str, text: &str, redactions: &[Range<usize>]) -> Source {
        let mut output = String::new();
        let mut redacted_spans = vec![];
        let mut copied = 0;
        let column = |before: &str| {
            let line = before.rsplit(['\n', '\r']).next().unwrap_or_default();
            line.chars().count() as u32 + 1
        };
        for span in redactions {
            let before = &text[..span.start];
            let secret = &text[span.clone()];
            output.push_str(&text[copied..span.start]);
            let first = secret.split(['\n', '\r']).next().unwrap_or_default();
            redacted_spans.push(RedactedSpan {
                line: lines(&format!("{before}x")).count() as u32,
                column: column(before),
                width: first.chars().count() as u32,
                redacted_column: column(&output),
            });
            output.push_str(REDACTED);
            // Keep the line breaks, so that the lines after the secret keep their numbers.
            output.extend(secret.chars().filter(|c| matches!(c, '\n' | '\r')));
            copied = span.end;
        }
        output.push_str(&text[copied..]);
        Source { name: name.to_string(), text: output, redacted_spans }
    }

    /// Converts a position to the column and width in the redacted text.
    fn redacted_position(&self, place: Place) -> (u32, u32) {
        let column = place.column.max(1);
        let length = REDACTED.len() as u32;
        let before =
            |redacted: &&RedactedSpan| redacted.line == place.line && redacted.column <= column;
        match self.redacted_spans.iter().rfind(before) {
            Some(redacted) if column < redacted.column + redacted.width => {
                (redacted.redacted_column, length)
            }
            Some(redacted) => (
                redacted.redacted_column + length + column - redacted.column - redacted.width,
                place.width.max(1),
            ),
            None => (column, place.width.max(1)),
        }
    }
}

impl Sources {
    /// Creates the sources with a scenario file.
    pub(crate) fn new(file: &str, text: &str, redactions: Redactions) -> Self {
        let all = vec![Source::new(file, text, &redactions.spans)];
        Sources {
            all,
            clear_text: redactions.clear_text,
            arguments: redactions.arguments,
            ..Sources::default()
        }
    }
    /// Adds the next file that the scenario extends.
    pub(crate) fn push_base(&mut self, name: &str, text: &str, redactions: Redactions) {
        self.bases.push(Source::new(name, text, &redactions.spans));
        self.clear_text.extend(redactions.clear_text);
        self.arguments.extend(redactions.arguments);
    }
    /// Sets the text of the merged scenario, which must be redacted.
    pub(crate) fn set_merged(&mut self, text: String) {
        self.merged = Some(text);
    }
    /// Forgets the secrets that the merged tree does not have, such as those of other environments. They stay redacted.
    pub(crate) fn forget_unused_secrets(&mut self, root: &Node) {
        self.clear_text.retain(|secret| root.contains(secret.place));
        self.arguments.retain(|secret| root.contains(secret.place));
    }
    /// The redacted text of the source with this index.
    pub(crate) fn text_of(&self, source: u32) -> Option<&str> {
        self.get(source).map(|source| source.text.as_str())
    }
    fn get(&self, source: u32) -> Option<&Source> {
        match source.checked_sub(FIRST_BASE) {
            Some(index) => self.bases.get(index as usize),
            None => self.all.get(source as usize),
        }
    }
    /// The index of the next override.
    pub(crate) fn next(&self) -> u32 {
        self.all.len() as u32
    }
    /// Adds an override.
    pub(crate) fn push(&mut self, name: &str, text: &str, redactions: Redactions) {
        self.all.push(Source::new(name, text, &redactions.spans));
        self.clear_text.extend(redactions.clear_text);
        self.arguments.extend(redactions.arguments);
    }
    /// Adds the configuration file, before any override.
    pub(crate) fn push_config(&mut self, name: &str, text: &str, redactions: Redactions) {
        self.push(name, text, redactions);
        self.has_config = true;
    }
    /// The configuration file. `None`: the scenario has none.
    pub fn config(&self) -> Option<ConfigFile> {
        if !self.has_config {
            return None;
        }
        let source = self.all.get(CONFIG as usize)?;
        Some(ConfigFile { name: source.name.clone(), text: source.text.clone() })
    }
    /// The folder of the configuration file, if this position is in it.
    pub fn config_folder(&self, place: Place) -> Option<&Path> {
        let is_config = self.has_config && place.is_known() && place.source == CONFIG;
        if !is_config {
            return None;
        }
        let source = self.all.get(CONFIG as usize)?;
        Path::new(&source.name).parent()
    }
    /// Formats a position as FILE:LINE, or as `--set` for an override.
    pub fn label(&self, place: Place) -> String {
        let is_file = place.source <= u32::from(self.has_config) || place.source >= FIRST_BASE;
        match self.get(place.source) {
            Some(source) if is_file => format!("{}:{}", source.name, place.line),
            _ => "--set".into(),
        }
    }
    /// The name of the scenario file.
    pub fn file(&self) -> &str {
        self.all.first().map_or("", |source| &source.name)
    }
    /// The names of the files that it extends.
    pub fn bases(&self) -> impl Iterator<Item = &str> {
        self.bases.iter().map(|source| source.name.as_str())
    }
    /// The scenario before the configuration file and the overrides. It needs no other file and no environment.
    pub fn text(&self) -> &str {
        self.merged.as_deref().or(self.text_of(0)).unwrap_or_default()
    }
    /// Whether [`Sources::text`] is generated, so that its lines are not those of the user's file.
    pub fn is_merged(&self) -> bool {
        self.merged.is_some()
    }
    /// The overrides as pairs of path and value.
    pub fn overrides(&self) -> Vec<(String, String)> {
        let all = self.all.iter().skip(1 + usize::from(self.has_config));
        let all = all.filter_map(|source| source.text.split_once('='));
        all.map(|(path, value)| (path.to_string(), value.to_string())).collect()
    }
    /// Secrets in clear text that references could replace.
    pub fn in_clear_text(&self) -> &[ClearTextSecret] {
        &self.clear_text
    }
    /// Command arguments that contained secrets. [`Sources::text`] does not contain these.
    pub fn in_arguments(&self) -> &[ClearTextSecret] {
        &self.arguments
    }
    /// Creates an error at this position. An unknown position refers to the beginning of the file.
    pub fn diagnose(
        &self,
        place: Place,
        message: impl Into<String>,
        help: Option<String>,
    ) -> Diagnostic {
        let source = self.get(place.source);
        let (file, text) = source.map_or(("", ""), |source| (&source.name, &source.text));
        let line = place.line.max(1);
        let (caret, width) = source.map_or((1, 1), |source| source.redacted_position(place));
        let excerpt = lines(text).nth(line as usize - 1).unwrap_or_default();
        // A no-break space at the end does not count towards the width.
        let part: String =
            excerpt.chars().skip(caret as usize - 1).take(width as usize + 1).collect();
        let character = lookalikes::describe_first(&part, place.column.max(1) as usize);
        let help = match (character, help) {
            (Some(character), Some(help)) => Some(format!("{character}; {help}")),
            (character, help) => character.or(help),
        };
        Diagnostic {
            file: file.to_string(),
            line,
            column: place.column.max(1),
            caret,
            width,
            message: message.into(),
            help,
            excerpt: excerpt.trim_end().to_string(),
        }
    }
}
