//! The one binary of Strongroom. It reads the command line, and calls the crate that has the command. `help/` has the
//! overview of the commands, their examples, and directions for words that are no command.
//!
//! The crates are folders beside `src/`:
//!
//! ```text
//! console/       the cluster in a browser; runs commands
//! deployer/      a cluster from one file, over SSH; upgrades
//! dataset/       imports, compares, exports and replicates data sets
//! mount/         a data set version as a read-only folder
//! commands/      all other commands, with a crate for each subject
//! cli/           what commands share: their client, their arguments and their output
//! server/        one server as a process, or all of them in `strongroom dev`
//! status/        the status of a cluster: its verdict, its words and its metrics
//! load/          the S3 client that loads a store
//! root-key/      where the root key of a metadata server comes from
//! s3-endpoint/   the client of other S3 stores
//! host/          the process, its files, and text for people
//! ```
//!
//! Imports run downwards in this list. These crates read configuration, put the parts of the store together, and talk to
//! people. Only they and the tools use `anyhow`: their errors are read by people, not by code.

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

mod help;
#[cfg(test)]
mod manual;

use anyhow::Result;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use cli::client::label_names::is_unknown_label;
use cli::client::server_names::{UnknownServer, named, want_server_names};
use host::process_end::Exit;
use mimalloc::MiMalloc;
use std::ffi::OsString;
use std::process::ExitCode;

/// Faster than glibc's allocator, which faults in each page of a large buffer again. jemalloc gains nothing clear, and
/// tcmalloc needs C++ for a gain within the noise.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The allocator returns freed memory after a delay, but only while it is busy. An idle server would keep its peak.
fn return_idle_memory() -> ! {
    loop {
        std::thread::sleep(std::time::Duration::from_secs(1));
        mimalloc::collect(false);
    }
}

#[derive(Parser)]
#[command(
    name = "strongroom",
    version,
    about = "A sovereign, S3-compatible object store for training data"
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a whole cluster in one process, with its data in one folder
    Dev(Box<server::dev::Options>),
    /// Make a new cluster, with its first metadata server
    Init(setup_commands::servers::init::Options),
    /// Make a server that joins a cluster with a token
    Join(setup_commands::servers::join::Options),
    /// Make a cluster from a file that describes it, and apply what has changed in the file
    Deploy(deployer::Options),
    /// Restart the servers one after the other, for a new version
    Upgrade(deployer::upgrade::Options),
    /// Back up and restore the metadata; show, add and remove its servers, or run one
    Metadata(Box<recovery_commands::metadata::Options>),
    /// Run a storage server, which serves the disks of one machine
    Storage(server::role::storage::Options),
    /// Run a gateway, which serves S3
    Gateway(Box<server::role::gateway::Options>),
    /// Make, list and withdraw the tokens that servers join with
    Token(setup_commands::servers::token::Options),
    /// List, name, remove, admit and revoke servers
    Server(cluster_commands::servers::server::Options),
    /// Show and change the settings that are equal on all metadata servers, such as the audit
    Settings(cluster_commands::servers::settings::Options),
    /// Make the certificate of a server, an operator, a monitor or an auditor
    Certificate(setup_commands::keys::certificate::Options),
    /// Verify the audit trail, and show who has read or changed what
    Audit(bucket_commands::audit::Options),
    /// List operators and monitors, and revoke their certificates
    Operator(setup_commands::keys::operator::Options),
    /// Allocate ids for servers that join a `strongroom dev` cluster
    Node(setup_commands::servers::group::NodeOptions),
    /// Lay out the placement groups of a new cluster
    Group(setup_commands::servers::group::Options),
    /// Show whether all data is safe, and the state of disks and metadata servers
    Status(cluster_commands::state::status::Options),
    /// Show what has failed, what the cluster has done, and what operators have changed
    Events(cluster_commands::state::events::Options),
    /// Show what the servers do in the background, what that waits for, and what fails
    Jobs(cluster_commands::state::jobs::Options),
    /// Show your data sets in a browser; with an operator's certificate, the cluster
    Console(console::Options),
    /// Show the metrics of a server, as Prometheus reads them
    Metrics(cluster_commands::state::metrics::Options),
    /// Show which users, people, buckets and jobs use the cluster now
    Top(cluster_commands::shares::top::Options),
    /// Measure S3, the disks and the links of the cluster, and name what limits S3
    Bench(bench_command::Options),
    /// Set and list weights and rate limits of tenants, users and roles
    Share(cluster_commands::shares::share::Options),
    /// List, replace, drain and remove disks
    Disk(cluster_commands::disks::disk::Options),
    /// Move data from full disks to emptier ones, such as new ones
    Rebalance(cluster_commands::disks::rebalance::Options),
    /// Show the progress of healing, moves and repairs; pause or limit them
    Repair(cluster_commands::disks::repair::Options),
    /// Give stored objects another coding, such as 8+3 in place of 4+2
    Recode(cluster_commands::disks::recode::Options),
    /// Keep a server, a rack or the cluster from being healed while it is offline on purpose
    Maintenance(cluster_commands::servers::maintenance::Options),
    /// Compare what the disks hold with what the metadata says they should
    Check(cluster_commands::disks::check::Options),
    /// Read and verify every shard, or show the progress
    Scrub(cluster_commands::disks::scrub::Options),
    /// Show the usage of buckets, set quotas, and replace keys
    Bucket(bucket_commands::bucket::Options),
    /// Show which cryptography this program uses
    Crypto(setup_commands::keys::crypto::Options),
    /// Destroy deleted data permanently; takes two operators
    Destroy(bucket_commands::destroy::Options),
    /// Show whether the metadata could be restored; make and confirm the keys that are kept for it
    Recovery(recovery_commands::recovery::Options),
    /// List the objects that cannot be read, and give up those whose data is lost
    Unreadable(recovery_commands::unreadable::Options),
    /// Show or change who keeps the root key of a metadata server: a file, a vault, an HSM, a program or people
    RootKey(setup_commands::keys::root_key::Options),
    /// Give a metadata server that starts your share of its root key
    Unseal(setup_commands::keys::root_key::UnsealOptions),
    /// Collect state and logs for outside support, without secrets
    Support(cluster_commands::state::support::Options),
    /// Import, freeze, compare, export and replicate data sets; with an access key, as S3 clients have it
    Dataset(dataset::Options),
    /// Introduce other sites, and approve what leaves for them
    Site(bucket_commands::site::Options),
    /// Show the usage of tenants, and set quotas
    Tenant(access_commands::tenant::Options),
    /// Add, list and remove users
    User(access_commands::user::Options),
    /// Find stored policy statements that can never apply
    Policy(access_commands::policy::Options),
    /// Add, approve, list, rotate, disable and remove access keys
    Key(access_commands::key::Options),
    /// Add, list, disable and remove the keys that clients name to encrypt objects (SSE-KMS)
    KmsKey(access_commands::kms_key::Options),
    /// Load, list and explain the names of labels
    Label(access_commands::label::Options),
    /// Let LDAP or an OpenID Connect provider give people their role and label; sign people out
    Directory(access_commands::directory::Options),
    /// Show a data set version as a read-only folder, until Ctrl-C
    Mount(mount::Options),
    /// Log in with your organisation's directory, for all AWS clients; needs no access key
    Login(access_commands::login::Options),
    /// Remove your login from your home folder
    Logout(access_commands::login::LogoutOptions),
}

