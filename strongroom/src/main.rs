//! The one binary of Strongroom: the servers, the operator's commands, and `strongroom dev`, a whole cluster in one
//! process.
//!
//! ```text
//! help/          the overview of the commands, their examples, and directions for words that are no command
//! console/       the cluster in a browser; runs commands
//! command/       the operator's commands; client/ calls servers, output/ prints
//! dev/           all servers in one process
//! role/          one server as a process: metadata, storage, gateway; `dev` starts them, too
//! backup/        backups of the metadata: their schedule, copies in S3, and the keys that open them
//! admin/         what a server reports, and what an operator may do to its disks
//! disk_folders/  which disk is in which folder
//! certificates/  certificates on disk: read, renewed, reported to the cluster
//! root_key/      where the root key of a metadata server comes from
//! *.rs           small files, logs, panics, signals, standard output, addresses, connections to metadata servers
//!                and to S3
//! ```
//!
//! Imports run downwards in this list. The work itself is done by the other crates: this one reads configuration, puts
//! their parts together, and talks to people. It is the only one, with the tools, that uses `anyhow`: its errors are
//! read by people, not by code.

// First, since its macro holds only for the modules that follow.
#[macro_use]
mod terminal;

mod admin;
mod background_task;
mod backup;
mod certificates;
mod command;
mod connection_file;
mod console;
mod date;
mod dev;
mod disk_folders;
mod files;
mod help;
mod key_program;
mod listen_address;
mod logging;
#[cfg(test)]
mod manual;
mod metadata_connection;
mod panics;
mod process_end;
mod role;
mod root_key;
mod s3_endpoint;
mod server_folder;
mod shutdown_signal;
mod size;
mod stdout;
mod traces;
mod typed_secret;

use anyhow::Result;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use command::client::label_names::is_unknown_label;
use command::client::server_names::{UnknownServer, named, want_server_names};
use mimalloc::MiMalloc;
use process_end::Exit;
use std::ffi::OsString;
use std::process::ExitCode;

/// Faster than glibc's allocator, which faults in each page of a large buffer again: `docs/design/data-path.md#memory`.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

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
    Dev(dev::Options),
    /// Make a new cluster, with its first metadata server
    Init(command::init::Options),
    /// Make a server that joins a cluster with a token
    Join(command::join::Options),
    /// Make a cluster from a file that describes it, and apply what has changed in the file
    Deploy(command::deploy::Options),
    /// Restart the servers one after the other, for a new version
    Upgrade(command::upgrade::Options),
    /// Back up and restore the metadata; show, add and remove its servers, or run one
    Metadata(command::metadata::Options),
    /// Run a storage server, which serves the disks of one machine
    Storage(role::storage::Options),
    /// Run a gateway, which serves S3
    Gateway(role::gateway::Options),
    /// Make, list and withdraw the tokens that servers join with
    Token(command::token::Options),
    /// List, name, remove, admit and revoke servers
    Server(command::server::Options),
    /// Show and change the settings that are equal on all metadata servers, such as the audit
    Settings(command::settings::Options),
    /// Make the certificate of a server, an operator or a monitor
    Certificate(command::certificate::Options),
    /// Verify the audit trail, and show who has read or changed what
    Audit(command::audit::Options),
    /// List operators and monitors, and revoke their certificates
    Operator(command::operator::Options),
    /// Allocate ids for servers that join a `strongroom dev` cluster
    Node(command::group::NodeOptions),
    /// Lay out the placement groups of a new cluster
    Group(command::group::Options),
    /// Show whether all data is safe, and the state of disks and metadata servers
    Status(command::status::Options),
    /// Show what has failed, what the cluster has done, and what operators have changed
    Events(command::events::Options),
    /// Show the cluster in a browser on this machine
    Console(console::Options),
    /// Show the metrics of a server, as Prometheus reads them
    Metrics(command::metrics::Options),
    /// Show which users, buckets and jobs use the cluster now
    Top(command::top::Options),
    /// Set and list weights and ceilings of tenants, users and roles
    Share(command::share::Options),
    /// List, replace, drain and remove disks
    Disk(command::disk::Options),
    /// Move data from full disks to emptier ones, such as new ones
    Rebalance(command::rebalance::Options),
    /// Show the progress of healing, moves and repairs; pause or limit them
    Repair(command::repair::Options),
    /// Give stored objects another coding, such as 8+3 in place of 4+2
    Recode(command::recode::Options),
    /// Keep a server, a rack or the cluster from being healed while it is away on purpose
    Maintenance(command::maintenance::Options),
    /// Compare what the disks hold with what the metadata says they should
    Check(command::check::Options),
    /// Read and verify every shard, or show the progress
    Scrub(command::scrub::Options),
    /// Show the usage of buckets, set quotas, and replace keys
    Bucket(command::bucket::Options),
    /// Show which cryptography this program uses
    Crypto(command::crypto::Options),
    /// Destroy deleted data permanently; takes two operators
    Destroy(command::destroy::Options),
    /// Show whether the metadata could be restored; make and confirm the keys that are kept for it
    Recovery(command::recovery::Options),
    /// List the objects that cannot be read, and give up those whose data is lost
    Unreadable(command::unreadable::Options),
    /// Show or change who keeps the root key of a metadata server: a file, a vault, an HSM, a program or people
    RootKey(command::root_key::Options),
    /// Give a metadata server that starts your share of its root key
    Unseal(command::root_key::UnsealOptions),
    /// Collect state and logs for outside support, without secrets
    Support(command::support::Options),
    /// Import, freeze, compare, export and replicate data sets; with an access key, as S3 clients have it
    Dataset(command::dataset::Options),
    /// Introduce other sites, and approve what leaves for them
    Site(command::site::Options),
    /// Show the usage of tenants, and set quotas
    Tenant(command::tenant::Options),
    /// Add, list and remove users
    User(command::user::Options),
    /// Find stored policy statements that never apply, or whose effect changes with the upgrade
    Policy(command::policy::Options),
    /// Add, approve, list, rotate, disable and remove access keys
    Key(command::key::Options),
    /// Add, list, disable and remove the keys that clients name to encrypt objects (SSE-KMS)
    KmsKey(command::kms_key::Options),
    /// Load, list and explain the names of labels
    Label(command::label::Options),
}

