//! Rust source as a tree of tokens, without comments, literal text and test code.

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Token<'a> {
    /// A word, `::`, or one other character.
    Text(&'a str),
    /// An opening bracket, and all tokens up to its closing bracket.
    Group(char, Vec<Token<'a>>),
}

use Token::{Group, Text};

pub(crate) fn parse(mut source: &str) -> Vec<Token<'_>> {
    until_closing_bracket(&mut source)
}

fn until_closing_bracket<'a>(rest: &mut &'a str) -> Vec<Token<'a>> {
    let mut tokens = Vec::new();
    while let Some(first) = rest.chars().next() {
        if let Some(after) = after_comment(rest).or_else(|| after_literal(rest)) {
            *rest = after;
            continue;
        }
        let length = match rest.find(|it: char| !it.is_alphanumeric() && it != '_') {
            Some(0) if rest.starts_with("::") => 2,
            Some(0) => first.len_utf8(),
            end_of_word => end_of_word.unwrap_or(rest.len()),
        };
        let (text, after) = rest.split_at(length);
        *rest = after;
        match first {
            '(' | '[' | '{' => tokens.push(Group(first, until_closing_bracket(rest))),
            ')' | ']' | '}' => break,
            // In a macro, `$crate` is the crate and `mod $name` is a module.
            '$' => {}
            _ if first.is_whitespace() => {}
            _ => tokens.push(Text(text)),
        }
    }
    remove_test_code(&mut tokens);
    tokens
}

fn after_comment(source: &str) -> Option<&str> {
    if source.starts_with("//") {
        return Some(source.split_once('\n').map_or("", |(_, after)| after));
    }
    Some(source.strip_prefix("/*")?.split_once("*/")?.1)
}

/// What follows the string or character with which `source` begins.
fn after_literal(source: &str) -> Option<&str> {
    let source = source.strip_prefix(['b', 'c']).unwrap_or(source);
    if let Some(raw) = source.strip_prefix('r') {
        let (hashes, quoted) = raw.split_at(raw.find(|it| it != '#')?);
        let text = quoted.strip_prefix('"')?;
        return Some(text.split_once(&format!("\"{hashes}"))?.1);
    }
    let mut characters = source.chars();
    let quote = characters.next().filter(|it| matches!(it, '"' | '\''))?;
    let is_lifetime =
        quote == '\'' && !source.starts_with("'\\") && source.chars().nth(2) != Some('\'');
    if is_lifetime {
        return None;
    }
    loop {
        match characters.next()? {
            '\\' => _ = characters.next(),
            end if end == quote => return Some(characters.as_str()),
            _ => {}
        }
    }
}

/// Removes each item, field and statement that follows `#[cfg(test)]`.
fn remove_test_code(tokens: &mut Vec<Token<'_>>) {
    let attribute = Group('[', vec![Text("cfg"), Group('(', vec![Text("test")])]);
    while let Some(start) = tokens.iter().position(|it| *it == attribute) {
        // A comma ends a field, but not the generic parameters of an item.
        let mut is_item = false;
        let last = tokens[start..].iter().position(|token| {
            is_item |= matches!(
                token,
                Text("fn" | "impl" | "struct" | "enum" | "type" | "let")
            );
            matches!(token, Text(";") | Group('{', _)) || *token == Text(",") && !is_item
        });
        tokens.drain(start..last.map_or(tokens.len(), |last| start + last + 1));
    }
}
