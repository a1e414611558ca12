//! `strongroom support bundle`: what somebody needs who helps from outside, in one file, and nothing that is secret.
//!
//! Names of buckets, objects, users and labels are secrets, too, so no command that shows them is asked. A command that
//! fails leaves its message: a cluster that does not answer is a reason for a bundle.

use anyhow::{Context, Result, ensure};
use cli::client::cluster::Cluster;
use cli::client::own_program::own_command;
use cli::output::json_text::write_json;
use host::files::{self, FileAccess};
use host::server_folder::ServerFolder;
use host::stdout::write_line;
use messages::admin::ServerRole;
use messages::metadata::WallTime;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, thread};

/// Files of the bundle, and the commands that fill them.
const ANSWERS: [(&str, &[&str]); 10] = [
    ("status.json", &["status", "--json"]),
    ("disks.json", &["disk", "ls", "--json"]),
    ("servers.json", &["server", "ls", "--json"]),
    ("operators.json", &["operator", "ls", "--json"]),
    ("metadata.json", &["metadata", "status", "--json"]),
    ("level.json", &["metadata", "level", "--json"]),
    ("time.json", &["metadata", "time", "--json"]),
    ("rebalance.json", &["rebalance", "status", "--json"]),
    ("scrub.json", &["scrub", "status", "--json"]),
    ("metrics.txt", &["metrics", "--all"]),
];
/// Fields of answers that may contain names.
const HIDDEN_FIELDS: [&str; 3] = ["label", "label_name", "label_text"];
/// How far back the journal goes.
const JOURNAL: [&str; 6] = [
    "--since=-2d",
    "--unit=strongroom*",
    "--output=short-iso-precise",
    "--no-pager",
    "--quiet",
    "--utc",
];

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Write the state of all servers, their metrics, and logs and configuration of this machine into one file, without
    /// secrets and without names of buckets, objects, users and labels
    Bundle {
        /// The file, a tar archive [default: strongroom-support-TIME.tar]
        #[arg(long, value_name = "FILE")]
        output: Option<PathBuf>,
        /// The folder of a server on this machine, for its configuration; can be repeated
        #[arg(long, value_name = "DIR")]
        data: Vec<PathBuf>,
        #[command(flatten)]
        cluster: Cluster,
    },
}

/// Runs the command.
pub fn run(options: Options) -> Result<()> {
    let Action::Bundle {
        output,
        data,
        cluster,
    } = options.action;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
    let output =
        output.unwrap_or_else(|| format!("strongroom-support-{}.tar", now.as_secs()).into());
    ensure!(
        !output.exists(),
        "{} exists; name another file with --output",
        output.display()
    );
    let mut bundle = vec![("about.txt".to_owned(), about(now.as_millis().try_into()?))];
    bundle.extend(answers(&cluster));
    bundle.push(("journal.txt".to_owned(), journal()));
    for folder in &data {
        bundle.extend(configuration(folder)?);
    }
    let archive = archive(&bundle, now.as_secs())?;
    files::write(&output, &archive, FileAccess::Private)?;
    let names: Vec<&str> = bundle.iter().map(|(name, _)| name.as_str()).collect();
    if cluster.json {
        return write_json(&json!({ "written": output, "holds": names }));
    }
    write_line(&format!("written  {}", output.display()))?;
    write_line(&format!("holds    {}", names.join(", ")))?;
    write_line(
        "next     look through it before you send it: addresses and folders of servers are in it",
    )
}

fn about(now_ms: u64) -> String {
    let kernel = fs::read_to_string("/proc/version").unwrap_or_default();
    let written = cli::output::display::date(WallTime(now_ms));
    format!(
        "strongroom {}\nwritten {written}\n{kernel}",
        env!("CARGO_PKG_VERSION")
    )
}

