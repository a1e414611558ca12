//! `strongroom metrics`: what servers measure, as Prometheus reads it.

use anyhow::{Context, Result, ensure};
use cli::client::cluster::Cluster;
use host::stdout::write_data;
use std::collections::BTreeMap;
use std::thread;
use types::{HostAddress, NodeId};

#[derive(clap::Args)]
pub struct Options {
    /// Only metrics whose names begin like one of these
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Ask every storage server and gateway, and every server in the connection file
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    cluster: Cluster,
}

/// Prints the metrics.
pub fn run(options: &Options) -> Result<()> {
    ensure!(
        !options.cluster.json,
        "metrics are in the text format of Prometheus, and there is no JSON; leave out --json"
    );
    if options.all {
        return write_data(&of_all(&options.cluster, &options.names)?);
    }
    let text = options
        .cluster
        .first_listed(|server| server.text("/metrics"))
        .context("asking the cluster for its metrics")?;
    write_data(&select(&text, &options.names))
}

/// The metrics of each server below a line with its name, `# server4`, or why it does not answer.
pub fn of_all(cluster: &Cluster, names: &[String]) -> Result<String> {
    let listed = cluster.listed()?.into_iter();
    let mut questions: Vec<_> = listed
        .map(|server| (server.address.to_string(), Ok(server)))
        .collect();
    // While no metadata server answers, the others still do.
    let members = cluster
        .members()
        .inspect_err(|error| eprintln!("strongroom: {error:#}"));
    let metadata = match members {
        Ok(_) => cluster.metadata_addresses().unwrap_or_default(),
        Err(_) => BTreeMap::new(),
    };
    for member in members.unwrap_or_default() {
        let is_listed =
            |at: &HostAddress| questions.iter().any(|(place, _)| *place == at.to_string());
        // The connection file may name a gateway whose address the cluster does not know.
        let is_asked = member
            .address
            .as_ref()
            .map_or(!member.disks.is_empty(), |at| !is_listed(at));
        if is_asked && !member.removed {
            questions.push((member.node.to_string(), cluster.server_of(&member)));
        }
    }
    // Each is waited for at the same time: some may be away.
    let answers = thread::scope(|scope| {
        let asked = questions.into_iter();
        let asked = asked.map(|(place, server)| (place, scope.spawn(|| server?.text("/metrics"))));
        let asked: Vec<_> = asked.collect();
        let answers = asked.into_iter().map(|(place, answer)| {
            let answer = answer.join().expect("asking does not panic");
            (place, answer)
        });
        answers.collect::<Vec<_>>()
    });
    // The connection file may name a storage server, too.
    let mut servers = BTreeMap::new();
    for (place, answer) in answers {
        match answer {
            Ok(text) => {
                let name = server_name(&text).unwrap_or(&place).to_owned();
                servers.insert(name, select(&text, names));
            }
            Err(error) => {
                let line = format!("# no answer: {error:#}").replace('\n', " ");
                servers.entry(place).or_insert(line);
            }
        }
    }
    for node in left_out(metadata.into_keys(), &servers) {
        eprintln!(
            "strongroom: no metrics of the metadata server {node}: it answers at no address under `admin` in {}",
            cluster.file().display()
        );
    }
    let servers = servers
        .iter()
        .map(|(name, text)| format!("# {name}\n{text}"));
    Ok(servers.collect::<Vec<_>>().join("\n"))
}

/// The metadata servers that are not among the answers. Only the connection file can have their admin addresses.
fn left_out(
    metadata: impl Iterator<Item = NodeId>,
    answers: &BTreeMap<String, String>,
) -> impl Iterator<Item = NodeId> {
    metadata.filter(|node| !answers.contains_key(&node.to_string()))
}

/// The server's name, as its metrics tell it.
pub fn server_name(text: &str) -> Option<&str> {
    let info = text
        .lines()
        .find(|line| line.starts_with("strongroom_server_info{"))?;
    let (_, name) = info.split_once("name=\"")?;
    Some(name.split_once('"')?.0)
}

/// The lines about metrics whose names begin like one of `names`; all if there is none.
fn select(text: &str, names: &[String]) -> String {
    let wanted = |line: &&str| {
        let name = line
            .strip_prefix("# HELP ")
            .or_else(|| line.strip_prefix("# TYPE "))
            .unwrap_or(line);
        names.is_empty() || names.iter().any(|wanted| name.starts_with(wanted))
    };
    let lines: Vec<&str> = text.trim_end().lines().filter(wanted).collect();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A metric is chosen by the beginning of its name, with its description.
    #[test]
    fn metrics_are_chosen_by_name() {
        let text = "# HELP a_b Text\n# TYPE a_b gauge\na_b 1\n\n# TYPE c gauge\nc{of=\"a_b\"} 2\n\
                    strongroom_server_info{server=\"4\",name=\"server4\",role=\"storage\"} 1\n";
        let chosen = select(text, &["a_".to_owned()]);
        assert_eq!(chosen, "# HELP a_b Text\n# TYPE a_b gauge\na_b 1");
        assert_eq!(select(text, &[]), text.trim_end());
        assert_eq!(server_name(text), Some("server4"));
    }

    #[test]
    fn metadata_servers_without_an_answer_are_noticed() {
        let answers =
            BTreeMap::from(["server2", "server4"].map(|it| (it.to_owned(), String::new())));
        let missing = left_out((1..=3).map(NodeId::new), &answers);
        assert_eq!(Vec::from_iter(missing), [1, 3].map(NodeId::new));
    }
}
