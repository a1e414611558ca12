//! Texts with wildcards and variables.
//!
//! `*` stands for any characters, `?` for one. In policies of version 2012-10-17, `${key}` stands for the value of a
//! condition key, `${key, 'default'}` has a value for requests without that key, and `${*}`, `${?}` and `${$}` are the
//! characters themselves. What a variable stands for never acts as a wildcard.
//!
//! Matching never takes more steps than the length of the text times that of the pattern.

use crate::error::PolicyError;
use crate::lookup::{Key, Keys, Lookup};
use crate::text::{Pairs, Text};

/// A text with wildcards and variables.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Pattern {
    parts: Vec<Part>,
    /// What the parts of [`Part::Text`] contain.
    pairs: Pairs,
}

#[derive(Debug, PartialEq, Eq)]
enum Part {
    Text(Box<str>),
    /// `?`
    One,
    /// `*`. Never twice in a row.
    Many,
    Variable {
        key: Key,
        default: Option<Box<str>>,
    },
}

/// Which characters have a meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Syntax {
    pub(crate) wildcards: bool,
    pub(crate) variables: bool,
}

impl Pattern {
    pub(crate) fn parse(text: &str, syntax: Syntax, keys: &mut Keys) -> Result<Self, PolicyError> {
        let mut pattern = Self {
            parts: Vec::new(),
            pairs: Pairs::default(),
        };
        let mut literal = String::new();
        let mut rest = text;
        while let Some(character) = rest.chars().next() {
            let after = &rest[character.len_utf8()..];
            if syntax.variables && rest.starts_with("${") {
                let end = rest.find('}');
                let end = end.ok_or_else(|| PolicyError::new("a variable has no closing brace"))?;
                match &rest[2..end] {
                    escaped @ ("*" | "?" | "$") => literal.push_str(escaped),
                    variable => {
                        let variable = parse_variable(variable, keys)?;
                        pattern.push_text(&mut literal);
                        pattern.parts.push(variable);
                    }
                }
                rest = &rest[end + 1..];
                continue;
            }
            match character {
                '*' if syntax.wildcards => {
                    pattern.push_text(&mut literal);
                    if !matches!(pattern.parts.last(), Some(Part::Many)) {
                        pattern.parts.push(Part::Many);
                    }
                }
                '?' if syntax.wildcards => {
                    pattern.push_text(&mut literal);
                    pattern.parts.push(Part::One);
                }
                character => literal.push(character),
            }
            rest = after;
        }
        pattern.push_text(&mut literal);
        Ok(pattern)
    }

    fn push_text(&mut self, literal: &mut String) {
        if !literal.is_empty() {
            self.pairs = self.pairs.with(literal);
            self.parts.push(Part::Text(std::mem::take(literal).into()));
        }
    }

    /// Whether it matches the whole text. With a variable that has no value, it matches nothing.
    pub(crate) fn matches(&self, whole: &Text<'_>, lookup: &Lookup<'_>) -> bool {
        let text = whole.as_str();
        // The usual cases first.
        match self.parts.as_slice() {
            [] => return text.is_empty(),
            [Part::Many] => return true,
            [Part::Text(only)] => return **only == *text,
            [Part::Text(start), Part::Many] => return text.starts_with(&**start),
            _ => {}
        }
        if !whole.may_have(self.pairs) {
            return false;
        }
        let Some(last) = self
            .parts
            .iter()
            .rposition(|part| matches!(part, Part::Many))
        else {
            return match_start(&self.parts, text, lookup) == Some("");
        };
        let (before, tail) = (&self.parts[..last], &self.parts[last + 1..]);
        let mut pieces = before.split(|part| matches!(part, Part::Many));
        let first = pieces.next().unwrap_or_default();
        // Both ends first, because they can be in one place only.
        let rest = match_start(first, text, lookup);
        let Some(mut rest) = rest.and_then(|rest| match_end(tail, rest, lookup)) else {
            return false;
        };
        // The first place where a piece fits leaves the most text for the others.
        for piece in pieces {
            match find(piece, rest, lookup) {
                Some(after) => rest = after,
                None => return false,
            }
        }
        true
    }

    /// The only text that it matches, if it has neither wildcards nor variables.
    pub(crate) fn fixed(&self) -> Option<&str> {
        match self.parts.as_slice() {
            [] => Some(""),
            [Part::Text(only)] => Some(only),
            _ => None,
        }
    }

    pub(crate) fn is_fixed(&self) -> bool {
        self.fixed().is_some()
    }

