//! Gives new dates to certificates that are out of date, after months without power or a start under wrong clocks.
//!
//! No server accepts a connection from their holders. So the old certificate goes to a metadata server's machine over SSH,
//! and the new one comes back the same way. Private keys stay where they are. The operator comes first, because only the
//! cluster can say which servers still belong to it.

use super::description::ClusterDescription;
use super::perform::reissue;
use super::remote::{Server, on_each, servers_of};
use super::state::ClusterState;
use super::steps::{Action, Input, Issuer, Step, quoted};
use anyhow::{Context, Result};
use ca::{PeerCertificate, Role};
use cli::client::cluster::Cluster;
use host::files;
use host::pem_files::certificate_chain;
use host::stdout::write_line;
use messages::admin::ServerRole;
use zeroize::Zeroizing;

/// Does nothing while the operator's certificate is valid.
pub(super) fn reissue_for_operator(wanted: &ClusterDescription, target: &Cluster) -> Result<()> {
    if !target.file().exists() {
        return Ok(());
    }
    let file = target.connection_file()?.operator;
    let old = &certificate_chain(&file)?[0];
    if PeerCertificate::parse(old)?.valid {
        return Ok(());
    }
    let about = format!("{} is out of date, and gets new dates", file.display());
    write_line(&about)?;
    let text = Zeroizing::new(files::read_text(&file)?);
    let key = text.split("-----BEGIN CERTIFICATE").next();
    let key = key.filter(|key| key.contains("PRIVATE KEY"));
    let key = key.with_context(|| format!("{} does not begin with its key", file.display()))?;
    let new = reissue(&find_issuer(wanted)?, &ca::to_pem(old)).context(about)?;
    files::write_pair(&file, key, &new)
}

/// The steps for the storage servers and gateways whose certificates are out of date.
pub(super) fn plan(
    wanted: &ClusterDescription,
    state: &ClusterState,
    target: &Cluster,
) -> Result<Vec<Step>> {
    let mut servers = servers_of(wanted);
    servers.retain(|server| server.role != ServerRole::Metadata);
    let found = on_each(&servers, |server| {
        let Some(known) = state.find(server.machine, server.role) else {
            return Ok(None);
        };
        let answers = match server.role {
            ServerRole::Storage => state
                .disks
                .iter()
                .any(|it| it.node == known.node && it.folder.is_some()),
            _ => target
                .server_at(server.machine.recorded(server.role))?
                .text("/healthz")
                .is_ok(),
        };
        // A machine must not get new dates for somebody else's certificate.
        let is_due = |(_, held): &(_, PeerCertificate)| {
            !held.valid
                && (held.identity.role, held.identity.node)
                    == (server.role.into(), Some(known.node))
        };
        let held = (!answers).then(|| server.certificate()).flatten();
        Ok(held
            .filter(is_due)
            .map(|(old, _)| (server, ca::to_pem(&old))))
    })?;
    let due = Vec::from_iter(found.into_iter().flatten());
    if due.is_empty() {
        return Ok(Vec::new());
    }
    let issuer = find_issuer(wanted)?;
    Ok(due
        .into_iter()
        .map(|(server, old)| step(server, issuer.clone(), old))
        .collect())
}

fn step(server: Server<'_>, issuer: Issuer, old: String) -> Step {
    let (commands, machine) = (server.commands, server.machine.name.clone());
    let file = quoted(&server.certificate_file());
    let script = format!(
        "umask 077 && sed '/BEGIN CERTIFICATE/,/END CERTIFICATE/d' {file} >{file}.new && cat >>{file}.new && \
         grep -q 'END CERTIFICATE' {file}.new && sync {file}.new && mv {file}.new {file}"
    );
    let (replace, restart) = (
        commands.as_user(&["sh", "-c", &script]),
        server.fill(&commands.restart),
    );
    let role = Role::from(server.role);
    Step {
        about: format!(
            "{machine}: the {role} server's certificate is out of date; it gets new dates, and restarts"
        ),
        action: Action::There {
            machine,
            shell: server.fill(&commands.shell),
            command: format!("{replace} && {restart}"),
            input: Input::Reissued { issuer, old },
        },
    }
}

/// The first metadata server whose machine can be reached.
fn find_issuer(wanted: &ClusterDescription) -> Result<Issuer> {
    let can_sign =
        |it: &Server<'_>| it.role == ServerRole::Metadata && it.is_installed().is_ok_and(|is| is);
    let server = servers_of(wanted).into_iter().find(can_sign);
    let server = server
        .context("certificates are out of date, and no metadata server's machine can be reached")?;
    let words = ["certificate", "--reissue", "--data", &server.data()];
    Ok(Issuer {
        machine: server.machine.name.clone(),
        shell: server.fill(&server.commands.shell),
        command: server.commands.program(&words),
    })
}
