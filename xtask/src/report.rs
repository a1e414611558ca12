//! Writes `docs/reference/s3-compatibility.md` from the kept results of `cargo xtask clients`, `programs` and `s3-tests`. Nobody
//! edits that page by hand: a test writes it again and compares.

use crate::s3_tests::kept::{KEPT, Kept};
use anyhow::{Context, Result};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::Path;

/// The results of `cargo xtask programs`.
pub(crate) const PROGRAMS: &str = "programs.json";
const DOCUMENT: &str = "docs/reference/s3-compatibility.md";

/// The scenario's operations in the order of the table, with their descriptions.
const COLUMNS: [(&str, &str); 19] = [
    ("buckets", "make, list and remove a bucket"),
    ("put", "upload small objects"),
    ("get", "download small objects"),
    ("upload", "upload 24 MiB in parts"),
    ("download", "download an object of several parts"),
    ("stream", "upload without knowing the length"),
    ("range", "read ranges of whole and multipart objects"),
    ("list", "list a prefix"),
    ("delete", "delete an object"),
    ("delete_many", "delete several in one call"),
    ("copy", "copy on the server, whole and multipart objects"),
    ("put_metadata", "upload with user metadata"),
    ("metadata", "read user metadata"),
    ("checksum", "upload with each checksum it computes"),
    ("wrong_checksum", "a wrong checksum is refused"),
    ("put_if_absent", "If-None-Match: *"),
    ("put_if_match", "If-Match"),
    ("tags", "set and read object tags"),
    ("presign", "a presigned URL"),
];
/// Operations that only some clients have.
const MORE: [(&str, &str); 3] = [
    (
        "between_buckets",
        "copy, move and synchronise between buckets",
    ),
    (
        "sync",
        "synchronise a folder, and check it where the client can",
    ),
    ("samples", "read every sample of tar shards"),
];

/// Result of one operation of one client over one scheme.
#[derive(Deserialize)]
struct Outcome {
    outcome: String,
    why: Option<String>,
}

/// Results of one client.
#[derive(Deserialize)]
struct Client {
    version: Option<String>,
    missing: Option<String>,
    #[serde(default)]
    http: BTreeMap<String, Outcome>,
    #[serde(default)]
    https: BTreeMap<String, Outcome>,
}

/// Results of one program that works on top of S3.
#[derive(Deserialize)]
struct Program {
    /// Its packages.
    version: Option<String>,
    missing: Option<String>,
    tests: Vec<Work>,
}

/// Something that a program did.
#[derive(Deserialize)]
struct Work {
    does: String,
    http: Option<Outcome>,
    https: Option<Outcome>,
}

/// Writes the page.
pub(crate) fn write(root: &Path) -> Result<()> {
    let path = root.join(DOCUMENT);
    fs::write(&path, page(root)?).with_context(|| format!("writing {}", path.display()))
}

fn page(root: &Path) -> Result<String> {
    let kept = |name: &str| {
        let path = root.join(KEPT).join(name);
        fs::read(&path).with_context(|| format!("reading {}", path.display()))
    };
    let clients: BTreeMap<String, Client> = serde_json::from_slice(&kept("clients.json")?)?;
    let operations: BTreeMap<String, BTreeMap<String, String>> =
        serde_json::from_slice(&kept("operations.json")?)?;
    let mut out = String::from(INTRODUCTION);
    of_operations(&mut out, &operations)?;
    of_clients(&mut out, &clients)?;
    // Until they are kept for the first time, the page is without them.
    if root.join(KEPT).join(PROGRAMS).exists() {
        of_programs(&mut out, &serde_json::from_slice(&kept(PROGRAMS)?)?)?;
    }
    Kept::read(root)?.describe(&mut out)?;
    Ok(out)
}

const INTRODUCTION: &str = "# S3 compatibility

This page is generated from test results by `cargo xtask clients --report`, `programs --report` and `s3-tests --report`.
Every test ran over http and over https, because clients frame, sign and check requests differently over each.

- **Operations**: every operation in the AWS SDK was called. A missing operation is refused with `NotImplemented`, never
  ignored, and so is one that S3 adds later. A header or element that asks for what Strongroom does anyway is accepted.
  One that asks for something that Strongroom lacks is refused.
- **Clients**: each client ran the same scenario, and a second client checked the result.
- **Programs**: programs that store their data in S3 did their usual work.
- **ceph/s3-tests**: a widely used test suite for S3 servers.
";

