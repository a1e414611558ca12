//! The root key in shares, of which some have to come together: fewer tell nothing about it.
//!
//! A server that starts listens at `unseal.sock` in its folder until enough people have given their shares to
//! `strongroom unseal`. A command asks for them itself.
//!
//! ```text
//! share    share:HEX   x (1) ‖ y (32) ‖ first 4 bytes of their BLAKE3
//! ```

use super::{opens, root_key};
use anyhow::{Context, Result, bail, ensure};
use blahaj::Sharks;
use host::server_folder::ServerFolder;
use host::typed_secret;
use seal::RootKey;
use serde::{Deserialize, Serialize};
use std::fs::Permissions;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream as BlockingStream;
use std::str::FromStr;
use std::time::Duration;
use std::{fmt, fs};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{interval, timeout};
use zeroize::Zeroizing;

const SHARE: usize = 33;
/// Between two log lines of a server that waits.
const REMINDER: Duration = Duration::from_secs(60);
/// How long somebody may take to send a share.
const LINE_TIMEOUT: Duration = Duration::from_secs(10);

/// How many people have a share, and how many of them are needed.
#[derive(Clone, Debug, clap::Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyShares {
    /// How many shares open the keys
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u8).range(2..))]
    pub needed: u8,
    /// How many shares there are
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(2..))]
    pub of: u8,
}

/// One share of a root key. It is printed once, for the person who keeps it.
#[derive(Clone, PartialEq, Eq)]
pub struct Share(Zeroizing<Vec<u8>>);

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&typed_secret::text("share", &self.0))
    }
}

/// People type shares: spaces, dashes and letter case do not matter.
impl FromStr for Share {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        typed_secret::parse("share", &[SHARE], text).map(Self)
    }
}

impl KeyShares {
    pub(super) fn describe(&self) -> String {
        format!("{} of {} people", self.needed, self.of)
    }

    /// Fails if nobody could open the key.
    pub fn check(&self) -> Result<()> {
        let Self { needed, of } = self;
        ensure!(needed <= of, "{needed} of {of} shares cannot come together");
        Ok(())
    }

    /// The shares of a key.
    pub(super) fn split(&self, key: &RootKey) -> Vec<Share> {
        let dealer = Sharks(self.needed).dealer(key.expose());
        let shares = dealer.take(usize::from(self.of));
        shares
            .map(|share| Share(Zeroizing::new(Vec::from(&share))))
            .collect()
    }

    /// The key, if these are enough shares of it.
    pub(super) fn combine(&self, home: &ServerFolder, shares: &[Share]) -> Result<RootKey> {
        let parsed: Vec<_> = shares
            .iter()
            .filter_map(|share| blahaj::Share::try_from(&share.0[..]).ok())
            .collect();
        let dealt = Sharks(self.needed);
        let key = dealt.recover(&parsed).map(Zeroizing::new);
        let key = key.ok().context("there are too few shares")?;
        let key = root_key(&key)?;
        ensure!(
            opens(home, key.clone())?,
            "these shares do not open the keys: one of them is of another server, or of an earlier key"
        );
        Ok(key)
    }

    /// Asks the person at the terminal, or reads a line for each share.
    pub(super) fn ask(&self, home: &ServerFolder) -> Result<RootKey> {
        let mut shares = Vec::new();
        while shares.len() < usize::from(self.needed) {
            let number = shares.len() + 1;
            let share = read_share(&format!("share {number} of {}: ", self.needed))?;
            if !shares.contains(&share) {
                shares.push(share);
            }
        }
        self.combine(home, &shares)
    }

