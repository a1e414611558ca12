//! One step of a plan, and how it is printed for an operator who does it by hand.

use super::access_keys::{SOURCE_PROFILE, TARGET_PROFILE};
use cli::client::cluster::Cluster;
use messages::admin::ServerRole;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;
pub(crate) use types::server_names::shell_word as quoted;
use types::{HostAddress, NodeId};

/// Stands in a command for the number that `join` has printed.
pub(super) const NUMBER: &str = "NUMBER";

/// A step, and what it does in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) about: String,
    pub(super) action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// A command on a machine.
    There {
        machine: String,
        shell: String,
        command: String,
        input: Input,
    },
    /// A command of this program, where the operator works.
    Here(Vec<String>),
    /// Copies the first operator's files from the first metadata server.
    FetchOperator {
        machine: String,
        shell: String,
        /// The command that prints a file of this folder, without the file's name.
        print: String,
        admin: HostAddress,
        origin: ClusterOrigin,
    },
    /// Makes a recovery key in the operator's folder, unless the cluster has one by then.
    FirstRecoveryKey,
    /// Waits, for so long at most, until a server may stop.
    MayStop { node: NodeId, patience: Duration },
    /// Waits until the server with this admin address is ready.
    AwaitReady(HostAddress),
    /// Has the cluster record where servers are now, once they answer there.
    SetAddresses(Vec<Arrival>),
    /// Writes the admin addresses into the operator's profile.
    SetAdmin(Vec<HostAddress>),
}

/// A server at its new address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Arrival {
    pub(super) node: NodeId,
    pub(super) role: ServerRole,
    pub(super) address: HostAddress,
    pub(super) admin: HostAddress,
}

impl Arrival {
    pub(super) fn answers(&self, target: &Cluster) -> bool {
        target.answers_at(self.admin.clone(), self.role.into(), self.node)
    }
}

/// Where the state of a first metadata server comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClusterOrigin {
    New,
    Restored,
}

/// What a command reads from its standard input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Input {
    Nothing,
    /// A new token.
    Token(ServerRole),
    File(PathBuf),
    /// A file as UTF-8, however it was saved.
    Text(PathBuf),
    /// The access keys in two files, as the credentials of a replication.
    Keys {
        key: PathBuf,
        target_key: PathBuf,
    },
    /// This certificate in PEM, with new dates.
    Reissued {
        issuer: Issuer,
        old: String,
    },
}

/// The command with which a metadata server's machine gives a certificate new dates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Issuer {
    pub(super) machine: String,
    pub(super) shell: String,
    pub(super) command: String,
}

impl Action {
    pub(super) fn is_irreversible(&self) -> bool {
        let Self::Here(words) = self else {
            return false;
        };
        let words = Vec::from_iter(words.iter().map(String::as_str));
        matches!(
            words[..],
            ["server", "rm" | "revoke", ..] | ["metadata" | "disk", "remove", ..]
        )
    }
}

/// As an operator does the step by hand.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# {}", self.about)?;
        if self.action.is_irreversible() {
            writeln!(f, "# This cannot be undone.")?;
        }
        match &self.action {
            Action::Here(arguments) => {
                let words: Vec<String> = arguments.iter().map(|word| quoted(word)).collect();
                write!(f, "here: strongroom {}", words.join(" "))
            }
            Action::There {
                machine,
                command,
                input,
                ..
            } => match input {
                Input::Nothing => write!(f, "{machine}: {command}"),
                Input::File(file) | Input::Text(file) => write!(
                    f,
                    "{machine}: {command} <{}",
                    quoted(&file.display().to_string())
                ),
                Input::Keys { key, target_key } => {
                    let (key, target_key) = (key.display(), target_key.display());
                    writeln!(
                        f,
                        "here: write a private file `credentials`, with the key of {key} as the profile [{SOURCE_PROFILE}] and that of {target_key} as [{TARGET_PROFILE}]"
                    )?;
                    write!(f, "{machine}: {command} <credentials")
                }
                Input::Reissued { issuer, .. } => {
                    writeln!(
                        f,
                        "here: save that certificate, without its key, as old.pem"
                    )?;
                    writeln!(
                        f,
                        "{}: {} <old.pem >new.pem",
                        issuer.machine, issuer.command
                    )?;
                    write!(f, "{machine}: ({command}) <new.pem")
                }
                Input::Token(role) => {
                    let role = ca::Role::from(*role);
                    writeln!(f, "here: strongroom token create --role {role} --out token")?;
                    write!(f, "{machine}: {command} <token")
                }
            },
            Action::FetchOperator { machine, print, .. } => {
                for file in ["ca.pem", "operator.pem", "profile.toml"] {
                    writeln!(f, "{machine}: {print}{file}")?;
                }
                write!(
                    f,
                    "here: save these files, and let `ca` and `operator` in profile.toml name them"
                )
            }
            Action::FirstRecoveryKey => write!(f, "here: {}", cluster_status::recovery::NEW_KEY),
            Action::MayStop { node, .. } => {
                write!(f, "here: strongroom server may-stop {}", node.number())
            }
            Action::AwaitReady(admin) => {
                write!(f, "here: wait until /readyz at {admin} answers 200")
            }
            Action::SetAddresses(_) => write!(f, "here: only `deploy apply` can do this"),
            Action::SetAdmin(gateways) => {
                let gateways: Vec<String> =
                    gateways.iter().map(|one| format!("\"{one}\"")).collect();
                write!(
                    f,
                    "here: in profile.toml, set admin = [{}]",
                    gateways.join(", ")
                )
            }
        }
    }
}