impl Command {
    /// Whether its answers or errors have servers. In those of other commands, `server4` may be a bucket or a user.
    fn shows_servers(&self) -> bool {
        use Command::{
            Audit, Bench, Check, Deploy, Disk, Events, Jobs, Maintenance, Metadata, Metrics,
            Rebalance, Recode, Recovery, Repair, Scrub, Server, Settings, Status, Token, Upgrade,
        };
        matches!(
            self,
            Audit(_)
                | Bench(_)
                | Check(_)
                | Deploy(_)
                | Disk(_)
                | Events(_)
                | Jobs(_)
                | Maintenance(_)
                | Metadata(_)
                | Metrics(_)
                | Rebalance(_)
                | Recode(_)
                | Recovery(_)
                | Repair(_)
                | Scrub(_)
                | Server(_)
                | Settings(_)
                | Status(_)
                | Token(_)
                | Upgrade(_)
        )
    }
}

fn main() -> ExitCode {
    host::process_end::forbid_core_dumps();
    let exit = start().unwrap_or_else(|error| {
        eprintln!("strongroom: {}", named(&format!("{error:#}")));
        match is_unknown_label(&error) || error.is::<UnknownServer>() {
            true => Exit::WrongArguments,
            false if error.is::<cli::NeedsAttention>() => Exit::NeedsAttention,
            false => Exit::Failed,
        }
    });
    host::process_end::after_main(exit)
}

fn start() -> Result<Exit> {
    if let Some(folder) = help::packaged::wanted() {
        return help::packaged::write(program(), &folder).map(|()| Exit::Done);
    }
    let arguments = parse(std::env::args_os()).unwrap_or_else(|error| error.exit());
    if arguments.command.shows_servers() {
        want_server_names();
    }
    run(arguments.command)
}

/// The definitions of all commands.
fn program() -> clap::Command {
    help::explained(Arguments::command())
}

fn parse(words: impl Iterator<Item = OsString>) -> Result<Arguments, clap::Error> {
    let mut program = program();
    match program.try_get_matches_from_mut(words) {
        Ok(mut matches) => Arguments::from_arg_matches_mut(&mut matches)
            .map_err(|error| error.format(&mut program)),
        Err(error) => Err(help::with_directions(error, &program)),
    }
}

