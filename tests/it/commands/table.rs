//! Reads `table.txt`, and runs its rows.

use super::subject::{Outcome, Subject};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(180);

pub(super) struct Row {
    line: usize,
    /// The only kind of cluster that runs it.
    pub(super) only: Option<String>,
    pub(super) command: String,
    /// Each has a verb and a text.
    expected: Vec<(String, String)>,
}

pub(super) fn rows() -> Vec<Row> {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/it/commands/table.txt");
    let mut rows: Vec<Row> = Vec::new();
    for (line, text) in (1..).zip(fs::read_to_string(file).unwrap().lines()) {
        if let Some(expected) = text.strip_prefix("    ") {
            let (verb, text) = expected.split_once(' ').expect("a verb and a text");
            let row = rows.last_mut().expect("a command comes first");
            row.expected.push((verb.to_owned(), text.to_owned()));
        } else if !text.is_empty() && !text.starts_with('#') {
            let only = text.split_once(": ");
            let only = only.filter(|(kind, _)| ["dev", "processes"].contains(kind));
            rows.push(Row {
                line,
                only: only.map(|(kind, _)| kind.to_owned()),
                command: only.map_or(text, |(_, command)| command).to_owned(),
                expected: Vec::new(),
            });
        }
    }
    rows
}

/// Runs all rows, and names every one that fails.
pub(super) fn run(mut subject: Subject) {
    let (mut values, mut failures) = (subject.values(), Vec::new());
    let kind = subject.kind();
    let is_run = |row: &&Row| row.only.as_ref().is_none_or(|only| only == kind);
    for row in rows().iter().filter(is_run) {
        // After a failure, what a row waits for may never come.
        let waits = failures.is_empty() && row.expected.iter().any(|(verb, _)| verb == "until");
        let (command, began) = (fill(&row.command, &values), Instant::now());
        loop {
            let outcome = subject.run(&words(&command), &values);
            match row.check(&outcome, &mut values, &subject) {
                Ok(()) => break,
                Err(_) if waits && began.elapsed() < PATIENCE => {
                    std::thread::sleep(Duration::from_millis(500));
                }
                Err(why) => {
                    let (line, Outcome { code, out, err }) = (row.line, outcome);
                    failures.push(format!(
                        "line {line}: {command}\nexpected: {why}\nexit code {code}\n{out}{err}"
                    ));
                    break;
                }
            }
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

type Values = BTreeMap<String, String>;

impl Row {
    fn check(&self, got: &Outcome, values: &mut Values, subject: &Subject) -> Result<(), String> {
        let (all, mut code) = (format!("{}{}", got.out, got.err), 0);
        for (verb, text) in &self.expected {
            let text = fill(text, values);
            let holds = match verb.as_str() {
                "prints" | "until" => all.contains(&text),
                "lacks" => !all.contains(&text),
                "exits" => text.parse().map(|exit| code = exit).is_ok(),
                "saves" => fs::write(subject.folder().join(&text), &got.out).is_ok(),
                "keeps" => {
                    let (name, place) = text.split_once(' ').expect("a name and a place");
                    let found = find(&got.out, place);
                    let kept = found.map(|found| values.insert(name.to_owned(), found));
                    kept.is_some()
                }
                _ => panic!("line {}: there is no verb {verb}", self.line),
            };
            if !holds {
                return Err(format!("{verb} {text}"));
            }
        }
        match got.code == code {
            true => Ok(()),
            false => Err(format!("exits {code}")),
        }
    }
}

/// The value at a JSON pointer, or the word behind a text.
fn find(output: &str, place: &str) -> Option<String> {
    if !place.starts_with('/') {
        let (_, behind) = output.split_once(place)?;
        return behind.split_whitespace().next().map(str::to_owned);
    }
    let json: Value = serde_json::from_str(output).ok()?;
    let value = json.pointer(place)?;
    Some(
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned),
    )
}

fn fill(text: &str, values: &Values) -> String {
    let replace =
        |text: String, (name, value): (_, &String)| text.replace(&format!("{{{name}}}"), value);
    values.iter().fold(text.to_owned(), replace)
}

/// What stands in single quotes is one word.
fn words(command: &str) -> Vec<&str> {
    let parts = command.split('\'').enumerate();
    let words = parts.flat_map(|(index, part)| match index % 2 {
        0 => part.split_whitespace().collect(),
        _ => vec![part],
    });
    words.collect()
}
