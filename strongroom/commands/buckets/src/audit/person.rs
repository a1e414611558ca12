//! The name by which the audit knows the person of a report.

use cli::client::cluster::Cluster;
use client::RemoteMetadata;
use messages::Directories;
use messages::directories::DirectoryCheck;

/// An LDAP directory also takes `ann@example.org` and `EXAMPLE\ann` for `ann`. Only an operator may ask it who is meant.
pub(super) fn recorded_name(cluster: Option<&Cluster>, typed: &str) -> String {
    let alias = typed
        .split_once(':')
        .filter(|(_, name)| name.contains(['@', '\\']));
    let Some((cluster, (directory, alias))) = cluster.zip(alias) else {
        return typed.to_owned();
    };
    let directory = directory.to_ascii_lowercase();
    let answer = cluster.ask(async |servers: &RemoteMetadata| {
        let check = servers.check_directory(directory.clone(), Some(alias.to_owned()));
        anyhow::Ok(check.await.ok())
    });
    match answer {
        Ok(Some(DirectoryCheck::Person { name, .. })) if name != alias.to_lowercase() => {
            eprintln!("{typed} is recorded as {directory}:{name}");
            format!("{directory}:{name}")
        }
        _ => typed.to_owned(),
    }
}

/// An empty report would read as "they have done nothing".
pub(super) fn explain_empty_report(typed: &str) {
    eprintln!(
        "no selected record has the name {typed}. A person is recorded as DIRECTORY:NAME, with the name of their account"
    );
}
