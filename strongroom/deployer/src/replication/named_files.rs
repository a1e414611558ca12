//! The access keys of a replication, and the other files that its table names.
//!
//! Each key is in a file of its own, as `strongroom key add` prints it. So no other key of the operator reaches a machine.

use super::{Replication, Trust};
use crate::toml_reader::{Lined, Mistake};
use anyhow::{Context, Result, bail, ensure};
use host::files;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// The profiles in the service's file `credentials`.
pub(crate) const SOURCE_PROFILE: &str = "source";
pub(crate) const TARGET_PROFILE: &str = "target";

/// The service's file `credentials`.
pub(crate) fn credentials(key: &Path, target_key: &Path) -> Result<Zeroizing<Vec<u8>>> {
    let (source, target) = (read_key(key)?, read_key(target_key)?);
    let text = format!(
        "[{SOURCE_PROFILE}]\n{}[{TARGET_PROFILE}]\n{}",
        *source, *target
    );
    Ok(Zeroizing::new(text.into_bytes()))
}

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

/// The two lines of the one key in a file. No error quotes the file.
fn read_key(path: &Path) -> Result<Zeroizing<String>> {
    let (shown, text) = (path.display(), Zeroizing::new(files::read_text(path)?));
    ensure!(
        path.metadata()?.permissions().mode() & 0o004 == 0,
        "every user may read the key in {shown}; run: chmod 600 {shown}"
    );
    let values = |wanted: &str| -> Vec<&str> {
        let pairs = text
            .split(['\n', '\r'])
            .filter_map(|line| line.split_once('='));
        let named = pairs.filter(|(name, _)| name.trim().eq_ignore_ascii_case(wanted));
        named.map(|(_, value)| value.trim()).collect()
    };
    ensure!(
        values("aws_session_token").is_empty(),
        "the key in {shown} is temporary, and replication would end with it; make one with: strongroom key add"
    );
    let mut lines = Zeroizing::new(String::new());
    for name in ["aws_access_key_id", "aws_secret_access_key"] {
        let values = values(name);
        if values.len() > 1 {
            bail!("{shown} has several keys; give the key for replication a file of its own");
        }
        let value = values.first().filter(|it| !it.is_empty());
        let value = value.with_context(|| {
            format!("{shown} has no {name}; save there what `strongroom key add` prints")
        })?;
        lines.extend([name, " = ", *value, "\n"]);
    }
    Ok(lines)
}
