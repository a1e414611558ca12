//! `strongroom deploy`: makes a cluster from a file that describes it, and later applies what has changed in the file.
//!
//! ```text
//! file --description--> what is wanted ---.
//!                                         plan --> steps --> printed, or done by perform; or refusals
//! cluster --state-----> what there is ----'
//! ```
//!
//! `replication/` adds the services that carry buckets to other sites. `haproxy` writes the configuration of a load balancer.
//! `whereabouts` and `moves` follow servers to new addresses. `inspection` reads their files, and `server_config`
//! changes them. `first_attempt` goes on with a first `apply` that got stuck. `root_key` sets up root keys.
//! `restorable` guards the disks of a lost cluster, and waits for the copy of the metadata.
//! `take_back` replaces the servers of reinstalled machines, and `former_servers` stops and erases removed ones.
//! `restore` brings the cluster of a file back after its metadata servers were lost.
//! `upgrade` is `strongroom upgrade`, which restarts the servers of a file in turn.

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

mod access_keys;
mod certificates;
mod classes;
mod data_disks;
mod description;
mod devices;
mod disk_folders;
mod first_attempt;
mod former_servers;
mod haproxy;
mod inspection;
mod layout_check;
mod moves;
mod names;
mod perform;
mod plan;
mod refusal;
mod remote;
mod replication;
mod restorable;
mod restore;
mod root_key;
mod server_config;
mod settings;
mod state;
mod steps;
mod take_back;
mod targets;
mod toml_reader;
pub mod upgrade;
mod whereabouts;

use anyhow::{Context, Result};
use cli::client::cluster::Cluster;
use cli::output::json_text::write_json;
use cluster_commands::state::health;
use description::replication::Replication;
use description::{ClusterDescription, Machine};
use host::stdout::write_line;
use messages::recovery::KeyFilesState;
use serde_json::json;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use toml_reader::Mistake;
use types::wording::plural;

const AGAIN: &str = "apply the file again";

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    target: Cluster,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Check the file alone, and show every mistake with its line
    Check {
        /// The file that describes the cluster, in TOML
        file: PathBuf,
    },
    /// Show what to run where, so that the cluster becomes as the file says
    Plan {
        /// The file that describes the cluster, in TOML
        file: PathBuf,
    },
    /// Do what `plan` shows, over SSH
    Apply {
        /// The file that describes the cluster, in TOML
        file: PathBuf,
        /// Minutes after which a cluster that is not healthy counts as failed
        #[arg(long, value_name = "MINUTES", default_value_t = 10)]
        minutes: u64,
        /// Restart and remove servers even if they may not stop, as `server may-stop` says
        #[arg(long)]
        force: bool,
    },
    /// Print the servers' addresses as a file of targets for Prometheus
    Targets {
        /// The file that describes the cluster, in TOML
        file: PathBuf,
    },
    /// Print a configuration for haproxy that passes TLS through to the gateways, with the PROXY protocol
    Haproxy {
        /// The file that describes the cluster, in TOML
        file: PathBuf,
        /// The IP address from which haproxy connects to the gateways [default: its machine chooses]
        #[arg(long, value_name = "ADDRESS")]
        source: Option<IpAddr>,
    },
    /// Restore the metadata from the data disks, a surviving server or a backup, over SSH, after all metadata servers were lost or stopped
    Restore(Box<restore::Options>),
}

