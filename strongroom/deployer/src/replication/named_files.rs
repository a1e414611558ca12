//! Checks the access keys and certificates that the table of a replication names.

use crate::access_keys::read_key;
use crate::description::replication::{Replication, Trust};
use crate::toml_reader::{Lined, Mistake};
use anyhow::Result;
use host::files;
use std::path::{Path, PathBuf};

impl Replication {
    /// What is wrong with those of its files that exist.
    pub(crate) fn mistakes_in_files(&self) -> Vec<Mistake> {
        let existing = self.named_files().filter(|(file, _)| file.value.exists());
        let mistakes = existing.filter_map(|(file, check)| {
            let text = format!("{:#}", check(&file.value).err()?);
            Some(Mistake {
                line: file.line,
                text,
            })
        });
        mistakes.collect()
    }

    /// A missing file is no mistake: keys can only be made once both clusters exist, and a second operator may not
    /// have them.
    pub(crate) fn note_on_missing_files(&self) -> Option<String> {
        let missing = self.named_files().filter(|(file, _)| !file.value.exists());
        let missing: Vec<String> = missing
            .map(|(file, _)| file.value.display().to_string())
            .collect();
        (!missing.is_empty()).then(|| {
            format!(
                "replication to {} is neither started nor changed while these files are missing: {}",
                self.site,
                missing.join(", ")
            )
        })
    }

    fn named_files(&self) -> impl Iterator<Item = (&Lined<PathBuf>, Check)> {
        let key: Check = |path| read_key(path).map(drop);
        let certificate: Check = |path| files::read_certificate(path).map(drop);
        let ca = match &self.ca {
            Trust::File(file) => Some(file),
            Trust::Cluster | Trust::System => None,
        };
        let certificates = ca.into_iter().chain(&self.target_ca);
        [(&self.key, key), (&self.target_key, key)]
            .into_iter()
            .chain(certificates.map(move |file| (file, certificate)))
            .filter(|_| self.server.is_some())
    }
}

type Check = fn(&Path) -> Result<()>;
