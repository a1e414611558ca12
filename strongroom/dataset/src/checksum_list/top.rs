//! The lists that a delivery has at its top, such as `SHA256SUMS`, in a folder or in a bucket.

use super::lines::Dialect;
use super::list_file::ListFile;
use super::{NO_CHECKSUMS, Reading};
use crate::listed_sum::ListedSum;
use crate::source::Source;
use crate::spool::Spool;
use anyhow::{Context, Result, ensure};
use std::sync::Arc;

/// The strongest first.
const NAMES: [&str; 6] = [
    "SHA512SUMS",
    "SHA384SUMS",
    "SHA256SUMS",
    "SHA224SUMS",
    "SHA1SUMS",
    "MD5SUMS",
];
/// A signature is made after its list, so the list cannot have it.
const SIGNATURES: [&str; 4] = [".asc", ".gpg", ".sig", ".sign"];

pub(super) struct TopLists {
    source: Arc<Source>,
    names: Vec<String>,
}

impl TopLists {
    /// `None`: the source has none that `--exclude` leaves in.
    pub(super) fn of_source(source: &Arc<Source>) -> Result<Option<Self>> {
        let names = NAMES.map(|name| [name.to_owned(), format!("{name}.txt")]);
        let mut names = names.concat();
        names.retain(|name| !source.exclusions.has(name));
        match source.folder() {
            Some(folder) => names.retain(|name| folder.join(name).is_file()),
            None => {
                let found = source.objects_named(&names)?;
                names.retain(|name| found.iter().any(|it| it.name == *name));
            }
        }
        let source = Arc::clone(source);
        Ok((!names.is_empty()).then_some(Self { source, names }))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.names.iter().any(|it| it == name)
    }

    pub(super) fn is_signed_by(&self, name: &str) -> bool {
        let mut lists = SIGNATURES.iter().filter_map(|it| name.strip_suffix(it));
        lists.any(|list| self.has(list))
    }

    /// Reads all of them as they are now.
    pub(super) fn read(&self, each: &mut dyn FnMut(ListedSum) -> Result<()>) -> Result<Reading> {
        let objects = match self.source.folder() {
            Some(_) => Vec::new(),
            None => self.source.objects_named(&self.names)?,
        };
        let mut descriptions = Vec::new();
        for name in &self.names {
            let mut read = || {
                let file = match self.source.folder() {
                    Some(folder) => ListFile::at(&folder.join(name))?,
                    None => {
                        let object = objects.iter().find(|it| it.name == *name);
                        ListFile::copy_of(&self.source, object.context("it has been deleted")?)?
                    }
                };
                ensure!(file.read(Dialect::Plain, each)? > 0, NO_CHECKSUMS);
                file.describe(name)
            };
            descriptions.push(read().with_context(|| {
                format!(
                    "reading {name} of {}, which is used unless you add --checksums or --exclude",
                    self.source.describe()
                )
            })?);
        }
        Ok(Reading {
            description: descriptions.join(" and "),
            source_digest: None,
            problems: Spool::new()?.finish()?,
        })
    }
}