fn of_operations(
    out: &mut String,
    operations: &BTreeMap<String, BTreeMap<String, String>>,
) -> Result<()> {
    let mut groups = BTreeMap::<_, Vec<&str>>::new();
    for (name, outcomes) in operations {
        let everywhere = |wanted: &str| outcomes.values().all(|outcome| outcome == wanted);
        let group = ["works", "unset"].into_iter().find(|it| everywhere(it));
        groups.entry(group).or_default().push(name);
    }
    let of = |group| groups.get(&group).map_or(&[][..], Vec::as_slice);
    let works = of(Some("works"));
    writeln!(
        out,
        "\n## Operations\n\n{} of the {} operations in the SDK's model work, over http and https:\n\n{}.",
        works.len(),
        operations.len(),
        works.join(", ")
    )?;
    for (heading, group) in [
        (
            "These settings cannot be set. Reading or deleting one gets the response that S3 gives for a bucket without it",
            Some("unset"),
        ),
        ("Refused as not implemented", None),
    ] {
        writeln!(out, "\n{heading}:\n\n{}.", of(group).join(", "))?;
    }
    Ok(())
}

fn of_clients(out: &mut String, clients: &BTreeMap<String, Client>) -> Result<()> {
    writeln!(
        out,
        "\n## Clients\n\n`yes` means that it works over http and https. `–` means that the client has no such function, \
         or that the scenario does not use it.\n"
    )?;
    let (mut head, mut line) = (String::from("| |"), String::from("|---|"));
    for (name, client) in clients {
        write!(
            head,
            " {name} {} |",
            client.version.as_deref().unwrap_or("")
        )?;
        line.push_str("---|");
    }
    writeln!(out, "{head}\n{line}")?;
    for (operation, meaning) in COLUMNS.iter().chain(&MORE) {
        write!(out, "| {meaning} |")?;
        for client in clients.values() {
            write!(out, " {} |", cell(client, operation))?;
        }
        writeln!(out)?;
    }
    let mut failures = String::new();
    for (name, client) in clients {
        if client.missing.is_some() {
            writeln!(out, "\n{name} was not tried.")?;
        }
        for (scheme, outcomes) in [("http", &client.http), ("https", &client.https)] {
            for (operation, outcome) in outcomes {
                if let Some(why) = &outcome.why {
                    let first = why.lines().next().unwrap_or_default();
                    // Only the beginning, and as code, because some clients quote XML.
                    writeln!(
                        failures,
                        "- {name}, {operation} over {scheme}: `{first:.160}`"
                    )?;
                }
            }
        }
    }
    of_failures(out, &failures)
}

fn of_programs(out: &mut String, programs: &BTreeMap<String, Program>) -> Result<()> {
    writeln!(
        out,
        "\n## Programs\n\n`yes` means that it works over http and https.\n\n\
         | program | what it does | |\n|---|---|---|"
    )?;
    let mut failures = String::new();
    for (name, program) in programs {
        let version = program.version.as_deref().unwrap_or(name);
        if program.missing.is_some() {
            writeln!(out, "| {name} | | not tried |")?;
        }
        for work in &program.tests {
            let outcomes = [&work.http, &work.https].map(Option::as_ref);
            let [http, https] = outcomes;
            writeln!(
                out,
                "| {version} | {} | {} |",
                work.does,
                over_both(http, https)
            )?;
            for (scheme, outcome) in ["http", "https"].into_iter().zip(outcomes) {
                if let Some(why) = outcome.and_then(|outcome| outcome.why.as_ref()) {
                    let first = why.lines().next().unwrap_or_default();
                    writeln!(
                        failures,
                        "- {name}, {} over {scheme}: `{}`",
                        work.does,
                        // Terraform quotes names so.
                        format!("{first:.240}").replace('`', "'")
                    )?;
                }
            }
        }
    }
    of_failures(out, &failures)
}

fn of_failures(out: &mut String, failures: &str) -> Result<()> {
    if !failures.is_empty() {
        writeln!(
            out,
            "\nWhat does not work, and why:\n\n{}",
            failures.trim_end()
        )?;
    }
    Ok(())
}

fn cell(client: &Client, operation: &str) -> &'static str {
    over_both(client.http.get(operation), client.https.get(operation))
}

fn over_both(http: Option<&Outcome>, https: Option<&Outcome>) -> &'static str {
    let outcome = |found: Option<&Outcome>| -> String {
        found
            .map_or("skipped", |found| found.outcome.as_str())
            .to_owned()
    };
    match (outcome(http).as_str(), outcome(https).as_str()) {
        ("passed", "passed") => "yes",
        ("passed", _) => "http only",
        (_, "passed") => "https only",
        ("failed", _) | (_, "failed") => "**no**",
        _ => "–",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The page matches the kept results.
    #[test]
    fn the_document_is_made_of_the_results() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"))
            .parent()
            .expect("xtask lies in the workspace");
        let written = fs::read_to_string(root.join(DOCUMENT)).expect("the document is there");
        let hint = "run `cargo xtask clients --report`, or undo an edit by hand";
        assert!(written == page(root).expect("results are kept"), "{hint}");
    }
}
