//! Errors in `operations`, `prepare` and `cleanup` of the `http` client.

use crate::error::suggest::name_hint;
use firedrill_core::model::Model;

/// A request that does not fit its purpose or the model.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // the messages describe the variants
pub enum OperationError {
    #[error("expected a JSONPath, such as `$.id`, or `{{header: NAME}}`, or `body`, found `{0}`")]
    InvalidSelector(String),
    #[error("expected exactly one of `header`, `cookie` and `regex`")]
    NotOneSelector,
    #[error("invalid regular expression: {0}")]
    InvalidRegex(String),
    #[error(
        "invalid JSONPath `{0}`; write it like `$.items[*].text`, and a name with other characters \
         than letters, digits and `_` like `$['next-page']`"
    )]
    InvalidJsonPath(String),
    #[error(
        "expected the JSONPath of a URL, `{{header: NAME}}`, `{{page: NAME}}`, \
         `{{offset: NAME}}`, or `token` with either `query` or `json`, \
         such as `{{token: $.end, query: from}}`"
    )]
    InvalidNext,
    #[error("`next` sends the token in `json`, but the request has no JSON object as its body")]
    TokenWithoutJson,
    #[error("`{field}` has no effect in `{purpose}`")]
    UnusedField { field: &'static str, purpose: String },
    #[error("`{operation}` needs `{field}`, which says where the answer has the result")]
    MissingResult { field: &'static str, operation: String },
    #[error("`{operation}` does not send `{{{placeholder}}}`")]
    MissingPlaceholder { placeholder: &'static str, operation: String },
    #[error("`{0}` does not send the id of a write")]
    LookupWithoutId(String),
    #[error("a set is read either with `elements` or with `lookup`")]
    ListAndLookup,
    #[error("the `url` of a request cannot have `{{address}}`")]
    NodesInUrl,
    #[error("unknown placeholder `{{{name}}}`")]
    UnknownPlaceholder { name: String, known: Vec<String> },
    #[error("`{{{0}}}` has no value in this request")]
    UnavailablePlaceholder(String),
    #[error("`{{base64(` has no end")]
    UnclosedBase64,
    #[error("invalid name for a captured value: `{0}`")]
    InvalidCapture(String),
    #[error("`{0}` is captured twice")]
    DuplicateCapture(String),
    #[error("the model `{model}` has no operation `{name}`")]
    UnknownOperation { name: String, model: Model, names: &'static [&'static str] },
    #[error("the model `{model}` needs a request for `{name}` in `operations`")]
    MissingOperation { name: &'static str, model: Model, names: &'static [&'static str] },
    #[error("`{0}` has no effect with the model `requests`")]
    NeedsDataModel(&'static str),
    #[error("`{0}` applies only to the model `requests`")]
    NeedsRequestsModel(&'static str),
    #[error("`{name}` sends the same request for all {keys} keys")]
    SameForAllKeys { name: String, keys: u32 },
    #[error("reads of the log start at an id, but this request has no `offset`")]
    FromWithoutOffset,
    #[error("`convergence` compares several entries, and the client `http` has only one")]
    NoReplicaReads,
    #[error("`{0}` forbids the stale reads that `visible_within` allows")]
    CheckWithStaleReads(&'static str),
    #[error("`linearizable` cannot judge reads of several pages, which show no single instant")]
    LinearizableWithPages,
    #[error("`fail_fast` cannot judge a log over HTTP, whose ids may have gaps")]
    FailFastWithLog,
    #[error("duplicate name of a request: `{0}`")]
    DuplicateName(String),
}

impl OperationError {
    /// The valid names, or how to fix the error.
    pub fn help(&self) -> Option<String> {
        let help = match self {
            Self::UnknownPlaceholder { name, known } => return name_hint(name, known),
            Self::UnknownOperation { names, .. } => &format!("it has {}", names.join(", ")),
            Self::MissingOperation { name: "elements", .. } => {
                "map `elements` to a request that lists the values, or `lookup` to one that reads \
                 a value by its id (docs/http.md)"
            }
            Self::LookupWithoutId(_) => {
                "give `insert` a `capture` such as `{order: $.id}` and use `{order}`, or use the \
                 `{value}` or `{uuid}` that `insert` sends"
            }
            Self::ListAndLookup => "remove one of them; only a list shows duplicates",
            Self::NodesInUrl => "name the nodes with `group`",
            Self::MissingOperation { names, .. } => {
                let names = names.get(..2)?.join("` and `");
                &format!("map `{names}` to requests (docs/http.md), or use `model: requests`")
            }
            Self::TokenWithoutJson => "add `json`, or send the token with `query: NAME`",
            Self::UnusedField { .. } | Self::NeedsRequestsModel(_) | Self::FailFastWithLog => {
                "leave it out"
            }
            Self::MissingResult { field: "values", .. } => {
                "for example `values: \"$.messages[*].text\"`"
            }
            Self::MissingResult { .. } => "for example `value: $.value`, or `value: body`",
            Self::MissingPlaceholder { .. } => "put it into the body, the path or a header",
            Self::UnavailablePlaceholder(_) => {
                "capture it in an earlier request; if it belongs to a key, add `for_each: key`"
            }
            Self::UnclosedBase64 => "end its text with `)}`, as in `{base64({value})}`",
            Self::InvalidCapture(_) => {
                "use letters, digits, `-` and `_`; id, key, run, value, from and after are reserved"
            }
            Self::DuplicateCapture(_) | Self::DuplicateName(_) => "rename one of them",
            Self::NeedsDataModel(_) => "set `model` to set, register, counter, log or queue",
            Self::SameForAllKeys { .. } => {
                "use `{key}` or a value that is captured for each key, or set `keys: 1`"
            }
            Self::FromWithoutOffset => "say where its answer has the id, such as `offset: $.id`",
            Self::NoReplicaReads => "name a group that has a `client`: `convergence: {group: db}`",
            Self::CheckWithStaleReads(_) => {
                "use `lost-writes` or the check of the model, or leave out `visible_within`"
            }
            Self::LinearizableWithPages => "use the check `set` or `log`",
            Self::InvalidSelector(_)
            | Self::NotOneSelector
            | Self::InvalidRegex(_)
            | Self::InvalidJsonPath(_)
            | Self::InvalidNext => return None,
        };
        Some(help.to_string())
    }
}
