//! A recovery key as text: whole, or in shares of which some have to come together.
//!
//! ```text
//! recovery-key:HEX     the private half (48)
//! recovery-share:HEX   shares needed (1) ‖ id of the key (8) ‖ x (1) ‖ y (48)
//! ```
//!
//! Both end in a checksum (`typed_secret.rs`). A share names its key, because too few or foreign shares combine to a
//! wrong key without any error. Empty lines and lines that begin with `#` are ignored.

use anyhow::{Context, Result, bail, ensure};
use blahaj::Sharks;
use host::{files, typed_secret};
use messages::recovery::RecoveryKeyId;
use seal::recovery::RecoveryKey;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Bytes of a share before x.
const SHARE_HEAD: usize = 1 + 8;
const SHARE: usize = SHARE_HEAD + 1 + RecoveryKey::BYTES;

/// The content of a file with the whole key.
pub fn key_text(key: &RecoveryKey) -> Zeroizing<String> {
    let (id, line) = (key.id(), typed_secret::text("recovery-key", key.expose()));
    let about = "With any backup, it opens all data of the cluster. Keep it offline.";
    Zeroizing::new(format!(
        "# Strongroom recovery key {id}. {about}\n{}\n",
        *line
    ))
}

/// The same for an operator, who needs the fingerprint of the authority if the connection file is lost.
fn kept_text(key: &RecoveryKey, authority: Option<&str>) -> Zeroizing<String> {
    let authority = authority
        .map(|it| format!("# For a restore without the connection file: --authority {it}\n"));
    Zeroizing::new(format!(
        "{}{}",
        authority.unwrap_or_default(),
        *key_text(key)
    ))
}

/// Whether this name of a file stands for standard input or output.
pub fn is_stream(file: &Path) -> bool {
    file.as_os_str() == "-"
}

/// Writes a key into a new file, and reads it back. `-` prints it.
pub fn write(file: &Path, key: &RecoveryKey, authority: Option<&str>) -> Result<()> {
    let text = kept_text(key, authority);
    if is_stream(file) {
        // Unlike for other answers, a reader that has gone is an error.
        let mut out = std::io::stdout().lock();
        let printed = out.write_all(text.as_bytes()).and_then(|()| out.flush());
        return printed.context("printing the recovery key");
    }
    files::write_new(file, text.as_bytes())?;
    ensure!(
        read(&[file.to_owned()])?.id() == key.id(),
        "{} does not hold the key that was written to it",
        file.display()
    );
    Ok(())
}

/// A line for each share.
pub fn share_texts(key: &RecoveryKey, needed: u8, of: u8) -> Vec<Zeroizing<String>> {
    let shares = Sharks(needed).dealer(key.expose()).take(usize::from(of));
    let text = |share: blahaj::Share| {
        let share = Zeroizing::new(Vec::from(&share));
        let share = Zeroizing::new([&[needed][..], &key.id().0, &share].concat());
        typed_secret::text("recovery-share", &share)
    };
    shares.map(text).collect()
}

/// Reads a key from files that hold it, or enough shares of it. `-` is the terminal or standard input.
pub fn read(sources: &[PathBuf]) -> Result<RecoveryKey> {
    let mut reader = KeyReader::default();
    for file in sources.iter().filter(|source| !is_stream(source)) {
        let read = reader.add_file(file);
        read.with_context(|| format!("reading {}", file.display()))?;
    }
    if sources.iter().any(|source| is_stream(source)) {
        while !reader.is_complete()
            && let Some(line) = typed_secret::read_line("recovery key, or a share of it: ")?
        {
            reader.add(line.trim_start_matches('\u{feff}'))?;
        }
    }
    reader.finish()
}

/// Collects lines until they give a key.
#[derive(Default)]
struct KeyReader {
    whole: Option<RecoveryKey>,
    /// The key that the lines are of.
    id: Option<RecoveryKeyId>,
    needed: u8,
    /// x and y of each share, by x.
    shares: BTreeMap<u8, Zeroizing<Vec<u8>>>,
}

impl KeyReader {
    fn add_file(&mut self, file: &Path) -> Result<()> {
        let bytes = Zeroizing::new(std::fs::read(file)?);
        // Whatever is not UTF-8 can only be in a comment.
        let text = host::text::decode_text(&bytes)
            .unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
        let text = Zeroizing::new(text);
        for (number, line) in (1..).zip(text.lines()) {
            self.add(line).with_context(|| format!("line {number}"))?;
        }
        Ok(())
    }

