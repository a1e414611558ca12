//! `strongroom directory`: the LDAP servers and OpenID Connect providers that give people their role and label.
//!
//! ```text
//! file.rs          the TOML file that describes a directory
//! description.rs   a directory, for people and for scripts                   no I/O
//! changes.rs       what a file changes, and who has to approve that          no I/O
//! check.rs         asks a directory, and puts its answers into words
//! add.rs           asks for it, or only tries it
//! sign_out.rs      ends sessions, and checks whose they were
//! ```

mod add;
mod changes;
mod check;
mod description;
mod file;
mod sign_out;

use anyhow::{Context, Result};
use ca::Role;
use check::{Asker, Check};
use cli::client::cluster::Cluster;
use cli::client::label_names::names_at;
use cli::output::display::{date, table};
use cli::output::json_text::{to_json, write_done, write_json, write_json_with_names};
use client::RemoteMetadata;
use description::{approved_json, described, role_advice, seconds_text, with_roles};
use host::duration::readable_duration;
use host::process_end::Exit;
use host::stdout::{write_exact, write_line};
use messages::approvals::ApprovalSubject;
use messages::directories::ApprovedDirectory;
use messages::{Approvals, Directories};
use serde_json::json;
use std::path::PathBuf;
use types::LabelCatalogue;

#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Add a directory with its rules, or replace one; two operators run the same
    Add {
        /// The file that describes it; `examples/directories/` has some
        file: PathBuf,
        /// Store nothing: show what would change, and ask the directory from this host
        #[arg(long)]
        dry_run: bool,
        /// With --dry-run, for LDAP: show the groups of this person, and the rules that fit
        #[arg(long, value_name = "NAME", requires = "dry_run")]
        person: Option<String>,
    },
    /// List the directories
    Ls,
    /// Show the settings and the rules of a directory
    Show {
        /// Its name
        name: String,
    },
    /// Let the metadata leader ask a directory; exits with 3 if it does not answer, or a rule can admit nobody
    Check {
        /// Its name
        name: String,
        /// For LDAP: show the groups of this person, and the rules that fit
        person: Option<String>,
    },
    /// End the sessions and logins of a person at once; exits with 3 if LDAP does not confirm the name
    SignOut {
        /// The name of the directory
        name: String,
        /// As the audit shows the person, with or without `DIRECTORY:`
        #[arg(required_unless_present = "all", conflicts_with = "all")]
        person: Option<String>,
        /// Everybody in this directory
        #[arg(long)]
        all: bool,
    },
    /// Remove a directory, and end its sessions and logins at once
    Rm {
        /// Its name
        name: String,
        /// Only show what would be removed
        #[arg(long)]
        dry_run: bool,
    },
}

/// Runs the command.
pub fn run(options: Options) -> Result<Exit> {
    let Options { cluster, action } = options;
    let json = cluster.json;
    cluster.ask(async |servers: &RemoteMetadata| {
        let known = Known::ask(servers).await?;
        let done = match action {
            Action::Add {
                file,
                dry_run,
                person,
            } => {
                let addition = add::Addition::of(servers, &known, &file).await?;
                return match dry_run {
                    true => addition.try_out(person.as_deref(), json).await,
                    false => addition.request(servers, json).await,
                };
            }
            Action::Ls => {
                // An auditor may not ask for requests.
                let waiting = match !json && cluster.caller()?.1.role == Role::Operator {
                    true => waiting_requests(servers).await?,
                    false => Vec::new(),
                };
                list(&known, waiting, json)
            }
            Action::Show { name } => show(known.find(&name)?, &known.names, json),
            Action::Check { name, person } => {
                return check(servers, &known, &name, person.as_deref(), json).await;
            }
            Action::SignOut { name, person, .. } => match person {
                Some(person) => return sign_out::one(servers, &known, &name, &person, json).await,
                None => sign_out::all(servers, &known.find(&name)?.directory, json).await,
            },
            Action::Rm { name, dry_run } => remove(servers, &known, &name, dry_run, json).await,
        };
        done.map(|()| Exit::Done)
    })
}

/// What the cluster has now.
pub struct Known {
    directories: Vec<ApprovedDirectory>,
    names: LabelCatalogue,
}

impl Known {
    pub async fn ask(servers: &RemoteMetadata) -> Result<Self> {
        let directories = servers.approved_directories().await;
        Ok(Self {
            directories: directories.context("asking for the directories")?,
            names: names_at(servers).await?,
        })
    }

    pub fn to_json(&self) -> Result<String> {
        let Self { directories, names } = self;
        let all = directories.iter().map(|it| approved_json(it, names));
        to_json(&Vec::from_iter(all), names)
    }

