//! Manifests: the signed lists of what data set versions contain.
//!
//! Whoever has a manifest and the certificate of the cluster's authority can verify it: each page is signed by a metadata
//! server, and the pages follow each other without a gap.

use super::description;
use super::manifest_chain::{self, Link, Verdict};
use anyhow::{Context, Result, bail, ensure};
use ca::Identity;
use cli::arguments::signed_text::signer;
use cli::client::s3_client::S3Client;
use cli::output::display::{date, printable, size};
use cli::output::json_text::write_json;
use host::stdout::write_line;
use host::text::{TextError, TextReader};
use messages::metadata::{ListEnd, ListLine, ListSignature, ListStart, ListedObject, WallTime};
use reqwest::Method;
use rustls::pki_types::CertificateDer;
use serde_json::json;
use std::cmp::Ordering;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

/// The longest line has a card of 96 KiB, in which JSON may take six bytes for one.
const MAX_LINE_BYTES: usize = 4 << 20;
/// A page is kept in memory until its signature. A server ends it after 1 MiB, or after 1000 objects.
const MAX_PAGE_BYTES: usize = 32 << 20;

/// Hands over each page of the manifest of a version, without the end of its last line.
pub fn manifest_pages(
    client: &S3Client,
    bucket: &str,
    version: &str,
    each: impl Fn(&str) -> Result<()>,
) -> Result<()> {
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
        each(page)?;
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

/// Gets each object with its line, before its page is verified.
type EachObject<'a> = &'a mut dyn FnMut(ListedObject, u64) -> Result<()>;

/// Verifies a manifest, and prints what it is about. With manifests of `ancestors`, it verifies the whole chain.
pub(super) fn verify(
    manifest: &Path,
    ancestors: &[PathBuf],
    ca: &Path,
    as_json: bool,
    each: EachObject<'_>,
) -> Result<()> {
    let ca = host::files::read_certificate(ca)?;
    let mut erased = 0_u64;
    let mut count = |object: ListedObject, line| {
        erased += u64::from(object.erased.is_some());
        each(object, line)
    };
    let found = read_file(manifest, &ca, &mut count)?;
    let mut kept = Vec::new();
    for path in ancestors {
        kept.push(read_file(path, &ca, &mut |_, _| Ok(()))?.list);
    }
    let chain = manifest_chain::check(&found.list, &kept);
    let has = |verdict| chain.iter().any(|it| it.result == verdict);
    print(&found, erased, &chain, as_json)?;
    ensure!(
        !has(Verdict::Differs),
        "a manifest differs from the input that was declared"
    );
    ensure!(
        kept.is_empty() || !has(Verdict::NoManifest),
        "the manifests of some ancestors are missing"
    );
    Ok(())
}

fn read_file(
    path: &Path,
    ca: &CertificateDer<'_>,
    each: EachObject<'_>,
) -> Result<VerifiedManifest> {
    let mut read = || -> Result<_> { read(BufReader::new(File::open(path)?), ca, each) };
    read().with_context(|| format!("verifying {}", path.display()))
}

fn print(found: &VerifiedManifest, erased: u64, chain: &[Link], as_json: bool) -> Result<()> {
    let (name, cluster) = (&found.list.list, &found.signer.cluster);
    let (identity, label) = (found.list.shown_identity(), &found.list.label);
    let described = found.list.description.clone().unwrap_or_default();
    if as_json {
        return write_json(&json!({
            "name": name,
            "objects": found.objects,
            "erased": erased,
            "bytes": found.bytes,
            "made": found.list.made,
            "signed": found.signed,
            "cluster": cluster.to_string(),
            "identity": identity,
            "label_name": label,
            "parent": described.parent,
            "source": described.source,
            "card": described.card,
            "inputs": described.inputs,
            "declared_by": described.declared_by,
            "unversioned": described.unversioned,
            "incomplete": described.incomplete,
            "ancestors": chain,
        }));
    }
    let erasures = match erased {
        0 => String::new(),
        _ => {
            format!("\nerased    objects, or members of them: {erased}; their lines have the notes")
        }
    };
    let ancestors = match chain {
        [] => String::new(),
        _ => format!("\n\n{}", manifest_chain::text(chain)),
    };
    write_line(&format!(
        "{name}, made {}: {} objects, {}\nsigned {} by cluster {cluster}\nidentity  {identity}{erasures}{}{}{ancestors}",
        date(WallTime(found.list.made * 1000)),
        found.objects,
        size(found.bytes),
        date(WallTime(found.signed * 1000)),
        label.as_ref().map_or_else(String::new, |label| format!(
            "\nlabel     {}",
            printable(label)
        )),
        description::text(&described),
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
    /// The number of each of those lines in the file.
    numbers: Vec<u64>,
    objects: u64,
    bytes: u64,
}

fn read(
    file: impl BufRead,
    ca: &CertificateDer<'_>,
    each: EachObject<'_>,
) -> Result<VerifiedManifest> {
    let mut lines = BufReader::new(TextReader::new(file)?);
    let mut verified: Option<VerifiedManifest> = None;
    let mut until = None;
    let mut page = OpenPage::default();
    for number in 1.. {
        let Some(line) = next_line(&mut lines, number)? else {
            break;
        };
        let line = line.trim_start_matches('\u{feff}').trim();
        if line.is_empty() {
            continue;
        }
        let at_line = || format!("line {number}");
        let Some(signature) = page.add(line, number, each).with_context(at_line)? else {
            continue;
        };
        let page = std::mem::take(&mut page);
        page.find_edit()?;
        let add = || -> Result<_> {
            let (found, end) = page.verify(&signature, ca)?;
            ensure!(
                verified.is_none() == found.list.after.is_none() && found.list.after == until,
                "pages before this one are missing or out of order"
            );
            match verified {
                None => Ok((Some(found), end)),
                Some(before) => Ok((Some(before.with(found)?), end)),
            }
        };
        (verified, until) = add().with_context(at_line)?;
    }
    let verified = verified.context("it has no signed page")?;
    ensure!(
        page.start.is_none() && until.is_none(),
        "its end is missing"
    );
    Ok(verified)
}

/// `None` at the end of the file.
fn next_line(lines: &mut impl BufRead, number: u64) -> Result<Option<String>> {
    let mut bytes = Vec::new();
    lines
        .take(MAX_LINE_BYTES as u64 + 1)
        .read_until(b'\n', &mut bytes)?;
    ensure!(
        bytes.len() <= MAX_LINE_BYTES,
        "line {number} is longer than {} MiB, so this is no manifest",
        MAX_LINE_BYTES >> 20
    );
    let line = usize::try_from(number)?;
    let text = String::from_utf8(bytes).map_err(|_| TextError::NotUtf8 { line })?;
    Ok(Some(text).filter(|text| !text.is_empty()))
}

impl OpenPage {
    /// Adds a line. Returns the signature if the page ends with it.
    fn add(
        &mut self,
        line: &str,
        number: u64,
        each: EachObject<'_>,
    ) -> Result<Option<ListSignature>> {
        match ListLine::parse(line).context("this is no line of a manifest")? {
            ListLine::Start(start) if self.start.is_none() => self.start = Some(start),
            ListLine::Object(object) if self.start.is_some() && self.end.is_none() => {
                self.objects += 1;
                self.bytes = self.bytes.saturating_add(object.bytes);
                each(object, number)?;
            }
            ListLine::End(end) if self.start.is_some() && self.end.is_none() => {
                self.end = Some(end);
            }
            ListLine::Signature(signature) => return Ok(Some(signature)),
            _ => bail!("lines before this one are missing or out of order"),
        }
        ensure!(
            self.text.len() + line.len() <= MAX_PAGE_BYTES,
            "more than {} MiB of lines have no signature",
            MAX_PAGE_BYTES >> 20
        );
        self.text.push_str(line);
        self.text.push('\n');
        self.numbers.push(number);
        Ok(None)
    }

    /// Names the first line that does not have its mark. Pages of earlier builds have no marks.
    fn find_edit(&self) -> Result<()> {
        let Some(marks) = self.end.as_ref().and_then(|end| end.lines.as_deref()) else {
            return Ok(());
        };
        let signed: Vec<&[u8]> = marks.as_bytes().chunks(ListLine::MARK_LENGTH).collect();
        let mut found: Vec<String> = self.text.lines().map(ListLine::mark).collect();
        // The line with the marks has none.
        found.pop();
        let differs = |at: &usize| found.get(*at).map(String::as_bytes) != signed.get(*at).copied();
        let Some(at) = (0..=found.len()).find(differs) else {
            return Ok(());
        };
        let number = self.numbers[at];
        match found.len().cmp(&signed.len()) {
            Ordering::Less => {
                bail!("a line is missing before line {number}, or that line was changed")
            }
            Ordering::Equal => bail!("line {number} was changed or moved"),
            Ordering::Greater => bail!("line {number} was added or changed"),
        }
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
        let of = |of: &Self| {
            (
                of.signer.cluster,
                of.list.id,
                of.list.list.clone(),
                of.list.shown_identity(),
            )
        };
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
    use std::time::{SystemTime, UNIX_EPOCH};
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
            after: after.map(str::to_owned),
            ..ListStart::default()
        })
        .to_text();
        for key in keys {
            let object = ListedObject {
                key: (*key).to_owned(),
                bytes: 5,
                etag: "e".to_owned(),
                ..ListedObject::default()
            };
            text += &ListLine::Object(object).to_text();
        }
        let last = keys.last().filter(|_| until);
        let end = ListEnd {
            until: last.map(|key| (*key).to_owned()),
            signed: now.as_secs(),
            // Only the last page is as this build writes it.
            lines: (!until).then(|| text.lines().map(ListLine::mark).collect()),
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
        let check = |text: &str| read(text.as_bytes(), authority.certificate(), &mut |_, _| Ok(()));
        let whole = format!("{first}{second}");
        let found = check(&whole).unwrap();
        assert_eq!((found.objects, found.bytes), (3, 15));
        let saved = format!("\u{feff}{}\r\n", whole.replace('\n', "\r\n"));
        assert_eq!(check(&saved).unwrap().objects, 3);
        let utf16: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(
            read(&utf16[..], authority.certificate(), &mut |_, _| Ok(()))
                .unwrap()
                .objects,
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

    /// Neither a line nor a page without an end is kept in memory.
    #[test]
    fn a_file_past_the_limits_is_refused() {
        let authority = authority();
        let key = "k".repeat(1 << 20);
        let whole = page(&signer(&authority, Role::Metadata), None, &[&key], false);
        let lines: Vec<&str> = whole.split_inclusive('\n').collect();
        for (start, why) in [
            (String::new(), "line 1 is longer than 4 MiB"),
            (
                lines[0].to_owned() + &lines[1].repeat(40),
                "line 33: more than 32 MiB",
            ),
        ] {
            let endless = BufReader::new(start.as_bytes().chain(std::io::repeat(b'a')));
            let error = read(endless, authority.certificate(), &mut |_, _| Ok(())).unwrap_err();
            assert!(format!("{error:#}").starts_with(why), "{error:#}");
        }
    }

    #[test]
    fn an_edited_line_is_named() {
        let authority = authority();
        let whole = page(
            &signer(&authority, Role::Metadata),
            None,
            &["a", "b", "c"],
            false,
        );
        let lines: Vec<&str> = whole.lines().collect();
        let of = |order: &[usize]| {
            order
                .iter()
                .map(|at| format!("{}\n", lines[*at]))
                .collect::<String>()
        };
        for (text, why) in [
            (
                whole.replace("\"key\":\"b\"", "\"key\":\"B\""),
                "line 3 was changed",
            ),
            (
                format!("\n{}", whole.replace("\"made\":1", "\"made\":2")),
                "line 2 was changed",
            ),
            (of(&[0, 1, 3, 2, 4, 5]), "line 3 was changed or moved"),
            (of(&[0, 2, 3, 4, 5]), "a line is missing before line 2"),
            (of(&[0, 1, 2, 4, 5]), "a line is missing before line 4"),
            (of(&[0, 1, 2, 2, 3, 4, 5]), "line 4 was added"),
        ] {
            let error =
                read(text.as_bytes(), authority.certificate(), &mut |_, _| Ok(())).unwrap_err();
            assert!(error.to_string().starts_with(why), "{why}: {error:#}");
        }
    }
}
