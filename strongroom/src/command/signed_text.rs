//! Texts that a metadata server has signed: manifests of data sets, receipts, and checkpoints of audit trails.

use anyhow::{Context, Result, bail, ensure};
use ca::{Identity, Role, TextSignature};
use rustls::pki_types::CertificateDer;
use serde::de::DeserializeOwned;
use types::wire::metadata::{ListLine, ListSignature};

/// Reads a line of JSON and the line with its signature, and returns its signer. `what` names it in errors, and `signed`
/// finds the time in it.
pub(super) fn read_signed_line<T: DeserializeOwned>(
    what: &str,
    text: &str,
    signed: fn(&T) -> u64,
    ca: &CertificateDer<'_>,
) -> Result<(T, Identity)> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
    let [line, signature] = lines[..] else {
        bail!("a {what} has two lines");
    };
    let found: T = serde_json::from_str(line)
        .with_context(|| format!("its first line is not from a {what}"))?;
    let ListLine::Signature(signature) =
        ListLine::parse(signature).context("its second line is no signature")?
    else {
        bail!("its second line is no signature");
    };
    let signer = signer(&format!("{line}\n"), &signature, signed(&found), ca)?;
    Ok((found, signer))
}

/// The metadata server that signed a text at this time, in seconds since 1970.
pub(super) fn signer(
    text: &str,
    signature: &ListSignature,
    signed: u64,
    ca: &CertificateDer<'_>,
) -> Result<Identity> {
    let signature = TextSignature {
        certificate: hex::decode(&signature.certificate)?.into(),
        signature: hex::decode(&signature.signature)?,
    };
    let signer = signature.verify(ca, text.as_bytes(), signed)?;
    ensure!(
        signer.role == Role::Metadata,
        "its signer is not a metadata server"
    );
    Ok(signer)
}
