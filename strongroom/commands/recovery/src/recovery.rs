//! `strongroom recovery`: whether the metadata could be restored, and the keys that operators keep for that.
//!
//! A new recovery key is made without the cluster. The cluster gets its public half only from `confirm`, which reads the
//! private half back from where it is kept. So no backup is ever sealed for a key that nobody has.

use crate::backup::kept_keys::{KeptKeys, KeptKeysArgs};
use crate::backup::recovery_key::{key_text, share_texts};
use anyhow::{Context, Result, ensure};
use cli::client::cluster::Cluster;
use cli::client::server_names::named;
use cli::output::json_text::write_json;
use client::RemoteMetadata;
use cluster_status::recovery::{lines, warnings};
use host::files;
use host::stdout::write_line;
use messages::Recovery;
use messages::metadata::MetadataError;
use messages::recovery::{RecoveryKeyId, RecoveryStatus};
use seal::recovery::RecoveryKey;
use serde_json::json;
use std::path::PathBuf;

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
    /// Make a recovery key, which opens every backup once it is confirmed; needs no cluster
    NewKey(NewKey),
    /// Read back the recovery key or the key files that you keep, and tell the cluster
    #[command(mut_group("kept", |group| group.required(true)))]
    Confirm {
        #[command(flatten)]
        kept: KeptKeysArgs,
    },
}

#[derive(clap::Args)]
struct NewKey {
    /// The new file for the key
    #[arg(
        long,
        value_name = "FILE",
        required_unless_present = "needed",
        conflicts_with = "needed"
    )]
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
        Action::NewKey(options) => new_key(&options, cluster.json),
        Action::Confirm { kept } => {
            confirm(&host::runtime::block_on(kept.read_required())?, cluster)
        }
    }
}

/// Whether the cluster could be restored. `None` if its servers do not say.
pub async fn ask_status(servers: &RemoteMetadata) -> Result<Option<RecoveryStatus>> {
    match servers.recovery_status().await {
        Err(MetadataError::NoSuchCall) => Ok(None),
        status => status.map(Some).context("asking about backups and keys"),
    }
}

async fn known_status(servers: &RemoteMetadata) -> Result<RecoveryStatus> {
    let status = ask_status(servers).await?;
    status.context("the leader of the metadata servers runs an earlier build, which does not know what is kept")
}

fn status(cluster: &Cluster) -> Result<()> {
    let status = cluster.ask(known_status)?;
    if !cluster.json {
        write_line(&named(&lines(&status).join("\n")))?;
        return write_line(&authority_line(cluster)?);
    }
    let mut value = json!(status);
    value["authority"] = json!(authority(cluster)?);
    value["warnings"] = json!(warnings(&status));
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

fn new_key(options: &NewKey, as_json: bool) -> Result<()> {
    let key = RecoveryKey::random();
    let (mut shares, mut next) = (Vec::new(), String::new());
    if let Some(file) = &options.out {
        files::write_new(file, key_text(&key).as_bytes())?;
        next = format!(
            "put {} where it is kept offline. From there: strongroom recovery confirm --recovery-key FILE",
            file.display()
        );
    }
    if let Some((needed, of)) = options.needed.zip(options.of) {
        ensure!(
            needed <= of,
            "--needed is {needed}, but --of makes only {of} shares; lower --needed"
        );
        shares = share_texts(&key, needed, of);
        next = format!(
            "give each share to another person; they are not shown again. Then {needed} of them type theirs into: \
             strongroom recovery confirm --recovery-key -"
        );
    }
    let shares: Vec<&str> = shares.iter().map(|share| share.as_str()).collect();
    if as_json {
        return write_json(
            &json!({ "recovery_key": key.id(), "file": options.out, "shares": shares }),
        );
    }
    for share in shares {
        write_line(share)?;
    }
    write_line(&format!("key      {}", key.id()))?;
    write_line(&format!("then     {next}"))
}

fn confirm(kept: &KeptKeys, cluster: &Cluster) -> Result<()> {
    let (is_confirmed, text) = cluster.ask(async |servers: &RemoteMetadata| {
        let before = known_status(servers).await?.keys;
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
            "is not in use yet: another operator runs the same within a day",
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
