//! Markdown tables, which are also readable in a terminal.

use crate::print;
use std::fmt;

/// A head, and rows with as many cells.
pub struct Table {
    columns: usize,
    lines: Vec<String>,
    printed_lines: usize,
}

/// The titles, and the rule below them.
const HEAD_LINES: usize = 2;

impl Table {
    pub fn new(titles: &[impl AsRef<str>]) -> Self {
        let rule = format!("|{}", "---|".repeat(titles.len()));
        Self {
            columns: titles.len(),
            lines: vec![line(titles), rule],
            printed_lines: 0,
        }
    }

    /// Adds a row. Its title is the first cell.
    ///
    /// # Panics
    /// If the head has another number of cells.
    pub fn row(&mut self, title: &str, cells: impl IntoIterator<Item = String>) {
        let cells: Vec<String> = [title.to_owned()].into_iter().chain(cells).collect();
        assert_eq!(cells.len(), self.columns, "cells of {cells:?}");
        self.lines.push(line(&cells));
    }

    /// Adds a row and prints it, the first time with the head. So a later failure loses no results.
    pub fn print_row(&mut self, title: &str, cells: impl IntoIterator<Item = String>) {
        self.row(title, cells);
        if self.printed_lines == 0 {
            print("");
        }
        self.lines[self.printed_lines..].iter().for_each(print);
        self.printed_lines = self.lines.len();
    }

    /// The tables that have rows, with empty lines between them.
    pub fn join(tables: &[Self]) -> String {
        let filled = tables.iter().filter(|table| table.lines.len() > HEAD_LINES);
        filled.map(Self::to_string).collect::<Vec<_>>().join("\n")
    }
}

impl fmt::Display for Table {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines
            .iter()
            .try_for_each(|line| writeln!(out, "{line}"))
    }
}

/// A number with so many decimals, or a dash if it was not measured.
pub fn cell(value: Option<f64>, digits: usize) -> String {
    value.map_or("–".into(), |value| format!("{value:.digits$}"))
}

fn line(cells: &[impl AsRef<str>]) -> String {
    cells
        .iter()
        .fold("|".into(), |line, cell| match cell.as_ref() {
            "" => line + " |",
            cell => format!("{line} {cell} |"),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tables_with_rows_are_joined() {
        let mut table = Table::new(&["", "ours", "other"]);
        table.row("GET", [cell(Some(1.234), 2), cell(None, 2)]);
        let text = Table::join(&[Table::new(&["empty"]), table]);
        assert_eq!(
            text,
            "| | ours | other |\n|---|---|---|\n| GET | 1.23 | – |\n"
        );
    }
}