    fn find(&self, name: &str) -> Result<&ApprovedDirectory> {
        let found = self.directories.iter().find(|it| it.directory.name == name);
        found.with_context(|| {
            format!("there is no directory {name}; `strongroom directory ls` lists them")
        })
    }
}

/// A line for each directory that one operator has added.
async fn waiting_requests(servers: &RemoteMetadata) -> Result<Vec<String>> {
    let rule = (servers.key_rule().await).context("asking for waiting requests")?;
    let open = rule.requests.iter().filter(|it| it.approved_by.is_none());
    let lines = open.filter_map(|request| {
        let ApprovalSubject::Directory { name, .. } = &request.subject else {
            return None;
        };
        Some(format!(
            "{name}: a request of operator {} waits. Another operator adds the same file within {}: strongroom \
             directory add FILE",
            request.requested_by,
            readable_duration(request.expires_in_ms)
        ))
    });
    Ok(lines.collect())
}

fn list(known: &Known, waiting: Vec<String>, json: bool) -> Result<()> {
    if json {
        return write_exact(&known.to_json()?);
    }
    let Known { directories, names } = known;
    let mut parts = vec![match (directories.is_empty(), waiting.is_empty()) {
        (true, true) => {
            "there are no directories; add one: strongroom directory add FILE".to_owned()
        }
        (true, false) => "no directory is in force yet".to_owned(),
        (false, _) => directory_table(directories, names),
    }];
    parts.extend(waiting);
    write_line(&parts.join("\n\n"))
}

fn directory_table(directories: &[ApprovedDirectory], names: &LabelCatalogue) -> String {
    let heading = [
        "NAME",
        "SOURCE",
        "HIGHEST LABEL",
        "RULES",
        "SESSION",
        "CHANGED",
        "MISSING ROLES",
        "ROLES THAT DO NOT TRUST IT",
    ];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    rows.extend(directories.iter().map(|approved| {
        let directory = &approved.directory;
        let labels = directory.highest_labels.iter().map(|it| names.text(it));
        vec![
            directory.name.clone(),
            directory.issuer().unwrap_or("LDAP").to_owned(),
            Vec::from_iter(labels).join(", "),
            directory.rules.len().to_string(),
            seconds_text(directory.session_seconds),
            date(approved.changed),
            approved.unusable_roles.missing.join(", "),
            approved.unusable_roles.untrusting.join(", "),
        ]
    }));
    table(&rows)
}

fn show(approved: &ApprovedDirectory, names: &LabelCatalogue, json: bool) -> Result<()> {
    if json {
        return write_json_with_names(&approved_json(approved, names), names);
    }
    let ([first, second], changed) = (approved.approved_by, date(approved.changed));
    let mut parts = vec![
        described(&approved.directory, names),
        format!("Operators {first} and {second} have approved it. Last change: {changed}."),
    ];
    parts.extend(role_advice(&approved.directory, &approved.unusable_roles));
    write_line(&parts.join("\n\n"))
}

async fn check(
    servers: &RemoteMetadata,
    known: &Known,
    name: &str,
    person: Option<&str>,
    json: bool,
) -> Result<Exit> {
    let approved = known.find(name)?;
    let (directory, roles) = (&approved.directory, &approved.unusable_roles);
    let person = person.map(|person| sign_out::without_directory(name, person));
    let answers = Check::ask(Asker::Leader(servers), directory, person).await?;
    if json {
        write_json(&with_roles(answers.json(), roles))?;
    } else {
        let mut parts = vec![answers.text(roles, &known.names)];
        parts.extend(role_advice(directory, roles));
        write_line(&parts.join("\n\n"))?;
    }
    Ok(Exit::of_check(answers.is_fine(roles)))
}

async fn remove(
    servers: &RemoteMetadata,
    known: &Known,
    name: &str,
    dry_run: bool,
    json: bool,
) -> Result<()> {
    let (approved, names) = (known.find(name)?, &known.names);
    if dry_run && json {
        let shown = json!({ "would_remove": approved_json(approved, names) });
        return write_json_with_names(&shown, names);
    }
    if dry_run {
        return write_line(&format!(
            "{}\n\nNothing was changed. Without --dry-run, all sessions and logins of {name} end at once. Adding it \
             again takes two operators.",
            described(&approved.directory, names)
        ));
    }
    let removed = servers.remove_directory(name.to_owned()).await;
    removed.with_context(|| format!("removing the directory {name}"))?;
    let text = format!(
        "removed the directory {name}; its sessions and logins have ended, and its roles stay"
    );
    write_done(json, "removed", name, &text)
}
