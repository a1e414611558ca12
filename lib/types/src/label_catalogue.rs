//! The names of a cluster's labels: what `SECRET//CRYPTO REL DEU FRA` means, and how a label is shown.
//!
//! ```text
//! LEVEL [//COMPARTMENT[/COMPARTMENT…]] [REL NATION [NATION…]]
//! ```
//!
//! Names decide nothing: access goes by the numbers of a [`Label`]. But people decide by names, so a text never means
//! two labels. [`LabelCatalogue::new`] refuses names that would allow it, and numbers are always readable, too: `level
//! 2 compartments 3,5 released to 7`, or the number of an entry that has no name.

use crate::label::{Label, ParseLabelError};
use crate::wording::{is_mark, printable};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Most entries of a catalogue.
pub const MAX_ENTRIES: usize = 1000;
/// Longest name of an entry, in characters.
pub const MAX_NAME: usize = 64;
/// Longest abbreviation of an entry, in characters.
pub const MAX_ABBREVIATION: usize = 16;
/// Longest names and abbreviations of a catalogue, in bytes. A command of the log has room for them.
pub const MAX_NAME_BYTES: usize = 48 << 10;

/// What begins the list of nations.
const RELEASED: &str = "rel";
/// May follow [`RELEASED`], as in `REL TO DEU`.
const TO: &str = "to";

/// The component of a label that an entry names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LabelKind {
    /// How sensitive the data is.
    Level,
    /// What a reader must be cleared for.
    Compartment,
    /// To whom the data may be released.
    Nation,
}

impl fmt::Display for LabelKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Level => "level",
            Self::Compartment => "compartment",
            Self::Nation => "nation",
        })
    }
}

/// The name of one number of a label.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelEntry {
    /// What is named.
    pub kind: LabelKind,
    /// Its number in labels. Levels go up to 65535.
    pub number: u32,
    pub name: String,
    /// A shorter name. Compartments and nations are shown by it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub abbreviation: Option<String>,
    /// The colour of a level, for programs that show it: `#rrggbb`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub colour: Option<String>,
}

impl LabelEntry {
    /// The name and the abbreviation, as [`fold`] writes them: the words by which a text can mean this entry.
    pub fn words(&self) -> Vec<String> {
        let mut words = vec![fold(&self.name)];
        words.extend(self.abbreviation.as_deref().map(fold));
        words.dedup();
        words
    }

    /// How labels show it.
    fn shown(&self) -> &str {
        match (self.kind, &self.abbreviation) {
            (LabelKind::Compartment | LabelKind::Nation, Some(short)) => short,
            _ => &self.name,
        }
    }

    /// Whether somebody with this label may know the entry: some label with this number is covered by it.
    pub fn is_covered_by(&self, label: &Label) -> bool {
        match self.kind {
            LabelKind::Level => self.number <= u32::from(label.level),
            LabelKind::Compartment => label.compartments.contains(&self.number),
            // What is released to a reader's nation may be released to any others, too.
            LabelKind::Nation => !label.releasability.is_empty(),
        }
    }
}

/// An entry that a catalogue cannot have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct BadEntry {
    /// Its position in the list.
    pub position: usize,
    /// The reason, for whoever wrote it.
    pub reason: String,
}

/// A text that is not a label.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseNamesError {
    /// There are no names, and it does not have the form of numbers.
    #[error(transparent)]
    Numbers(#[from] ParseLabelError),
    /// It has neither the form of names nor that of numbers.
    #[error("a label is written like `{example}`; what it lacks is left out")]
    Names {
        /// A label in the names of the catalogue.
        example: String,
    },
    /// The catalogue has no such name.
    #[error("no {kind} is called {name}; `strongroom label ls` lists the names")]
    Unknown {
        /// What it should name.
        kind: LabelKind,
        /// The name, in capitals and with special characters escaped.
        name: String,
    },
}

/// The names of all labels. Empty until an operator loads some.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabelCatalogue {
    entries: BTreeMap<(LabelKind, u32), LabelEntry>,
    words: BTreeMap<(LabelKind, String), u32>,
}

impl LabelCatalogue {
    /// A catalogue of these entries.
    ///
    /// # Errors
    /// When an entry is malformed, or a text could mean two labels.
    pub fn new(entries: Vec<LabelEntry>) -> Result<Self, BadEntry> {
        let mut catalogue = Self::default();
        let mut bytes = 0;
        for (position, entry) in entries.into_iter().enumerate() {
            let refuse = |reason| BadEntry { position, reason };
            bytes += entry.name.len() + entry.abbreviation.as_ref().map_or(0, String::len);
            if position >= MAX_ENTRIES || bytes > MAX_NAME_BYTES {
                return Err(refuse(format!(
                    "a catalogue has at most {MAX_ENTRIES} entries, with {MAX_NAME_BYTES} bytes of names"
                )));
            }
            catalogue.check(&entry).map_err(refuse)?;
            catalogue.insert(entry);
        }
        Ok(catalogue)
    }

