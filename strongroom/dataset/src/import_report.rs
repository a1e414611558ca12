//! The report of an import, from a source or from media.

use anyhow::Result;
use serde_json::Value;

/// A part of the report of an import, as `--json` prints it. There may be more findings than fit into memory.
pub enum ImportEntry {
    Finding(Value),
    Summary(Value),
}

/// Takes the report. `None`: it is printed for people.
pub(crate) type Receiver<'a> = Option<&'a dyn Fn(ImportEntry) -> Result<()>>;
