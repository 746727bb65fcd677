//! Decodes a YAML tree into typed values with serde. Every error has its position, and the ID of the node to drop so
//! that the rest can still be decoded.
//!
//! Invariant: text stays text unless a type expects something else. Only then are `"20"` a number, and `True` and
//! `yes` booleans.

mod access;

use std::fmt;

use serde::de::{self, Deserializer, Unexpected, Visitor};

use crate::error::place::{PLACE, Place};
use crate::error::suggest;
use crate::yaml::tree::{Id, Node, Value};
use access::{Fields, Items, PlaceAndValue, Variant};
use firedrill_core::secret::TEXT_OR_REFERENCE;

/// Names of fields that still work, each with the name that messages show.
const EARLIER_NAMES: [(&str, &str); 2] = [("max", "at_most"), ("delivery", "guarantee")];

/// An error in a node.
#[derive(Debug, Clone, PartialEq)]
pub struct DecodeError {
    /// The error message.
    pub message: String,
    /// A hint with the valid names or how to fix it.
    pub help: Option<String>,
    /// The position, as soon as it is known.
    pub place: Option<Place>,
    /// The node to drop so that the rest can be decoded, as soon as it is known.
    pub node_id: Option<Id>,
}

impl DecodeError {
    fn new(message: impl Into<String>) -> Self {
        DecodeError { message: message.into(), help: None, place: None, node_id: None }
    }
    /// Sets the position and the node, unless they are already known.
    fn at(mut self, place: Place, node_id: Id) -> Self {
        self.place.get_or_insert(place);
        self.node_id.get_or_insert(node_id);
        self
    }
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for DecodeError {}

impl de::Error for DecodeError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        DecodeError::new(message.to_string())
    }
    fn invalid_type(found: Unexpected, expected: &dyn de::Expected) -> Self {
        let found = match found {
            Unexpected::Unit => "nothing".to_string(),
            Unexpected::Seq => "a list".to_string(),
            Unexpected::Map => "a mapping".to_string(),
            Unexpected::Str(text) => format!("`{text}`"),
            Unexpected::Unsigned(n) => format!("`{n}`"),
            Unexpected::Signed(n) => format!("`{n}`"),
            Unexpected::Float(n) => format!("`{n}`"),
            Unexpected::Bool(b) => format!("`{b}`"),
            other => other.to_string(),
        };
        DecodeError::new(format!("expected {expected}, found {found}"))
    }
    fn invalid_value(found: Unexpected, expected: &dyn de::Expected) -> Self {
        Self::invalid_type(found, expected)
    }
    fn unknown_field(field: &str, known: &'static [&'static str]) -> Self {
        let is_earlier =
            |name: &&str| EARLIER_NAMES.iter().any(|(old, new)| old == name && known.contains(new));
        let help = suggest::name_hint(
            field,
            &known.iter().copied().filter(|name| !is_earlier(name)).collect::<Vec<_>>(),
        );
        DecodeError { help, ..DecodeError::new(format!("unknown field `{field}`")) }
    }
    fn unknown_variant(variant: &str, known: &'static [&'static str]) -> Self {
        let help = suggest::name_hint(variant, known);
        DecodeError { help, ..DecodeError::new(format!("unknown name `{variant}`")) }
    }
    fn missing_field(field: &'static str) -> Self {
        DecodeError::new(format!("missing field `{field}`"))
    }
    fn duplicate_field(field: &'static str) -> Self {
        DecodeError::new(format!("duplicate field `{field}`"))
    }
}

/// Decodes a node.
#[derive(Clone, Copy)]
pub struct Decoder<'a>(pub &'a Node);

impl<'a> Decoder<'a> {
    fn locate<T>(self, result: Result<T, DecodeError>) -> Result<T, DecodeError> {
        result.map_err(|error| error.at(self.0.place, self.0.id))
    }
    fn unexpected<T>(self, expected: &dyn de::Expected) -> Result<T, DecodeError> {
        let message = format!("expected {expected}, found {}", self.0.describe());
        self.locate(Err(DecodeError::new(message)))
    }
    fn number<T: std::str::FromStr>(self) -> Option<T> {
        match &self.0.value {
            Value::Scalar { text, .. } => text.trim().replace('_', "").parse().ok(),
            _ => None,
        }
    }
}