    /// The catalogue of entries that were checked when they were loaded.
    pub fn of_checked(entries: Vec<LabelEntry>) -> Self {
        let mut catalogue = Self::default();
        for entry in entries {
            catalogue.insert(entry);
        }
        catalogue
    }

    fn insert(&mut self, entry: LabelEntry) {
        for word in entry.words() {
            self.words.insert((entry.kind, word), entry.number);
        }
        self.entries.insert((entry.kind, entry.number), entry);
    }

    /// Checks an entry that is added to the others.
    fn check(&self, entry: &LabelEntry) -> Result<(), String> {
        let LabelEntry { kind, number, .. } = entry;
        if *kind == LabelKind::Level && u16::try_from(*number).is_err() {
            return Err(format!("a level's number is at most {}", u16::MAX));
        }
        if let Some(other) = self.entries.get(&(*kind, *number)) {
            return Err(format!("{kind} {number} is already {:?}", other.name));
        }
        check_name(entry, &entry.name, MAX_NAME)?;
        if let Some(short) = &entry.abbreviation {
            check_name(entry, short, MAX_ABBREVIATION)?;
        }
        if *kind == LabelKind::Nation && entry.shown().contains(' ') {
            return Err(match entry.abbreviation {
                Some(_) => "the abbreviation of a nation is one word".to_owned(),
                None => "a nation with a name of several words needs an abbreviation".to_owned(),
            });
        }
        for word in entry.words() {
            if let Some(other) = self.words.get(&(*kind, word.clone())) {
                return Err(format!(
                    "\"{}\" is already a name of {kind} {other}",
                    printable(&word)
                ));
            }
        }
        match &entry.colour {
            Some(_) if *kind != LabelKind::Level => Err("only levels have a colour".to_owned()),
            Some(colour) if !is_colour(colour) => {
                Err("a colour is written like #c8102e".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// Whether there are no names, so that labels are shown by numbers.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The entries: levels, compartments, nations, each by number.
    pub fn entries(&self) -> impl Iterator<Item = &LabelEntry> {
        self.entries.values()
    }

    /// The entry for a number, if it has a name.
    pub fn entry(&self, kind: LabelKind, number: u32) -> Option<&LabelEntry> {
        self.entries.get(&(kind, number))
    }

    /// A label by its names. Numbers without a name stay numbers, and so does a label of which nothing has a name.
    pub fn text(&self, label: &Label) -> String {
        self.names(label).unwrap_or_else(|| label.to_string())
    }

    /// As [`Self::text`], if anything of the label has a name.
    pub fn names(&self, label: &Label) -> Option<String> {
        let mut is_named = false;
        let mut shown = |kind, number: u32| match self.entry(kind, number) {
            Some(entry) => {
                is_named = true;
                entry.shown().to_owned()
            }
            None if kind == LabelKind::Level => format!("level {number}"),
            None => number.to_string(),
        };
        let mut text = shown(LabelKind::Level, u32::from(label.level));
        for (kind, ids, first, next) in [
            (LabelKind::Compartment, &label.compartments, "//", "/"),
            (LabelKind::Nation, &label.releasability, " REL ", " "),
        ] {
            for (position, id) in ids.iter().enumerate() {
                text += if position == 0 { first } else { next };
                text += &shown(kind, *id);
            }
        }
        is_named.then_some(text)
    }

    /// Reads a label that is written in names or in numbers. Case does not matter in names.
    ///
    /// # Errors
    /// When the text is not a label.
    pub fn parse(&self, text: &str) -> Result<Label, ParseNamesError> {
        if let Ok(label) = text.parse() {
            return Ok(label);
        }
        if self.is_empty() {
            return Err(self.malformed());
        }
        // `SECRET//CRYPTO//REL TO DEU, FRA` is another usual form.
        let folded = fold(text).replace("//rel ", " rel ");
        let (marked, nations) = match folded.split_once(" rel ") {
            Some((marked, nations)) => (marked, Some(nations)),
            None => (&*folded, None),
        };
        let (level, compartments) = match marked.split_once("//") {
            Some((level, compartments)) => (level, Some(compartments)),
            None => (marked, None),
        };
        let nations = nations.map(|list| list.strip_prefix("to ").unwrap_or(list));
        // With commas, a name may have several words.
        let comma = |list: &str| if list.contains(',') { ',' } else { ' ' };
        Ok(Label {
            level: self.level(level)?,
            compartments: self.numbers(LabelKind::Compartment, compartments, |_| '/')?,
            releasability: self.numbers(LabelKind::Nation, nations, comma)?,
        })
    }

    fn level(&self, word: &str) -> Result<u16, ParseNamesError> {
        let number = match word.strip_prefix("level ") {
            Some(number) if is_number(number) => number.parse().ok(),
            _ => {
                let named = self.words.get(&(LabelKind::Level, word.to_owned()));
                named.and_then(|number| u16::try_from(*number).ok())
            }
        };
        number.ok_or_else(|| self.unknown(LabelKind::Level, word))
    }

    fn numbers(
        &self,
        kind: LabelKind,
        list: Option<&str>,
        separator: impl Fn(&str) -> char,
    ) -> Result<BTreeSet<u32>, ParseNamesError> {
        let Some(list) = list else {
            return Ok(BTreeSet::new());
        };
        let words = list.split(separator(list)).map(str::trim);
        let number = |word: &str| {
            let named = self.words.get(&(kind, word.to_owned())).copied();
            let number = named.or_else(|| word.parse().ok().filter(|_| is_number(word)));
            number.ok_or_else(|| self.unknown(kind, word))
        };
        words.map(number).collect()
    }

    fn unknown(&self, kind: LabelKind, word: &str) -> ParseNamesError {
        match word.is_empty() {
            true => self.malformed(),
            false => ParseNamesError::Unknown {
                kind,
                name: printable(&word.to_uppercase()),
            },
        }
    }

    /// The error for a text without the form of a label. It shows one that has the form.
    fn malformed(&self) -> ParseNamesError {
        if self.is_empty() {
            return ParseLabelError.into();
        }
        let numbers = |kind, count| {
            let entries = self.entries().filter(move |entry| entry.kind == kind);
            entries.map(|entry| entry.number).take(count)
        };
        let level = self
            .entries()
            .filter(|entry| entry.kind == LabelKind::Level);
        let example = Label {
            level: level
                .last()
                .map_or(0, |entry| u16::try_from(entry.number).unwrap_or(0)),
            compartments: numbers(LabelKind::Compartment, 1).collect(),
            releasability: numbers(LabelKind::Nation, 2).collect(),
        };
        ParseNamesError::Names {
            example: self.text(&example),
        }
    }
}

/// A name as it is compared: without case, with single spaces, and with the apostrophes and hyphens of a keyboard.
pub fn fold(name: &str) -> String {
    let words: Vec<&str> = name.split_whitespace().collect();
    let typed = words.join(" ").replace('\u{2019}', "'");
    let typed = typed.replace(['\u{2010}', '\u{2011}', '\u{2013}'], "-");
    let capitals = typed.to_uppercase();
    capitals.chars().flat_map(char::to_lowercase).collect()
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_colour(colour: &str) -> bool {
    let digits = colour.strip_prefix('#');
    digits.is_some_and(|digits| digits.len() == 6 && digits.bytes().all(|b| b.is_ascii_hexdigit()))
}

/// Checks a name or an abbreviation: it is printed as it is, in terminals and in commands to copy, and it is not part of
/// another label.
fn check_name(entry: &LabelEntry, name: &str, longest: usize) -> Result<(), String> {
    if name.chars().count() > longest {
        return Err(format!(
            "{:?} is longer than {longest} characters",
            abridged(name)
        ));
    }
    if let Some(bad) = name.chars().find(|char| !is_name_char(*char)) {
        return Err(format!(
            "{name:?} contains {bad:?}, which a name cannot have"
        ));
    }
    if !name.chars().any(char::is_alphabetic) {
        return Err(format!(
            "{name:?} has no letter, so it could be read as a number"
        ));
    }
    if name.split(' ').any(str::is_empty) {
        return Err(format!("{name:?} has a space too many"));
    }
    let folded = fold(name);
    let is_list = folded.split(' ').any(|word| word == RELEASED);
    if is_list || entry.kind == LabelKind::Nation && folded.split(' ').next() == Some(TO) {
        return Err(format!(
            "{name:?} could be read as the beginning of a list of nations, `REL` or `REL TO`"
        ));
    }
    let own = u16::try_from(entry.number).ok().map(|level| Label {
        level,
        ..Label::default()
    });
    let number = folded.strip_prefix("level ").filter(|rest| is_number(rest));
    let is_other_level = number.is_some_and(|number| number.parse() != Ok(entry.number));
    let is_other_label = folded.parse().is_ok_and(|label: Label| Some(label) != own);
    if entry.kind == LabelKind::Level && (is_other_level || is_other_label) {
        return Err(format!("{name:?} could be read as another label"));
    }
    Ok(())
}

fn abridged(name: &str) -> String {
    let mut start: String = name.chars().take(20).collect();
    start.push('…');
    start
}

/// Letters, digits and marks of every script, and punctuation that has no meaning in a label or a shell's quotes.
fn is_name_char(char: char) -> bool {
    if char.is_ascii() {
        return char.is_ascii_alphanumeric() || " -_.'()&+:".contains(char);
    }
    // Letters with these marks exist as one character, too. Two names would look the same.
    let is_split_letter = ('\u{300}'..='\u{36f}').contains(&char);
    let is_typographic = "\u{2019}\u{2010}\u{2011}\u{2013}".contains(char);
    char.is_alphanumeric() || is_typographic || !is_split_letter && is_mark(char)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_marks_of_their_script() {
        assert!("गुप्त ลับที่สุด".chars().all(is_name_char));
        assert!(!"\u{301}\u{200c}\u{202e}".chars().any(is_name_char));
    }
}
