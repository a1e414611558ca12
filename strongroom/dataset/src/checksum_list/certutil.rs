//! What `certutil -hashfile` of Windows prints, for one file after the other.
//!
//! ```text
//! SHA256 hash of D:\set\a.txt:          the heading, in the language of Windows
//! 9f86d081…                             older versions: 9f 86 d0 81 …
//! CertUtil: -hashfile command completed successfully.
//! ```
//!
//! The last line is often in a code page of DOS. Only headings have to be UTF-8, since they have the names.

use super::algorithm::parse_sum;
use super::excerpt;
use super::lines::{byte_lines, is_remark};
use crate::listed_sum::ListedSum;
use anyhow::{Context, Result, bail, ensure};
use std::io::BufRead;

/// What stands before the algorithm, between it and the name, and after the name.
const HEADINGS: [(&str, &str, &str); 11] = [
    ("", " hash of ", ":"),
    ("", "-Hash von ", ":"),
    ("", "-Hash der Datei ", ":"),
    ("", " hash de ", ":"),
    ("Hash ", " de ", ":"),
    ("Hachage ", " de ", ":"),
    ("Хэш ", " ", ":"),
    ("", " 的 ", " 哈希:"),
    ("", " 哈希(文件 ", "):"),
    ("", " ハッシュ (対象 ", "):"),
    ("", " ハッシュ (ファイル ", "):"),
];
const STATUS: &str = "CertUtil:";

/// A line that says something. Bytes that are not UTF-8 are replaced.
struct Line {
    number: u64,
    text: String,
    is_utf8: bool,
}

/// By its first lines, in whatever language.
pub(super) fn is_list(text: impl BufRead) -> bool {
    let first: Vec<Line> = lines(text).map_while(Result::ok).take(2).collect();
    match &first[..] {
        [status, ..] if status.text.starts_with(STATUS) => true,
        [heading, sum] => {
            heading.text.ends_with(':') && parse_sum(&sum.text.replace(' ', ""), None).is_ok()
        }
        _ => false,
    }
}

pub(super) fn read(
    text: impl BufRead,
    each: &mut dyn FnMut(ListedSum) -> Result<()>,
) -> Result<()> {
    let mut lines = lines(text);
    while let Some(line) = lines.next().transpose()? {
        let at_line = || format!("line {}", line.number);
        if line.text.starts_with(STATUS) {
            // Only a failure has an HRESULT.
            ensure!(
                !line.text.contains(" 0x"),
                "{}: certutil has failed for a file, so the list is not complete: {:?}",
                at_line(),
                excerpt(&line.text)
            );
        } else {
            each(entry(&line, lines.next().transpose()?).with_context(at_line)?)?;
        }
    }
    Ok(())
}

fn entry(heading: &Line, sum: Option<Line>) -> Result<ListedSum> {
    ensure!(
        heading.is_utf8,
        "the file is not in UTF-8; convert it from the code page of the Windows that has made it"
    );
    let Some((algorithm, name)) = split(&heading.text) else {
        bail!(
            "this is no heading of certutil in a known language; make the list with Get-FileHash: {:?}",
            excerpt(&heading.text)
        );
    };
    let sum = sum.context("no checksum follows the name")?.text;
    // Older versions write "hash of file NAME". In newer ones, a name may begin with that word.
    let is_path = |name: &str| name.starts_with(".\\") || name.get(1..3) == Some(":\\");
    let name = match name.strip_prefix("file ") {
        Some(rest) if sum.contains(' ') || is_path(rest) => rest,
        _ => name,
    };
    Ok(ListedSum::new(
        name.to_owned(),
        Some(parse_sum(&sum.replace(' ', ""), Some(algorithm))?),
        heading.number,
    ))
}

/// The algorithm and the name.
fn split(heading: &str) -> Option<(&str, &str)> {
    HEADINGS.iter().find_map(|(before, between, after)| {
        let rest = heading.strip_prefix(before)?.strip_suffix(after)?;
        let (algorithm, name) = rest.split_once(between)?;
        // French has a space before a colon.
        let name = name.trim_end();
        let is_word = algorithm.bytes().all(|byte| byte.is_ascii_alphanumeric());
        (is_word && !name.is_empty()).then_some((algorithm, name))
    })
}

/// Without the commands that a batch file echoes, such as `D:\set>certutil -hashfile a.txt SHA256`.
fn lines(text: impl BufRead) -> impl Iterator<Item = Result<Line>> {
    let all = (1..).zip(byte_lines(text)).map(|(number, bytes)| {
        let bytes = bytes?;
        let text = String::from_utf8_lossy(&bytes);
        Ok(Line {
            number,
            text: text.trim_start_matches('\u{feff}').trim().to_owned(),
            is_utf8: str::from_utf8(&bytes).is_ok(),
        })
    });
    // No name of Windows has a `>`.
    let is_echo = |text: &str| {
        let command = text
            .split_once('>')
            .map(|(_, command)| command.to_lowercase());
        command.is_some_and(|it| it.contains("certutil") && it.contains("-hashfile"))
    };
    all.filter(move |line: &Result<Line>| {
        !line
            .as_ref()
            .is_ok_and(|it| is_remark(&it.text) || is_echo(&it.text))
    })
}
