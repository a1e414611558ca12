//! Reissues certificates: after months without power, a start under wrong clocks, or a change of address.
//!
//! Their holders may reach no server. So the old certificate goes to a metadata server's machine over SSH,
//! and the new one comes back the same way. Private keys stay where they are. The operator comes first, because only the
//! cluster can say which servers still belong to it.

use super::description::ClusterDescription;
use super::perform::reissue;
use super::remote::{Server, servers_of};
use super::steps::{Input, Issuer, Step, quoted};
use anyhow::{Context, Result};
use ca::PeerCertificate;
use cli::client::cluster::Cluster;
use host::files;
use host::stdout::write_line;
use messages::admin::ServerRole;
use types::NodeId;
use zeroize::Zeroizing;

/// Does nothing while the operator's certificate is valid.
pub(super) fn reissue_for_operator(wanted: &ClusterDescription, target: &Cluster) -> Result<()> {
    if !target.file().exists() {
        return Ok(());
    }
    let file = target.connection_file()?.operator;
    let old = &files::read_certificate(&file)?;
    if PeerCertificate::parse(old)?.valid {
        return Ok(());
    }
    let about = format!("{} is out of date, and gets new dates", file.display());
    write_line(&about)?;
    let text = Zeroizing::new(files::read_text(&file)?);
    let key = text.split("-----BEGIN CERTIFICATE").next();
    let key = key.filter(|key| key.contains("PRIVATE KEY"));
    let key = key.with_context(|| format!("{} does not begin with its key; make a new one on a metadata server: strongroom certificate --role operator", file.display()))?;
    let new = reissue(
        &command_of(find_issuer(wanted, target)?, &[]),
        &ca::to_pem(old),
    )
    .context(about)?;
    files::write_pair(&file, key, &new)
}

pub(super) fn renew(server: Server<'_>, issuer: Server<'_>, old: &str) -> Step {
    let (command, input) = replacement(server, issuer, old, &[]);
    server.step(
        "has a certificate that is out of date; it gets new dates, and restarts",
        command,
        input,
    )
}

/// A step that changes nothing. It fails for a wrong clock, or a root key that is out of reach.
pub(super) fn rehearse(server: Server<'_>, old: &str) -> Step {
    let (_, input) = replacement(server, server, old, &[]);
    server.step("can sign its certificate", "true".to_owned(), input)
}

/// The command that gives a server its certificate again, and restarts it. Without `names` it keeps its own.
pub(super) fn replacement(
    server: Server<'_>,
    issuer: Server<'_>,
    old: &str,
    names: &[String],
) -> (String, Input) {
    let file = quoted(&server.certificate_file());
    // A renewal since the plan has replaced the key, too. The first line of a certificate has its serial number.
    let first_line = quoted(old.lines().nth(1).unwrap_or_default());
    let script = format!(
        "grep -qF {first_line} {file} || {{ echo the server has just renewed its certificate >&2; exit 1; }}; \
         umask 077 && sed '/BEGIN CERTIFICATE/,/END CERTIFICATE/d' {file} >{file}.new && cat >>{file}.new && \
         grep -q 'END CERTIFICATE' {file}.new && sync {file}.new && mv {file}.new {file}"
    );
    let (replace, restart) = (
        server.commands.as_user(&["sh", "-c", &script]),
        server.fill(&server.commands.restart),
    );
    let (issuer, old) = (command_of(issuer, names), old.to_owned());
    (
        format!("{replace} && {restart}"),
        Input::Reissued { issuer, old },
    )
}

/// The first metadata server that is in the operator's profile, and whose machine can be reached.
pub(super) fn find_issuer<'a>(
    wanted: &'a ClusterDescription,
    target: &Cluster,
) -> Result<Server<'a>> {
    let members = target.connection_file()?.metadata;
    let is_member =
        |node: NodeId| members.is_empty() || members.contains_key(&node.get().to_string());
    let can_sign = |it: &Server<'_>| {
        it.role == ServerRole::Metadata
            && it
                .certificate()
                .and_then(|(_, held)| held.identity.node)
                .is_some_and(is_member)
    };
    let server = servers_of(wanted).into_iter().find(can_sign);
    server.context(
        "certificates have to be signed, and no metadata server's machine can be reached. Correct `host` or [commands] in \
         the file. If those machines are lost: strongroom deploy restore",
    )
}

fn command_of(issuer: Server<'_>, names: &[String]) -> Issuer {
    let data = issuer.data();
    let mut words = vec!["certificate", "--reissue", "--data", &data];
    words.extend(names.iter().flat_map(|name| ["--name", name]));
    Issuer {
        machine: issuer.machine.name.clone(),
        shell: issuer.fill(&issuer.commands.shell),
        command: issuer.commands.program(&words),
    }
}
