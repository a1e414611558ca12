//! The ancestors and the descendants of a version, as `dataset show` prints them.

use anyhow::{Context, Result};
use cli::client::s3_client::{S3Client, refusal};
use cli::output::display::{printable, size, table};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// As the gateway answers.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Lineage {
    ancestors: Vec<Relative>,
    descendants: Vec<Relative>,
    is_cut_short: bool,
}

#[derive(Serialize, Deserialize)]
struct Relative {
    identity: String,
    distance: u32,
    /// `None`: it is hidden, removed or unknown.
    name: Option<String>,
    created: Option<String>,
    objects: Option<u64>,
    bytes: Option<u64>,
    erasures: Option<u64>,
    inputs: Vec<String>,
    card: Option<String>,
    unversioned: bool,
    incomplete: bool,
}

impl Lineage {
    /// Without a version: the descendants of all versions of the bucket. Below feature level 11 there are none.
    pub(super) fn get(client: &S3Client, bucket: &str, version: &str) -> Result<Self> {
        match client.request(
            &Method::GET,
            bucket,
            &[("dataset", version), ("lineage", "")],
        ) {
            Err(error) if refusal(&error).is_some_and(|it| it.code == "NotImplemented") => {
                Ok(Self::default())
            }
            answer => {
                let answer =
                    answer.with_context(|| format!("asking about the lineage of {bucket}"))?;
                serde_json::from_slice(&answer)
                    .context("reading the lineage; check that the gateway runs this version")
            }
        }
    }

    pub(super) fn descendant_names(&self) -> impl Iterator<Item = &str> {
        self.descendants.iter().filter_map(|it| it.name.as_deref())
    }

    /// Paragraphs for people, each after an empty line.
    pub(super) fn text(&self, identity: &str, name: &str) -> String {
        let all = self.ancestors.iter().chain(&self.descendants);
        let mut names =
            BTreeMap::from_iter(all.filter_map(|it| Some((&*it.identity, it.name.as_deref()?))));
        names.insert(identity, name);
        let mut parts = Vec::new();
        for (title, versions) in [
            ("ANCESTOR", &self.ancestors),
            ("DESCENDANT", &self.descendants),
        ] {
            if !versions.is_empty() {
                let heading = [title, "STEPS", "OBJECTS", "BYTES", "ERASED", "MADE FROM"];
                let mut rows = vec![heading.map(str::to_owned).to_vec()];
                rows.extend(versions.iter().map(|it| it.row(&names)));
                parts.push(table(&rows));
            }
        }
        if self.is_cut_short {
            parts.push(
                "NOT COMPLETE: there are more than can be shown. Ask about the last ones."
                    .to_owned(),
            );
        }
        for it in &self.ancestors {
            if let Some((name, card)) = it.name.as_ref().zip(it.card.as_ref()) {
                let lines = card
                    .lines()
                    .map(|line| format!("\n  {}", printable(&line.replace('\t', "    "))));
                parts.push(format!("card of {name}:{}", String::from_iter(lines)));
            }
        }
        parts.iter().map(|part| format!("\n\n{part}")).collect()
    }
}

impl Relative {
    fn row(&self, names: &BTreeMap<&str, &str>) -> Vec<String> {
        let unknown = || "-".to_owned();
        let inputs = self.inputs.iter();
        let mut inputs = Vec::from_iter(inputs.map(|it| names.get(&**it).copied().unwrap_or(it)));
        if self.name.is_none() {
            inputs.push("not known: it is removed, hidden from you, or at another site");
        }
        if self.unversioned {
            inputs.push("data that was no version");
        }
        if self.incomplete {
            inputs.push("others that are not known");
        }
        vec![
            self.name.clone().unwrap_or_else(|| self.identity.clone()),
            self.distance.to_string(),
            self.objects.map_or_else(unknown, |it| it.to_string()),
            self.bytes.map_or_else(unknown, size),
            self.erasures.map_or_else(unknown, |it| it.to_string()),
            inputs.join(", "),
        ]
    }
}