impl Command {
    /// Whether its answers or errors have servers. In those of other commands, `server4` may be a bucket or a user.
    fn shows_servers(&self) -> bool {
        use Command::{
            Audit, Check, Deploy, Disk, Events, Maintenance, Metadata, Metrics, Rebalance, Recode,
            Recovery, Repair, Scrub, Server, Settings, Status, Token, Upgrade,
        };
        matches!(
            self,
            Audit(_)
                | Check(_)
                | Deploy(_)
                | Disk(_)
                | Events(_)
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
    let arguments = parse(std::env::args_os()).unwrap_or_else(|error| error.exit());
    if arguments.command.shows_servers() {
        want_server_names();
    }
    let exit = run(arguments.command).unwrap_or_else(|error| {
        eprintln!("strongroom: {}", named(&format!("{error:#}")));
        match is_unknown_label(&error) || error.is::<UnknownServer>() {
            true => Exit::WrongArguments,
            false if error.is::<command::NeedsAttention>() => Exit::NeedsAttention,
            false => Exit::Failed,
        }
    });
    process_end::after_main(exit)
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
    command::crypto::require_fips()?;
    let result = match command {
        Command::Dev(options) => dev::run(options),
        Command::Init(options) => command::init::run(options),
        Command::Join(options) => command::join::run(options),
        Command::Deploy(options) => command::deploy::run(options),
        Command::Upgrade(options) => command::upgrade::run(options),
        Command::Metadata(options) => command::metadata::run(options),
        Command::Token(options) => command::token::run(options),
        Command::Server(options) => return command::server::run(options),
        Command::Settings(options) => command::settings::run(options),
        Command::Storage(options) => role::storage::run(options),
        Command::Gateway(options) => role::gateway::run(options),
        Command::Certificate(options) => command::certificate::run(options),
        Command::Audit(options) => command::audit::run(options),
        Command::Operator(options) => command::operator::run(options),
        Command::Node(options) => command::group::run_node(options),
        Command::Group(options) => command::group::run(options),
        Command::Status(options) => return command::status::run(options),
        Command::Events(options) => command::events::run(&options),
        Command::Console(options) => console::run(&options),
        Command::Metrics(options) => command::metrics::run(&options),
        Command::Top(options) => command::top::run(&options),
        Command::Share(options) => command::share::run(options),
        Command::Disk(options) => command::disk::run(options),
        Command::Rebalance(options) => command::rebalance::run(options),
        Command::Recode(options) => command::recode::run(options),
        Command::Repair(options) => command::repair::run(options),
        Command::Maintenance(options) => command::maintenance::run(options),
        Command::Check(options) => command::check::run(options),
        Command::Scrub(options) => command::scrub::run(options),
        Command::Bucket(options) => command::bucket::run(options),
        Command::Crypto(options) => command::crypto::run(&options),
        Command::Destroy(options) => command::destroy::run(options),
        Command::Recovery(options) => command::recovery::run(options),
        Command::Unreadable(options) => command::unreadable::run(options),
        Command::RootKey(options) => command::root_key::run(options),
        Command::Unseal(options) => command::root_key::unseal(&options),
        Command::Support(options) => command::support::run(options),
        Command::Dataset(options) => command::dataset::run(options),
        Command::Site(options) => command::site::run(options),
        Command::Tenant(options) => command::tenant::run(options),
        Command::User(options) => command::user::run(options),
        Command::Policy(options) => return command::policy::run(options),
        Command::Key(options) => command::key::run(options),
        Command::KmsKey(options) => command::kms_key::run(options),
        Command::Label(options) => command::label::run(options),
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
}
