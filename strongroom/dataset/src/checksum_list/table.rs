//! Lists as CSV: from `Export-Csv`, or from a spreadsheet with titles, other separators and further columns.

use super::lines::MAX_LINE_BYTES;
use super::{ALGORITHMS, parse_sum, plain_word};
use crate::listed_sum::ListedSum;
use anyhow::{Context, Result, bail, ensure};
use cli::arguments::csv_rows::SEPARATORS;
use csv::{ByteRecord, Reader, ReaderBuilder};
use host::text::TextError;
use std::io::{self, Read};

/// The heading or the first checksum is within this many bytes.
const SEARCHED_BYTES: u64 = 64 << 10;
/// After a stray quotation mark, the rest of the file would be one row.
const MAX_ROW_BYTES: u64 = 1 << 20;
/// Is read after the text. It is a row of its own unless a quotation mark is still open, which `csv` does not report.
const END_MARK: &[u8] = b"\n\0";
const STRAY_QUOTE: &str = "look for a quotation mark that is not closed";
/// Headings, the preferred ones first.
const NAME_HEADINGS: [&str; 8] = [
    "relativepath",
    "path",
    "filepath",
    "fullname",
    "key",
    "file",
    "filename",
    "name",
];
const SUM_HEADINGS: [&str; 4] = ["hash", "checksum", "digest", "sum"];

/// Where the checksums are.
pub(super) struct Layout {
    separator: u8,
    /// How many rows come before the first checksum.
    skipped: usize,
    name: usize,
    sum: usize,
    algorithm: Option<usize>,
}

impl Layout {
    /// `None`: the text is no such table.
    pub(super) fn find<R: Read>(open: impl Fn() -> io::Result<R>) -> Result<Option<Self>> {
        for separator in SEPARATORS {
            let mut rows = reader(open()?.take(SEARCHED_BYTES), separator);
            for (at, row) in rows.byte_records().map_while(Result::ok).enumerate() {
                let cells: Vec<_> = row.iter().map(String::from_utf8_lossy).collect();
                let cells: Vec<&str> = cells.iter().map(|cell| cell.trim()).collect();
                let found = Self::of_heading(separator, at, &cells)
                    .or_else(|| Self::of_row(separator, at, &cells));
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        Ok(None)
    }

    fn of_heading(separator: u8, at: usize, cells: &[&str]) -> Option<Self> {
        let words: Vec<String> = cells.iter().map(|cell| plain_word(cell)).collect();
        let column = |heading: &str| words.iter().position(|word| word == heading);
        let of_algorithm = |name: &str| {
            words
                .iter()
                .position(|word| word.starts_with(name) && word.len() < 16)
        };
        let sum = ALGORITHMS
            .iter()
            .find_map(|(_, name, _)| of_algorithm(name));
        Some(Self {
            separator,
            skipped: at + 1,
            name: NAME_HEADINGS.into_iter().find_map(column)?,
            sum: sum.or_else(|| SUM_HEADINGS.into_iter().find_map(column))?,
            algorithm: column("algorithm"),
        })
    }

    /// Without a known heading, the name is the one cell that is no checksum, algorithm or number.
    fn of_row(separator: u8, at: usize, cells: &[&str]) -> Option<Self> {
        let sum = cells
            .iter()
            .position(|cell| parse_sum(cell, None).is_ok())?;
        let is_algorithm = |cell: &&str| {
            ALGORITHMS
                .iter()
                .any(|(_, name, _)| *name == plain_word(cell))
        };
        let algorithm = cells.iter().position(is_algorithm);
        let others = (0..cells.len())
            .filter(|at| *at != sum && Some(*at) != algorithm && !cells[*at].is_empty());
        let others: Vec<usize> = others
            .filter(|at| cells[*at].parse::<u64>().is_err())
            .collect();
        let [name] = others[..] else { return None };
        Some(Self {
            separator,
            skipped: at,
            name,
            sum,
            algorithm,
        })
    }

    pub(super) fn read(
        &self,
        text: impl Read,
        each: &mut dyn FnMut(ListedSum) -> Result<()>,
    ) -> Result<()> {
        let mut rows = reader(text.chain(END_MARK).take(0), self.separator);
        let mut row = ByteRecord::new();
        for number in 1.. {
            rows.get_mut().set_limit(MAX_ROW_BYTES);
            let has_row = rows.read_byte_record(&mut row)?;
            // The reader counts line feeds, and a file may have none.
            let line = row.position().map_or(0, csv::Position::line).max(number);
            ensure!(
                rows.get_ref().limit() > 0,
                "line {line}: the row is longer than {} MiB; {STRAY_QUOTE}",
                MAX_ROW_BYTES >> 20
            );
            if !has_row || row.as_slice() == &END_MARK[1..] {
                break;
            }
            if row.as_slice().ends_with(END_MARK) {
                bail!("line {line}: the row does not end; {STRAY_QUOTE}");
            }
            if number <= self.skipped as u64 || row.iter().all(|cell| cell.trim_ascii().is_empty())
            {
                continue;
            }
            let cell = |at| cell(&row, at, line);
            let (name, sum) = (cell(self.name)?, cell(self.sum)?);
            ensure!(
                name.len() <= MAX_LINE_BYTES,
                "line {line}: the name is longer than {} KiB; {STRAY_QUOTE}",
                MAX_LINE_BYTES >> 10
            );
            let algorithm = self
                .algorithm
                .map(cell)
                .transpose()?
                .filter(|name| !name.is_empty());
            let sum = parse_sum(sum.trim(), algorithm).with_context(|| format!("line {line}"))?;
            ensure!(!name.is_empty(), "line {line}: the name is missing");
            each(ListedSum::new(name.to_owned(), Some(sum), line))?;
        }
        Ok(())
    }
}

fn cell(row: &ByteRecord, at: usize, line: u64) -> Result<&str> {
    let line = usize::try_from(line)?;
    let text = str::from_utf8(row.get(at).unwrap_or_default());
    text.map_err(|_| anyhow::Error::msg(TextError::NotUtf8 { line }.for_table()))
}

fn reader<R: Read>(text: R, separator: u8) -> Reader<R> {
    ReaderBuilder::new()
        .delimiter(separator)
        .has_headers(false)
        .flexible(true)
        .from_reader(text)
}
