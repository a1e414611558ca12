//! Reads the names of labels from a file: TOML, or a table as spreadsheets save it (CSV).
//!
//! ```text
//! bytes -> text -> rows of named cells, each with its line -> entries -> catalogue
//! ```
//!
//! People save files in many ways: with a byte order mark, with semicolons or tabs, with titles above the table. What
//! is clear is read. What is not is refused, with the line and the reason.

use anyhow::{Context, Result, bail, ensure};
use cli::arguments::csv_rows::{SEPARATORS, records};
use host::text::decode_text;
use std::collections::BTreeMap;
use std::path::Path;
use toml::Spanned;
use types::LabelCatalogue;
use types::label_catalogue::{LabelEntry, LabelKind, fold};
use types::spelling::composed;

/// Longest file: some hundred times as long as that of a large organisation.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// The columns of a table and keys of a TOML table, with other words for each.
const COLUMNS: [(Column, &[&str]); 5] = [
    (Column::Kind, &["kind", "type", "part"]),
    (Column::Number, &["number", "no", "no.", "id"]),
    (Column::Name, &["name"]),
    (
        Column::Abbreviation,
        &["abbreviation", "abbr", "abbr.", "short"],
    ),
    (Column::Colour, &["colour", "color"]),
];
const KINDS: [(LabelKind, [&str; 2]); 3] = [
    (LabelKind::Level, ["level", "levels"]),
    (LabelKind::Compartment, ["compartment", "compartments"]),
    (LabelKind::Nation, ["nation", "nations"]),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Column {
    Kind,
    Number,
    Name,
    Abbreviation,
    Colour,
}

/// The cells of one entry, without those that are empty.
struct Row {
    line: usize,
    cells: BTreeMap<Column, String>,
}

/// Reads a file.
pub(crate) fn read(file: &Path) -> Result<LabelCatalogue> {
    let shown = file.display();
    let length = std::fs::metadata(file).with_context(|| format!("reading {shown}"))?;
    ensure!(
        length.len() <= MAX_FILE_BYTES,
        "{shown} is too long: {} MiB are allowed",
        MAX_FILE_BYTES >> 20
    );
    let bytes = std::fs::read(file).with_context(|| format!("reading {shown}"))?;
    let is_toml = file
        .extension()
        .map(|ending| ending.eq_ignore_ascii_case("toml"));
    parse(&bytes, is_toml).with_context(|| shown.to_string())
}

/// Reads the bytes of a file. `is_toml` is what its name says.
pub(super) fn parse(bytes: &[u8], is_toml: Option<bool>) -> Result<LabelCatalogue> {
    let text = decode_text(bytes).map_err(|error| match is_toml {
        Some(true) => anyhow::Error::new(error),
        _ => anyhow::Error::msg(error.for_table()),
    })?;
    let text = composed(&text);
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let begins_as_toml = || {
        let lines = text.lines().map(str::trim);
        let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.next().is_some_and(|line| line.starts_with('['))
    };
    let rows = match is_toml == Some(true) || begins_as_toml() {
        true => read_toml(&text)?,
        false => read_table(&text)?,
    };
    ensure!(!rows.is_empty(), "there are no entries");
    let lines: Vec<usize> = rows.iter().map(|row| row.line).collect();
    let entries = rows.into_iter().map(|row| {
        let line = row.line;
        entry(row).with_context(|| format!("line {line}"))
    });
    let entries: Vec<LabelEntry> = entries.collect::<Result<_>>()?;
    LabelCatalogue::new(entries).map_err(|bad| {
        let line = lines[bad.position];
        anyhow::Error::new(bad).context(format!("line {line}"))
    })
}

fn column(heading: &str) -> Option<Column> {
    let heading = fold(heading);
    let known = COLUMNS.iter().find(|(_, words)| words.contains(&&*heading));
    known.map(|(column, _)| *column)
}

fn kind(word: &str) -> Result<LabelKind> {
    let folded = fold(word);
    let known = KINDS.iter().find(|(_, words)| words.contains(&&*folded));
    known.map(|(kind, _)| *kind).with_context(|| {
        format!("there is no kind {word:?}: it is `level`, `compartment` or `nation`")
    })
}

/// Reads `[[level]]`, `[[compartment]]` and `[[nation]]`.
fn read_toml(text: &str) -> Result<Vec<Row>> {
    let tables: toml::Table = toml::from_str(text)?;
    let mut rows = Vec::new();
    for name in tables.keys() {
        kind(name)?;
    }
    let tables: BTreeMap<String, Vec<Spanned<toml::Table>>> = toml::from_str(text)?;
    for (name, entries) in tables {
        for entry in entries {
            let line = line_at(text, entry.span().start);
            let mut cells = BTreeMap::from([(Column::Kind, name.clone())]);
            for (key, value) in entry.into_inner() {
                let column = column(&key).filter(|column| *column != Column::Kind);
                let column = column.with_context(|| format!("line {line}: unknown key {key:?}"))?;
                let cell = match value {
                    toml::Value::String(text) => text,
                    toml::Value::Integer(number) => number.to_string(),
                    other => bail!("line {line}: {key} cannot be {other}"),
                };
                insert(&mut cells, column, &cell).with_context(|| format!("line {line}"))?;
            }
            rows.push(Row { line, cells });
        }
    }
    rows.sort_by_key(|row| row.line);
    Ok(rows)
}

fn line_at(text: &str, offset: usize) -> usize {
    1 + text[..offset].matches('\n').count()
}

/// Reads a table with a line of headings. The separator is the one with which a line has the headings.
fn read_table(text: &str) -> Result<Vec<Row>> {
    for separator in SEPARATORS {
        let records = records(text, separator)?;
        let heading = records.iter().position(|(_, cells)| {
            let columns: Vec<_> = cells.iter().filter_map(|cell| column(cell)).collect();
            let needed = [Column::Kind, Column::Number, Column::Name];
            needed.iter().all(|column| columns.contains(column))
        });
        if let Some(heading) = heading {
            return rows_below(&records[heading], &records[heading + 1..]);
        }
    }
    bail!("no line has the headings kind, number, name, abbreviation and colour")
}

type Record = (usize, Vec<String>);

fn rows_below((line, headings): &Record, records: &[Record]) -> Result<Vec<Row>> {
    let mut columns = Vec::new();
    for heading in headings {
        let column = column(heading);
        ensure!(
            column.is_none() || !columns.contains(&column),
            "line {line}: two columns are called {heading:?}"
        );
        columns.push(column);
    }
    let mut rows = Vec::new();
    for (line, record) in records {
        let mut cells = BTreeMap::new();
        for (position, cell) in record.iter().enumerate() {
            match columns.get(position) {
                Some(Some(column)) => insert(&mut cells, *column, cell)?,
                // Other columns are the owner's notes.
                Some(None) => {}
                None => ensure!(
                    cell.trim().is_empty(),
                    "line {line}: {cell:?} is in no column; a name with a separator needs quotes"
                ),
            }
        }
        if !cells.is_empty() {
            rows.push(Row { line: *line, cells });
        }
    }
    Ok(rows)
}

/// Adds a cell, unless it is empty. Spaces around it, and hard or repeated ones in it, are of no meaning.
fn insert(cells: &mut BTreeMap<Column, String>, column: Column, cell: &str) -> Result<()> {
    let words: Vec<&str> = cell.split_whitespace().collect();
    let cell = words.join(" ");
    if !cell.is_empty() && cells.insert(column, cell).is_some() {
        bail!("the {column:?} is there twice");
    }
    Ok(())
}

fn entry(Row { mut cells, .. }: Row) -> Result<LabelEntry> {
    let mut needed = |column, what| {
        cells
            .remove(&column)
            .with_context(|| format!("the {what} is missing"))
    };
    let kind = kind(&needed(Column::Kind, "kind")?)?;
    let number = number(&needed(Column::Number, "number")?)?;
    let name = needed(Column::Name, "name")?;
    Ok(LabelEntry {
        kind,
        number,
        name,
        abbreviation: cells.remove(&Column::Abbreviation),
        colour: cells
            .remove(&Column::Colour)
            .map(|colour| colour.to_lowercase()),
    })
}

/// A number as people and spreadsheets write it: `2`, `002`, `2.0` or `2E+00`. `1.000` may be one or a thousand.
fn number(cell: &str) -> Result<u32> {
    let whole = [".0", ",0", ".00", ",00"];
    let whole = whole.iter().find_map(|ending| cell.strip_suffix(ending));
    let digits = whole.unwrap_or(cell);
    let is_plain = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let number = match cell.split_once(['e', 'E']) {
        Some((factor, power)) if is_plain(&factor.replace('.', "")) => {
            let number: Option<f64> = format!("{factor}e{power}").parse().ok();
            let whole = number.filter(|number| number.fract() == 0.0);
            whole.and_then(|number| format!("{number}").parse().ok())
        }
        _ => digits.parse().ok().filter(|_| is_plain(digits)),
    };
    number.with_context(|| {
        format!(
            "{cell:?} is not a number from 0 to {}, written in digits alone",
            u32::MAX
        )
    })
}
