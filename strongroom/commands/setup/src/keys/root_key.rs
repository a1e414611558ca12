//! `strongroom root-key` and `strongroom unseal`: who keeps the root key of a metadata server.

use anyhow::{Context, Result, ensure};
use host::server_folder::ServerFolder;
use host::stdout::write_line;
use root_key::{Keeper, KeyShares, Pkcs11Key, ProgramKey, Share, VaultKey, change, read_share};
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Options {
    /// The folder of the metadata server
    #[arg(long, value_name = "DIR", env = "STRONGROOM_DATA", global = true)]
    data: Option<PathBuf>,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Show who keeps the key
    Show,
    /// Make a new key and keep it in the file `root.key`; the server must be stopped, as for the commands below
    File,
    /// Make a new key, and keep it wrapped by HashiCorp Vault or OpenBao
    Vault(VaultKey),
    /// Make a new key, and keep it wrapped by an HSM
    Pkcs11(Pkcs11Key),
    /// Make a new key, and keep it wrapped by a program of yours
    Program(ProgramKey),
    /// Make a new key in shares for several people, of whom some open it at each start with `strongroom unseal`
    Shares(KeyShares),
}

/// Runs `strongroom root-key`.
pub fn run(options: Options) -> Result<()> {
    let data = options
        .data
        .context("name the server's folder with --data")?;
    let home = ServerFolder::at(&data)?;
    let keeper = match options.action {
        Action::Show => return write_line(&shown(root_key::keeper(&home)?)),
        Action::File => None,
        Action::Vault(vault) => Some(Keeper::Vault(vault.absolute()?)),
        Action::Pkcs11(module) => Some(Keeper::Pkcs11(module.absolute()?)),
        Action::Program(program) => Some(Keeper::Program(program)),
        Action::Shares(shares) => {
            shares.check()?;
            Some(Keeper::Shares(shares))
        }
    };
    let text = shown(keeper.clone());
    host::runtime::block_on(change(&home, keeper, hand_out))?;
    write_line(&text)?;
    write_line(
        "next     if you keep key files for a restore, copy them again: earlier copies have the earlier root key",
    )
}

fn shown(keeper: Option<Keeper>) -> String {
    let keeper = keeper.map_or_else(
        || "the file root.key".to_owned(),
        |keeper| keeper.describe(),
    );
    format!("root key with {keeper}")
}

/// Prints the shares, for one person each.
fn hand_out(shares: &[Share]) -> Result<()> {
    for share in shares {
        write_line(&share.to_string())?;
    }
    write_line("give each share to another person; they are not shown again")
}

/// Options of `strongroom unseal`.
#[derive(clap::Args)]
pub struct UnsealOptions {
    /// The folder of the metadata server that waits
    #[arg(long, value_name = "DIR", env = "STRONGROOM_DATA")]
    data: PathBuf,
}

/// Runs `strongroom unseal`.
pub fn unseal(options: &UnsealOptions) -> Result<()> {
    let home = ServerFolder::at(&options.data)?;
    ensure!(
        matches!(root_key::keeper(&home)?, Some(Keeper::Shares(_))),
        "{} needs no shares: {}",
        home.folder().display(),
        shown(root_key::keeper(&home)?)
    );
    let share = read_share("your share: ")?;
    write_line(&root_key::unseal(&home, &share)?)
}
