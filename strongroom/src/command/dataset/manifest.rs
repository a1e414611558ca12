//! Manifests: the signed lists of what data set versions contain.
//!
//! Whoever has a manifest and the certificate of the cluster's authority can verify it: each page is signed by a metadata
//! server, and the pages follow each other without a gap.

use super::super::signed_text::signer;
use super::super::{write_json, write_line};
use crate::command::client::s3_client::S3Client;
use crate::command::output::display::{date, size};
use anyhow::{Context, Result, bail, ensure};
use ca::Identity;
use gateway::TextReader;
use reqwest::Method;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::json;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use types::wire::metadata::{ListEnd, ListLine, ListSignature, ListStart, WallTime};

/// Prints the manifest of a version.
pub(super) fn print(client: &S3Client, bucket: &str, version: &str) -> Result<()> {
    let mut after = String::new();
    loop {
        let query = [
            ("dataset", version),
            ("manifest", ""),
            ("after", after.as_str()),
        ];
        let page = client
            .request(&Method::GET, bucket, &query)
            .with_context(|| format!("listing {version} of {bucket}"))?;
        let page = String::from_utf8(page).context("the gateway answered no text")?;
        let page = page.trim_end();
        write_line(page)?;
        // The signature is the last line.
        let end = page.lines().rev().nth(1).unwrap_or_default();
        match ListLine::parse(end).context(
            "the answer of the gateway is not a manifest; check that it runs this version",
        )? {
            ListLine::End(ListEnd {
                until: Some(until), ..
            }) => after = until,
            ListLine::End(_) => return Ok(()),
            _ => bail!(
                "the answer of the gateway is not a manifest; check that it runs this version"
            ),
        }
    }
}

/// Verifies a manifest, and prints what it is about.
pub(super) fn verify(manifest: &Path, ca: &Path, as_json: bool) -> Result<()> {
    let ca = CertificateDer::from_pem_file(ca)
        .with_context(|| format!("reading the certificate {}", ca.display()))?;
    let read = || -> Result<_> { read(BufReader::new(File::open(manifest)?), &ca) };
    let found = read().with_context(|| format!("verifying {}", manifest.display()))?;
    let (name, cluster) = (&found.list.list, &found.signer.cluster);
    if as_json {
        return write_json(&json!({
            "name": name,
            "objects": found.objects,
            "bytes": found.bytes,
            "made": found.list.made,
            "signed": found.signed,
            "cluster": cluster.to_string(),
        }));
    }
    write_line(&format!(
        "{name}, made {}: {} objects, {}\nsigned {} by cluster {cluster}",
        date(WallTime(found.list.made * 1000)),
        found.objects,
        size(found.bytes),
        date(WallTime(found.signed * 1000)),
    ))
}

/// A manifest whose signatures are all right.
#[derive(Debug)]
struct VerifiedManifest {
    list: ListStart,
    signer: Identity,
    /// When the last page was signed.
    signed: u64,
    objects: u64,
    bytes: u64,
}

/// A page that is being read.
#[derive(Default)]
struct OpenPage {
    start: Option<ListStart>,
    end: Option<ListEnd>,
    /// What is signed.
    text: String,
    objects: u64,
    bytes: u64,
}

fn read(file: impl BufRead, ca: &CertificateDer<'_>) -> Result<VerifiedManifest> {
    let lines = BufReader::new(TextReader::new(file)?);
    let mut verified: Option<VerifiedManifest> = None;
    let mut until = None;
    let mut page = OpenPage::default();
    for (number, line) in lines.lines().enumerate() {
        let line = line?;
        let line = line.trim_start_matches('\u{feff}').trim();
        if line.is_empty() {
            continue;
        }
        let mut add = || -> Result<()> {
            let Some(signature) = page.add(line)? else {
                return Ok(());
            };
            let next = std::mem::take(&mut page).verify(&signature, ca)?;
            let (found, end) = next;
            ensure!(
                verified.is_none() == found.list.after.is_none() && found.list.after == until,
                "pages before this one are missing or out of order"
            );
            until = end;
            verified = Some(match verified.take() {
                None => found,
                Some(before) => before.with(found)?,
            });
            Ok(())
        };
        add().with_context(|| format!("line {}", number + 1))?;
    }
    let verified = verified.context("it has no signed page")?;
    ensure!(
        page.start.is_none() && until.is_none(),
        "its end is missing"
    );
    Ok(verified)
}

impl OpenPage {
    /// Adds a line. Returns the signature if the page ends with it.
    fn add(&mut self, line: &str) -> Result<Option<ListSignature>> {
        match ListLine::parse(line).context("this is no line of a manifest")? {
            ListLine::Start(start) if self.start.is_none() => self.start = Some(start),
            ListLine::Object(object) if self.start.is_some() && self.end.is_none() => {
                self.objects += 1;
                self.bytes = self.bytes.saturating_add(object.bytes);
            }
            ListLine::End(end) if self.start.is_some() && self.end.is_none() => {
                self.end = Some(end);
            }
            ListLine::Signature(signature) => return Ok(Some(signature)),
            _ => bail!("lines before this one are missing or out of order"),
        }
        self.text.push_str(line);
        self.text.push('\n');
        Ok(None)
    }