/// Asks everything at once: servers that are away are waited for.
fn answers(cluster: &Cluster) -> Vec<(String, String)> {
    thread::scope(|scope| {
        let asked = ANSWERS.map(|(name, words)| {
            let command = own_command(words, cluster.file());
            (name, scope.spawn(move || answer(command)))
        });
        let answered = asked.into_iter();
        let answered = answered
            .map(|(name, answer)| (name.to_owned(), answer.join().expect("a command is run")));
        answered.collect()
    })
}

fn answer(mut command: Command) -> String {
    match command.output() {
        Ok(Output { stdout, stderr, .. }) => {
            let text = String::from_utf8_lossy(&stdout).into_owned();
            let text = match serde_json::from_str(&text) {
                Ok(value) => format!("{:#}\n", without_names(value)),
                Err(_) => text,
            };
            text + &String::from_utf8_lossy(&stderr)
        }
        Err(error) => error.to_string(),
    }
}

fn without_names(value: Value) -> Value {
    match value {
        Value::Array(values) => values.into_iter().map(without_names).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(name, _)| !HIDDEN_FIELDS.contains(&name.as_str()))
            .map(|(name, value)| (name, without_names(value)))
            .collect(),
        other => other,
    }
}

/// The logs of the servers on this machine, which contain no names.
fn journal() -> String {
    let mut journal = Command::new("journalctl");
    answer({
        journal.args(JOURNAL);
        journal
    })
}

/// The configuration of a server. It names files with secrets, and contains none, but for what an address may contain.
fn configuration(folder: &Path) -> Result<Vec<(String, String)>> {
    let mut found = Vec::new();
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let home = ServerFolder::at(folder)?;
    for role in [
        ServerRole::Metadata,
        ServerRole::Storage,
        ServerRole::Gateway,
    ] {
        if let Ok(text) = fs::read_to_string(home.config(role)) {
            let role = ca::Role::from(role);
            found.push((format!("{name}/{role}.toml"), hosts_only(&text)));
        }
    }
    ensure!(
        !found.is_empty(),
        "{} is not the folder of a server; name the one that `init` or `join` has made",
        folder.display()
    );
    Ok(found)
}

/// Cuts each URL behind its host, and removes a user and a password before it.
fn hosts_only(text: &str) -> String {
    let mut parts = text.split("://");
    let mut cut = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(['"', '\'', '\n']).unwrap_or(part.len());
        let (url, rest) = part.split_at(end);
        let authority = url.split(['/', '?', '#']).next().unwrap_or_default();
        let host = authority.rsplit('@').next().unwrap_or_default();
        cut += &format!("://{host}{rest}");
    }
    cut
}

fn archive(bundle: &[(String, String)], seconds: u64) -> Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, text) in bundle {
        let mut header = tar::Header::new_ustar();
        header.set_size(text.len().try_into()?);
        header.set_mode(0o600);
        header.set_mtime(seconds);
        let name = format!("strongroom-support/{name}");
        let added = archive.append_data(&mut header, &name, text.as_bytes());
        added.with_context(|| format!("adding {name}"))?;
    }
    Ok(archive.into_inner()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Labels are left out, wherever they stand.
    #[test]
    fn labels_are_left_out() {
        let told = json!([{ "node": 4, "label": { "level": 2 }, "more": { "label_name": "SECRET", "n": 1 } }]);
        let expected = json!([{ "node": 4, "more": { "n": 1 } }]);
        assert_eq!(without_names(told), expected);
    }

    /// A URL may contain a secret: as a user, a path or a query.
    #[test]
    fn urls_are_cut() {
        for (text, expected) in [
            (
                "a = \"https://h:1/hooks/T0/x?k=v\"\nb = 1\n",
                "a = \"https://h:1\"\nb = 1\n",
            ),
            ("a = 'nats://u:p@h'\n", "a = 'nats://h'\n"),
            ("s3://b/p", "s3://b"),
            ("listen = \"h:1\"\n", "listen = \"h:1\"\n"),
        ] {
            assert_eq!(hosts_only(text), expected);
        }
    }
}
