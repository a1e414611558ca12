//! Writes the results of runs into `docs/reference/performance.md`, between marks, and draws the charts beside it. People
//! write the rest of that file. A run replaces only the sections for which it has cases.

use crate::links;
use crate::s3::headlines;
use crate::s3::rows::Case;
use anyhow::{Context, Result, ensure};
use bench_report::Run;
use std::fs;
use std::path::Path;

const DOCUMENT: &str = "docs/reference/performance.md";
const END: &str = "<!-- end of measured -->\n";

/// A part of the document that a run fills.
struct Section {
    /// In its first mark.
    name: &'static str,
    picture: &'static str,
    caption: &'static str,
    is_in: fn(&Run) -> bool,
    tables: fn(&Run) -> String,
    chart: fn(&Run) -> Result<String>,
}

const SECTIONS: [Section; 2] = [
    Section {
        name: "headlines",
        picture: "performance-headlines.svg",
        caption: "Throughput as a multiple of MinIO's",
        is_in: |run| {
            Case::all().any(|case| run.cases.contains_key(&case.id()) && case.is_headline())
        },
        tables: headlines::tables,
        chart: headlines::chart,
    },
    Section {
        name: "links",
        picture: "performance-links.svg",
        caption: "Share of the links, and bytes sent for each byte",
        is_in: |run| run.link_mbit.is_some(),
        tables: links::results::tables,
        chart: links::results::chart,
    },
];

/// Replaces the results in the document.
pub(crate) fn write(root: &Path, file: &Path) -> Result<()> {
    let (run, path) = (Run::read(file)?, root.join(DOCUMENT));
    let sections: Vec<&Section> = SECTIONS
        .iter()
        .filter(|section| (section.is_in)(&run))
        .collect();
    ensure!(
        !sections.is_empty(),
        "{} has no case that the document shows",
        file.display()
    );
    let mut text = fs::read_to_string(&path).context("reading the document")?;
    for section in sections {
        let new = replaced(&text, section.name, &results(&run, section));
        text = new.with_context(|| format!("the document lacks the marks of {}", section.name))?;
        let picture = path.with_file_name(section.picture);
        fs::write(picture, (section.chart)(&run)?).context("writing the picture")?;
    }
    fs::write(&path, text).context("writing the document")
}

fn results(run: &Run, section: &Section) -> String {
    let machine = &run.machine;
    let repetitions = run.cases.values().flat_map(|servers| servers.values());
    let repetitions = match repetitions.map(Vec::len).min().unwrap_or(0) {
        1 => "one measurement of each case".into(),
        count => format!("at least {count} repetitions"),
    };
    let links = run
        .link_mbit
        .map_or(String::new(), |mbit| format!("; links of {mbit} Mbit/s"));
    format!(
        "\n{}, {} cores, {} GiB of memory, Linux {}, {}{links}; {} profile, {repetitions}.\n\n![{}]({})\n\n{}\n",
        machine.processor,
        machine.cores,
        machine.memory_gib,
        machine.kernel,
        machine.file_system,
        run.profile,
        section.caption,
        section.picture,
        (section.tables)(run),
    )
}

fn mark(section: &str) -> String {
    format!("<!-- measured, {section}: by `cargo xtask bench report` -->\n")
}

fn replaced(text: &str, section: &str, new: &str) -> Option<String> {
    let begin = mark(section);
    let (before, rest) = text.split_once(&begin)?;
    let (_, after) = rest.split_once(END)?;
    Some(format!("{before}{begin}{new}{END}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Text outside the marks stays.
    #[test]
    fn only_what_is_between_the_marks_is_replaced() {
        let (one, two) = (mark("one"), mark("two"));
        let text = |second: &str| format!("above\n{one}old\n{END}{two}{second}\n{END}below\n");
        assert_eq!(replaced(&text("old"), "two", "new\n"), Some(text("new")));
        assert_eq!(replaced("no marks", "two", "new\n"), None);
    }

    /// The document has the marks of each section.
    #[test]
    fn the_document_can_be_written() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let path = root.join(DOCUMENT);
        let text = fs::read_to_string(path).expect("the document is there");
        for section in SECTIONS {
            assert!(
                replaced(&text, section.name, "").is_some(),
                "{}",
                section.name
            );
        }
    }
}
