//! Every command in the manual exists, with these subcommands, flags and values. Every page is in the book.

use super::Arguments;
use clap::Parser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use std::fs;
use std::path::{Path, PathBuf};

/// What words in capitals may stand for.
const VALUES: [&str; 6] = ["1", "name", "3d", "level 1", "name/key", "127.0.0.1:9100"];
/// Documents that name tests and byte strings in the form of commands.
const OTHERS: [&str; 3] = [
    "docs/reference/evidence.md",
    "docs/reference/formats.md",
    "docs/reference/formats/",
];
/// What ends a command for a shell.
const ENDS: [&str; 6] = ["|", "||", "&&", ";", "&", ")"];

/// A command, and where it is written.
struct Written {
    place: String,
    words: Vec<String>,
    /// Whether something is left out: the text only names the command.
    is_partial: bool,
}

fn documents(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            documents(&path, found);
        } else if path.extension().is_some_and(|end| end == "md") {
            found.push(path);
        }
    }
}

/// The commands of this program in a line for a shell.
fn in_line(line: &str) -> Vec<Vec<String>> {
    let words: Vec<String> = shlex::Shlex::new(line).collect();
    let ends = |word: &String| ENDS.contains(&&**word) || word.contains(['>', '<']);
    let mut found = Vec::new();
    for (at, word) in words.iter().enumerate() {
        // `docker build -t strongroom`, `python -m strongroom` and the like name something else.
        let is_value = at > 0 && words[at - 1].starts_with('-');
        let is_program = word.trim_start_matches(['$', '(', '"']) == "strongroom" && !is_value;
        let goes_on = words.get(at + 1).is_some_and(|next| !ends(next));
        if is_program && goes_on {
            let own = words[at + 1..].iter().take_while(|word| !ends(word));
            found.push(own.map(|word| plain(word)).collect());
        }
    }
    found
}

/// A word without the marks of a text: `[USER]`, `ls|rm`.
fn plain(word: &str) -> String {
    let word = word.trim_matches(['[', ']', ';', ')']);
    word.split('|').next().unwrap_or_default().to_owned()
}

fn commands(path: &Path) -> Vec<Written> {
    let text = fs::read_to_string(path).unwrap();
    let (mut found, mut in_block, mut line) = (Vec::new(), None, String::new());
    for (number, part) in (1..).zip(text.lines()) {
        let place = format!("{}:{number}", path.display());
        if let Some(language) = part.trim_start().strip_prefix("```") {
            in_block = in_block.is_none().then(|| language.to_owned());
        } else if in_block.as_deref() == Some("sh") {
            line += part;
            if line.ends_with('\\') {
                line.pop();
                continue;
            }
            for words in in_line(&std::mem::take(&mut line)) {
                // Containers have their options in the environment.
                let in_container = part.contains("docker compose exec");
                let is_partial = in_container || words.iter().any(|word| word.contains('…'));
                found.push(Written {
                    place: place.clone(),
                    words,
                    is_partial,
                });
            }
        } else if in_block.is_none() {
            let quoted = part.split('`').skip(1).step_by(2);
            for words in quoted
                .filter(|text| text.starts_with("strongroom "))
                .flat_map(in_line)
            {
                found.push(Written {
                    place: place.clone(),
                    words,
                    is_partial: true,
                });
            }
        }
    }
    found
}

fn is_placeholder(word: &str) -> bool {
    word.contains(char::is_uppercase)
        && word
            .chars()
            .all(|one| one.is_uppercase() || "_-/".contains(one))
}

fn check(written: &Written) -> Result<(), clap::Error> {
    let words = written
        .words
        .iter()
        .take_while(|word| !word.starts_with('…'));
    let words: Vec<&str> = words.map(String::as_str).collect();
    let mut result = Ok(());
    for value in VALUES {
        let filled = words.iter().map(|word| match is_placeholder(word) {
            true => value,
            false => word,
        });
        let Err(error) = Arguments::try_parse_from(["strongroom"].into_iter().chain(filled)) else {
            return Ok(());
        };
        let lacks_value = error.kind() == ErrorKind::InvalidValue
            && matches!(error.get(ContextKind::InvalidValue), Some(ContextValue::String(value)) if value.is_empty());
        let lacks = lacks_value
            || matches!(
                error.kind(),
                ErrorKind::MissingRequiredArgument
                    | ErrorKind::MissingSubcommand
                    | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            );
        let is_help = [ErrorKind::DisplayHelp, ErrorKind::DisplayVersion].contains(&error.kind());
        if is_help || written.is_partial && lacks {
            return Ok(());
        }
        result = Err(error);
    }
    result
}

/// Method: read the commands of all documents, and parse them as they would be. Words in capitals stand for values.
#[test]
fn commands_of_the_manual_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut paths = vec![root.join("README.md"), root.join("CONTRIBUTING.md")];
    for folder in ["docs", "deploy", "examples"] {
        documents(&root.join(folder), &mut paths);
    }
    paths.retain(|path| {
        let path = path.strip_prefix(root).unwrap();
        !OTHERS.iter().any(|other| path.starts_with(other))
    });
    let all: Vec<Written> = paths.iter().flat_map(|path| commands(path)).collect();
    assert!(all.len() > 200, "the manual has moved: {}", all.len());
    let wrong = all.iter().filter_map(|written| {
        let error = check(written).err()?.to_string();
        let why = error.lines().next().unwrap_or_default().to_owned();
        Some(format!(
            "{}: strongroom {}: {why}",
            written.place,
            written.words.join(" ")
        ))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The book has only the pages that its table of contents lists.
#[test]
fn the_table_of_contents_lists_each_page() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("docs");
    let contents = docs.join("SUMMARY.md");
    let text = fs::read_to_string(&contents).unwrap();
    let links = text.lines().filter_map(|line| line.split_once("]("));
    let listed: Vec<PathBuf> = links
        .map(|(_, path)| docs.join(path.trim_end_matches(')')))
        .collect();
    for page in &listed {
        assert!(page.exists(), "remove from docs/SUMMARY.md: {page:?}");
    }
    let mut missing = Vec::new();
    documents(&docs, &mut missing);
    missing.retain(|page| *page != contents && !listed.contains(page));
    assert!(missing.is_empty(), "add to docs/SUMMARY.md: {missing:?}");
}