    fn add(&mut self, line: &str) -> Result<()> {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            return Ok(());
        }
        let bytes =
            typed_secret::parse("recovery key or share", &[RecoveryKey::BYTES, SHARE], line)?;
        let id = if bytes.len() == SHARE {
            let (head, share) = bytes.split_at(SHARE_HEAD);
            self.needed = head[0];
            self.shares.insert(share[0], Zeroizing::new(share.to_vec()));
            RecoveryKeyId(head[1..].try_into()?)
        } else {
            self.whole.insert(RecoveryKey::from_bytes(&bytes)?).id()
        };
        let first = *self.id.get_or_insert(id);
        ensure!(
            first == id,
            "this is of recovery key {id}, and what came before is of {first}"
        );
        Ok(())
    }

    fn is_complete(&self) -> bool {
        self.whole.is_some() || self.shares.len() >= usize::from(self.needed.max(1))
    }

    fn finish(self) -> Result<RecoveryKey> {
        let id = self.id.context("no recovery key was given")?;
        if !self.is_complete() {
            let (needed, given) = (self.needed, self.shares.len());
            bail!("recovery key {id} takes {needed} different shares, and got {given}");
        }
        if let Some(key) = self.whole {
            return Ok(key);
        }
        let shares = self.shares.values();
        let shares = shares.filter_map(|share| blahaj::Share::try_from(&share[..]).ok());
        let bytes = Sharks(self.needed)
            .recover(&shares.collect::<Vec<_>>())
            .ok();
        let key = bytes.and_then(|bytes| RecoveryKey::from_bytes(&Zeroizing::new(bytes)).ok());
        key.filter(|key| key.id() == id)
            .with_context(|| format!("these shares do not give recovery key {id}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_from(contents: &[&[u8]]) -> Result<RecoveryKeyId> {
        let folder = tempfile::tempdir().unwrap();
        let mut files = Vec::new();
        for (number, content) in contents.iter().enumerate() {
            files.push(folder.path().join(number.to_string()));
            std::fs::write(&files[number], content).unwrap();
        }
        read(&files).map(|key| key.id())
    }

    /// A key is read as editors save it and as people type it. A wrong digit is noticed.
    #[test]
    fn keys_are_read_as_people_keep_them() {
        let key = RecoveryKey::random();
        let text = key_text(&key).to_string();
        let windows = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let digits = text.rsplit(':').next().unwrap().trim().to_uppercase();
        let typed: String = digits.chars().flat_map(|digit| [digit, ' ']).collect();
        for content in [
            text.as_bytes(),
            windows.as_bytes(),
            &utf16,
            typed.as_bytes(),
        ] {
            assert_eq!(read_from(&[content]).unwrap(), key.id());
        }
        let latin = [b"# f\xfcr Ada\n", text.as_bytes()].concat();
        assert_eq!(read_from(&[&latin]).unwrap(), key.id());
        let other = if digits.starts_with('0') { "1" } else { "0" };
        let mistyped = format!("{other}{}", &digits[1..]);
        for (content, cause) in [
            (&*mistyped, "there is a mistake"),
            (&digits[2..], "that is no recovery key"),
            ("# nothing\n", "no recovery key was given"),
        ] {
            let refused = format!("{:#}", read_from(&[content.as_bytes()]).unwrap_err());
            assert!(refused.contains(cause), "{refused}");
        }
    }

    /// Any three of five shares give the key. Two do not, nor does one that is given twice, nor one of another key.
    #[test]
    fn enough_shares_give_the_key() {
        let key = RecoveryKey::random();
        let (own, foreign) = (
            share_texts(&key, 3, 5),
            share_texts(&RecoveryKey::random(), 3, 5),
        );
        let own: Vec<&[u8]> = own.iter().map(|share| share.as_bytes()).collect();
        for chosen in [&own[..3], &own[2..], &own[..]] {
            assert_eq!(read_from(chosen).unwrap(), key.id());
        }
        for (chosen, cause) in [
            (&own[..2], "takes 3 different shares, and got 2"),
            (
                &[own[0], own[1], own[0]],
                "takes 3 different shares, and got 2",
            ),
            (
                &[own[0], own[1], foreign[2].as_bytes()],
                "what came before is of",
            ),
        ] {
            let refused = format!("{:#}", read_from(chosen).unwrap_err());
            assert!(refused.contains(cause), "{refused}");
        }
    }
}
