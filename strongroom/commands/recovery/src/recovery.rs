//! `strongroom recovery`: whether the metadata could be restored, and the keys that operators keep for that.
//!
//! The cluster gets the public half of a recovery key only after the private half was read back from where it is kept. So
//! no backup is ever sealed for a key that nobody has. `new-key` does that for a file. What it prints needs `confirm`.

use crate::backup::kept_keys::{KeptKeys, KeptKeysArgs};
use crate::backup::key_folder::KeyFolder;
use anyhow::{Context, Result, ensure};
use cli::client::cluster::Cluster;
use cli::client::server_names::named;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use cluster_status::recovery::{lines, missing_key, warnings};
use host::files;
use host::stdout::write_line;
use messages::Recovery;
use messages::recovery::{RecoveryKeyId, RecoveryStatus};
use seal::recovery::RecoveryKey;
use serde_json::json;
use setup_commands::keys::recovery_key::{self, is_stream, share_texts};
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    cluster: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Show the newest backup, its copy off site, and whether the kept keys open it
    Status,
    /// Make a recovery key, and have the cluster use it from now on
    NewKey(NewKey),
    /// Read back a printed recovery key or the key files that you keep, and tell the cluster
    #[command(mut_group("kept", |group| group.required(true)))]
    Confirm {
        #[command(flatten)]
        kept: KeptKeysArgs,
    },
}

#[derive(clap::Args)]
struct NewKey {
    /// The new file for the key; `-` prints it, for `recovery confirm` [default: recovery-ID.key beside the connection
    /// file, where `deploy restore` finds it]
    #[arg(long, value_name = "FILE", conflicts_with = "needed")]
    out: Option<PathBuf>,
    /// Instead, print shares of the key, of which so many open it
    #[arg(long, value_name = "K", requires = "of", value_parser = clap::value_parser!(u8).range(2..))]
    needed: Option<u8>,
    /// How many shares there are
    #[arg(long, value_name = "N", requires = "needed", value_parser = clap::value_parser!(u8).range(2..))]
    of: Option<u8>,
}

pub fn run(options: Options) -> Result<()> {
    let cluster = &options.cluster;
    match options.action {
        Action::Status => status(cluster),
        Action::NewKey(options) => new_key(&options, cluster),
        Action::Confirm { kept } => {
            confirm(&host::runtime::block_on(kept.read_required())?, cluster)
        }
    }
}

/// Whether the cluster could be restored.
pub async fn ask_status(servers: &RemoteMetadata) -> Result<RecoveryStatus> {
    let status = servers.recovery_status().await;
    status.context("asking about backups and keys")
}

fn status(cluster: &Cluster) -> Result<()> {
    let status = cluster.ask(ask_status)?;
    let missing = missing_key(&status);
    if !cluster.json {
        write_line(&named(&lines(&status).join("\n")))?;
        if let Some(warning) = missing {
            write_line(&format!("WARNING  {warning}"))?;
        }
        return write_line(&authority_line(cluster)?);
    }
    let mut value = json!(status);
    value["authority"] = json!(authority(cluster)?);
    value["warnings"] = json!(Vec::from_iter(missing.into_iter().chain(warnings(&status))));
    write_json(&value)
}

/// The fingerprint of the cluster's authority.
fn authority(cluster: &Cluster) -> Result<String> {
    let ca = files::read_certificate(&cluster.connection_file()?.ca)?;
    Ok(ca::fingerprint(&ca))
}

fn authority_line(cluster: &Cluster) -> Result<String> {
    Ok(format!(
        "keep     this fingerprint of the authority with the recovery key: {}",
        authority(cluster)?
    ))
}

fn new_key(options: &NewKey, cluster: &Cluster) -> Result<()> {
    let key = RecoveryKey::random();
    if let Some((needed, of)) = options.needed.zip(options.of) {
        return print_shares(&key, needed, of, cluster.json);
    }
    let file = match &options.out {
        Some(file) if is_stream(file) || !cluster.is_named() => {
            return write_unconfirmed(&key, file, cluster);
        }
        Some(file) => file.clone(),
        None => {
            let folder = KeyFolder::of(cluster)?;
            folder.ensure_apart_from_servers()?;
            folder.file(key.id())
        }
    };
    let (is_confirmed, text) = write_and_confirm(&key, &file, cluster)?;
    if cluster.json {
        return write_json(
            &json!({ "recovery_key": key.id(), "file": file, "shares": [], "confirmed": is_confirmed }),
        );
    }
    write_line(&format!("{text}\nkeep     {}", keeping_advice(&file)))
}

/// Makes a recovery key in the operator's folder, unless the cluster has one.
pub fn make_first_key(cluster: &Cluster) -> Result<()> {
    if cluster.ask(ask_status)?.keys.recovery_key.is_some() {
        return Ok(());
    }
    let (key, folder) = (RecoveryKey::random(), KeyFolder::of(cluster)?);
    folder.ensure_apart_from_servers()?;
    write_and_confirm(&key, &folder.file(key.id()), cluster).map(drop)
}

/// What an operator does with the file of a recovery key.
pub fn keeping_advice(file: &Path) -> String {
    format!(
        "{} restores the cluster from its data disks, and opens all data with them. It belongs elsewhere: keep it \
         offline, away from the cluster's machines",
        file.display()
    )
}

