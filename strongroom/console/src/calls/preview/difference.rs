//! The lines in which two texts differ. Line ends are compared separately, so that new ones do not hide other changes.

use super::VALUE_BYTES;
use super::text::Text;
use serde::Serialize;
use similar::{Algorithm, DiffOp, DiffTag, capture_diff_slices_deadline, group_diff_ops};
use std::ops::Range;
use std::time::Instant;

const COMPARED_LINES: usize = 500_000;
const CONTEXT_LINES: usize = 3;
const SHOWN_LINES: usize = 1000;
/// Of one run of removed or added lines, so that the first kind leaves room for the second.
const SHOWN_IN_A_RUN: usize = 200;
/// In a long line, before the first byte that differs.
const CONTEXT_BYTES: usize = 100;

#[derive(Default, Serialize)]
pub(super) struct Difference {
    lines: Vec<Line>,
    removed: usize,
    added: usize,
    /// Lines that differ only in their end.
    other_ends: usize,
    /// Only so many of the first lines were compared.
    compared_lines: Option<usize>,
    /// The time ran out, so equal lines may count as changed.
    is_rough: bool,
    damage: Option<String>,
}

/// A line with its number in each text that has it.
#[derive(Serialize)]
struct Line {
    old: Option<usize>,
    new: Option<usize>,
    text: String,
}

/// The lines of a text that are compared.
struct Side<'a> {
    lines: Vec<&'a str>,
    ends: Vec<&'a str>,
    is_cut: bool,
}

pub(super) fn between(old: &Text, new: &Text, deadline: Instant) -> Difference {
    let damage = old.damage.clone().or_else(|| new.damage.clone());
    let (old, new) = (Side::of(old), Side::of(new));
    let mut steps =
        capture_diff_slices_deadline(Algorithm::Myers, &old.lines, &new.lines, Some(deadline));
    let mut difference = Difference {
        is_rough: Instant::now() >= deadline,
        damage,
        ..Difference::default()
    };
    if old.is_cut || new.is_cut {
        trim_overhang(&mut steps, &old, &new);
        let end = |it: &DiffOp| it.old_range().end.min(it.new_range().end);
        difference.compared_lines = Some(steps.last().map_or(0, end));
    }
    for (tag, before, after) in steps.iter().map(DiffOp::as_tag_tuple) {
        if tag == DiffTag::Equal {
            let ends = old.ends[before].iter().zip(&new.ends[after]);
            difference.other_ends += ends.filter(|(old, new)| old != new).count();
        } else {
            difference.removed += before.len();
            difference.added += after.len();
        }
    }
    for step in group_diff_ops(steps, CONTEXT_LINES).iter().flatten() {
        if difference.lines.len() >= SHOWN_LINES {
            break;
        }
        difference.lines.extend(lines_of(step, &old, &new));
    }
    difference
}

impl<'a> Side<'a> {
    fn of(text: &'a Text) -> Self {
        let mut lines = Vec::from_iter(text.text.split_inclusive('\n').take(COMPARED_LINES + 1));
        let is_cut = text.is_cut || lines.len() > COMPARED_LINES;
        lines.pop_if(|_| is_cut);
        let (lines, ends) = lines
            .into_iter()
            .map(|line| line.split_at(line.trim_end_matches(['\r', '\n']).len()))
            .unzip();
        Self {
            lines,
            ends,
            is_cut,
        }
    }

    /// The first lines of `run`, with their numbers. Each is cut around its difference from its line in `others`.
    fn excerpts(&self, run: Range<usize>, others: &[&str]) -> Vec<(usize, String)> {
        let shown = run.take(SHOWN_IN_A_RUN).enumerate();
        Vec::from_iter(shown.map(|(place, at)| {
            let other = others.get(place).copied().unwrap_or_default();
            (at + 1, excerpt(self.lines[at], other))
        }))
    }
}

/// The last lines of one side may have their equals beyond the cut of the other side. They are no known change.
fn trim_overhang(steps: &mut Vec<DiffOp>, old: &Side<'_>, new: &Side<'_>) {
    let Some(last) = steps.pop_if(|it| it.tag() != DiffTag::Equal) else {
        return;
    };
    let (_, before, after) = last.as_tag_tuple();
    let both = before.len().min(after.len());
    let old_len = if new.is_cut { both } else { before.len() };
    let new_len = if old.is_cut { both } else { after.len() };
    if old_len + new_len > 0 {
        steps.push(DiffOp::Replace {
            old_index: before.start,
            old_len,
            new_index: after.start,
            new_len,
        });
    }
}

