//! The rows of a text, with each value as it is written. If the columns are in doubt, the text has no table.

use super::{COLUMNS, ROWS};
use cli::arguments::csv_rows::SEPARATORS;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use std::fmt;

type Rows = Vec<Vec<String>>;

/// What the name of a file says about its text.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::calls) enum Form {
    Text,
    Csv,
    Tsv,
    Lines,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Table {
    /// The first row has the headings.
    pub(super) rows: Rows,
    pub(super) has_more_rows: bool,
    pub(super) has_more_columns: bool,
    /// Without the headings. Only Parquet states it.
    pub(super) total_rows: Option<i64>,
    /// Columns that cannot be shown, each with the reason.
    pub(super) omitted: Vec<(String, String)>,
}

/// `is_cut`: the text ends before the file does, so its last row may be incomplete.
pub(super) fn table(text: &str, is_cut: bool, form: Form) -> Option<Table> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut rows = match form {
        Form::Text => return None,
        Form::Csv => comma_separated(&text, is_cut)?,
        Form::Tsv => tab_separated(&text, is_cut)?,
        Form::Lines => json_lines(&text, is_cut)?,
    };
    let width = rows.first()?.len();
    if width == 0 || rows.iter().any(|row| row.len() != width) {
        return None;
    }
    let has_more_rows = is_cut || rows.len() > ROWS + 1;
    rows.truncate(ROWS + 1);
    for row in &mut rows {
        row.truncate(COLUMNS);
    }
    Some(Table {
        rows,
        has_more_rows,
        has_more_columns: width > COLUMNS,
        ..Table::default()
    })
}

/// The separator is the one that Excel's `sep=` names, or else the only one that divides every row.
fn comma_separated(text: &str, is_cut: bool) -> Option<Rows> {
    let (text, separators) = match *text.as_bytes() {
        [b's', b'e', b'p', b'=', named, b'\n', ..] => (&text[6..], vec![named]),
        _ => (text, SEPARATORS.to_vec()),
    };
    let mut candidates = separators.into_iter().filter_map(|separator| {
        let mut rows = records(text, separator)?;
        rows.pop_if(|_| is_cut);
        let divides_all = rows.iter().all(|row| row.len() > 1);
        divides_all.then_some((separator, rows))
    });
    let (separator, rows) = candidates.next()?;
    (candidates.next().is_none() && is_as_written(text, separator, &rows)).then_some(rows)
}

fn records(text: &str, separator: u8) -> Option<Rows> {
    csv::ReaderBuilder::new()
        .delimiter(separator)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes())
        .into_records()
        .map(|record| Some(Vec::from_iter(record.ok()?.iter().map(str::to_owned))))
        .collect()
}

/// The reader of CSV accepts any quotation marks: it reads `"a" b` as `a b`, and after a single one it joins all rows.
fn is_as_written(text: &str, separator: u8, rows: &[Vec<String>]) -> bool {
    let mut rest = text;
    for row in rows {
        rest = rest.trim_start_matches('\n');
        for cell in row {
            let quoted = format!("\"{}\"", cell.replace('"', "\"\""));
            let written = if rest.starts_with('"') { &quoted } else { cell };
            let Some(after) = rest.strip_prefix(written.as_str()) else {
                return false;
            };
            rest = after.strip_prefix(char::from(separator)).unwrap_or(after);
        }
    }
    true
}

/// A quotation mark means nothing in this format.
fn tab_separated(text: &str, is_cut: bool) -> Option<Rows> {
    let cells = |line: &str| Vec::from_iter(line.split('\t').map(str::to_owned));
    let rows = Vec::from_iter(whole_lines(text, is_cut).map(cells));
    (rows.first()?.len() > 1).then_some(rows)
}

/// The headings are the names of all fields, in the order of the file.
fn json_lines(text: &str, is_cut: bool) -> Option<Rows> {
    let (mut names, mut rows) = (Vec::<String>::new(), Rows::new());
    for line in whole_lines(text, is_cut).take(ROWS + 1) {
        let mut cells = vec![None; COLUMNS + 1];
        for (name, value) in serde_json::from_str::<Fields>(line).ok()?.0 {
            if names.len() <= COLUMNS && !names.contains(&name) {
                names.push(name.clone());
            }
            let Some(column) = names.iter().position(|it| *it == name) else {
                continue;
            };
            // A field that occurs twice has no place in a table.
            if cells[column].replace(value).is_some() {
                return None;
            }
        }
        rows.push(cells.into_iter().map(Option::unwrap_or_default).collect());
    }
    for row in &mut rows {
        row.truncate(names.len());
    }
    rows.insert(0, names);
    Some(rows)
}

