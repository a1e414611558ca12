//! Where a metadata server's root key comes from. It opens `slot`, which has all other keys of the server.
//!
//! ```text
//! root.key    the key itself, unless it is kept outside
//! root.toml   otherwise: the key as something outside has wrapped it, and how to reach that
//!             vault.rs      HashiCorp Vault or OpenBao, by their transit engine; vault_token.rs renews the token
//!             pkcs11.rs     an HSM, by its PKCS#11 module; refused_pins.rs keeps it from being locked
//!             program.rs    a program of the operator's
//!             key_shares.rs people, of whom some have to come together (`strongroom unseal`)
//! ```
//!
//! The key is asked for once, when a process starts, so a key service that is away stops no running server.
//!
//! A change makes a new root key. `next.toml` (or `next.key`) is written first, then `slot` under the new key, and then it
//! takes the place of `root.key` and `root.toml`. After a crash in between, whichever key opens `slot` counts.

// For its `eprintln!`, which escapes what could steer a terminal.
#[allow(unused_imports, reason = "no later message may miss it")]
#[macro_use]
extern crate host;

mod key_shares;
mod new_server;
mod pkcs11;
mod program;
mod refused_pins;
mod vault;
mod vault_token;

pub use key_shares::KeyShares;
pub use key_shares::Share;
pub use key_shares::read_share;
pub use key_shares::unseal;
pub use new_server::write_server_secrets;
pub use pkcs11::Pkcs11Key;
pub use program::ProgramKey;
pub use vault::VaultKey;

use anyhow::{Context, Result, ensure};
use host::files::{self, FileAccess};
use host::server_folder::ServerFolder;
use jobs::Jobs;
use metadata::server_secrets::{AuthorityKey, KeyFiles, ServerSecrets};
use seal::RootKey;
use serde::{Deserialize, Serialize};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};
use zeroize::Zeroizing;

/// The root key has one version: another one replaces it together with everything that it seals.
const VERSION: u32 = 1;
/// How often a server asks a key service that does not answer.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// How long to wait for the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// A command fails if the key cannot be had, and asks for shares itself.
    Command,
    /// A server waits, and says so.
    Server,
}

/// `root.toml`.
#[derive(Debug, Serialize, Deserialize)]
struct Outside {
    /// What the key service gave for the key. Empty if people have its shares.
    #[serde(default)]
    wrapped: String,
    #[serde(flatten)]
    keeper: Keeper,
}

/// Who can give the root key.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Keeper {
    Vault(VaultKey),
    Pkcs11(Pkcs11Key),
    Program(ProgramKey),
    Shares(KeyShares),
}

impl Keeper {
    async fn wrap(&self, home: &ServerFolder, key: &RootKey) -> Result<String> {
        match self {
            Self::Vault(vault) => vault.wrap(key.expose()).await,
            Self::Pkcs11(module) => module.wrap(home, key.expose()).await,
            Self::Program(program) => program.wrap(key.expose()).await,
            Self::Shares(_) => Ok(String::new()),
        }
    }

    async fn unwrap(
        &self,
        home: &ServerFolder,
        patience: Patience,
        wrapped: &str,
    ) -> Result<RootKey> {
        let key = match self {
            Self::Vault(vault) => vault.unwrap(wrapped).await?,
            Self::Pkcs11(module) => module.unwrap(home, patience, wrapped).await?,
            Self::Program(program) => program.unwrap(wrapped).await?,
            Self::Shares(_) => unreachable!("nothing is wrapped for people"),
        };
        root_key(&key)
    }

    /// What it is, for messages.
    pub fn describe(&self) -> String {
        match self {
            Self::Vault(vault) => vault.describe(),
            Self::Pkcs11(module) => module.describe(),
            Self::Program(program) => program.describe(),
            Self::Shares(shares) => shares.describe(),
        }
    }
}

fn root_key(bytes: &[u8]) -> Result<RootKey> {
    let raw: Result<[u8; 32], _> = bytes.try_into();
    let raw = raw.ok().context("what it gave is no root key")?;
    Ok(RootKey::new(VERSION, raw))
}

/// The key files in a server's folder. [`open`] also gets a root key that is kept outside.
pub fn key_files(home: &ServerFolder) -> KeyFiles {
    KeyFiles::new(home.root_key(), home.secrets())
}

