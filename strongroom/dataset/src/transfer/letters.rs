//! Carries the letters in which sites ask each other to erase. A takedown list fills many.

use super::sides::ask;
use anyhow::{Context, Result};
use cli::client::s3_client::S3Client;
use messages::letters::SiteLetter;
use messages::metadata::SignedLine;
use reqwest::Method;
use serde_json::json;
use std::path::{Path, PathBuf};

/// On a medium, in the folder of a transfer.
pub(super) const FILE: &str = "LETTERS.000";
const MAX_FILE_BYTES: u64 = 256 << 20;

/// A bucket at one site.
#[derive(Clone, Copy)]
pub(super) struct Mailbox<'a>(pub(super) &'a S3Client, pub(super) &'a str);

impl Mailbox<'_> {
    /// Returns the bucket's own first letters, one for each site.
    pub(super) fn exchange(self, letters: &[String]) -> Result<Vec<String>> {
        let body = json!(letters).to_string();
        ask(self.0, Method::POST, self.1, &[("letters", "")], &body)
            .context("carrying requests to erase")
    }

    /// Hands over the letters that follow the bucket's own `letters`, and brings back the replies.
    pub(super) fn send_rest(
        self,
        mut letters: Vec<String>,
        mut deliver: impl FnMut(&[String]) -> Result<Vec<String>>,
    ) -> Result<()> {
        let mut replies = Vec::new();
        while let Some(last) = letters.into_iter().find(|it| is_continued(it)) {
            replies.push(last);
            letters = self.exchange(&replies)?;
            replies = deliver(&letters)?;
        }
        Ok(())
    }

    /// All letters for a cluster, each as a string of JSON in a line. Empty if a header or a receipt can say all.
    pub(super) fn as_lines(self, to: &str) -> Result<String> {
        let (first, mut lines) = (self.exchange(&[])?, String::new());
        let mut add = |letters: &[String]| {
            let own = letters
                .iter()
                .filter(|it| envelope(it).is_some_and(|it| it.to == to));
            lines.extend(own.map(|it| format!("{}\n", json!(it))));
            Ok(Vec::new())
        };
        if first.iter().any(|it| is_continued(it)) {
            add(&first)?;
            self.send_rest(first, add)?;
        }
        Ok(lines)
    }

    pub(super) fn take_file(self, path: &Path) -> Result<()> {
        let lines = host::files::read_text_up_to(path, MAX_FILE_BYTES)?;
        for line in lines.lines().filter(|it| !it.trim().is_empty()) {
            self.exchange(&[serde_json::from_str(line).context("a letter is damaged")?])?;
        }
        Ok(())
    }
}

/// The letters have a file of their own beside the receipt.
pub(super) fn beside(receipt: &Path) -> PathBuf {
    receipt.with_added_extension("letters")
}

fn is_continued(letter: &str) -> bool {
    envelope(letter).is_some_and(|it| it.next.is_some())
}

fn envelope(letter: &str) -> Option<SiteLetter> {
    Some(SignedLine::parse("letter", letter).ok()?.value)
}
