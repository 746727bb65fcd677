//! Templates with placeholders for a node's command, peers and environment: `--name={name}`.
//!
//! Pure: the caller provides the values. `{{` and `}}` are literal braces.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::TemplateError;

/// A text with placeholders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template {
    pieces: Vec<Piece>,
}

/// A part of a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// Literal text.
    Text(String),
    /// A placeholder.
    Variable(Variable),
}

/// The meaning of a placeholder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Variable {
    /// `{name}`: the node's name.
    Name,
    /// `{zone}`: the node's zone.
    Zone,
    /// `{index}`: the node's number, from 1.
    Index,
    /// `{data}`: the node's data folder, which is kept when the node restarts during a drill.
    Data,
    /// `{backups}`: a folder that all nodes share, and that outlives a disaster.
    Backups,
    /// `{peers}`: the expanded `peers` template of every node, including the node itself, separated by commas.
    Peers,
    /// `{peers.GROUP}`: the same for the nodes of a group.
    GroupPeers(String),
    /// `{zone_peers.GROUP}`: the same for those in the node's own zone.
    ZonePeers(String),
    /// `{nodes.NODE.PORT}`: the address at which other nodes reach a node.
    NodeAddress {
        /// The node's name.
        node: String,
        /// The port's name.
        port: String,
        /// The part of the address.
        part: Part,
    },
    /// `{dependencies.NAME}`: the address at which nodes reach a dependency that is no node.
    Dependency {
        /// The dependency's name.
        name: String,
        /// The part of the address.
        part: Part,
    },
    /// `{listen.PORT}`: the address on which the node must listen.
    Listen {
        /// The port's name.
        port: String,
        /// The part of the address.
        part: Part,
    },
    /// `{address.PORT}`: the address at which clients and other nodes reach the node. Link faults apply to it.
    Address {
        /// The port's name.
        port: String,
        /// The part of the address.
        part: Part,
    },
}

/// The part of an address that a placeholder inserts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    /// `{listen.client}`: `host:port`.
    Whole,
    /// `{listen.client.host}`.
    Host,
    /// `{listen.client.port}`.
    Port,
}

impl Part {
    /// All variants.
    pub const ALL: [Part; 3] = [Part::Whole, Part::Host, Part::Port];

    /// Formats this part of an address.
    pub fn format(self, address: SocketAddr) -> String {
        match self {
            Part::Whole => address.to_string(),
            Part::Host => address.ip().to_string(),
            Part::Port => address.port().to_string(),
        }
    }

    /// Splits a text such as `client.host` into the port's name and the part.
    pub(crate) fn split(text: &str) -> Option<(String, Part)> {
        let (port, part) = match text.split_once('.') {
            None => (text, Part::Whole),
            Some((port, "host")) => (port, Part::Host),
            Some((port, "port")) => (port, Part::Port),
            Some(_) => return None,
        };
        (!port.is_empty()).then(|| (port.to_string(), part))
    }

    fn suffix(self) -> &'static str {
        match self {
            Part::Whole => "",
            Part::Host => ".host",
            Part::Port => ".port",
        }
    }
}

const KNOWN: &[&str] = &[
    "name",
    "zone",
    "index",
    "data",
    "backups",
    "peers",
    "peers.GROUP",
    "zone_peers.GROUP",
    "nodes.NODE.PORT",
    "dependencies.NAME",
    "listen.PORT",
    "listen.PORT.host",
    "listen.PORT.port",
    "address.PORT",
    "address.PORT.host",
    "address.PORT.port",
];

impl Variable {
    /// The name of the port that it refers to.
    pub fn port(&self) -> Option<&str> {
        match self {
            Variable::Listen { port, .. } | Variable::Address { port, .. } => Some(port),
            _ => None,
        }
    }
}

impl FromStr for Variable {
    type Err = TemplateError;
    fn from_str(name: &str) -> Result<Self, TemplateError> {
        let of_port = |kind| name.strip_prefix(kind).and_then(Part::split);
        let variable = match name.split_once('.') {
            None if name == "name" => Variable::Name,
            None if name == "zone" => Variable::Zone,
            None if name == "index" => Variable::Index,
            None if name == "data" => Variable::Data,
            None if name == "backups" => Variable::Backups,
            None if name == "peers" => Variable::Peers,
            Some(("zone_peers", group)) if !group.is_empty() => Variable::ZonePeers(group.into()),
            Some(("peers", group)) if !group.is_empty() => Variable::GroupPeers(group.into()),
            _ => {
                if let Some((node, rest)) =
                    name.strip_prefix("nodes.").and_then(|n| n.split_once('.'))
                    && let Some((port, part)) = Part::split(rest)
                {
                    return Ok(Variable::NodeAddress { node: node.into(), port, part });
                }
                if let Some((name, part)) = of_port("dependencies.") {
                    return Ok(Variable::Dependency { name, part });
                }
                if let Some((port, part)) = of_port("listen.") {
                    return Ok(Variable::Listen { port, part });
                }
                if let Some((port, part)) = of_port("address.") {
                    return Ok(Variable::Address { port, part });
                }
                return Err(TemplateError::Unknown { name: name.to_string(), known: KNOWN });
            }
        };
        Ok(variable)
    }
}

