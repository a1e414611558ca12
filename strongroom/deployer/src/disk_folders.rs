//! The folders of a server's disks in the file, and the patterns that stand for several of them.

use super::toml_reader::{Lined, TomlReader};
use std::path::{Component, Path};
use toml::de::DeTable;

/// More is taken for a slip in a pattern.
const MAX_DISKS: usize = 1024;

/// The folders in a list, with each pattern replaced by its folders.
pub(super) fn read(
    reader: &mut TomlReader<'_>,
    table: &DeTable<'_>,
    key: &str,
) -> Vec<Lined<String>> {
    let mut folders = Vec::new();
    for Lined { line, value } in reader.strings(table, key) {
        match expand(&value, MAX_DISKS - folders.len()) {
            Ok(all) => folders.extend(all.into_iter().map(|value| Lined { line, value })),
            Err(why) => reader.mistake(line, format!("{value:?} {why}")),
        }
    }
    folders
}

/// Reports folders that cannot be disks of the server `name`, and drained ones that are none.
pub(super) fn check(
    reader: &mut TomlReader<'_>,
    name: &str,
    disks: &[Lined<String>],
    drain: &[Lined<String>],
) {
    for (at, Lined { line, value }) in disks.iter().enumerate() {
        if let Some(why) = fault(value) {
            reader.mistake(*line, format!("{value:?} {why}"));
        }
        let mut earlier = disks[..at].iter().map(|disk| disk.value.as_str());
        let within = |inner: &str, outer: &str| Path::new(inner).starts_with(outer);
        match earlier.find(|other| within(value, other) || within(other, value)) {
            Some(other) if Path::new(other) == Path::new(value) => {
                reader.mistake(*line, format!("{name} has {value} twice"));
            }
            Some(other) => reader.mistake(
                *line,
                format!("{name} has {other} and {value}, one inside the other; mount the disks side by side"),
            ),
            None => {}
        }
    }
    for Lined { line, value } in drain {
        if !disks.iter().any(|known| known.value == *value) {
            reader.mistake(
                *line,
                format!("{value} is to be drained, but is not in disks of {name}"),
            );
        }
    }
}

fn fault(folder: &str) -> Option<&'static str> {
    let path = Path::new(folder);
    if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
        Some("must be an absolute path, without ..")
    } else if path.parent().is_none() {
        Some("is the root of the machine; name the folder at which the disk is mounted")
    } else if path.starts_with("/dev") && !path.starts_with("/dev/shm") {
        Some("is a device; make a file system on it, mount it, and name that folder")
    } else if folder.contains(['*', '?', '[']) {
        Some(
            "has a wildcard, and the file is read without its machines; use a pattern such as /srv/disk-{0..11}",
        )
    } else if folder.contains([',', '"', '\\', '\'', '|', '&', '\n']) {
        Some("has a character that folders of disks cannot have here")
    } else {
        None
    }
}

/// At most `most` folders. Each pair of braces has a range of numbers or letters, or a list.
fn expand(pattern: &str, most: usize) -> Result<Vec<String>, String> {
    let too_many = || format!("makes more than {MAX_DISKS} disks on one server");
    let (mut folders, mut rest) = (vec![String::new()], pattern);
    while let Some((before, after)) = rest
        .split_once('{')
        .filter(|(before, _)| !before.contains('}'))
    {
        let Some((inside, after)) = after.split_once('}') else {
            break;
        };
        let choices = choices(inside).ok_or_else(|| {
            format!("has {{{inside}}}, which is none of the patterns {{0..11}}, {{a..l}} and {{left,right}}")
        })?;
        if choices.len() * folders.len() > most {
            return Err(too_many());
        }
        let longer = |folder: &String| -> Vec<String> {
            choices
                .iter()
                .map(|choice| format!("{folder}{before}{choice}"))
                .collect()
        };
        (folders, rest) = (folders.iter().flat_map(longer).collect(), after);
    }
    if rest.contains(['{', '}']) {
        return Err("has a brace without its partner".to_owned());
    }
    if folders.len() > most {
        return Err(too_many());
    }
    Ok(folders.into_iter().map(|folder| folder + rest).collect())
}

/// What the text between two braces stands for. A range that is too long is cut off just above the limit.
fn choices(inside: &str) -> Option<Vec<String>> {
    let Some((first, last)) = inside.split_once("..") else {
        let is_list = inside.contains(',') && !inside.contains('{');
        return is_list.then(|| inside.split(',').map(str::to_owned).collect());
    };
    let number = |text: &str| text.parse::<u64>().ok().filter(|_| !text.starts_with('+'));
    let all: Vec<String> = match (
        number(first),
        number(last),
        first.as_bytes(),
        last.as_bytes(),
    ) {
        (Some(from), Some(to), ..) => {
            // `{08..11}` keeps the width of its first number.
            let width = first.len();
            let numbers = (from..=to).take(MAX_DISKS + 1);
            numbers.map(|number| format!("{number:0width$}")).collect()
        }
        (.., &[from @ b'a'..=b'z'], &[to @ b'a'..=b'z'])
        | (.., &[from @ b'A'..=b'Z'], &[to @ b'A'..=b'Z']) => (from..=to)
            .map(|letter| char::from(letter).to_string())
            .collect(),
        _ => return None,
    };
    Some(all).filter(|all| !all.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The folders of a list, or its mistakes.
    fn outcome(list: &str) -> String {
        let text = format!("disks = [{list}]");
        let (mut reader, root) = TomlReader::new(&text);
        let disks = read(&mut reader, root.get_ref(), "disks");
        check(&mut reader, "one", &disks, &[]);
        let mistakes = reader.into_mistakes().into_iter().map(|it| it.text);
        let mut words: Vec<String> = mistakes.collect();
        if words.is_empty() {
            words.extend(disks.into_iter().map(|disk| disk.value));
        }
        words.join(" ")
    }

    #[test]
    fn patterns_stand_for_folders() {
        for (list, expected) in [
            ("'/d-{9..11}', '/e'", "/d-9 /d-10 /d-11 /e"),
            ("'/d{08..10}/s'", "/d08/s /d09/s /d10/s"),
            (
                "'/{left,right}/sd{a..b}'",
                "/left/sda /left/sdb /right/sda /right/sdb",
            ),
            (
                "'/d1', '/d10', '/device', '/dev/shm/d'",
                "/d1 /d10 /device /dev/shm/d",
            ),
        ] {
            assert_eq!(outcome(list), expected);
        }
    }

    #[test]
    fn what_cannot_be_a_disk_is_refused() {
        for (list, expected) in [
            ("'/dev/nvme{0..1}n1'", "\"/dev/nvme1n1\" is a device"),
            ("'//dev/./disk/by-id/x'", "is a device"),
            ("'/srv/../dev/sda'", "without .."),
            ("'/'", "is the root"),
            ("'/srv/a/b', '/srv/a/'", "one inside the other"),
            ("'/srv', '/srv//a'", "one inside the other"),
            ("'/d{1..2}', '/./d2/'", "twice"),
            ("'/srv/disk-*'", "wildcard"),
            ("'/d{3..1}'", "none of the patterns"),
            ("'/d{a..Z}'", "none of the patterns"),
            ("'/d{host}'", "none of the patterns"),
            ("'/d{1..2'", "without its partner"),
            ("'/d}{1..2}'", "without its partner"),
            ("'/d{0..18446744073709551615}'", "more than 1024"),
            ("'/d{1..40}/{1..40}'", "more than 1024"),
        ] {
            assert!(
                outcome(list).contains(expected),
                "{list}: {}",
                outcome(list)
            );
        }
    }
}
