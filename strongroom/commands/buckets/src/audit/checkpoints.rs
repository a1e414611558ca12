//! Signed ends of trails, from an earlier `strongroom audit verify --json` that was kept outside the cluster.
//!
//! They hold against whoever owns all metadata servers, and so the anchors in their log.

use anyhow::{Context, Result, ensure};
use cli::arguments::signed_text::read_signed_line;
use hex::FromHex;
use host::files;
use messages::trail::{TrailCheckpoint, TrailHead};
use rustls::pki_types::CertificateDer;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::Path;
use types::NodeId;

/// An end of the trail of each server that has signed one.
pub(super) type Checkpoints = BTreeMap<NodeId, TrailHead>;

/// What an earlier verification has found.
#[derive(Default)]
pub(super) struct EarlierOutput {
    pub(super) signed: Checkpoints,
    /// Those up to which everything was whole.
    pub(super) verified: Checkpoints,
}

#[derive(Deserialize)]
struct VerifiedTrail {
    checkpoint: Option<String>,
    #[serde(default)]
    whole: bool,
    first_bad_record: Option<u64>,
    member: Option<bool>,
}

/// Reads a file, and verifies its signatures by the authority in the file `ca`.
pub(super) fn read(file: &Path, ca: &Path) -> Result<EarlierOutput> {
    let authority = files::read_certificate(ca)?;
    parse(&files::read_text(file)?, &authority)
        .with_context(|| format!("reading {}", file.display()))
}

fn parse(text: &str, ca: &CertificateDer<'_>) -> Result<EarlierOutput> {
    let trails: Vec<VerifiedTrail> = serde_json::from_str(text)
        .context("it is not the output of `strongroom audit verify --json`")?;
    // Any member may hold the trail of a former one.
    let is_broken_former =
        |it: &VerifiedTrail| it.member == Some(false) && it.first_bad_record.is_some();
    let has_broken_former = trails.iter().any(is_broken_former);
    let mut earlier = EarlierOutput::default();
    for trail in &trails {
        let Some(text) = &trail.checkpoint else {
            continue;
        };
        let signed = |found: &TrailCheckpoint| found.signed;
        let (found, signer) = read_signed_line("checkpoint", text, signed, ca)?;
        let head = TrailHead {
            records: found.audit_records,
            hash: FromHex::from_hex(found.hash)?,
        };
        let node = signer.node.context("its signer has no number")?;
        earlier.signed.insert(node, head);
        if trail.whole && !has_broken_former {
            earlier.verified.insert(node, head);
        }
    }
    ensure!(!earlier.signed.is_empty(), "it has no checkpoint");
    Ok(earlier)
}
