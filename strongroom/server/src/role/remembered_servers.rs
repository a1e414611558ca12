//! The metadata servers that a process knew last, in a file beside its certificate.
//!
//! The configuration names the metadata servers that there were when the process joined. All of them may have been
//! replaced by its next start. So the process records the present members, and asks them, too.
//!
//! Configured addresses take precedence. If the configuration changes, the record is ignored: after a restore, the
//! servers from before must not be asked.

use anyhow::Result;
use host::background_task::BackgroundTask;
use host::files::{self, FileAccess};
use host::server_addresses::ServerAddresses;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use tokio::sync::watch;
use types::{HostAddress, NodeId};

type MetadataAddresses = BTreeMap<NodeId, HostAddress>;

/// The record of one process, for one configuration.
pub(super) struct RememberedServers {
    file: PathBuf,
    configured: ServerAddresses,
}

#[derive(Serialize, Deserialize)]
struct RememberedServersFile {
    /// The servers in the configuration when this was written.
    configured: ServerAddresses,
    /// The members.
    servers: ServerAddresses,
}

impl RememberedServers {
    /// Beside this certificate. The folder may hold the certificates of several processes.
    pub(super) fn beside(certificate: &Path, configured: ServerAddresses) -> Self {
        let stem = certificate.file_stem().unwrap_or_default();
        let name = format!("{}.metadata-servers.toml", stem.to_string_lossy());
        Self {
            file: certificate.with_file_name(name),
            configured,
        }
    }

    /// The members recorded for this configuration; none if there is no usable record.
    pub(super) fn read(&self) -> MetadataAddresses {
        let file = self.file.display();
        let text = match fs::read_to_string(&self.file) {
            Ok(text) => text,
            Err(error) => {
                if error.kind() != ErrorKind::NotFound {
                    tracing::warn!(%file, %error, "the recorded metadata servers cannot be read; using only the configured ones");
                }
                return MetadataAddresses::new();
            }
        };
        match toml::from_str::<RememberedServersFile>(&text) {
            Ok(read) if read.configured == self.configured => read.servers.0,
            Ok(_) => MetadataAddresses::new(),
            Err(error) => {
                tracing::warn!(%file, %error, "the recorded metadata servers cannot be read; using only the configured ones");
                MetadataAddresses::new()
            }
        }
    }

    fn write(&self, members: &MetadataAddresses) -> Result<()> {
        let text = toml::to_string(&RememberedServersFile {
            configured: self.configured.clone(),
            servers: ServerAddresses(members.clone()),
        })?;
        files::write(&self.file, text.as_bytes(), FileAccess::Public)
    }

    /// Records the members whenever they change.
    pub(super) fn start_remembering(
        self,
        mut listed: watch::Receiver<MetadataAddresses>,
    ) -> BackgroundTask {
        BackgroundTask::spawn("list of metadata servers", async move {
            loop {
                let members = listed.borrow_and_update().clone();
                if !members.is_empty()
                    && members != self.read()
                    && let Err(error) = self.write(&members)
                {
                    let error = format!("{error:#}");
                    tracing::warn!(error, "the metadata servers were not recorded");
                }
                if listed.changed().await.is_err() {
                    return;
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn members(text: &str) -> MetadataAddresses {
        text.parse::<ServerAddresses>().unwrap().0
    }

    /// Members are recorded as they change, for one configuration. Under another one, and in a damaged file, there are
    /// none.
    #[tokio::test]
    async fn members_are_remembered_for_one_configuration() {
        let folder = tempfile::tempdir().unwrap();
        let certificate = folder.path().join("server.pem");
        let record =
            |configured: &str| RememberedServers::beside(&certificate, configured.parse().unwrap());
        let (first, other) = ("1=10.0.0.1:9011", "9=10.0.0.9:9011");
        assert!(record(first).read().is_empty());

        let (members_now, listed) = watch::channel(MetadataAddresses::new());
        let task = record(first).start_remembering(listed);
        for now in ["1=10.0.0.1:9011,2=10.0.0.2:9011", "2=10.0.0.2:9011"] {
            members_now.send_replace(members(now));
            let written = async {
                while record(first).read() != members(now) {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            };
            let written = tokio::time::timeout(Duration::from_secs(10), written);
            written.await.expect("the record changes");
        }
        drop(task);
        assert!(record(other).read().is_empty());

        fs::write(&record(first).file, "configured = 1").unwrap();
        assert!(record(first).read().is_empty());
    }
}
