//! Tables as spreadsheets save them.

use anyhow::Result;

pub const SEPARATORS: [u8; 4] = *b",;\t|";

/// Non-empty records of a table, each with its first line.
pub fn records(text: &str, separator: u8) -> Result<Vec<(usize, Vec<String>)>> {
    let mut reader = csv::ReaderBuilder::new();
    let reader = reader
        .delimiter(separator)
        .has_headers(false)
        .flexible(true);
    let mut reader = reader.from_reader(text.as_bytes());
    let (mut line, mut counted) = (1, 0);
    let mut records = Vec::new();
    for record in reader.records() {
        let record = record?;
        let start = record.position().map_or(0, |position| position.byte());
        let start = usize::try_from(start)?;
        // The reader counts empty lines as the beginning of the record below them.
        let empty = text[start..].bytes().take_while(|byte| *byte == b'\n');
        let start = start + empty.count();
        line += text[counted..start].matches('\n').count();
        counted = start;
        let cells: Vec<String> = record.iter().map(str::to_owned).collect();
        if cells.iter().any(|cell| !cell.trim().is_empty()) {
            records.push((line, cells));
        }
    }
    Ok(records)
}