/// Returns whether the key is in use, and words for that.
fn write_and_confirm(key: &RecoveryKey, file: &Path, cluster: &Cluster) -> Result<(bool, String)> {
    // A cluster that does not answer leaves no file behind.
    let before = cluster.ask(ask_status)?;
    recovery_key::write(file, key, Some(&authority(cluster)?))?;
    let confirm = format!(
        "strongroom recovery confirm --recovery-key {}",
        file.display()
    );
    let is_confirmed = cluster.ask(async |servers: &RemoteMetadata| {
        Ok(servers.confirm_recovery_key(key.public().clone()).await?)
    });
    let is_confirmed = is_confirmed.with_context(|| {
        format!("the key is written, and may not be in use (`{confirm}` tries again)")
    })?;
    let mut text = confirmation(key.id(), before.keys.recovery_key, is_confirmed);
    if !is_confirmed {
        text += &format!("\nthen     the other operator: {confirm}");
    }
    if let Some(old) = before.keys.recovery_key {
        text += &match before.waiting_destruction {
            Some(number) => format!(
                "\nold key  {old} opens what destruction {number} destroys. Destroy every copy of that key once the destruction is done"
            ),
            None => format!(
                "\nold key  keep {old} until `strongroom recovery status` shows no warning. It goes on opening earlier backups"
            ),
        };
    }
    Ok((is_confirmed, text))
}

/// For a key that cannot be read back, or that is made on a machine without a connection file.
fn write_unconfirmed(key: &RecoveryKey, file: &Path, cluster: &Cluster) -> Result<()> {
    ensure!(
        !(cluster.json && is_stream(file)),
        "`--out -` prints the key's file, and has no --json"
    );
    recovery_key::write(file, key, authority(cluster).ok().as_deref())?;
    let text = format!(
        "key      {} is not in use yet\nthen     strongroom recovery confirm --recovery-key {}",
        key.id(),
        file.display()
    );
    if cluster.json {
        return write_json(
            &json!({ "recovery_key": key.id(), "file": file, "shares": [], "confirmed": false }),
        );
    }
    if is_stream(file) {
        eprintln!("{text}");
        return Ok(());
    }
    write_line(&text)
}

fn print_shares(key: &RecoveryKey, needed: u8, of: u8, as_json: bool) -> Result<()> {
    ensure!(
        needed <= of,
        "--needed is {needed}, but --of makes only {of} shares; lower --needed"
    );
    let shares = share_texts(key, needed, of);
    let shares: Vec<&str> = shares.iter().map(|share| share.as_str()).collect();
    if as_json {
        return write_json(
            &json!({ "recovery_key": key.id(), "file": null, "shares": shares, "confirmed": false }),
        );
    }
    for share in shares {
        write_line(share)?;
    }
    write_line(&format!("key      {}", key.id()))?;
    write_line(&format!(
        "then     give each share to another person; they are not shown again. Then {needed} of them type theirs into: \
         strongroom recovery confirm --recovery-key -"
    ))
}

fn confirm(kept: &KeptKeys, cluster: &Cluster) -> Result<()> {
    let (is_confirmed, text) = cluster.ask(async |servers: &RemoteMetadata| {
        let before = ask_status(servers).await?.keys;
        let ring = before.ring;
        match kept {
            KeptKeys::RecoveryKey(key) => {
                let is_confirmed = servers.confirm_recovery_key(key.public().clone()).await;
                let is_confirmed = is_confirmed.context("confirming the recovery key")?;
                let text = confirmation(key.id(), before.recovery_key, is_confirmed);
                Ok((is_confirmed, text))
            }
            KeptKeys::KeyFiles { folder, keys, .. } => {
                let at = folder.folder().display();
                ensure!(
                    !folder.log().exists(),
                    "{at} is the folder of a server, and would be lost with it: name the copy that you keep elsewhere"
                );
                let held = keys.ring(ring).with_context(|| {
                    format!("the files in {at} do not hold master key {ring}, which is in use: copy them from a metadata server again")
                })?;
                let confirmed = servers.confirm_key_files(held.prove_kept()).await;
                confirmed.context("confirming the key files")?;
                Ok((
                    true,
                    format!("the files in {at} open new backups until the master key is replaced"),
                ))
            }
        }
    })?;
    match cluster.json {
        true => write_json(&json!({ "confirmed": is_confirmed })),
        false if matches!(kept, KeptKeys::RecoveryKey(_)) => {
            write_line(&format!("{text}\n{}", authority_line(cluster)?))
        }
        false => write_line(&text),
    }
}

/// What has become of a recovery key. `before` is the key that was in use.
fn confirmation(id: RecoveryKeyId, before: Option<RecoveryKeyId>, is_confirmed: bool) -> String {
    let (state, ends) = match is_confirmed {
        true => (
            "opens every backup from now on; `strongroom recovery status` shows when there is one",
            "has ended",
        ),
        false => (
            "is not in use yet: another operator confirms it within a day",
            "will end",
        ),
    };
    let mut text = format!("recovery key {id} {state}");
    if let Some(old) = before.filter(|old| *old != id) {
        text += &format!(
            "\nlogins   replacing key {old} {ends} all sessions, and all logins of directories, unless a destruction \
             has begun. Their people log in again: strongroom login"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both operators learn that logins end, and only if a key is replaced.
    #[test]
    fn a_replacement_says_that_logins_end() {
        let [old, new] = [1, 2].map(|byte| RecoveryKeyId([byte; 8]));
        assert!(confirmation(new, Some(old), false).contains("will end all sessions"));
        assert!(confirmation(new, Some(old), true).contains("has ended all sessions"));
        for before in [None, Some(new)] {
            assert!(!confirmation(new, before, true).contains("login"));
        }
    }
}