macro_rules! numbers {
    ($expected:literal $($method:ident $visit:ident $type:ty),*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
            match self.number::<$type>() {
                Some(number) => self.locate(visitor.$visit(number)),
                None => self.unexpected(&$expected),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for Decoder<'de> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match &self.0.value {
            Value::List(_) => self.deserialize_seq(visitor),
            Value::Map(_) => self.deserialize_map(visitor),
            Value::Scalar { .. } if self.0.is_null() => self.locate(visitor.visit_unit()),
            Value::Scalar { text, plain } => {
                let text = text.as_str();
                let result = match (plain, text) {
                    (true, "true") => visitor.visit_bool(true),
                    (true, "false") => visitor.visit_bool(false),
                    (true, _) if looks_numeric(text) => {
                        if let Some(number) = self.number::<u64>() {
                            visitor.visit_u64(number)
                        } else if let Some(number) = self.number::<i64>() {
                            visitor.visit_i64(number)
                        } else if let Some(number) = self.number::<f64>() {
                            visitor.visit_f64(number)
                        } else {
                            visitor.visit_borrowed_str(text)
                        }
                    }
                    _ => visitor.visit_borrowed_str(text),
                };
                self.locate(result)
            }
        }
    }

    numbers!("a whole number" deserialize_u8 visit_u8 u8, deserialize_u16 visit_u16 u16,
        deserialize_u32 visit_u32 u32, deserialize_u64 visit_u64 u64,
        deserialize_i8 visit_i8 i8, deserialize_i16 visit_i16 i16,
        deserialize_i32 visit_i32 i32, deserialize_i64 visit_i64 i64);
    numbers!("a number" deserialize_f32 visit_f32 f32, deserialize_f64 visit_f64 f64);

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let Value::Scalar { text, .. } = &self.0.value else {
            return self.unexpected(&"true or false");
        };
        match text.trim().to_lowercase().as_str() {
            "true" | "yes" | "on" => visitor.visit_bool(true),
            "false" | "no" | "off" => visitor.visit_bool(false),
            _ => self.unexpected(&"true or false"),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match &self.0.value {
            Value::Scalar { text, .. } if !self.0.is_null() => {
                self.locate(visitor.visit_borrowed_str(text))
            }
            _ => self.unexpected(&"text"),
        }
    }
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.deserialize_str(visitor)
    }
    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.deserialize_str(visitor)
    }
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }
    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        if self.0.is_null() {
            self.locate(visitor.visit_unit())
        } else {
            self.unexpected(&"nothing")
        }
    }
    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let result = match (name, &self.0.value) {
            (PLACE, _) => visitor.visit_seq(PlaceAndValue { node: self.0, next: 0 }),
            // A password such as `0123` must not be parsed as a number.
            (TEXT_OR_REFERENCE, Value::Scalar { text, .. }) if !self.0.is_null() => {
                visitor.visit_str(text)
            }
            (TEXT_OR_REFERENCE, Value::Scalar { .. } | Value::List(_)) => {
                return self.unexpected(&"text, {env: NAME} or {file: PATH}");
            }
            _ => visitor.visit_newtype_struct(self),
        };
        self.locate(result)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match &self.0.value {
            Value::List(items) => self.locate(visitor.visit_seq(Items { remaining: items.iter() })),
            Value::Scalar { .. } if !self.0.is_null() => {
                self.unexpected(&"a list").map_err(|error| {
                    let help = "write the words in brackets, separated by commas: `[one, two]`";
                    DecodeError { help: Some(help.into()), ..error }
                })
            }
            _ => self.unexpected(&"a list"),
        }
    }
    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        match &self.0.value {
            Value::List(items) if items.len() == length => self.deserialize_seq(visitor),
            Value::List(items) => {
                let message = format!("expected a list of {length}, found {}", items.len());
                self.locate(Err(DecodeError::new(message)))
            }
            _ => self.unexpected(&format!("a list of {length}").as_str()),
        }
    }
    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match &self.0.value {
            Value::Map(entries) => {
                self.locate(visitor.visit_map(Fields { remaining: entries.iter(), value: None }))
            }
            _ => self.unexpected(&"a mapping"),
        }
    }
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        match &self.0.value {
            Value::Map(_) => self.deserialize_map(visitor),
            _ => {
                let message = format!("expected a mapping, found {}", self.0.describe());
                let help = Some(format!("its fields are {}", fields.join(", ")));
                self.locate(Err(DecodeError { help, ..DecodeError::new(message) }))
            }
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let (name, place, content) = match &self.0.value {
            Value::Scalar { text, .. } if !self.0.is_null() => (text, self.0.place, None),
            Value::Map(entries) => match entries.as_slice() {
                [only] => (&only.key, only.place, Some(&only.value)),
                [] => return self.unexpected(&format!("one of {}", names.join(", ")).as_str()),
                [_, second, ..] => {
                    let message = format!("expected a single name, also found `{}`", second.key);
                    let error = DecodeError::new(message);
                    return Err(error.at(second.place, second.value.id));
                }
            },
            _ => return self.unexpected(&format!("one of {}", names.join(", ")).as_str()),
        };
        let known = names.iter().find(|known| known.eq_ignore_ascii_case(name));
        let name = known.map_or(name.as_str(), |known| *known);
        let variant = Variant { name, place, owner: self.0, content };
        self.locate(visitor.visit_enum(variant))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! { i128 u128 bytes byte_buf }
}

/// Whether an unquoted text may be a number. Excludes `nan` and `inf`, which may be names.
fn looks_numeric(text: &str) -> bool {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    digits.starts_with(|c: char| c.is_ascii_digit())
}
