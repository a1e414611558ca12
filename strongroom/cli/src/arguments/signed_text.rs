//! Texts that a metadata server has signed: manifests of data sets, receipts, and checkpoints of audit trails.

use anyhow::{Result, ensure};
use ca::{Identity, Role, TextSignature};
use messages::metadata::{ListSignature, SignedLine};
use rustls::pki_types::CertificateDer;
use serde::de::DeserializeOwned;

/// Reads a line of JSON and the line with its signature, and returns its signer. `what` names it in errors, and `signed`
/// finds the time in it.
pub fn read_signed_line<T: DeserializeOwned>(
    what: &str,
    text: &str,
    signed: fn(&T) -> u64,
    ca: &CertificateDer<'_>,
) -> Result<(T, Identity)> {
    let SignedLine {
        value: found,
        text,
        signature,
    } = SignedLine::<T>::parse(what, text).map_err(anyhow::Error::msg)?;
    let signer = signer(&text, &signature, signed(&found), ca)?;
    Ok((found, signer))
}

/// The metadata server that signed a text at this time, in seconds since 1970.
pub fn signer(
    text: &str,
    signature: &ListSignature,
    signed: u64,
    ca: &CertificateDer<'_>,
) -> Result<Identity> {
    let signature = TextSignature::from_hex(&signature.certificate, &signature.signature)?;
    let signer = signature.verify(ca, text.as_bytes(), signed)?;
    ensure!(
        signer.role == Role::Metadata,
        "its signer is not a metadata server"
    );
    Ok(signer)
}