pub fn run(options: Options) -> Result<()> {
    let target = &options.target;
    match options.action {
        Action::Check { file } => {
            let mut wanted = read_with_files(&file)?;
            let missing = wanted
                .replications
                .iter()
                .filter_map(Replication::note_on_missing_files);
            wanted.warnings.extend(missing);
            if target.json {
                return write_json(&json!({ "warnings": wanted.warnings }));
            }
            warn(&wanted.warnings);
            let count = wanted.machines.len();
            write_line(&format!(
                "{} describes {count} servers, without a mistake",
                file.display()
            ))
        }
        Action::Plan { file } => {
            let wanted = with_hosts(read_with_files(&file)?);
            let (mut plan, mut warnings) =
                (moves::of_metadata_servers(&wanted, target)?, Vec::new());
            if plan.steps.is_empty() {
                plan = make_plan(&wanted, target)?;
                warnings = recovery_warnings(target, plan.replaces_ring_key)?;
            } else {
                plan.notes.push(
                    "`apply` plans the other steps once the metadata servers have moved".to_owned(),
                );
            }
            if let Some(first) = first_attempt::find(&wanted, target) {
                plan.notes.push(format!(
                    "{} has the first metadata server already. `apply` goes on with it, and then plans only what is missing",
                    first.machine.name
                ));
            }
            if target.json {
                let steps = plan.steps.iter();
                let steps: Vec<_> = steps.map(|step| step.to_string()).collect();
                return write_json(
                    &json!({ "steps": steps, "notes": plan.notes, "shared_devices": plan.shared_devices, "warnings": warnings }),
                );
            }
            warn(&warnings);
            warn(&wanted.warnings);
            warn(&plan.shared_devices);
            warn(&plan.notes);
            for step in &plan.steps {
                write_line(&step.to_string())?;
            }
            if plan.steps.is_empty() {
                write_line(match plan.notes.is_empty() {
                    true => "the cluster is as the file says",
                    false => "there is nothing to do now",
                })?;
            }
            Ok(())
        }
        Action::Apply {
            file,
            minutes,
            force,
        } => {
            let wanted = with_hosts(read_with_files(&file)?);
            apply(&wanted, target, Duration::from_secs(60 * minutes), force)
        }
        Action::Targets { file } => match target.json {
            true => write_json(&targets::as_json(&read(&file)?)),
            false => write_line(&targets::as_yaml(&read(&file)?)),
        },
        Action::Haproxy { file, source } => {
            let text = haproxy::configuration(&read(&file)?, source)?;
            match target.json {
                true => write_json(&json!({ "configuration": text })),
                false => write_line(&text),
            }
        }
        Action::Restore(options) => {
            restore::run(&with_hosts(read(&options.file)?), &options, target)
        }
    }
}

fn apply(
    wanted: &ClusterDescription,
    target: &Cluster,
    timeout: Duration,
    force: bool,
) -> Result<()> {
    restorable::refuse_used_disks(wanted, target)?;
    first_attempt::resume(wanted, target, AGAIN)?;
    certificates::reissue_for_operator(wanted, target)?;
    let moves = moves::of_metadata_servers(wanted, target)?;
    warn(&moves.notes);
    perform::perform(&moves.steps, target, AGAIN)?;
    // `is_unseen`: `plan` could not show these steps.
    let carry_out = |mut plan: plan::Plan, is_unseen: bool| -> Result<plan::Plan> {
        anyhow::ensure!(
            !is_unseen || !plan.steps.iter().any(|step| step.action.is_irreversible()),
            "the file is applied in part, and some further steps cannot be undone. Read `strongroom deploy plan`, then {AGAIN}"
        );
        plan.steps.retain_mut(|step| match &mut step.action {
            steps::Action::MayStop { patience, .. } => {
                *patience = timeout;
                !force
            }
            _ => true,
        });
        perform::perform(&plan.steps, target, AGAIN)?;
        health::wait(target, timeout)?;
        Ok(plan)
    };
    let plan = make_plan(wanted, target)?;
    warn(&wanted.warnings);
    warn(&plan.shared_devices);
    let mut plan = carry_out(plan, !moves.steps.is_empty())?;
    let mut steps = plan.steps.len();
    if plan.is_partial {
        plan = carry_out(make_plan(wanted, target)?, true)?;
        steps += plan.steps.len();
    }
    warn(&plan.notes);
    let key = restorable::await_copy(target, timeout)?;
    let mut warnings = recovery_warnings(target, false)?;
    warnings.extend(key);
    warn(&warnings);
    cli::attention_if(
        plan.is_uncertain,
        "some servers were not compared with the file. Once their machines can be asked, run `strongroom deploy apply` again",
    )?;
    if target.json {
        return write_json(
            &json!({ "steps": steps, "notes": plan.notes, "shared_devices": plan.shared_devices, "warnings": warnings }),
        );
    }
    write_line("the cluster is healthy")
}

/// Looks up the host names on which it depends where servers listen.
fn with_hosts(mut wanted: ClusterDescription) -> ClusterDescription {
    wanted.machines.iter_mut().for_each(Machine::look_up_host);
    wanted
}

