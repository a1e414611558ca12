//! What a version says about itself: naming it with a card and a source, and showing them.

use super::Version;
use super::inputs::{self, FromOption};
use super::lineage::Lineage;
use anyhow::{Context, Result, ensure};
use cli::client::location::Location;
use cli::client::s3_client::S3Client;
use cli::output::display::printable;
use cli::output::json_text::write_json;
use host::stdout::write_line;
use host::text::decode_text;
use messages::metadata::{
    DatasetDescription, DescriptionDigest, Input, MAX_CARD_BYTES, ParentDataset,
};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use types::wording::plural;

#[derive(clap::Args)]
pub(super) struct CardOption {
    /// A file about licence, origin and purpose, in Markdown or Croissant; it is frozen with the version
    #[arg(long, value_name = "FILE")]
    pub(super) card: Option<PathBuf>,
}

/// As the gateway describes a version.
#[derive(Serialize, Deserialize)]
pub struct Description {
    pub(super) name: String,
    pub(super) identity: String,
    created: String,
    parent: Option<ParentDataset>,
    source: Option<String>,
    pub(super) card: Option<String>,
    /// A gateway of 0.5.0 sends neither this nor the following fields.
    #[serde(default)]
    pub(super) inputs: Vec<Input>,
    declared_by: Option<String>,
    #[serde(default)]
    unversioned: bool,
    #[serde(default)]
    incomplete: bool,
    pub(super) digest: Option<DescriptionDigest>,
}

impl CardOption {
    pub(super) fn read(&self) -> Result<Option<String>> {
        let read = |path: &Path| {
            read_card(path).with_context(|| format!("reading the card {}", path.display()))
        };
        self.card.as_deref().map(read).transpose()
    }
}

impl Description {
    pub fn get(client: &S3Client, bucket: &str, version: &str) -> Result<Self> {
        let answer = client.request(
            &Method::GET,
            bucket,
            &[("dataset", version), ("description", "")],
        );
        let answer = answer.with_context(|| format!("asking about {version} of {bucket}"))?;
        serde_json::from_slice(&answer).context("reading the description")
    }

    /// What follows the name of a new version, if it has inputs.
    pub(super) fn input_summary(&self) -> String {
        let mut text = String::new();
        if !self.inputs.is_empty() {
            text += &format!(
                ", with {}",
                plural(self.inputs.len() as u64, "input", "inputs")
            );
        }
        if self.incomplete {
            text += &format!("\n{}", inputs::INCOMPLETE);
        }
        text
    }

    pub(super) fn print(self, lineage: &Lineage, as_json: bool) -> Result<()> {
        #[derive(Serialize)]
        struct Both<'b> {
            #[serde(flatten)]
            description: &'b Description,
            #[serde(flatten)]
            lineage: &'b Lineage,
        }
        if as_json {
            return write_json(&Both {
                description: &self,
                lineage,
            });
        }
        let relatives = lineage.text(&self.identity, &self.name);
        let rest = text(&DatasetDescription {
            card: self.card,
            source: self.source,
            parent: self.parent,
            inputs: self.inputs,
            declared_by: self.declared_by,
            unversioned: self.unversioned,
            incomplete: self.incomplete,
            salt: None,
        });
        let (name, created, identity) = (self.name, self.created, self.identity);
        write_line(&format!(
            "{name}, made {created}\nidentity  {identity}{rest}{relatives}"
        ))
    }
}

/// Lines for people, each after a line break.
pub(super) fn text(description: &DatasetDescription) -> String {
    let mut lines = Vec::new();
    if let Some(it) = &description.parent {
        lines.push(format!("parent    {} (identity {})", it.name, it.identity));
    }
    if let Some(source) = &description.source {
        lines.push(format!("source    {source}"));
    }
    lines.extend(inputs::lines(description));
    if let Some(card) = &description.card {
        lines.push(String::new());
        lines.extend(card.lines().map(|line| line.replace('\t', "    ")));
    }
    lines
        .iter()
        .map(|line| format!("\n{}", printable(line)))
        .collect()
}

pub(super) fn name(
    client: &S3Client,
    of: &Location,
    version: &str,
    (card, source): (Option<String>, Option<String>),
    FromOption { from }: &FromOption,
) -> Result<Version> {
    let query = [("dataset", version), ("prefix", &of.prefix)];
    let mut request = client.prepare(Method::PUT, &of.bucket).query(&query);
    let context = || format!("naming {version} of {}", of.bucket);
    let mut body = json!({ "card": card, "source": source });
    if !from.is_empty() {
        body["from"] = json!(from);
    }
    request = request.body(body.to_string());
    Ok(serde_json::from_slice(
        &request.send().with_context(context)?.body,
    )?)
}

/// The read-only bucket of a version, with the same prefix.
pub(super) fn location_of(of: &Location, number: u32) -> Location {
    Location {
        bucket: format!("{}--v{number}", of.bucket),
        prefix: of.prefix.clone(),
    }
}

pub(super) fn exists(client: &S3Client, of: &Location, number: u32) -> Result<bool> {
    let version = location_of(of, number);
    ensure!(
        version.bucket.len() <= 63,
        "{} would be longer than 63 characters",
        version.bucket
    );
    version.exists(client)
}

/// The text is the same however an editor has saved it.
fn read_card(path: &Path) -> Result<String> {
    let too_long = || format!("it is longer than {} KiB", MAX_CARD_BYTES >> 10);
    // UTF-16 and CRLF take up to four bytes for one.
    let (mut bytes, most) = (Vec::new(), 4 * MAX_CARD_BYTES + 2);
    File::open(path)?
        .take(most as u64 + 1)
        .read_to_end(&mut bytes)?;
    ensure!(bytes.len() <= most, too_long());
    let card = decode_text(&bytes)?
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    ensure!(card.len() <= MAX_CARD_BYTES, too_long());
    ensure!(!card.trim().is_empty(), "it is empty");
    ensure!(!card.contains('\0'), "it is no text; save it as UTF-8");
    let is_json = |extension: &str| ["json", "jsonld"].contains(&extension.to_lowercase().as_str());
    if path
        .extension()
        .and_then(|it| it.to_str())
        .is_some_and(is_json)
    {
        let croissant: Value = serde_json::from_str(&card).context("it is not JSON")?;
        ensure!(
            croissant.get("@context").is_some(),
            "it is no Croissant: \"@context\" is missing"
        );
    }
    Ok(card)
}