/// The key of the cluster's authority, among the keys of a folder.
pub fn authority_key<'a>(
    home: &ServerFolder,
    secrets: &'a ServerSecrets,
) -> Result<&'a AuthorityKey> {
    secrets.authority.as_ref().with_context(|| {
        format!(
            "{} does not hold the authority's key; name the folder that `strongroom init` or `join` made, or start `strongroom dev` once with this version",
            home.secrets().display()
        )
    })
}

/// Who keeps the root key of a server. `None`: it is in `root.key`.
pub fn keeper(home: &ServerFolder) -> Result<Option<Keeper>> {
    Ok(read(&home.outside_root())?.map(|outside| outside.keeper))
}

/// Starts to renew the token of a running server, if Vault keeps its root key.
pub fn start_token_renewal(home: &ServerFolder, jobs: &Jobs) -> Result<()> {
    if let Some(Keeper::Vault(vault)) = keeper(home)? {
        vault_token::start(vault, jobs);
    }
    Ok(())
}

/// The key files of a metadata server, with its root key if that is kept outside. Changes none of them: the server may be
/// running, and changing them itself.
pub async fn open(home: &ServerFolder, patience: Patience) -> Result<KeyFiles> {
    let files = key_files(home);
    if is_changing(home) {
        let (root, _) = key_in_use(home, patience).await?;
        return Ok(files.with_root(root));
    }
    match read(&home.outside_root())? {
        None => Ok(files),
        Some(outside) => Ok(files.with_root(fetch(home, &outside, patience).await?)),
    }
}

fn read(path: &Path) -> Result<Option<Outside>> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        text => text.map(Zeroizing::new),
    };
    let read = || -> Result<_> { Ok(toml::from_str(&text?)?) };
    read().with_context(|| format!("reading {}", path.display()))
}

