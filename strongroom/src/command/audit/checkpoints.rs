//! Signed ends of trails, from an earlier `strongroom audit verify --json` that was kept outside the cluster.
//!
//! They hold against whoever owns all metadata servers, and so the anchors in their log.

use crate::command::signed_text::read_signed_line;
use anyhow::{Context, Result, ensure};
use hex::FromHex;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use types::NodeId;
use types::wire::trail::{TrailCheckpoint, TrailHead};

/// An end of the trail of each server that has signed one.
pub(super) type Checkpoints = BTreeMap<NodeId, TrailHead>;

#[derive(Deserialize)]
struct VerifiedTrail {
    checkpoint: Option<String>,
}

/// Reads a file, and verifies its signatures by the authority in the file `ca`.
pub(super) fn read(file: &Path, ca: &Path) -> Result<Checkpoints> {
    let authority = CertificateDer::from_pem_file(ca);
    let authority = authority.with_context(|| format!("reading {}", ca.display()))?;
    let read = || parse(&gateway::decode_text(&fs::read(file)?)?, &authority);
    read().with_context(|| format!("reading {}", file.display()))
}

fn parse(text: &str, ca: &CertificateDer<'_>) -> Result<Checkpoints> {
    let trails: Vec<VerifiedTrail> = serde_json::from_str(text.trim_start_matches('\u{feff}'))
        .context("it is not the output of `strongroom audit verify --json`")?;
    let mut checkpoints = Checkpoints::new();
    for text in trails.iter().filter_map(|trail| trail.checkpoint.as_ref()) {
        let signed = |found: &TrailCheckpoint| found.signed;
        let (found, signer) = read_signed_line("checkpoint", text, signed, ca)?;
        let head = TrailHead {
            records: found.audit_records,
            hash: FromHex::from_hex(found.hash)?,
        };
        checkpoints.insert(signer.node.context("its signer has no number")?, head);
    }
    ensure!(!checkpoints.is_empty(), "it has no checkpoint");
    Ok(checkpoints)
}
