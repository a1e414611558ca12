//! Lists with a line for each file.
//!
//! ```text
//! 9f86…  name        9f86… *name        \9f86…  a\nb       sha256sum: text, binary, with escapes
//! SHA256 (name) = 9f86…                 SHA2-256(name)= 9f86…       BSD, OpenSSL
//! SHA256    9F86…    C:\data\name                                   Get-FileHash
//! ```

use super::{excerpt, parse_sum};
use crate::listed_sum::{Algorithm, ListedSum};
use anyhow::{Context, Result, anyhow, bail, ensure};
use host::text::TextError;
use std::io::BufRead;

/// A key has at most 1024 bytes. The rest is for the folders above the data set.
pub(super) const MAX_LINE_BYTES: usize = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    Plain,
    /// Line breaks and `%` in names are percent-encoded.
    Bag,
    /// Before version 1.0, `%` stands for itself.
    DraftBag,
}

pub(super) fn read(
    text: impl BufRead,
    dialect: Dialect,
    each: &mut dyn FnMut(ListedSum) -> Result<()>,
) -> Result<()> {
    for (number, line) in (1..).zip(lines(text)) {
        let line = line?;
        if !is_remark(&line) {
            each(parse(&line, number, dialect).with_context(|| format!("line {number}"))?)?;
        }
    }
    Ok(())
}

/// Whether the first line that says anything has one of these forms. With tabs, it is a row of a table.
pub(super) fn begins_with_sum(text: impl BufRead) -> bool {
    let first = lines(text)
        .map_while(Result::ok)
        .find(|line| !is_remark(line));
    first.is_some_and(|line| {
        !line.trim_end().contains('\t') && parse(&line, 1, Dialect::Plain).is_ok()
    })
}

/// The checksum of a text that has nothing else, not even a name. `sha256sum` calls its standard input `-`.
pub(super) fn only_sum(text: impl BufRead) -> Option<(Algorithm, Vec<u8>)> {
    let mut lines = lines(text).filter(|it| !it.as_ref().is_ok_and(|line| is_remark(line)));
    let (Some(Ok(line)), None) = (lines.next(), lines.next()) else {
        return None;
    };
    let sum = line.trim_matches(|c: char| c.is_whitespace() || matches!(c, '*' | '-'));
    parse_sum(sum, None).ok()
}

/// Also the heading of PowerShell's table.
pub(super) fn is_remark(line: &str) -> bool {
    let is_heading =
        line.split_whitespace().eq(["Algorithm", "Hash", "Path"]) && !line.contains('\t');
    line.starts_with('#') || line.chars().all(|c| c == '-' || c.is_whitespace()) || is_heading
}

fn parse(line: &str, number: u64, dialect: Dialect) -> Result<ListedSum> {
    ensure!(
        !line.starts_with("-----BEGIN PGP"),
        "the list is signed; verify it, and extract its text with gpg --decrypt"
    );
    let line = line.trim_start().trim_start_matches('\u{feff}');
    let (is_escaped, line) = line
        .strip_prefix('\\')
        .map_or((false, line), |rest| (true, rest));
    let (sum, algorithm, name) = split(line, dialect).with_context(|| {
        format!(
            "this is no checksum with a name, and the file is no table with columns for both: {:?}",
            excerpt(line)
        )
    })?;
    let sum = parse_sum(sum, algorithm)?;
    let line_breaks = |name: &str| {
        let name = name.replace("%0A", "\n").replace("%0a", "\n");
        name.replace("%0D", "\r").replace("%0d", "\r")
    };
    let name = match dialect {
        Dialect::Plain if is_escaped => unescape(name)?,
        Dialect::Plain => name.to_owned(),
        Dialect::Bag => line_breaks(name).replace("%25", "%"),
        Dialect::DraftBag => line_breaks(name),
    };
    ensure!(!name.is_empty(), "the name is missing");
    Ok(ListedSum::new(name, Some(sum), number))
}

/// The checksum, the algorithm if it is named, and the name.
fn split(line: &str, dialect: Dialect) -> Option<(&str, Option<&str>, &str)> {
    let is_hex = |word: &str| word.len() >= 32 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let (first, rest) = line.split_once([' ', '\t'])?;
    if is_hex(first) {
        let name = match dialect {
            Dialect::Plain => rest,
            _ => rest.trim_start(),
        };
        return Some((first, None, name.strip_prefix([' ', '*']).unwrap_or(name)));
    }
    if let Some((sum, name)) = rest.trim_start().split_once(' ')
        && is_hex(sum)
    {
        return Some((sum, Some(first), name.trim()));
    }
    let (algorithm, rest) = line.split_once('(')?;
    let (name, sum) = rest.rsplit_once('=')?;
    Some((
        sum.trim(),
        Some(algorithm),
        name.trim_end().strip_suffix(')')?,
    ))
}

fn unescape(name: &str) -> Result<String> {
    let (mut plain, mut characters) = (String::new(), name.chars());
    while let Some(character) = characters.next() {
        plain.push(match (character == '\\').then(|| characters.next()) {
            None => character,
            Some(Some('\\')) => '\\',
            Some(Some('n')) => '\n',
            Some(Some('r')) => '\r',
            Some(_) => bail!("the name has an unknown escape"),
        });
    }
    Ok(plain)
}

pub(super) fn lines(text: impl BufRead) -> impl Iterator<Item = Result<String>> {
    (1..).zip(byte_lines(text)).map(|(line, bytes)| {
        Ok(String::from_utf8(bytes?).map_err(|_| TextError::NotUtf8 { line })?)
    })
}

/// Lines that end with LF, CRLF, CR, or the NUL of `sha256sum --zero`.
pub(super) fn byte_lines(text: impl BufRead) -> impl Iterator<Item = Result<Vec<u8>>> {
    let (mut bytes, mut number) = (text.bytes().peekable(), 0_u64);
    std::iter::from_fn(move || {
        bytes.peek()?;
        number += 1;
        let mut line = Vec::new();
        while let Some(byte) = bytes.next() {
            match byte {
                Err(error) => return Some(Err(error.into())),
                Ok(b'\r') => {
                    bytes.next_if(|next| matches!(next, Ok(b'\n')));
                    break;
                }
                Ok(0) if line.len() < 2 => {
                    return Some(Err(anyhow!(
                        "line {number}: this is no text, or UTF-16 without a byte order mark; save it as UTF-8"
                    )));
                }
                Ok(b'\n' | 0) => break,
                Ok(_) if line.len() == MAX_LINE_BYTES => {
                    return Some(Err(anyhow!(
                        "line {number} is longer than {} KiB",
                        MAX_LINE_BYTES >> 10
                    )));
                }
                Ok(byte) => line.push(byte),
            }
        }
        Some(Ok(line))
    })
}