    /// In lower case, if it is [`Self::fixed`].
    pub(crate) fn lower_if_fixed(mut self) -> Self {
        if let [Part::Text(only)] = self.parts.as_mut_slice() {
            *only = only.to_lowercase().into();
        }
        self
    }

    /// The text of a pattern without wildcards. `None`: a variable has no value.
    pub(crate) fn text(&self, lookup: &Lookup<'_>) -> Option<String> {
        self.parts.iter().map(|part| part.text(lookup)).collect()
    }

    /// Whether it may match a bucket or one of its objects, whatever the variables stand for.
    pub(crate) fn may_match_in(&self, bucket: &str) -> bool {
        let open = |part: &Part| matches!(part, Part::Many | Part::Variable { .. });
        let ends = |&(part, _): &(usize, usize)| self.parts[part..].iter().all(open);
        self.places_after(bucket).iter().any(ends) || self.may_begin_with(&format!("{bucket}/"))
    }

    /// Whether it may match a text that begins so, whatever the variables stand for.
    pub(crate) fn may_begin_with(&self, start: &str) -> bool {
        !self.places_after(start).is_empty()
    }

    /// Its text, with `*` in place of each wildcard and variable.
    pub(crate) fn outline(&self) -> String {
        let parts = self.parts.iter().map(|part| match part {
            Part::Text(text) => &**text,
            Part::One | Part::Many | Part::Variable { .. } => "*",
        });
        parts.collect()
    }

    /// The keys of its variables that have no default.
    pub(crate) fn required_keys(&self) -> impl Iterator<Item = Key> {
        self.parts.iter().filter_map(|part| match part {
            Part::Variable { key, default: None } => Some(*key),
            _ => None,
        })
    }

    /// The places in the pattern that a text can lead to: a part, and the offset in its text.
    fn places_after(&self, text: &str) -> Vec<(usize, usize)> {
        let mut places = vec![(0, 0)];
        for character in text.chars() {
            let mut next = Vec::new();
            let mut at = 0;
            while let Some(&(part, offset)) = places.get(at) {
                at += 1;
                match self.parts.get(part) {
                    Some(Part::Text(text)) if text[offset..].starts_with(character) => {
                        let after = offset + character.len_utf8();
                        let ends = after == text.len();
                        add(&mut next, if ends { (part + 1, 0) } else { (part, after) });
                    }
                    Some(Part::Text(_)) | None => {}
                    Some(Part::One) => add(&mut next, (part + 1, 0)),
                    Some(Part::Many | Part::Variable { .. }) => {
                        add(&mut next, (part, 0));
                        add(&mut places, (part + 1, 0));
                    }
                }
            }
            places = next;
        }
        places
    }
}

fn add(places: &mut Vec<(usize, usize)>, place: (usize, usize)) {
    if !places.contains(&place) {
        places.push(place);
    }
}

/// Reads what is between the braces: `key` or `key, 'default'`.
fn parse_variable(text: &str, keys: &mut Keys) -> Result<Part, PolicyError> {
    let (key, default) = match text.split_once(',') {
        None => (text, None),
        Some((key, default)) => {
            let quoted = default.trim().strip_prefix('\'');
            let default = quoted.and_then(|quoted| quoted.strip_suffix('\''));
            let problem = "the default of a variable must be in single quotes";
            let default = default.ok_or_else(|| PolicyError::new(problem))?;
            (key, Some(default.into()))
        }
    };
    let key = keys.parse(key.trim())?;
    Ok(Part::Variable { key, default })
}

/// What follows in a text that begins with these parts, among which is no asterisk.
fn match_start<'t>(parts: &[Part], text: &'t str, lookup: &Lookup<'_>) -> Option<&'t str> {
    parts.iter().try_fold(text, |text, part| match part {
        Part::One => {
            let mut characters = text.chars();
            characters.next().map(|_| characters.as_str())
        }
        part => text.strip_prefix(part.text(lookup)?),
    })
}

/// What precedes these parts, among which is no asterisk, in a text that ends with them.
fn match_end<'t>(parts: &[Part], text: &'t str, lookup: &Lookup<'_>) -> Option<&'t str> {
    parts.iter().rev().try_fold(text, |text, part| match part {
        Part::One => {
            let mut characters = text.chars();
            characters.next_back().map(|_| characters.as_str())
        }
        part => text.strip_suffix(part.text(lookup)?),
    })
}

