//! Parses the YAML that `docker compose config` prints.
//!
//! Compose 1.29 quotes only the texts that YAML 1.1 would misread. It prints `089` or `1e3` without quotes, and a
//! parser of YAML 1.2 reads these as numbers. So a scalar is a number here only in the form in which Compose prints
//! numbers.

use std::collections::HashMap;

use serde_json::{Number, Value};
use serde_yaml::granit_parser::{Event, Parser, ScalarStyle};

use crate::error::ProjectError;

/// Parses one document.
pub(crate) fn parse(text: &str) -> Result<Value, ProjectError> {
    // The open collections with their anchors. The items of a mapping are keys and values in turn.
    let mut open: Vec<(usize, Vec<Value>)> = vec![];
    let mut anchors = HashMap::new();
    for event in Parser::new_from_str(text) {
        let (anchor, value) = match event.map_err(|e| ProjectError::InvalidOutput(e.into()))?.0 {
            Event::Scalar { value, style: ScalarStyle::Plain { .. }, anchor_id, .. } => {
                (anchor_id, parse_plain_scalar(&value))
            }
            Event::Scalar { value, anchor_id, .. } => {
                (anchor_id, Value::String(value.into_owned()))
            }
            Event::Alias { anchor_id, .. } => {
                (0, anchors.get(&anchor_id).cloned().unwrap_or_default())
            }
            Event::SequenceStart { anchor_id, .. } | Event::MappingStart { anchor_id, .. } => {
                open.push((anchor_id, vec![]));
                continue;
            }
            Event::SequenceEnd { .. } => {
                let (anchor, items) = open.pop().unwrap_or_default();
                (anchor, Value::Array(items))
            }
            Event::MappingEnd { .. } => {
                let (anchor, items) = open.pop().unwrap_or_default();
                let mut items = items.into_iter();
                let entries = std::iter::from_fn(|| Some((as_text(&items.next()?), items.next()?)));
                (anchor, Value::Object(entries.collect()))
            }
            _ => continue,
        };
        if anchor != 0 {
            anchors.insert(anchor, value.clone());
        }
        match open.last_mut() {
            Some((_, items)) => items.push(value),
            None => return Ok(value),
        }
    }
    Err(ProjectError::EmptyOutput)
}

/// A scalar as text, without quotes.
pub(crate) fn as_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), String::from)
}

fn parse_plain_scalar(text: &str) -> Value {
    let is_decimal = text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'-'));
    let number = text.parse::<Number>().ok();
    match (text, number) {
        ("" | "~" | "null", _) => Value::Null,
        ("true" | "false", _) => Value::Bool(text == "true"),
        (_, Some(number)) if is_decimal => Value::Number(number),
        _ => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn texts_that_look_like_numbers_stay_texts() {
        let model = parse("a: &x [089, 1e3, 0o17, +089, -.5, .iNf, '7']\nb: *x\n").unwrap();
        let texts = json!(["089", "1e3", "0o17", "+089", "-.5", ".iNf", "7"]);
        assert_eq!(model, json!({"a": texts, "b": texts}));
        let model = parse("cpus: 0.5\nscale: 2\ninit: true\n7: null\nn: {}\n").unwrap();
        assert_eq!(model, json!({"cpus": 0.5, "scale": 2, "init": true, "7": null, "n": {}}));
    }
}
