//! The settings of a metadata server that another one takes over: after a restore, or when it joins.
//!
//! They are all keys but the server's folder and its addresses, wherever they were set. The small files that they name
//! come along, since a new machine may lack them. As text they are TOML, with the tables `keys` and `files`.

use super::metadata_args::MetadataArgs;
use anyhow::{Context, Result};
use host::files::{self, FileAccess};
use host::server_folder::ServerFolder;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use zeroize::Zeroizing;

/// Settings for another server.
#[derive(Default, Serialize, Deserialize)]
pub struct SharedSettings {
    pub keys: MetadataArgs,
    /// The content of the files that keys name, by the name of the key.
    #[serde(default)]
    files: BTreeMap<String, String>,
}

impl SharedSettings {
    /// Those of a server with these keys.
    pub fn of_server(keys: &MetadataArgs) -> Self {
        let mut keys = MetadataArgs {
            data: None,
            listen: None,
            admin: None,
            ..keys.clone()
        };
        let mut files = BTreeMap::new();
        for (key, path) in file_keys(&mut keys) {
            let text = path
                .as_ref()
                .and_then(|path| std::fs::read_to_string(path).ok());
            files.extend(text.map(|text| (key.to_owned(), text)));
        }
        Self { keys, files }
    }

    /// Reads the result of [`Self::text`].
    pub fn parse(text: &str) -> Result<Self> {
        // The error would quote the text, which may have the key of a certificate.
        let parsed = toml::from_str(text)
            .map_err(|error: toml::de::Error| anyhow::anyhow!("{}", error.message()));
        parsed.context("reading the settings of another metadata server")
    }

    /// As backups and joining servers get them.
    pub fn text(&self) -> Result<Zeroizing<String>> {
        let text = toml::to_string(self).context("encoding the settings")?;
        Ok(Zeroizing::new(text))
    }

    /// These settings, and those of `other` that are not set here.
    pub fn or(self, mut other: Self) -> Self {
        other.files.extend(self.files);
        Self {
            keys: self.keys.or(other.keys),
            files: other.files,
        }
    }

    /// The keys for a server in this folder. Writes the files that this machine lacks, and says what it leaves out.
    pub fn install(mut self, home: &ServerFolder) -> Result<MetadataArgs> {
        for (key, path) in file_keys(&mut self.keys) {
            let Some(path) = path.as_mut().filter(|path| !path.exists()) else {
                continue;
            };
            let Some(text) = self.files.get(key) else {
                eprintln!(
                    "note: {key} is {}, which this machine lacks: the server does not start without it",
                    path.display()
                );
                continue;
            };
            *path = home.folder().join(format!("{key}.pem"));
            files::write(path, text.as_bytes(), FileAccess::Private)?;
        }
        if let Some(folder) = self.keys.backups.take_if(|folder| !folder.is_dir()) {
            let (folder, own) = (folder.display(), home.backups());
            eprintln!(
                "note: backups was {folder}, which this machine lacks: they are written to {}. Mount it and set `backups` again \
                 before `metadata release` or a recoding: the cluster keeps old shards only for backups that it can see",
                own.display()
            );
        }
        Ok(self.keys)
    }
}

/// The keys that name a file.
fn file_keys(keys: &mut MetadataArgs) -> [(&'static str, &mut Option<PathBuf>); 2] {
    [
        ("audit_syslog_ca", &mut keys.audit_syslog_ca),
        (
            "audit_syslog_certificate",
            &mut keys.audit_syslog_certificate,
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// Another machine gets the settings and the files that they name, and neither the folder nor the addresses.
    /// Method: the first server's folder is gone before the settings are installed.
    #[test]
    fn settings_reach_another_machine() {
        let (lost, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (at, ca) = (lost.path().display(), lost.path().join("siem.pem"));
        fs::write(&ca, "the authority").unwrap();
        let text = format!(
            "data = '{at}'\nlisten = 'a:1'\nadmin = 'a:2'\naudit = true\naudit_syslog_ca = '{at}/siem.pem'\n\
             backups = '{at}'\nbackup_s3 = 's3://far/away'\nprofile = '2+1'\n"
        );
        let text = SharedSettings::of_server(&toml::from_str(&text).unwrap())
            .text()
            .unwrap();
        drop(lost);

        let home = ServerFolder::at(new.path()).unwrap();
        let keys = SharedSettings::parse(&text)
            .unwrap()
            .install(&home)
            .unwrap();
        assert_eq!(
            (keys.data, keys.listen, keys.admin, keys.backups),
            (None, None, None, None)
        );
        assert_eq!(
            (keys.audit, keys.backup_s3.as_deref()),
            (Some(true), Some("s3://far/away"))
        );
        assert_eq!(keys.profile, "2+1".parse().ok());
        let ca = fs::read_to_string(keys.audit_syslog_ca.unwrap()).unwrap();
        assert_eq!(ca, "the authority");
    }
}
