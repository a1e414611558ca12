//! Reads a TOML file that people write, and collects every mistake in it with its line.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// A mistake in a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mistake {
    pub(super) line: usize,
    pub(super) text: String,
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.text)
    }
}

/// A value and its line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lined<T> {
    pub(super) line: usize,
    pub(super) value: T,
}

/// Collects the mistakes of one file.
pub(super) struct TomlReader<'a> {
    text: &'a str,
    mistakes: BTreeSet<Mistake>,
}

type Entry<'a> = &'a Spanned<DeValue<'a>>;

impl<'a> TomlReader<'a> {
    /// Reads the syntax. `text` is without a byte order mark.
    pub(super) fn new(text: &'a str) -> (Self, Spanned<DeTable<'a>>) {
        let (table, errors) = DeTable::parse_recoverable(text);
        let mut reader = Self {
            text,
            mistakes: BTreeSet::new(),
        };
        for error in errors {
            let line = reader.line(error.span().unwrap_or(0..0));
            reader.mistake(line, error.message().to_owned());
        }
        (reader, table)
    }

    pub(super) fn line(&self, span: Range<usize>) -> usize {
        let before = self.text.as_bytes().iter().take(span.start);
        1 + before.filter(|byte| **byte == b'\n').count()
    }

    pub(super) fn mistake(&mut self, line: usize, text: impl Into<String>) {
        let text = text.into();
        self.mistakes.insert(Mistake { line, text });
    }

    /// All mistakes, in the order of their lines.
    pub(super) fn into_mistakes(self) -> Vec<Mistake> {
        self.mistakes.into_iter().collect()
    }

    /// Reports keys that are none of these.
    pub(super) fn only(&mut self, table: &DeTable<'_>, known: &[&str]) {
        for key in table.keys() {
            if !known.contains(&&**key.get_ref()) {
                let (line, all) = (self.line(key.span()), known.join(", "));
                self.mistake(
                    line,
                    format!("unknown key {}; there are {all}", key.get_ref()),
                );
            }
        }
    }

    fn wrong_type(&mut self, key: &str, value: Entry<'_>, expected: &str) {
        let line = self.line(value.span());
        self.mistake(line, format!("{key} must be {expected}"));
    }

    pub(super) fn string(&mut self, table: &DeTable<'_>, key: &str) -> Option<Lined<String>> {
        let value = table.get(key)?;
        match value.get_ref() {
            DeValue::String(text) => Some(Lined {
                line: self.line(value.span()),
                value: text.to_string(),
            }),
            _ => {
                self.wrong_type(key, value, "a text in quotation marks");
                None
            }
        }
    }

    /// A text, a whole number or a flag, as a command line would have it.
    pub(super) fn scalar(&mut self, table: &DeTable<'_>, key: &str) -> Option<Lined<String>> {
        let entry = table.get(key)?;
        let value = match entry.get_ref() {
            DeValue::String(text) => text.to_string(),
            DeValue::Boolean(flag) => flag.to_string(),
            DeValue::Integer(number) => u64::from_str_radix(number.as_str(), number.radix())
                .map_or_else(|_| number.to_string(), |number| number.to_string()),
            _ => {
                self.wrong_type(key, entry, "a text, a whole number, true or false");
                return None;
            }
        };
        let line = self.line(entry.span());
        Some(Lined { line, value })
    }

    /// A list of texts. Empty if the key is missing.
    pub(super) fn strings(&mut self, table: &DeTable<'_>, key: &str) -> Vec<Lined<String>> {
        let Some(value) = table.get(key) else {
            return Vec::new();
        };
        let DeValue::Array(values) = value.get_ref() else {
            self.wrong_type(key, value, "a list, such as [\"a\", \"b\"]");
            return Vec::new();
        };
        let mut all = Vec::new();
        for value in values.iter() {
            match value.get_ref() {
                DeValue::String(text) => all.push(Lined {
                    line: self.line(value.span()),
                    value: text.to_string(),
                }),
                _ => self.wrong_type(key, value, "a list of texts in quotation marks"),
            }
        }
        all
    }

    /// A flag. False if the key is missing.
    pub(super) fn flag(&mut self, table: &DeTable<'_>, key: &str) -> bool {
        match table.get(key).map(|value| (value, value.get_ref())) {
            None => false,
            Some((_, DeValue::Boolean(value))) => *value,
            Some((value, _)) => {
                self.wrong_type(key, value, "true or false");
                false
            }
        }
    }

    /// A table inside of another one.
    pub(super) fn table<'t>(
        &mut self,
        table: &'t DeTable<'a>,
        key: &str,
    ) -> Option<&'t DeTable<'a>> {
        let value = table.get(key)?;
        match value.get_ref() {
            DeValue::Table(table) => Some(table),
            _ => {
                let line = self.line(value.span());
                self.mistake(line, format!("{key} must be a table, such as [{key}]"));
                None
            }
        }
    }
}
