//! JSON as people write policies: with a byte order mark, and a single value where a list is possible.
//!
//! An object that names an element twice is refused. Common parsers keep the last one, so a condition could disappear
//! without notice.

use crate::error::PolicyError;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use std::fmt;

/// A value in a document.
#[derive(Debug)]
pub(crate) enum Node {
    Null,
    /// A string, number or truth value as text.
    Text(String),
    List(Vec<Node>),
    Object(Vec<(String, Node)>),
}

impl Node {
    pub(crate) fn parse(text: &str) -> Result<Self, PolicyError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        // The position alone: the rest of the message may repeat text.
        serde_json::from_str(text).map_err(|error| {
            let (line, column) = (error.line(), error.column());
            let problem = match error.classify() {
                serde_json::error::Category::Data => "an element is named twice",
                _ => "this is not JSON",
            };
            PolicyError::new(problem).within(format!("line {line}, column {column}"))
        })
    }

    pub(crate) fn object(self) -> Result<Vec<(String, Self)>, PolicyError> {
        match self {
            Self::Object(elements) => Ok(elements),
            _ => Err(PolicyError::new("this must be an object in braces")),
        }
    }

    pub(crate) fn text(self) -> Result<String, PolicyError> {
        match self {
            Self::Text(text) => Ok(text),
            _ => Err(PolicyError::new("this must be a single text")),
        }
    }

    /// The elements of a list, or a single value.
    pub(crate) fn list(self) -> Result<Vec<Self>, PolicyError> {
        match self {
            Self::List(list) if list.is_empty() => Err(PolicyError::new("the list is empty")),
            Self::List(list) => Ok(list),
            single => Ok(vec![single]),
        }
    }

    /// A text, or a list of them.
    pub(crate) fn texts(self) -> Result<Vec<String>, PolicyError> {
        self.list()?.into_iter().map(Self::text).collect()
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Node, E> {
        Ok(Node::Text(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Node, E> {
        Ok(Node::Text(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Node, E> {
        Ok(Node::Text(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Node, E> {
        Ok(Node::Text(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Node, E> {
        Ok(Node::Text(value.to_owned()))
    }

    fn visit_string<E>(self, value: String) -> Result<Node, E> {
        Ok(Node::Text(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Node, A::Error> {
        let mut nodes = Vec::new();
        while let Some(node) = list.next_element()? {
            nodes.push(node);
        }
        Ok(Node::List(nodes))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut elements: Vec<(String, Node)> = Vec::new();
        while let Some((name, node)) = map.next_entry::<String, Node>()? {
            if elements.iter().any(|(known, _)| *known == name) {
                return Err(A::Error::custom("twice"));
            }
            elements.push((name, node));
        }
        Ok(Node::Object(elements))
    }
}