fn whole_lines(text: &str, is_cut: bool) -> impl Iterator<Item = &str> {
    let mut lines = Vec::from_iter(text.split('\n'));
    lines.pop_if(|_| is_cut);
    lines.into_iter().filter(|line| !line.is_empty())
}

/// The names and values of a JSON object, in their order. Only strings are decoded, so that numbers keep their digits.
struct Fields(Vec<(String, String)>);

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = map.next_entry::<String, Box<RawValue>>()? {
            let string = serde_json::from_str::<String>(value.get());
            let value = string.unwrap_or_else(|_| value.get().to_owned());
            self.0.push((name, value));
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Form::{Csv, Lines, Tsv};

    /// With `¦` between cells, and `¶` between rows.
    fn shown(text: &str, is_cut: bool, form: Form) -> Option<String> {
        let rows = table(text, is_cut, form)?.rows;
        Some(Vec::from_iter(rows.iter().map(|row| row.join("¦"))).join("¶"))
    }

    #[test]
    fn values_are_shown_as_they_are_written() {
        for (form, text, expected) in [
            (Csv, "a,b\n007,\"ä,\"\"\"", "a¦b¶007¦ä,\""),
            (Csv, "\r\na;b\r\n;\r\n1;ä,\r\n", "a¦b¶¦¶1¦ä,"),
            (
                Csv,
                "\"Datei\nname\";Preis;Menge\na.jpg;1,50;3",
                "Datei\nname¦Preis¦Menge¶a.jpg¦1,50¦3",
            ),
            (Csv, "sep=;\na,b;c\n1,5;2", "a,b¦c¶1,5¦2"),
            (Csv, "id|text\n1|a, b", "id¦text¶1¦a, b"),
            (Tsv, "a.wav\tHello, world, you", "a.wav¦Hello, world, you"),
            (Tsv, "a\t\"I will go\nb\tc\nd\t", "a¦\"I will go¶b¦c¶d¦"),
            (
                Lines,
                r#"{"z": 0.9109877835080679, "id": 123456789012345678901234567890, "a": 1.10}"#,
                "z¦id¦a¶0.9109877835080679¦123456789012345678901234567890¦1.10",
            ),
            (
                Lines,
                "{\"b\":\"\\u00e4\"}\n\n{\"a\":[1.0, {}],\"b\":null}\n",
                "b¦a¶ä¦¶null¦[1.0, {}]",
            ),
        ] {
            assert_eq!(shown(text, false, form).as_deref(), Some(expected));
        }
    }

    #[test]
    fn doubtful_columns_make_no_table() {
        for (form, text) in [
            (Csv, ""),
            (Csv, "Name, Vorname;Preis, netto\nMüller, Hans;1,50"),
            (Csv, "Preis\n1,50"),
            (Csv, "a|Hello, you\nb|Bye, you"),
            (Csv, "a,b\n1,2,3"),
            (Csv, "a,b\n1,\"I will go\n2,c"),
            (Csv, "a,b\n1,\"Go\" he said"),
            (Tsv, "a,b\n1,2"),
            (Lines, "[1, 2]\n\"a\""),
            (Lines, "{\"a\": NaN}"),
            (Lines, "{\"a\": 1, \"a\": 2}"),
            (Lines, "{}"),
        ] {
            assert_eq!(shown(text, false, form), None, "{text}");
        }
    }

    #[test]
    fn a_part_says_so_and_has_no_half_row() {
        for (form, text) in [
            (Csv, "a,b\n1,2\n3,\"4"),
            (Tsv, "a\tb\n1\t2\n3\t4"),
            (Lines, "{\"a\":1,\"b\":2}\n{\"a"),
        ] {
            assert_eq!(shown(text, true, form).unwrap(), "a¦b¶1¦2");
            assert!(table(text, true, form).unwrap().has_more_rows);
        }
        for (more, is_part) in [(0, false), (1, true)] {
            let row = vec!["a"; COLUMNS + more].join(",") + "\n";
            let it = table(&row.repeat(1 + ROWS + more), false, Csv).unwrap();
            assert_eq!((it.rows.len(), it.rows[0].len()), (1 + ROWS, COLUMNS));
            assert_eq!((it.has_more_rows, it.has_more_columns), (is_part, is_part));
        }
    }
}
