//! Tests that released feature levels stay as they are.
//!
//! A server of a released build says that it knows its level. If a later build adds a command to that level, the
//! released server gets an entry that it cannot apply. `feature_levels.txt` gives every command, table and feature its
//! level, and is compared with the sources. Whether a command refuses to run below its level is for its own test to show.

use crate::feature_level::{KNOWN, SERVED};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const LIST: &str = include_str!("../feature_levels.txt");
/// The highest level of a released version, 0.6.0. Nothing is added to it: new commands, effects and rows belong to the
/// next level.
const RELEASED: u32 = 11;
/// How many lines of the list have a released level. It changes only together with [`RELEASED`].
const RELEASED_LINES: usize = 475;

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
}

/// Below the level at which servers serve, only this crate tells levels apart. Tests may feed it commands of any level.
#[test]
fn no_other_crate_knows_a_level_that_is_not_served() {
    let old = listed().filter(|(level, _)| *level <= SERVED);
    let old = old.filter_map(|(_, item)| item.strip_prefix("feature ")?.split(' ').next());
    let old = BTreeSet::from_iter(old.filter(|name| *name != "FIRST"));
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (mut left, mut read) = (vec![own.ancestors().nth(2).unwrap().to_owned()], 0);
    while let Some(path) = left.pop() {
        let name = path.file_name().unwrap().to_string_lossy();
        if path == own || name.starts_with('.') || ["target", "tests"].contains(&&*name) {
            continue;
        }
        if path.is_dir() {
            left.extend(fs::read_dir(&path).unwrap().map(|it| it.unwrap().path()));
        } else if name.ends_with(".rs") {
            let found = old_levels(&fs::read_to_string(&path).unwrap(), &old);
            assert!(found.is_empty(), "{}: {found:?}", path.display());
            read += 1;
        }
    }
    assert!(read > 500, "{read}");
    for line in [
        "use state::feature_level::{KNOWN,\n AUDITS};",
        "level < feature_level::AUDITS",
        "const OWN_LEVEL: u32 = 10;",
        "core.require_level(7)",
    ] {
        assert_eq!(old_levels(line, &old).len(), 1, "{line}");
    }
}

/// Names of such levels, and numbers that stand for them.
fn old_levels(source: &str, old: &BTreeSet<&str>) -> Vec<String> {
    let is_apart = |it: char| !it.is_alphanumeric() && it != '_';
    let after = |start: &'static str| source.split(start).skip(1);
    let named = after("feature_level::").flat_map(|rest| {
        let end = match rest.starts_with('{') {
            true => rest.find('}'),
            false => rest.find(is_apart),
        };
        rest[..end.unwrap_or(rest.len())].split(is_apart)
    });
    let numbered = ["_LEVEL: u32 = ", "require_level(", "has_feature_level("];
    let numbered = numbered.into_iter().flat_map(after);
    let numbered = numbered.filter_map(|rest| rest.split(is_apart).next());
    let numbered = numbered.filter(|it| it.parse().is_ok_and(|level: u32| level <= SERVED));
    let found = named.filter(|it| old.contains(it)).chain(numbered);
    found.map(str::to_owned).collect()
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
