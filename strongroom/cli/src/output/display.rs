//! Tables, times and sizes for people.

pub use host::date::date;
pub use host::size::size;
pub use host::terminal::printable;
use messages::admin::ServerRole;
use types::{Label, LabelCatalogue};

/// Columns as wide as their widest cell, two spaces apart; the first row is the heading. Cells are made [`printable`].
pub fn table(rows: &[Vec<String>]) -> String {
    let escaped = |row: &Vec<String>| row.iter().map(|cell| printable(cell)).collect();
    let rows: Vec<Vec<String>> = rows.iter().map(escaped).collect();
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths);
        let cells: Vec<String> = cells
            .map(|(cell, width)| format!("{cell:width$}"))
            .collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// A progress bar of ten ASCII characters, for every terminal and every file.
pub fn bar(done: u64, all: u64) -> String {
    let reached = |tenth| u128::from(done) * 10 >= u128::from(all) * tenth;
    (1..=10)
        .map(|tenth| if reached(tenth) { '#' } else { '-' })
        .collect()
}

/// The keys that a server gets: up to the label of a gateway, or all.
pub fn key_scope(
    role: Option<ServerRole>,
    label: Option<&Label>,
    names: &LabelCatalogue,
) -> String {
    match (role, label) {
        (_, Some(label)) => format!("up to {}", names.text(label)),
        (Some(ServerRole::Gateway), None) => "of every label".to_owned(),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::metadata::WallTime;

    #[test]
    fn things_are_shown() {
        let row = |cells: [&str; 2]| cells.map(str::to_owned).to_vec();
        let shown = table(&[row(["name", "x"]), row(["a", "long"])]);
        assert_eq!(shown, "name  x\na     long");
        let shown = table(&[row(["a\n\u{202e}", "x"]), row(["b", "y"])]);
        assert_eq!(shown, "a\\n\\u{202e}  x\nb            y");
        assert_eq!(date(WallTime(784_111_777_500)), "1994-11-06 08:49 UTC");
        let bars = [(0, 7), (69, 100), (99, 100), (u64::MAX, u64::MAX)].map(|(d, a)| bar(d, a));
        assert_eq!(
            bars,
            ["----------", "######----", "#########-", "##########"]
        );
        let sizes = [0, 1023, 1024, 1 << 20, u64::MAX].map(size);
        assert_eq!(sizes, ["0 B", "1023 B", "1.0 KiB", "1.0 MiB", "16.0 EiB"]);
    }
}
