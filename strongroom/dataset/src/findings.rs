//! What an import or a verification has found wrong with single files. Every one is named, however many there are.

use super::exclusions::Exclusions;
use super::spool::{Sorted, Spool};
use anyhow::Result;
use cli::output::display::printable;
use cli::output::json_text::write_json;
use host::stdout::write_line;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(super) const EXCLUDED: &str = "--exclude leaves it out";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    /// In the list, and not in the source.
    Missing,
    /// In the source, and not in the list.
    Extra,
    Different,
    Link,
    /// A device, a pipe or a socket.
    Special,
    InvalidName,
    Unreadable,
    /// The cluster does not accept its metadata or tags, or it would lose a named key or a lock.
    Refused,
    /// It has changed while it was read.
    Changed,
    /// In the bucket, and not in the source.
    OnlyInBucket,
    /// The manifest has no checksum of all its bytes; or it is a bag's manifest, and empty.
    Unproven,
    /// Left out as the user has asked. This and the next ones are no problems.
    Skipped,
    /// A list of checksums for some files that cannot be read, or that names none.
    UnusedList,
    /// Left out, or absent, since two operators have erased it.
    Erased,
    /// Copied, although it is an erased record, or may be one.
    MayBeErased,
    /// It loses a tag, as the user has asked.
    Retagged,
    Deleted,
    /// In a dry run.
    ToDelete,
}

/// Why one file cannot be taken. Other errors end the whole command.
#[derive(Debug, thiserror::Error)]
#[error("{detail}")]
pub(super) struct FileProblem {
    pub(super) kind: Kind,
    detail: String,
    /// S3's code, if a store has refused the file.
    pub(super) code: Option<String>,
}

/// Several threads add to it.
pub(super) struct Findings(Mutex<Collected>);

struct Collected {
    by_name: Spool<(Kind, String)>,
    problems: u64,
    exclusions: Exclusions,
}

impl Kind {
    pub(super) fn because(self, detail: impl ToString) -> anyhow::Error {
        self.with_code(None, detail)
    }

    pub(super) fn with_code(self, code: Option<String>, detail: impl ToString) -> anyhow::Error {
        let (kind, detail) = (self, detail.to_string());
        FileProblem { kind, detail, code }.into()
    }
}

impl Findings {
    pub(super) fn new() -> Result<Self> {
        let by_name = Spool::new()?;
        Ok(Self(Mutex::new(Collected {
            by_name,
            problems: 0,
            exclusions: Exclusions::default(),
        })))
    }

    /// What is wrong with these files of the source is no problem from now on.
    pub(super) fn excuse(&self, exclusions: &Exclusions) {
        self.0.lock().exclusions.clone_from(exclusions);
    }

    pub(super) fn add(&self, kind: Kind, name: &str, detail: impl ToString) -> Result<()> {
        let mut collected = self.0.lock();
        let (kind, detail) = match kind {
            Kind::Missing if collected.exclusions.has(name) => (
                Kind::Skipped,
                "it is listed, and was not checked".to_owned(),
            ),
            Kind::Link | Kind::Special | Kind::InvalidName | Kind::Unreadable
                if collected.exclusions.has(name) =>
            {
                (Kind::Skipped, EXCLUDED.to_owned())
            }
            _ => (kind, detail.to_string()),
        };
        collected.problems += u64::from(!matches!(
            kind,
            Kind::Skipped
                | Kind::UnusedList
                | Kind::Erased
                | Kind::MayBeErased
                | Kind::Retagged
                | Kind::Deleted
                | Kind::ToDelete
        ));
        collected.by_name.push(name.to_owned(), &(kind, detail))
    }

    /// Notes a [`FileProblem`], and returns `None` for it. Another error is passed on, with the name.
    pub(super) fn catch<T>(&self, name: &str, result: Result<T>) -> Result<Option<T>> {
        match result.map_err(anyhow::Error::downcast::<FileProblem>) {
            Ok(done) => Ok(Some(done)),
            Err(Ok(problem)) => self.add(problem.kind, name, problem.detail).map(|()| None),
            Err(Err(error)) => Err(error.context(format!("{name:?}"))),
        }
    }

    pub(super) fn problems(&self) -> u64 {
        self.0.lock().problems
    }

    /// Prints a line for each, in the order of their names.
    pub(super) fn print(self, as_json: bool) -> Result<()> {
        match as_json {
            true => self.each_json(|finding| write_json(&finding)),
            false => self.print_text(),
        }
    }

    pub(super) fn each_json(self, each: impl Fn(Value) -> Result<()>) -> Result<()> {
        for finding in self.into_sorted()?.iter()? {
            let (name, (kind, detail)) = finding?;
            each(json!({ "finding": kind, "name": name, "detail": detail }))?;
        }
        Ok(())
    }

    pub(super) fn print_text(self) -> Result<()> {
        for finding in self.into_sorted()?.iter()? {
            let (name, (kind, detail)) = finding?;
            let kind = json!(kind).as_str().unwrap_or_default().replace('_', " ");
            let name = match name.trim() == name {
                true => name,
                false => format!("\"{name}\""),
            };
            write_line(&format!(
                "{kind:14}  {}: {}",
                printable(&name),
                printable(&detail)
            ))?;
        }
        Ok(())
    }

    pub(super) fn into_sorted(self) -> Result<Sorted<(Kind, String)>> {
        let collected = self.0.into_inner();
        collected.by_name.finish()
    }
}