async fn fetch(home: &ServerFolder, outside: &Outside, patience: Patience) -> Result<RootKey> {
    let keeper = &outside.keeper;
    if let Keeper::Shares(shares) = keeper {
        return match patience {
            Patience::Command => shares.ask(home),
            Patience::Server => shares.wait(home).await,
        };
    }
    loop {
        match keeper.unwrap(home, patience, &outside.wrapped).await {
            Err(error) if patience == Patience::Server => {
                tracing::warn!(
                    "this server waits for its root key, from {}: {error:#}",
                    keeper.describe()
                );
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            key => {
                return key
                    .with_context(|| format!("getting the root key from {}", keeper.describe()));
            }
        }
    }
}

/// Gives a stopped server a new root key with another keeper; `None`: in `root.key`. If people get its shares, `hand_out`
/// gets them before anything depends on them.
pub async fn change(
    home: &ServerFolder,
    keeper: Option<Keeper>,
    hand_out: impl FnOnce(&[Share]) -> Result<()>,
) -> Result<()> {
    let _lock = files::lock(home.folder())?;
    let provider = seal::provider::default();
    finish_change(home, Patience::Command).await?;
    let old = open(home, Patience::Command).await?;
    let owner = ServerSecrets::owner(&old.secrets)?;
    let secrets = ServerSecrets::open(&old, &*provider, owner.cluster, owner.node)?;
    let root = RootKey::random(VERSION);
    let new = key_files(home).with_root(root.clone());
    let Some(keeper) = keeper else {
        files::write(&home.next_root_key(), root.expose(), FileAccess::Private)?;
        secrets.reseal(&new, &*provider, owner)?;
        return put_in_place(home);
    };
    let wrapped = keeper.wrap(home, &root).await?;
    if let Keeper::Shares(shares) = &keeper {
        hand_out(&shares.split(&root))?;
    } else {
        let back = keeper.unwrap(home, Patience::Command, &wrapped).await?;
        ensure!(back == root, "{} gave back another key", keeper.describe());
    }
    let outside = toml::to_string(&Outside { wrapped, keeper })?;
    files::write(
        &home.next_outside_root(),
        outside.as_bytes(),
        FileAccess::Private,
    )?;
    secrets.reseal(&new, &*provider, owner)?;
    put_in_place(home)
}

/// Finishes or undoes a change that was interrupted. Whoever calls it holds the lock of the folder.
pub async fn finish_change(home: &ServerFolder, patience: Patience) -> Result<()> {
    if !is_changing(home) {
        return Ok(());
    }
    if let (_, WhichKey::Next) = key_in_use(home, patience).await? {
        return put_in_place(home);
    }
    for unused in next_files(home).iter().filter(|next| next.exists()) {
        fs::remove_file(unused).with_context(|| format!("removing {}", unused.display()))?;
    }
    Ok(())
}

fn next_files(home: &ServerFolder) -> [PathBuf; 2] {
    [home.next_root_key(), home.next_outside_root()]
}

fn is_changing(home: &ServerFolder) -> bool {
    next_files(home).iter().any(|next| next.exists())
}

/// Which of two root keys opens `slot` during a change.
enum WhichKey {
    Present,
    Next,
}

async fn key_in_use(home: &ServerFolder, patience: Patience) -> Result<(RootKey, WhichKey)> {
    if let Some(present) = key_at(home, &home.root_key(), &home.outside_root(), patience).await?
        && opens(home, present.clone())?
    {
        return Ok((present, WhichKey::Present));
    }
    let [key, outside] = next_files(home);
    let next = key_at(home, &key, &outside, patience).await?;
    let next = next.context("the root key is gone")?;
    ensure!(
        opens(home, next.clone())?,
        "neither the root key nor the next one opens the keys of this server"
    );
    Ok((next, WhichKey::Next))
}

/// The root key that one of two files leads to.
async fn key_at(
    home: &ServerFolder,
    key: &Path,
    outside: &Path,
    patience: Patience,
) -> Result<Option<RootKey>> {
    match read(outside)? {
        Some(outside) => fetch(home, &outside, patience).await.map(Some),
        None if key.exists() => root_key(&Zeroizing::new(fs::read(key)?)).map(Some),
        None => Ok(None),
    }
}

/// Whether a root key opens the keys of a server.
fn opens(home: &ServerFolder, root: RootKey) -> Result<bool> {
    let (files, provider) = (key_files(home).with_root(root), seal::provider::default());
    let owner = ServerSecrets::owner(&files.secrets)?;
    Ok(ServerSecrets::open(&files, &*provider, owner.cluster, owner.node).is_ok())
}

/// The next key opens `slot`: gives it its name, and removes the old one.
fn put_in_place(home: &ServerFolder) -> Result<()> {
    let (key, outside) = (home.root_key(), home.outside_root());
    let (next, old) = match home.next_outside_root().exists() {
        true => ((home.next_outside_root(), outside), key),
        false => ((home.next_root_key(), key), outside),
    };
    fs::rename(&next.0, &next.1).with_context(|| format!("renaming {}", next.0.display()))?;
    if old.exists() {
        overwrite(&old).with_context(|| format!("overwriting {}", old.display()))?;
        fs::remove_file(&old).with_context(|| format!("removing {}", old.display()))?;
    }
    Ok(fs::File::open(home.folder())?.sync_all()?)
}

/// Overwrites a file of keys with zeros. The file system may keep the old bytes elsewhere. A link is left alone, since it may
/// be a copy that somebody keeps.
pub fn overwrite(key: &Path) -> io::Result<()> {
    let found = fs::symlink_metadata(key)?;
    if found.is_file() && found.nlink() == 1 && !found.permissions().readonly() {
        let file = fs::File::options().write(true).open(key)?;
        io::copy(&mut io::repeat(0).take(found.len()), &mut &file)?;
        file.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ca::{Identity, Role};
    use types::{ClusterId, NodeId};

    fn server() -> (tempfile::TempDir, ServerFolder, ServerSecrets) {
        let folder = tempfile::tempdir().unwrap();
        let home = ServerFolder::at(folder.path()).unwrap();
        let secrets = ServerSecrets::random();
        let own = Identity::server(ClusterId::new([7; 16]), Role::Metadata, NodeId::new(1));
        write_server_secrets(&home, &own, secrets.clone()).unwrap();
        (folder, home, secrets)
    }

    #[test]
    fn a_root_key_that_has_moved_outside_is_overwritten() {
        let (_folder, home, _) = server();
        let old = fs::File::open(home.root_key()).unwrap();
        fs::write(home.next_outside_root(), "").unwrap();
        put_in_place(&home).unwrap();
        assert_eq!(io::read_to_string(old).unwrap(), "\0".repeat(32));
    }

    /// Opens the keys as a server that starts.
    async fn opened(home: &ServerFolder) -> Result<ServerSecrets> {
        finish_change(home, Patience::Command).await?;
        let files = open(home, Patience::Command).await?;
        let owner = ServerSecrets::owner(&files.secrets)?;
        let provider = seal::provider::default();
        Ok(ServerSecrets::open(
            &files,
            &*provider,
            owner.cluster,
            owner.node,
        )?)
    }

    /// A program that keeps what it gets in a file, and gives it back.
    fn program(folder: &Path) -> Keeper {
        let kept = folder.join("kept").display().to_string();
        let script = format!(
            "case $1 in wrap) cat > {kept}; echo w1;; unwrap) cat > /dev/null; cat {kept};; esac"
        );
        let run = ["sh", "-c", &script, "keeper"].map(str::to_owned).to_vec();
        Keeper::Program(ProgramKey { run })
    }

    /// A server's keys stay the same, whoever keeps the root key. Without that keeper, they do not open.
    /// Method: from the file to a program and back.
    #[tokio::test]
    async fn the_root_key_moves() {
        let (folder, home, secrets) = server();
        let before = fs::read(home.root_key()).unwrap();
        let none = |_: &[Share]| unreachable!("no people keep it");
        change(&home, Some(program(folder.path())), none)
            .await
            .unwrap();
        assert!(!home.root_key().exists());
        assert_eq!(opened(&home).await.unwrap().rings, secrets.rings);
        let kept = folder.path().join("kept");
        fs::rename(&kept, folder.path().join("away")).unwrap();
        assert!(opened(&home).await.is_err());
        fs::rename(folder.path().join("away"), &kept).unwrap();
        change(&home, None, none).await.unwrap();
        assert!(!home.outside_root().exists());
        assert_eq!(opened(&home).await.unwrap().rings, secrets.rings);
        assert_ne!(
            fs::read(home.root_key()).unwrap(),
            before,
            "it is a new key"
        );
    }

    /// A change that was interrupted is finished if the slot is already under the new key, and undone if not. A command
    /// beside the server leaves that to it, which may be in the middle of the change.
    #[tokio::test]
    async fn an_interrupted_change_does_no_harm() {
        let (folder, home, secrets) = server();
        assert_eq!(home.next_root_key(), key_files(&home).next_root());
        let unused = [9; 32];
        files::write(&home.next_root_key(), &unused, FileAccess::Private).unwrap();
        open(&home, Patience::Command).await.unwrap();
        assert!(home.next_root_key().exists());
        assert_eq!(opened(&home).await.unwrap().rings, secrets.rings);
        assert!(!home.next_root_key().exists());

        let old = fs::read(home.root_key()).unwrap();
        let keeper = Some(program(folder.path()));
        change(&home, keeper, |_| Ok(())).await.unwrap();
        fs::rename(home.outside_root(), home.next_outside_root()).unwrap();
        files::write(&home.root_key(), &old, FileAccess::Private).unwrap();
        assert_eq!(opened(&home).await.unwrap().rings, secrets.rings);
        assert!(home.outside_root().exists() && !home.root_key().exists());
    }

    /// Any three of five shares open the keys. Two do not, nor do shares of another server.
    #[tokio::test]
    async fn enough_people_open_the_keys() {
        let (_folder, home, secrets) = server();
        let (_other, elsewhere, _) = server();
        let shares = KeyShares { needed: 3, of: 5 };
        let (mut made, mut foreign) = (Vec::new(), Vec::new());
        for (home, made) in [(&home, &mut made), (&elsewhere, &mut foreign)] {
            let keeper = Some(Keeper::Shares(shares.clone()));
            let hand_out = |shares: &[Share]| {
                made.extend_from_slice(shares);
                Ok(())
            };
            change(home, keeper, hand_out).await.unwrap();
        }
        assert_eq!(made.len(), 5);
        for chosen in [[0, 1, 2], [4, 2, 0]] {
            let chosen = chosen.map(|at: usize| made[at].clone());
            let root = shares.combine(&home, &chosen).unwrap();
            let files = key_files(&home).with_root(root);
            let owner = ServerSecrets::owner(&files.secrets).unwrap();
            let provider = seal::provider::default();
            let found = ServerSecrets::open(&files, &*provider, owner.cluster, owner.node).unwrap();
            assert_eq!(found.rings, secrets.rings);
        }
        assert!(shares.combine(&home, &made[..2]).is_err());
        let mixed = [made[0].clone(), made[1].clone(), foreign[2].clone()];
        assert!(shares.combine(&home, &mixed).is_err());
    }
}
