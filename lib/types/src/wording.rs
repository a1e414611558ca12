//! Counts and lists in messages for people.

use icu_properties::props::{BinaryProperty, EnumeratedProperty, GeneralCategory, GraphemeExtend};

/// `1 disk`, `2 disks`.
pub fn plural(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

/// The first `named` items, and a count of the others. A single other item is named too, since its count is no shorter.
pub fn short_list(items: impl ExactSizeIterator<Item: ToString>, named: usize) -> String {
    let (named, rest) = match items.len().saturating_sub(named) {
        0 | 1 => (items.len(), String::new()),
        more => (named, format!(" and {more} more")),
    };
    Vec::from_iter(items.take(named).map(|item| item.to_string())).join(", ") + &rest
}

/// A name as people know it. Only characters that cannot be seen, or that steer a terminal, are escaped. A backslash is doubled
/// where it would begin such an escape, so that two names are never shown alike.
pub fn printable(name: &str) -> String {
    let (mut shown, mut follows_backslash) = (String::with_capacity(name.len()), false);
    for char in name.chars() {
        let is_plain = "'\"\\".contains(char)
            || is_mark(char) && !shown.is_empty()
            || char.escape_debug().len() == 1;
        if follows_backslash && (!is_plain || "\\0nrtu".contains(char)) {
            shown.push('\\');
        }
        match is_plain {
            true => shown.push(char),
            false => shown.extend(char.escape_debug()),
        }
        follows_backslash = char == '\\';
    }
    shown
}

/// Whether it is drawn on the character before it, as accents and many vowels of Indic scripts are.
pub(crate) fn is_mark(char: char) -> bool {
    GraphemeExtend::for_char(char) && GeneralCategory::for_char(char) != GeneralCategory::Format
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_cannot_be_seen_is_escaped() {
        let known = "O'Brien\\\"Cafe\u{301}\"";
        assert_eq!(printable(known), known);
        assert_eq!(printable("a\n\u{1b}'\u{202e}"), r"a\n\u{1b}'\u{202e}");
        assert_eq!(printable("\u{301}a\u{200c}"), r"\u{301}a\u{200c}");
    }

    /// Method: all names of up to five characters that can take part in an escape.
    #[test]
    fn two_names_are_never_shown_alike() {
        assert_eq!(printable(r"dir\far\new"), r"dir\far\\new");
        let (mut names, mut shown) = (vec![String::new()], std::collections::BTreeSet::new());
        for _ in 0..5 {
            let longer =
                |name: &String| ['\\', 'n', '\n', '0', '\0', 'a'].map(|it| format!("{name}{it}"));
            names = names.iter().flat_map(longer).collect();
            for name in &names {
                assert!(shown.insert(printable(name)), "{name:?}");
            }
        }
    }

    #[test]
    fn a_short_list_never_hides_a_single_item() {
        let lists = [0, 1, 2, 3, 4].map(|count: u8| short_list(0..count, 2));
        assert_eq!(lists, ["", "0", "0, 1", "0, 1, 2", "0, 1 and 2 more"]);
    }
}
