//! Errors in the YAML of a file, and in the path of an override.

/// Invalid YAML, or a text that exceeds the limits.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum YamlError {
    /// The message of the parser.
    #[error("invalid YAML: {0}")]
    Invalid(String),
    #[error("expected at most {max} bytes, found {found}")]
    TooLong { max: usize, found: usize },
    #[error("nested deeper than {max} levels")]
    TooDeep { max: usize },
    #[error("more than {max} values")]
    TooManyValues { max: usize },
    #[error("expected a scenario, found nothing")]
    Empty,
    #[error("expected a single YAML document, found a second one")]
    SecondDocument,
    #[error("YAML tags (`!...`) are not supported")]
    Tag,
    #[error("expected a value")]
    MissingValue,
    #[error("expected a name as the key")]
    ComplexKey,
    #[error("duplicate key `{key}`, first on line {line}")]
    DuplicateKey { key: String, line: u32 },
    #[error("an alias cannot refer to its own anchor")]
    RecursiveAlias,
    #[error("unexpected end")]
    UnexpectedEnd,
}

/// An override (`--set`) that cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OverrideError {
    #[error("no value for `{path}`")]
    MissingValue { path: String },
    #[error("expected a name between the dots")]
    EmptyKey,
    #[error("index `{index}` is out of range for a list of {length}")]
    IndexOutOfRange { index: String, length: usize },
    /// `parent` describes the value at the path before `key`.
    #[error("cannot set `{key}` in {parent}, which has no fields")]
    NotAMapping { key: String, parent: String },
}

impl OverrideError {
    /// The valid indices, or how to fix the error.
    pub fn help(&self) -> Option<String> {
        match self {
            Self::MissingValue { path } => Some(format!("write {path}=VALUE")),
            Self::IndexOutOfRange { index, length } => {
                let known: Vec<String> = (0..*length).map(|n| n.to_string()).collect();
                crate::error::suggest::name_hint(index, &known)
            }
            Self::EmptyKey | Self::NotAMapping { .. } => None,
        }
    }
}