    /// Waits until enough people have given their shares.
    pub(super) async fn wait(&self, home: &ServerFolder) -> Result<RootKey> {
        let path = home.unseal_socket();
        if path.exists() {
            fs::remove_file(&path).with_context(|| format!("removing {}", path.display()))?;
        }
        let listener = UnixListener::bind(&path)
            .with_context(|| format!("listening at {}", path.display()))?;
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        let mut shares = Vec::new();
        let mut reminder = interval(REMINDER);
        let key = loop {
            let stream = tokio::select! {
                _ = reminder.tick() => {
                    tracing::warn!(
                        have = shares.len(),
                        needed = self.needed,
                        "this server waits for shares of its root key: strongroom unseal --data {}",
                        home.folder().display()
                    );
                    continue;
                }
                accepted = listener.accept() => accepted?.0,
            };
            // Whoever sends nothing holds up nobody for long.
            let taken = timeout(LINE_TIMEOUT, self.take(home, stream, &mut shares)).await;
            if let Ok(Ok(Some(key))) = taken {
                break key;
            }
        };
        drop(listener);
        fs::remove_file(&path)?;
        tracing::info!("the root key was put together");
        Ok(key)
    }

    async fn take(
        &self,
        home: &ServerFolder,
        mut stream: UnixStream,
        shares: &mut Vec<Share>,
    ) -> Result<Option<RootKey>> {
        let mut line = Zeroizing::new(String::new());
        tokio::io::BufReader::new(&mut stream)
            .read_line(&mut line)
            .await?;
        let (answer, key) = match self.add(home, &line, shares) {
            Ok(Some(key)) => ("open: the server starts".to_owned(), Some(key)),
            Ok(None) => (format!("{} of {} shares", shares.len(), self.needed), None),
            Err(error) => (format!("error: {error:#}"), None),
        };
        stream.write_all(answer.as_bytes()).await?;
        stream.shutdown().await?;
        Ok(key)
    }

    fn add(
        &self,
        home: &ServerFolder,
        line: &str,
        shares: &mut Vec<Share>,
    ) -> Result<Option<RootKey>> {
        let share: Share = line.parse()?;
        ensure!(!shares.contains(&share), "this share was already given");
        shares.push(share);
        if shares.len() < usize::from(self.needed) {
            return Ok(None);
        }
        // If one of them is wrong, nobody knows which.
        let all = std::mem::take(shares);
        self.combine(home, &all).map(Some)
    }
}

/// Reads a share from the terminal, where it is not shown, or the next line of standard input.
pub fn read_share(prompt: &str) -> Result<Share> {
    let line = typed_secret::read_line(prompt)?;
    line.context("shares of the root key are needed, a line each")?
        .parse()
}

/// Gives a share to a server that waits for it. Returns what the server says.
pub fn unseal(home: &ServerFolder, share: &Share) -> Result<String> {
    let path = home.unseal_socket();
    let mut stream = BlockingStream::connect(&path).with_context(|| {
        format!(
            "no metadata server waits for shares in {}",
            home.folder().display()
        )
    })?;
    let line = Zeroizing::new(format!("{share}\n"));
    stream.write_all(line.as_bytes())?;
    let mut answer = String::new();
    BufReader::new(stream).read_line(&mut answer)?;
    match answer.strip_prefix("error: ") {
        Some(why) => bail!("{why}"),
        None => Ok(answer),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A share is read as people type it. A mistake is noticed.
    #[test]
    fn shares_are_typed() {
        let share = &KeyShares { needed: 2, of: 2 }.split(&RootKey::random(1))[0];
        let text = share.to_string();
        let typed = text.to_uppercase().replace("SHARE:", " ") + "\r\n";
        let grouped: String = typed.chars().flat_map(|c| [c, '-']).collect();
        for text in [&text, &typed, &grouped] {
            assert!(text.parse::<Share>().unwrap() == *share);
        }
        let last = if text.ends_with('0') { "1" } else { "0" };
        for wrong in [
            "",
            "share:",
            &text[..text.len() - 1],
            &format!("{}{last}", &text[..text.len() - 1]),
        ] {
            assert!(wrong.parse::<Share>().is_err(), "{wrong}");
        }
    }
}
