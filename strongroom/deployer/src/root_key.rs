//! Gives a metadata server the root key that the table `[metadata]` names, before its first start.
//!
//! The step can be repeated. A member is never changed, because a new root key needs a stopped server and outdates
//! the key files that an operator keeps.

use super::description::metadata_setup::MetadataSetup;
use super::remote::Server;
use super::steps::{Input, Step, quoted};
use anyhow::Result;

/// `None` if the file names no root key.
pub(super) fn step(setup: &MetadataSetup, server: Server<'_>) -> Option<Step> {
    let about = format!(
        "gets a root key that is kept outside ({})",
        setup.root_key.first()?
    );
    let test = server.commands.as_user(&["sh", "-c", &test(setup, server)]);
    let command = format!("{test} || {}", command(setup, server));
    Some(server.step(&about, command, Input::Nothing))
}

/// Whether the file names a root key, and the server has another one.
pub(super) fn is_missing(setup: &MetadataSetup, server: Server<'_>) -> Result<bool> {
    if setup.root_key.is_empty() {
        return Ok(false);
    }
    let script = format!("{} || echo differs", test(setup, server));
    Ok(server
        .as_user(&["sh", "-c", &script])?
        .ends_with(b"differs\n"))
}

pub(super) fn command(setup: &MetadataSetup, server: Server<'_>) -> String {
    let (data, (line, file)) = (server.data(), comment(setup, server));
    let mut words = vec!["root-key", "--data", &data];
    words.extend(setup.root_key.iter().map(String::as_str));
    let note = format!("printf '%s\\n' {line} >>{file}");
    let note = server.commands.as_user(&["sh", "-c", &note]);
    format!("({} && {note})", server.commands.program(&words))
}

/// A script that succeeds if the server has that root key.
fn test(setup: &MetadataSetup, server: Server<'_>) -> String {
    let (line, file) = comment(setup, server);
    format!("grep -qsxF {line} {file}")
}

/// The comment that says which arguments have made the key, and its file. Both are quoted.
fn comment(setup: &MetadataSetup, server: Server<'_>) -> (String, String) {
    (
        quoted(&format!("# {:?}", setup.root_key)),
        quoted(&format!("{}/root.toml", server.data())),
    )
}