impl fmt::Display for Variable {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Variable::Name => f.write_str("name"),
            Variable::Zone => f.write_str("zone"),
            Variable::Index => f.write_str("index"),
            Variable::Data => f.write_str("data"),
            Variable::Backups => f.write_str("backups"),
            Variable::Peers => f.write_str("peers"),
            Variable::ZonePeers(group) => write!(f, "zone_peers.{group}"),
            Variable::GroupPeers(group) => write!(f, "peers.{group}"),
            Variable::NodeAddress { node, port, part } => {
                write!(f, "nodes.{node}.{port}{}", part.suffix())
            }
            Variable::Dependency { name, part } => {
                write!(f, "dependencies.{name}{}", part.suffix())
            }
            Variable::Listen { port, part } => write!(f, "listen.{port}{}", part.suffix()),
            Variable::Address { port, part } => write!(f, "address.{port}{}", part.suffix()),
        }
    }
}

impl Template {
    /// A template without placeholders. Braces in the text are literal.
    pub fn literal(text: impl Into<String>) -> Template {
        Template { pieces: vec![Piece::Text(text.into())] }
    }

    /// Two placeholders with text between them.
    pub(crate) fn pair(first: Variable, between: &str, second: Variable) -> Template {
        let text = Piece::Text(between.to_string());
        Template { pieces: vec![Piece::Variable(first), text, Piece::Variable(second)] }
    }

    /// The placeholders, in order.
    pub fn variables(&self) -> impl Iterator<Item = &Variable> {
        self.pieces.iter().filter_map(|piece| match piece {
            Piece::Variable(variable) => Some(variable),
            Piece::Text(_) => None,
        })
    }

    /// Replaces every placeholder with the result of `value`. `None` is an error.
    pub fn expand(
        &self,
        mut value: impl FnMut(&Variable) -> Option<String>,
    ) -> Result<String, TemplateError> {
        let mut text = String::new();
        for piece in &self.pieces {
            match piece {
                Piece::Text(piece) => text.push_str(piece),
                Piece::Variable(variable) => {
                    let found = value(variable);
                    text.push_str(
                        &found.ok_or_else(|| TemplateError::NoValue(variable.to_string()))?,
                    );
                }
            }
        }
        Ok(text)
    }
}

impl From<Variable> for Template {
    fn from(variable: Variable) -> Template {
        Template { pieces: vec![Piece::Variable(variable)] }
    }
}

impl FromStr for Template {
    type Err = TemplateError;
    fn from_str(text: &str) -> Result<Self, TemplateError> {
        let unpaired = || TemplateError::Brace(text.to_string());
        let mut pieces = vec![];
        let mut plain = String::new();
        let mut rest = text;
        while let Some(place) = rest.find(['{', '}']) {
            plain.push_str(&rest[..place]);
            let brace = &rest[place..];
            if let Some(after) = brace.strip_prefix("{{") {
                plain.push('{');
                rest = after;
            } else if let Some(after) = brace.strip_prefix("}}") {
                plain.push('}');
                rest = after;
            } else {
                let inner = brace.strip_prefix('{').ok_or_else(unpaired)?;
                let (name, after) = inner.split_once('}').ok_or_else(unpaired)?;
                if !plain.is_empty() {
                    pieces.push(Piece::Text(std::mem::take(&mut plain)));
                }
                pieces.push(Piece::Variable(name.parse()?));
                rest = after;
            }
        }
        plain.push_str(rest);
        if !plain.is_empty() {
            pieces.push(Piece::Text(plain));
        }
        Ok(Template { pieces })
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        for piece in &self.pieces {
            match piece {
                Piece::Text(text) => f.write_str(&text.replace('{', "{{").replace('}', "}}"))?,
                Piece::Variable(variable) => write!(f, "{{{variable}}}")?,
            }
        }
        Ok(())
    }
}

impl Serialize for Template {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Template {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        String::deserialize(d)?.parse().map_err(serde::de::Error::custom)
    }
}

impl JsonSchema for Template {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Template".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        schemars::json_schema!({
            "type": "string",
            "description": "a text with placeholders: {name}, {zone}, {index}, {data}, {peers}, \
                {peers.GROUP}, {zone_peers.GROUP}, \
                {listen.PORT}, {address.PORT}, {nodes.NODE.PORT}, and the \
                parts of an address, {listen.PORT.host} and {listen.PORT.port}; \
                {{ and }} are literal braces",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_expanded_and_braces_escaped() {
        let template: Template =
            "{name}={{x}} http://{address.peer}:{listen.a.port}".parse().unwrap();
        let filled = template.expand(|variable| Some(format!("<{variable}>"))).unwrap();
        assert_eq!(filled, "<name>={x} http://<address.peer>:<listen.a.port>");
        assert_eq!(template.to_string().parse::<Template>().unwrap(), template);
    }

    #[test]
    fn invalid_placeholders_are_rejected() {
        let error = "{nmae}".parse::<Template>().unwrap_err().to_string();
        assert!(error.contains("did you mean `name`"), "{error}");
        for text in [
            "{",
            "}",
            "{name",
            "a}b",
            "{listen.}",
            "{listen..host}",
            "{listen.a.b}",
            "{port.x}",
            "{}",
        ] {
            assert!(text.parse::<Template>().is_err(), "{text}");
        }
    }

    #[test]
    fn missing_value_is_an_error() {
        let template: Template = "{data}".parse().unwrap();
        let error = template.expand(|_| None).unwrap_err();
        assert_eq!(error.to_string(), "`{data}` has no value here");
    }
}
