//! Writes the results of a run into `docs/reference/performance.md`, between two marks, and draws the chart beside it. People
//! write the rest of that file.

use super::run::Run;
use super::{chart, table};
use anyhow::{Context, Result};
use std::fs;
use std::path::Path;

const DOCUMENT: &str = "docs/reference/performance.md";
const PICTURE: &str = "docs/reference/performance.svg";
const BEGIN: &str = "<!-- measured: by `cargo xtask bench report` -->\n";
const END: &str = "<!-- end of measured -->\n";

/// Replaces the results in the document.
pub(crate) fn write(root: &Path, run: &Path) -> Result<()> {
    let run = Run::read(run)?;
    let path = root.join(DOCUMENT);
    let text = fs::read_to_string(&path).context("reading the document")?;
    let text = replaced(&text, &results(&run)?).context("the document lacks its marks")?;
    fs::write(&path, text).context("writing the document")?;
    fs::write(root.join(PICTURE), chart::of(&run)?).context("writing the picture")
}

fn results(run: &Run) -> Result<String> {
    let machine = &run.machine;
    let repetitions = run.cases.values().flat_map(|servers| servers.values());
    let repetitions = repetitions.map(Vec::len).min().unwrap_or(0);
    Ok(format!(
        "\n{}, {} cores, {} GiB of memory, Linux {}, {}; {} profile, at least {repetitions} repetitions.\n\n\
         ![GB/s by case and server](performance.svg)\n\n{}\n",
        machine.processor,
        machine.cores,
        machine.memory_gib,
        machine.kernel,
        machine.file_system,
        run.profile,
        table::of(run)?,
    ))
}

fn replaced(text: &str, new: &str) -> Option<String> {
    let (before, rest) = text.split_once(BEGIN)?;
    let (_, after) = rest.split_once(END)?;
    Some(format!("{before}{BEGIN}{new}{END}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Text outside the marks stays.
    #[test]
    fn only_what_is_between_the_marks_is_replaced() {
        let text = format!("above\n{BEGIN}old\n{END}below\n");
        let wanted = format!("above\n{BEGIN}new\n{END}below\n");
        assert_eq!(replaced(&text, "new\n"), Some(wanted));
        assert_eq!(replaced("no marks", "new\n"), None);
    }

    /// The document has both marks.
    #[test]
    fn the_document_can_be_written() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
        let path = root.expect("xtask lies in the workspace").join(DOCUMENT);
        let text = fs::read_to_string(path).expect("the document is there");
        assert!(replaced(&text, "").is_some());
    }
}