fn lines_of(step: &DiffOp, old: &Side<'_>, new: &Side<'_>) -> Vec<Line> {
    let (tag, before, after) = step.as_tag_tuple();
    if tag == DiffTag::Equal {
        return Vec::from_iter(before.zip(after).map(|(before, after)| Line {
            old: Some(before + 1),
            new: Some(after + 1),
            text: excerpt(old.lines[before], ""),
        }));
    }
    let removed = old.excerpts(before.clone(), &new.lines[after.clone()]);
    let removed = removed.into_iter().map(|(number, text)| Line {
        old: Some(number),
        new: None,
        text,
    });
    let added = new.excerpts(after, &old.lines[before]);
    let added = added.into_iter().map(|(number, text)| Line {
        old: None,
        new: Some(number),
        text,
    });
    removed.chain(added).collect()
}

/// A long line begins shortly before its first difference from `other`.
fn excerpt(line: &str, other: &str) -> String {
    if line.len().max(other.len()) <= VALUE_BYTES {
        return line.to_owned();
    }
    let pairs = line.bytes().zip(other.bytes());
    let equal = pairs.take_while(|(one, other)| one == other).count();
    let start = line.floor_char_boundary(equal.saturating_sub(CONTEXT_BYTES));
    let end = line.floor_char_boundary(start + VALUE_BYTES);
    let mark = |is_cut: bool| if is_cut { "…" } else { "" };
    [mark(start > 0), &line[start..end], mark(end < line.len())].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// A text that ends with `…` is cut there.
    fn compare(old: &str, new: &str) -> Difference {
        let text = |text: &str| Text {
            text: text.to_owned(),
            is_cut: text.ends_with('…'),
            ..Text::default()
        };
        let deadline = Instant::now() + Duration::from_secs(100);
        between(&text(old), &text(new), deadline)
    }

    fn changes(difference: &Difference) -> String {
        let change = |line: &Line| match (line.old, line.new) {
            (Some(number), None) => Some(format!("-{number} {}", line.text)),
            (None, Some(number)) => Some(format!("+{number} {}", line.text)),
            _ => None,
        };
        Vec::from_iter(difference.lines.iter().filter_map(change)).join(", ")
    }

    #[test]
    fn exactly_the_changed_lines_are_marked() {
        for (old, new, expected, other_ends, compared_lines) in [
            (
                "cat\ndog\nx\ncat\ny\n",
                "cat\ndog\nx\ndog\ny\n",
                "-4 cat, +4 dog",
                0,
                None,
            ),
            ("a\nb\n", "a\r\nb\r\n", "", 2, None),
            ("a\nb\n", "a\r\nc\r\n", "-2 b, +2 c", 1, None),
            ("a", "a\n", "", 1, None),
            ("", "a\n", "+1 a", 0, None),
            ("a\nb\nc\n…", "new\na\nb\n…", "+1 new", 0, Some(2)),
            ("a\nb\n…", "a\nb\n…", "", 0, Some(2)),
            ("a\nb\n…", "a\nc\nd\n…", "-2 b, +2 c", 0, Some(2)),
            ("a\n", "a\nb\n…", "+2 b", 0, Some(1)),
        ] {
            let it = compare(old, new);
            assert_eq!(
                (changes(&it).as_str(), it.other_ends, it.compared_lines),
                (expected, other_ends, compared_lines),
                "{old:?} to {new:?}"
            );
        }
    }

    #[test]
    fn totals_include_the_lines_that_are_not_shown() {
        let it = compare(&"a\n".repeat(300), &"b\n".repeat(400));
        assert_eq!((it.removed, it.added), (300, 400));
        assert_eq!(it.lines.len(), 2 * SHOWN_IN_A_RUN);
    }

    #[test]
    fn a_long_line_is_shown_where_it_differs() {
        let line = |word: &str| format!("{0}{word}{0}", "ä".repeat(VALUE_BYTES));
        let shown = changes(&compare(&line("cat"), &line("dog")));
        assert!(shown.contains("äcatä") && shown.contains("ädogä"));
        assert!(shown.len() < 3 * VALUE_BYTES);
    }
}
