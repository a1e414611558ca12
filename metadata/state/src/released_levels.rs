//! Tests that released feature levels stay as they are.
//!
//! A server of a released build says that it knows its level. If a later build adds a command to that level, the
//! released server gets an entry that it cannot apply. `feature_levels.txt` gives every command, table and feature its
//! level, and is compared with the sources. Whether a command refuses to run below its level is for its own test to show.

use crate::feature_level::{self, KNOWN};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const LIST: &str = include_str!("../feature_levels.txt");
/// The highest level of a released version, 0.5.0. Nothing is added to it: new commands, effects and rows belong to the
/// next level.
const RELEASED: u32 = 10;
/// How many lines of the list have a released level. It changes only together with [`RELEASED`].
const RELEASED_LINES: usize = 443;

/// Every command, table and feature in the sources is in the list, and the list has nothing else.
#[test]
fn everything_has_a_level() {
    let listed: BTreeSet<String> = listed().map(|(_, item)| item.to_owned()).collect();
    let declared = declared();
    let next = RELEASED + 1;
    let new: Vec<_> = declared.difference(&listed).collect();
    assert!(
        new.is_empty(),
        "level {RELEASED} is released; put these behind level {next}, and add them to feature_levels.txt: {new:#?}"
    );
    let gone: Vec<_> = listed.difference(&declared).collect();
    assert!(gone.is_empty(), "these were removed or changed: {gone:#?}");
}

/// Nothing is added to a released level, or taken from it.
#[test]
fn released_levels_are_frozen() {
    let released = listed().filter(|(level, _)| *level <= RELEASED).count();
    assert_eq!(released, RELEASED_LINES, "level {RELEASED} is released");
    for (level, item) in listed() {
        assert!(level <= KNOWN, "{item}: raise KNOWN to {level}");
        let value = item.split_once(" = ").map(|(_, value)| value.parse());
        if let Some(Ok::<u32, _>(value)) = value {
            assert_eq!(value, level, "{item}");
        }
    }
    // These have their value from the crate `messages`.
    let borrowed = [
        feature_level::BUCKET_FENCES,
        feature_level::RECODING,
        feature_level::DESCRIPTIONS,
        feature_level::DIGESTS,
        feature_level::TRANSFERS,
    ];
    assert_eq!(borrowed, [8; 5]);
    assert_eq!(feature_level::EXACT_ERASURES, 9);
    assert_eq!(feature_level::TAKEDOWN_LISTS, 10);
    assert_eq!(feature_level::EVEN_SHARDS, 10);
}

fn listed() -> impl Iterator<Item = (u32, &'static str)> {
    let lines = LIST.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| {
        let (level, item) = line.split_once(' ').expect("a level and an item");
        (level.parse().expect("a level"), item)
    })
}

fn declared() -> BTreeSet<String> {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let read = |path: &Path| fs::read_to_string(sources.join(path)).unwrap();
    let files = |folder| {
        let entries = fs::read_dir(sources.join(folder)).unwrap();
        entries.map(|entry| entry.unwrap().path())
    };
    let mut items = BTreeSet::new();
    for file in files("command").chain(["command.rs".into()]) {
        items.extend(variants(&read(&file)));
    }
    for file in files("tables") {
        items.extend(tables(&read(&file)));
    }
    items.extend(features(&read(Path::new("feature_level.rs"))));
    items
}

/// The variants of all public enums, in a file that rustfmt has formatted.
fn variants(source: &str) -> Vec<String> {
    let word =
        |text: &str| -> String { text.chars().take_while(|c| c.is_alphanumeric()).collect() };
    let mut found = Vec::new();
    for declaration in source.split("\npub enum ").skip(1) {
        let body = declaration.lines().take_while(|line| *line != "}");
        let names = body.filter_map(|line| line.strip_prefix("    ")).map(word);
        let names = names.filter(|name| !name.is_empty());
        found.extend(names.map(|name| format!("command {}::{name}", word(declaration))));
    }
    found
}

fn tables(source: &str) -> impl Iterator<Item = String> {
    source.split("Table::new(").skip(1).map(|arguments| {
        let (number, rest) = arguments.split_once(',').expect("a number and a name");
        let name = rest.split('"').nth(1).expect("a name");
        format!("table {} {name}", number.trim())
    })
}

fn features(source: &str) -> impl Iterator<Item = String> {
    source.split("\npub const ").skip(1).filter_map(|constant| {
        let (name, rest) = constant.split_once(": u32 =")?;
        let value = rest.split_once(';')?.0.trim();
        (name != "KNOWN" && name != "SERVED").then(|| format!("feature {name} = {value}"))
    })
}