fn run(command: Command) -> Result<Exit> {
    setup_commands::keys::crypto::require_fips()?;
    if let Command::Dev(_) | Command::Metadata(_) | Command::Storage(_) | Command::Gateway(_) =
        command
    {
        std::thread::spawn(return_idle_memory);
    }
    let result = match command {
        Command::Dev(options) => server::dev::run(*options),
        Command::Init(options) => setup_commands::servers::init::run(options),
        Command::Join(options) => setup_commands::servers::join::run(options),
        Command::Deploy(options) => deployer::run(options),
        Command::Upgrade(options) => deployer::upgrade::run(options),
        Command::Metadata(options) => recovery_commands::metadata::run(*options),
        Command::Token(options) => setup_commands::servers::token::run(options),
        Command::Server(options) => return cluster_commands::servers::server::run(options),
        Command::Settings(options) => cluster_commands::servers::settings::run(options),
        Command::Storage(options) => server::role::storage::run(options),
        Command::Gateway(options) => server::role::gateway::run(*options),
        Command::Certificate(options) => setup_commands::keys::certificate::run(options),
        Command::Audit(options) => bucket_commands::audit::run(options),
        Command::Operator(options) => setup_commands::keys::operator::run(options),
        Command::Node(options) => setup_commands::servers::group::run_node(options),
        Command::Group(options) => setup_commands::servers::group::run(options),
        Command::Status(options) => return cluster_commands::state::status::run(options),
        Command::Events(options) => cluster_commands::state::events::run(&options),
        Command::Jobs(options) => cluster_commands::state::jobs::run(&options),
        Command::Console(options) => console::run(&options),
        Command::Metrics(options) => cluster_commands::state::metrics::run(&options),
        Command::Bench(options) => bench_command::run(&options),
        Command::Top(options) => cluster_commands::shares::top::run(&options),
        Command::Share(options) => cluster_commands::shares::share::run(options),
        Command::Disk(options) => cluster_commands::disks::disk::run(options),
        Command::Rebalance(options) => cluster_commands::disks::rebalance::run(options),
        Command::Recode(options) => cluster_commands::disks::recode::run(options),
        Command::Repair(options) => cluster_commands::disks::repair::run(options),
        Command::Maintenance(options) => cluster_commands::servers::maintenance::run(options),
        Command::Check(options) => cluster_commands::disks::check::run(options),
        Command::Scrub(options) => cluster_commands::disks::scrub::run(options),
        Command::Bucket(options) => bucket_commands::bucket::run(options),
        Command::Crypto(options) => setup_commands::keys::crypto::run(&options),
        Command::Destroy(options) => bucket_commands::destroy::run(options),
        Command::Recovery(options) => recovery_commands::recovery::run(options),
        Command::Unreadable(options) => recovery_commands::unreadable::run(options),
        Command::RootKey(options) => setup_commands::keys::root_key::run(options),
        Command::Unseal(options) => setup_commands::keys::root_key::unseal(&options),
        Command::Support(options) => cluster_commands::state::support::run(options),
        Command::Dataset(options) => dataset::run(options),
        Command::Mount(options) => mount::run(options),
        Command::Site(options) => bucket_commands::site::run(options),
        Command::Tenant(options) => access_commands::tenant::run(options),
        Command::User(options) => access_commands::user::run(options),
        Command::Policy(options) => return access_commands::policy::run(options),
        Command::Key(options) => access_commands::key::run(options),
        Command::KmsKey(options) => access_commands::kms_key::run(options),
        Command::Label(options) => access_commands::label::run(options),
        Command::Directory(options) => return access_commands::directory::run(options),
        Command::Login(options) => access_commands::login::run(&options),
        Command::Logout(options) => access_commands::login::logout(&options),
    };
    result.map(|()| Exit::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The definitions of all commands are consistent.
    #[test]
    fn commands_are_well_formed() {
        program().debug_assert();
    }

    /// No crate of the program prints with the standard library's `eprintln!`, which escapes nothing.
    /// Method: each `lib.rs` must take the macro of `host`.
    #[test]
    fn every_crate_escapes_its_messages() {
        let top = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
        for folder in [top, &top.join("commands")] {
            for entry in folder.read_dir().unwrap() {
                let file = entry.unwrap().path().join("src/lib.rs");
                // `media` prints nothing.
                if file.exists()
                    && !["host", "media"]
                        .iter()
                        .any(|it| file.starts_with(top.join(it)))
                {
                    let source = std::fs::read_to_string(&file).unwrap();
                    assert!(
                        source.contains("#[macro_use]\nextern crate host;"),
                        "{file:?}"
                    );
                }
            }
        }
    }
}
