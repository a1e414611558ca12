//! The PINs that a token has refused. An HSM locks after a few wrong PINs, so none of them is tried again.
//!
//! They are remembered in a file in the server's folder, because systemd and Kubernetes restart a server that waits. A
//! PIN is known by its content, because Kubernetes writes the file of a secret anew for each pod. The token forgets its
//! failed logins when it accepts a PIN, and the file is removed then, too.

use anyhow::{Context, Result, ensure};
use host::files::{self, FileAccess};
use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The file of one token: a line with the fingerprint of each refused PIN.
pub(super) struct RefusedPins {
    file: PathBuf,
    lines: String,
}

impl RefusedPins {
    /// Those of the token with this label.
    pub(super) fn read(folder: &Path, token: &str) -> Result<Self> {
        let file = folder.join(format!("refused-pins-{}", fingerprint(token)));
        let lines = match fs::read_to_string(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            lines => lines.with_context(|| format!("reading {}", file.display()))?,
        };
        Ok(Self { file, lines })
    }

    /// Fails if the token has refused this PIN, which is from the file `source`.
    pub(super) fn check(&self, pin: &str, source: &Path) -> Result<()> {
        let wanted = fingerprint(pin);
        ensure!(
            self.lines.lines().all(|line| line != wanted),
            "the token has refused the PIN in {}, so it is not tried again; write the right PIN into that file, or \
             remove {} if the token has this PIN by now",
            source.display(),
            self.file.display()
        );
        Ok(())
    }

    /// Writes the file. Before a login, this shows that a refusal could be remembered.
    pub(super) fn save(&self) -> Result<()> {
        // The server must be able to read what a command of root has written. Its folder is closed to others.
        files::write(&self.file, self.lines.as_bytes(), FileAccess::Public)
    }

    /// Remembers a PIN.
    pub(super) fn add(&mut self, pin: &str) -> Result<()> {
        self.lines = format!("{}\n{}", fingerprint(pin), self.lines);
        self.save()
    }

    /// Forgets all PINs.
    pub(super) fn clear(self) {
        // A file that stays only keeps wrong PINs from being tried.
        let _absent_or_read_only = fs::remove_file(self.file);
    }
}

/// 16 bits of a hash. A wrong PIN may be close to the right one, and a whole hash would give it away.
fn fingerprint(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..2])
}
