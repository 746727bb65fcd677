//! Reads an OpenAPI description, with the files that it refers to.
//!
//! Invariant: only files next to a file, and URLs with the origin of a URL, are read.

use reqwest::Url;
use serde_json::Value;

/// The most bytes of a description, with all its files. The largest public ones have about half as many.
pub const BYTES_MAX: usize = 32 << 20;
const FILES_MAX: usize = 2_000;
/// The longest chain of references. A longer one is a circle.
const REFERENCES_MAX: usize = 32;
/// The field of the root that gets the further files.
const FILES: &str = "x-firedrill-files";

/// Why a description gives no workload.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum ApiError {
    #[error("cannot read it: {0}")]
    Unreadable(String),
    #[error("cannot read {0}, to which it refers: {1}")]
    Reference(String, Box<ApiError>),
    #[error(
        "it has more than {} MiB or {FILES_MAX} files, the limits for a description; remove the \
         paths that you do not need",
        BYTES_MAX >> 20
    )]
    TooLarge,
    #[error("it is a web page; name the description that the page loads, such as /openapi.json")]
    WebPage,
    #[error("it is neither JSON nor YAML: {0}")]
    Syntax(String),
    #[error(
        "expected OpenAPI 3 or Swagger 2, with the field `openapi` or `swagger`; for GraphQL and \
         other APIs, write the two requests yourself (docs/http.md)"
    )]
    NotOpenApi,
    #[error(
        "found no request that creates something with a free text, and another that reads it \
         back; write the two requests yourself (docs/http.md)"
    )]
    NoResource,
    #[error(
        "found only requests that may do harm; choose one with --resource, or write the two \
         requests yourself (docs/http.md): {0}"
    )]
    OnlyHarmful(String),
    #[error("--resource {0} cannot be drilled; choose one of these: {1}")]
    UnknownResource(String, String),
}

/// Returns the bytes at a location, or at most one more than the limit that it gets.
pub type Reader<'a> = &'a mut dyn FnMut(&Url, usize) -> Result<Vec<u8>, ApiError>;

/// A description.
#[derive(Debug)]
pub struct Document {
    pub(super) root: Value,
    pub(super) location: Url,
}

impl Document {
    /// Reads the description at a `file:` or an HTTP URL.
    pub fn load(location: Url, read: Reader) -> Result<Document, ApiError> {
        let mut locations = vec![location.clone()];
        let mut files = vec![];
        let mut bytes_left = BYTES_MAX;
        while let Some(next) = locations.get(files.len()).cloned() {
            let bytes = read(&next, bytes_left).and_then(|bytes| {
                bytes_left = bytes_left.checked_sub(bytes.len()).ok_or(ApiError::TooLarge)?;
                parse(&bytes)
            });
            let mut file = bytes.map_err(|error| match error {
                _ if files.is_empty() || error == ApiError::TooLarge => error,
                _ => ApiError::Reference(next.path().into(), error.into()),
            })?;
            if files.is_empty() && ["openapi", "swagger"].iter().all(|name| file[name].is_null()) {
                return Err(ApiError::NotOpenApi);
            }
            localize(&mut file, &next, &mut locations);
            files.push(file);
            if locations.len() > FILES_MAX {
                return Err(ApiError::TooLarge);
            }
        }
        let mut root = files[0].take();
        root[FILES] = files.into();
        Ok(Document { root, location })
    }

    /// Follows references. One that leads nowhere or to another host gives null.
    pub(super) fn resolve<'a>(&'a self, mut value: &'a Value) -> &'a Value {
        for _ in 0..REFERENCES_MAX {
            let Some(reference) = value["$ref"].as_str() else { return value };
            value = self.at(reference);
        }
        &Value::Null
    }

    /// The value at a reference such as `#/paths/~1orders`.
    pub(super) fn at(&self, reference: &str) -> &Value {
        let escapes = [("%7B", "{"), ("%7D", "}"), ("%20", " "), ("%5B", "["), ("%5D", "]")];
        let find = |pointer: &str| {
            let decoded = || {
                escapes.iter().fold(pointer.to_string(), |text, (old, new)| text.replace(old, new))
            };
            self.root.pointer(pointer).or_else(|| self.root.pointer(&decoded()))
        };
        reference.strip_prefix('#').and_then(find).unwrap_or(&Value::Null)
    }
}

fn parse(bytes: &[u8]) -> Result<Value, ApiError> {
    // A byte-order mark selects UTF-16.
    let text = encoding_rs::UTF_8.decode(bytes).0;
    let yaml = || {
        let budget = serde_yaml::budget! { max_events: BYTES_MAX, max_nodes: BYTES_MAX / 2 };
        let options = serde_yaml::options! {
            budget: budget,
            strict_booleans: true,
            duplicate_keys: serde_yaml::DuplicateKeyPolicy::LastWins,
            with_snippet: false,
        };
        serde_yaml::from_str_with_options(&text, options)
            .map_err(|error| ApiError::Syntax(error.to_string()))
    };
    match text.trim_start().chars().next() {
        Some('<') => Err(ApiError::WebPage),
        Some('{') => serde_json::from_str(&text)
            .or_else(|error| yaml().map_err(|_| ApiError::Syntax(error.to_string()))),
        _ => yaml(),
    }
}

/// Points the references of a file into the root, and adds the files that they name to `locations`.
fn localize(value: &mut Value, base: &Url, locations: &mut Vec<Url>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| localize(item, base, locations)),
        Value::Object(fields) => {
            if let Some(Value::String(reference)) = fields.get_mut("$ref")
                && let Some(local) = local_reference(reference, base, locations)
            {
                *reference = local;
            }
            fields.values_mut().for_each(|field| localize(field, base, locations));
        }
        _ => {}
    }
}

fn local_reference(reference: &str, base: &Url, locations: &mut Vec<Url>) -> Option<String> {
    let (file, pointer) = reference.split_once('#').unwrap_or((reference, ""));
    let url = if file.is_empty() { base.clone() } else { base.join(file).ok()? };
    let is_near = url.scheme() == base.scheme() && url.authority() == base.authority();
    let is_description = [".json", ".yaml", ".yml"].iter().any(|end| url.path().ends_with(end));
    let index = locations.iter().position(|known| *known == url).or_else(|| {
        (is_near && is_description).then(|| {
            locations.push(url);
            locations.len() - 1
        })
    })?;
    Some(if index == 0 { format!("#{pointer}") } else { format!("#/{FILES}/{index}{pointer}") })
}