/// What would keep the cluster from being restored: now, or after its ring key is replaced.
fn recovery_warnings(target: &Cluster, replaces_ring_key: bool) -> Result<Vec<String>> {
    if !target.file().exists() {
        return Ok(Vec::new());
    }
    let status = target.ask(recovery_commands::recovery::ask_status)?;
    let missing = cluster_status::recovery::missing_key(&status).into_iter();
    let warnings = missing.chain(cluster_status::recovery::warnings(&status));
    let mut warnings: Vec<String> = warnings.map(|warning| warning.to_string()).collect();
    if replaces_ring_key && status.keys.key_files != KeyFilesState::NotNeeded {
        warnings.push(
            "A metadata server leaves, so the key files that are kept for a restore will open no later backup. Copy and \
             confirm them again afterwards, or keep a recovery key instead: strongroom recovery new-key"
                .to_owned(),
        );
    }
    Ok(warnings)
}

fn make_plan(wanted: &ClusterDescription, target: &Cluster) -> Result<plan::Plan> {
    let mut state = state::read(target, wanted).context(
        "asking the cluster what there is. If its metadata servers are stopped, start them. If they are lost, run \
         `strongroom deploy restore`",
    )?;
    let mut first = Vec::new();
    if let Some(state) = &mut state {
        first = moves::of_other_servers(wanted, state, target)?;
        let cluster = target.cluster_id()?;
        take_back::refuse_lost_servers(wanted, state, cluster)?;
        state.inspections = inspection::inspect(wanted, cluster, |server| {
            // Those steps change the files of the servers that stay.
            if !first.is_empty() && !server.machine.leaving {
                return None;
            }
            let known = state.find(server.machine, server.role)?;
            Some(inspection::ExpectedServer {
                node: known.node,
                is_certain: known.address.is_some(),
            })
        })?;
    }
    let mut plan = plan::plan(wanted, state.as_ref());
    plan.steps.splice(..0, first);
    refusal::refuse(&plan.refusals)?;
    plan.shared_devices = devices::notes(wanted, state.as_ref())?;
    if let Some(state) = &state {
        take_back::refuse_former(wanted, state)?;
        former_servers::add_steps(&mut plan, wanted, state, target)?;
        let disks = layout_check::FutureDisks::new(wanted, state);
        disks.check_drains()?;
        let (step, notes) = disks.plan_profile()?;
        plan.steps.extend(step);
        plan.notes.extend(notes);
        plan.notes.extend(disks.spinning_note());
    }
    let known = state.as_ref().map(|_| target.server_names()).transpose()?;
    names::add_steps(
        &mut plan,
        wanted,
        state.as_ref(),
        &known.unwrap_or_default(),
    );
    replication::plan::add_steps(&mut plan, wanted, target)?;
    refusal::refuse(&plan.refusals)?;
    Ok(plan)
}

/// Reads a file. All its mistakes are in the error.
pub(crate) fn read(file: &Path) -> Result<ClusterDescription> {
    let text = host::files::read_text(file)?;
    let folder = file.parent().unwrap_or(Path::new("."));
    ClusterDescription::parse(&text, folder).map_err(|mistakes| wrong_file(file, &mistakes))
}

/// The same, and checks the files that its replications name.
fn read_with_files(file: &Path) -> Result<ClusterDescription> {
    let wanted = read(file)?;
    let mistakes = wanted
        .replications
        .iter()
        .flat_map(Replication::mistakes_in_files);
    let mut mistakes: Vec<Mistake> = mistakes.collect();
    mistakes.sort();
    match mistakes.is_empty() {
        true => Ok(wanted),
        false => Err(wrong_file(file, &mistakes)),
    }
}

fn wrong_file(file: &Path, mistakes: &[Mistake]) -> anyhow::Error {
    let lines = mistakes.iter().map(|mistake| format!("\n  {mistake}"));
    anyhow::anyhow!(
        "{} has {}:{}",
        file.display(),
        plural(mistakes.len() as u64, "mistake", "mistakes"),
        lines.collect::<String>()
    )
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        eprintln!("note: {warning}");
    }
}
