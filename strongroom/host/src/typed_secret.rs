//! Secrets that people print, keep on paper, and type in again: shares and recovery keys.
//!
//! ```text
//! KIND:HEX   the secret ‖ the first 4 bytes of its BLAKE3
//! ```

use anyhow::{Context, Result, ensure};
use std::io::{self, BufRead, IsTerminal};
use zeroize::Zeroizing;

const CHECK: usize = 4;

/// The text of a secret.
pub fn text(kind: &str, secret: &[u8]) -> Zeroizing<String> {
    let digits = Zeroizing::new(hex::encode(secret));
    Zeroizing::new(format!("{kind}:{}{}", *digits, hex::encode(check(secret))))
}

/// Reads a secret with one of these lengths. Spaces, dashes, letter case and the kind do not matter. `what` names it in
/// errors.
pub fn parse(what: &str, lengths: &[usize], text: &str) -> Result<Zeroizing<Vec<u8>>> {
    let digits = text.rsplit(':').next().unwrap_or_default().chars();
    let digits = digits.filter(|c| !c.is_whitespace() && *c != '-');
    let digits = Zeroizing::new(digits.collect::<String>());
    let bytes = hex::decode(&*digits).ok().map(Zeroizing::new);
    let bytes = bytes.filter(|bytes| lengths.iter().any(|length| length + CHECK == bytes.len()));
    let bytes = bytes.with_context(|| {
        format!("that is no {what}: write it in one line, of the digits 0 to 9 and a to f")
    })?;
    let (secret, sum) = bytes.split_at(bytes.len() - CHECK);
    ensure!(sum == check(secret), "there is a mistake in that {what}");
    Ok(Zeroizing::new(secret.to_vec()))
}

/// Reads a line from the terminal, where it is not shown, or from standard input. `None` at the end of the input.
pub fn read_line(prompt: &str) -> Result<Option<Zeroizing<String>>> {
    if io::stdin().is_terminal() {
        return Ok(Some(Zeroizing::new(rpassword::prompt_password(prompt)?)));
    }
    let mut line = Zeroizing::new(String::new());
    let read = io::stdin().lock().read_line(&mut line)?;
    Ok((read > 0).then_some(line))
}

fn check(secret: &[u8]) -> [u8; CHECK] {
    let hash = blake3::hash(secret);
    *hash.as_bytes().first_chunk().expect("a hash is longer")
}
