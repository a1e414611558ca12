//! Goes on with a first `apply` that has made the first metadata server, and has never reached it.
//!
//! The file may have changed since. So the server is brought to the file's address first. Once it answers, the operator has
//! a connection file, and the usual comparison finds all other differences.

use super::description::ClusterDescription;
use super::remote::{Server, on_each, servers_of};
use super::steps::{Action, ClusterOrigin, Input};
use super::{certificates, moves, perform, plan, root_key};
use anyhow::Result;
use cli::client::cluster::Cluster;
use host::stdout::write_line;
use messages::admin::ServerRole::Metadata;

/// The server that has made a cluster of which the operator has no connection file.
pub(super) fn find<'a>(wanted: &'a ClusterDescription, target: &Cluster) -> Option<Server<'a>> {
    if target.file().exists() {
        return None;
    }
    let mut voters = wanted.voters().map(|machine| Server {
        commands: &wanted.commands,
        machine,
        role: Metadata,
    });
    // Only `init` and a restore write a connection file there.
    voters.find(|server| {
        server.is_installed().is_ok_and(|is| is)
            && server.has_file("profile.toml").is_ok_and(|it| it)
    })
}

pub(super) fn resume(wanted: &ClusterDescription, target: &Cluster, again: &str) -> Result<()> {
    let Some(first) = find(wanted, target) else {
        return Ok(());
    };
    let fetch = plan::fetch_operator(first.commands, first.machine, ClusterOrigin::New);
    let Action::FetchOperator {
        shell,
        print,
        admin,
        ..
    } = &fetch.action
    else {
        unreachable!("that step fetches the operator's files");
    };
    write_line(&fetch.about)?;
    let trial = perform::unconfirmed(target);
    perform::copy_operator_files(shell, print, admin, &trial)?;
    certificates::reissue_for_operator(wanted, &trial)?;
    let mut steps = Vec::new();
    // Otherwise only the connection file of a grown cluster is lost, and this copy of it lacks the other members.
    if is_alone(first, wanted)? {
        steps = moves::of_metadata_servers(wanted, &trial)?.steps;
    }
    if steps.is_empty() && !first.listens() {
        steps.extend(root_key::step(&wanted.metadata, first));
        steps.push(first.step("starts", first.fill(&first.commands.start), Input::Nothing));
    }
    perform::perform(&steps, &trial, again)?;
    perform::confirm(&trial, target)
}

fn is_alone(first: Server<'_>, wanted: &ClusterDescription) -> Result<bool> {
    let mut others = servers_of(wanted);
    others.retain(|it| (it.machine, it.role) != (first.machine, first.role));
    let installed = on_each(&others, |server| server.is_installed())?;
    Ok(!installed.contains(&true))
}