/// What follows the first place where these parts fit.
fn find<'t>(parts: &[Part], text: &'t str, lookup: &Lookup<'_>) -> Option<&'t str> {
    let fits = |at: usize| match_start(parts, &text[at..], lookup);
    let first = match parts.first() {
        None | Some(Part::One) => None,
        Some(part) => part.text(lookup)?.bytes().next(),
    };
    match first {
        // One byte rules out most places. `str::find` would first study each text that it looks for, which takes
        // longer than to search a name.
        Some(first) => memchr::memchr_iter(first, text.as_bytes()).find_map(fits),
        None => {
            let mut places = text.char_indices().map(|(at, _)| at).chain([text.len()]);
            places.find_map(fits)
        }
    }
}

impl Part {
    /// What it stands for, if it is no wildcard and has a value.
    fn text<'p>(&'p self, lookup: &'p Lookup<'_>) -> Option<&'p str> {
        match self {
            Self::Text(text) => Some(text),
            Self::Variable { key, default } => lookup.single(*key).or(default.as_deref()),
            Self::One | Self::Many => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::Context;
    use std::time::Instant;

    struct Named(&'static str);

    impl Context for Named {
        fn values(&self, key: &str) -> Vec<String> {
            let named = key == "aws:username";
            named.then(|| self.0.to_owned()).into_iter().collect()
        }
    }

    const ALL: Syntax = Syntax {
        wildcards: true,
        variables: true,
    };

    fn matches(pattern: &str, text: &str) -> bool {
        let mut keys = Keys::default();
        let pattern = Pattern::parse(pattern, ALL, &mut keys).expect("a pattern");
        pattern.matches(&Text::new(text), &Lookup::new(&keys, &Named("a*b")))
    }

    /// Wildcards match as AWS documents them, and variables stand for their values.
    #[test]
    fn patterns_match() {
        for (pattern, text, expected) in [
            ("", "", true),
            ("", "a", false),
            ("*", "", true),
            ("a*", "abc", true),
            ("*c", "abc", true),
            ("a*c", "abc", true),
            ("a*c", "ac", true),
            ("ab*bc", "abc", false),
            ("*b*", "abc", true),
            ("*ab*ab", "ab", false),
            ("*a?c*e", "xabcde", true),
            ("*a?c*e", "xacde", false),
            ("**?", "", false),
            ("?", "é", true),
            ("??", "é", false),
            ("*?é", "xé", true),
            ("${*}${?}${$}", "*?$", true),
            ("${*}", "a", false),
            ("home/${aws:username}/*", "home/a*b/x", true),
            ("home/${aws:username}/*", "home/axb/x", false),
            ("*${AWS:UserName}", "xa*b", true),
            ("*${aws:userid, ''}${aws:userid, ''}*", "", true),
            ("${aws:userid}", "", false),
            ("*${aws:userid}*", "x", false),
            ("${aws:userid, 'none'}-?", "none-1", true),
            ("${aws:username,'none'}", "none", false),
        ] {
            assert_eq!(matches(pattern, text), expected, "{pattern} {text}");
        }
    }

    /// Even a pattern that was made to be slow is matched quickly.
    #[test]
    fn matching_is_never_exponential() {
        let text = "a".repeat(1024);
        for pattern in [
            "a*".repeat(5000) + "b",
            "a*".repeat(5000) + "b*",
            "*".to_owned() + &"a?".repeat(250) + "b*",
            "*".to_owned() + &"a".repeat(500) + "${aws:username}*",
        ] {
            let begun = Instant::now();
            assert!(!matches(&pattern, &text));
            assert!(begun.elapsed().as_secs() < 1);
        }
    }

    #[test]
    fn patterns_reach_buckets() {
        for (pattern, expected) in [
            ("*", true),
            ("arn:aws:s3:::*", true),
            ("arn:aws:s3:::bucket", true),
            ("arn:aws:s3:::bucket/*", true),
            ("arn:aws:s3:::bucket/${aws:username}/x", true),
            ("arn:aws:s3:::buck?t*", true),
            ("arn:aws:s3:::*/*", true),
            ("arn:aws:s3:::*/key", true),
            ("arn:aws:s3:::${aws:username}", true),
            ("arn:aws:s3:::bucket2", false),
            ("arn:aws:s3:::bucke", false),
            ("arn:aws:s3:::bucke?t", false),
            ("arn:aws:s3:::other/*", false),
            ("bucket", false),
        ] {
            let pattern_read =
                Pattern::parse(pattern, ALL, &mut Keys::default()).expect("a pattern");
            let reaches = pattern_read.may_match_in("arn:aws:s3:::bucket");
            assert_eq!(reaches, expected, "{pattern}");
        }
    }
}