    /// Returns the last key as well, unless the manifest ends here.
    fn verify(
        self,
        signature: &ListSignature,
        ca: &CertificateDer<'_>,
    ) -> Result<(VerifiedManifest, Option<String>)> {
        let (Some(list), Some(end)) = (self.start, self.end) else {
            bail!("lines before this one are missing");
        };
        let signer = signer(&self.text, signature, end.signed, ca)?;
        let verified = VerifiedManifest {
            list,
            signer,
            signed: end.signed,
            objects: self.objects,
            bytes: self.bytes,
        };
        Ok((verified, end.until))
    }
}

impl VerifiedManifest {
    /// Together with the next page.
    fn with(self, next: Self) -> Result<Self> {
        let of = |of: &Self| (of.signer.cluster, of.list.id, of.list.list.clone());
        ensure!(of(&self) == of(&next), "this page is of another version");
        Ok(Self {
            objects: self.objects + next.objects,
            bytes: self.bytes.saturating_add(next.bytes),
            signed: next.signed,
            ..self
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ca::{Authority, Credentials, Role};
    use std::collections::BTreeMap;
    use std::time::{SystemTime, UNIX_EPOCH};
    use types::wire::metadata::ListedObject;
    use types::{ClusterId, NodeId};

    fn authority() -> Authority {
        Authority::load(&Authority::generate().unwrap()).unwrap()
    }

    fn signer(authority: &Authority, role: Role) -> Credentials {
        let server = Identity::server(ClusterId::new([7; 16]), role, NodeId::new(1));
        authority.credentials(&server, &[]).unwrap()
    }

    fn page(signer: &Credentials, after: Option<&str>, keys: &[&str], until: bool) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let mut text = ListLine::Start(ListStart {
            list: "corpus--v3".to_owned(),
            id: 12,
            made: 1,
            prefix: None,
            after: after.map(str::to_owned),
        })
        .to_text();
        for key in keys {
            let object = ListedObject {
                key: (*key).to_owned(),
                bytes: 5,
                etag: "e".to_owned(),
                checksums: BTreeMap::new(),
            };
            text += &ListLine::Object(object).to_text();
        }
        let last = keys.last().filter(|_| until);
        let end = ListEnd {
            until: last.map(|key| (*key).to_owned()),
            signed: now.as_secs(),
        };
        text += &ListLine::End(end).to_text();
        let signed = signer.sign(text.as_bytes()).unwrap();
        let signature = ListLine::Signature(ListSignature {
            certificate: hex::encode(&signed.certificate),
            signature: hex::encode(&signed.signature),
        });
        text + &signature.to_text()
    }

    /// A manifest counts only whole, unchanged, and signed by a metadata server of this authority. How an editor saves
    /// lines makes no difference.
    /// Method: a manifest of two pages, and one changed in each of these ways.
    #[test]
    fn only_the_whole_manifest_is_accepted() {
        let authority = authority();
        let server = signer(&authority, Role::Metadata);
        let first = page(&server, None, &["a", "b"], true);
        let second = page(&server, Some("b"), &["c"], false);
        let check = |text: &str| read(text.as_bytes(), authority.certificate());
        let whole = format!("{first}{second}");
        let found = check(&whole).unwrap();
        assert_eq!((found.objects, found.bytes), (3, 15));
        let saved = format!("\u{feff}{}\r\n", whole.replace('\n', "\r\n"));
        assert_eq!(check(&saved).unwrap().objects, 3);
        let utf16: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(
            read(&utf16[..], authority.certificate()).unwrap().objects,
            3
        );

        let gateway = page(&signer(&authority, Role::Gateway), None, &["a"], false);
        let foreign = page(
            &signer(&self::authority(), Role::Metadata),
            None,
            &["a"],
            false,
        );
        let without = |nth: usize| {
            let lines = whole.lines().enumerate();
            let kept = lines.filter(|(number, _)| *number != nth);
            kept.map(|(_, line)| format!("{line}\n"))
                .collect::<String>()
        };
        let mut damaged = vec![
            first.clone(),
            second.clone(),
            format!("{second}{first}"),
            format!("{first}{first}{second}"),
            whole.replace("\"bytes\":5", "\"bytes\":6"),
            whole.replace("\"key\":\"c\"", "\"key\":\"d\""),
            gateway,
            foreign,
            String::new(),
            "key,bytes\n".to_owned(),
        ];
        damaged.extend((0..whole.lines().count()).map(without));
        for text in damaged {
            assert!(check(&text).is_err(), "{text}");
        }
    }
}
