//! Parses and changes the mounts of a service.

use std::path::PathBuf;

use serde_json::Value;

/// A mount of a volume or folder, in short or long syntax.
pub(crate) struct Mount {
    pub source: String,
    pub target: String,
    pub is_folder: bool,
    pub writable: bool,
    /// Whether the engine creates the folder if it is missing.
    pub creates: bool,
}

impl Mount {
    pub fn parse(value: &Value) -> Option<Mount> {
        match value {
            Value::String(short) => {
                let mut parts = short.splitn(3, ':');
                let source = parts.next()?.to_string();
                let target = parts.next()?.to_string();
                let writable = !parts.next().unwrap_or("").split(',').any(|mode| mode == "ro");
                let is_folder = source.starts_with(['/', '.', '~']);
                Some(Mount { source, target, is_folder, writable, creates: true })
            }
            Value::Object(long) => {
                let text = |key: &str| long.get(key).and_then(Value::as_str);
                let kind = text("type")?;
                if kind != "bind" && kind != "volume" {
                    return None;
                }
                let creates = long.get("bind").and_then(|bind| bind.get("create_host_path"));
                Some(Mount {
                    source: text("source")?.to_string(),
                    target: text("target")?.to_string(),
                    is_folder: kind == "bind",
                    writable: long.get("read_only") != Some(&Value::Bool(true)),
                    // Current versions of Compose do not print the default, `true`.
                    creates: creates != Some(&Value::Bool(false)),
                })
            }
            _ => None,
        }
    }
}

/// The path in the container of any mount, also of an anonymous volume.
pub(super) fn target(value: &Value) -> Option<PathBuf> {
    let Some(short) = value.as_str() else { return value["target"].as_str().map(PathBuf::from) };
    Some(short.split(':').nth(1).unwrap_or(short).into())
}

/// Replaces the source of a mount that has one.
pub(super) fn set_source(value: &mut Value, source: &str) {
    match value.as_str().and_then(|short| short.split_once(':')) {
        Some((_, rest)) => *value = format!("{source}:{rest}").into(),
        None => value["source"] = source.into(),
    }
}
