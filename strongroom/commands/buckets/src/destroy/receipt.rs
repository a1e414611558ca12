//! `strongroom destroy verify`: checks a receipt's signature, and says what it claims and what it does not.

use super::receipt_names::KnownNames;
use super::{copies, servers_text};
use crate::resolution::words;
use anyhow::{Context, Result};
use ca::Identity;
use cli::arguments::signed_text::read_signed_line;
use cli::output::display::{date, table};
use cli::output::json_text::write_json;
use host::stdout::write_line;
use messages::destruction::{DestructionReceipt, DestructionTarget};
use messages::letters::ErasureAnswer;
use messages::metadata::WallTime;
use messages::records::{ELSEWHERE, TargetFinding, TargetOutcome};
use messages::resolution::Fate;
use messages::sites::OutstandingExports;
use messages::takedown::SumFinding;
use rustls::pki_types::CertificateDer;
use serde_json::json;
use std::path::Path;

/// That of the longest list, saved as UTF-16.
pub const MAX_RECEIPT_BYTES: u64 = 128 << 20;

pub(super) fn verify(path: &Path, ca: &Path, as_json: bool) -> Result<()> {
    let ca = host::files::read_certificate(ca)?;
    let text = host::files::read_text_up_to(path, MAX_RECEIPT_BYTES)?;
    let read = read(&text, &ca).with_context(|| format!("verifying {}", path.display()));
    let (receipt, signer) = read?;
    match as_json {
        true => {
            let mut shown = json!(receipt);
            let unchecked = receipt.targets.iter().filter(|it| is_unchecked(it));
            if let unchecked @ [_, ..] = &unchecked.collect::<Vec<_>>()[..] {
                shown["members_not_checked"] = json!(unchecked);
            }
            write_json(&shown)
        }
        false => write_line(&told(&receipt, &signer)),
    }
}

/// Verifies a receipt, and returns what it claims, for people.
pub fn verified_text(text: &str, ca: &CertificateDer<'_>) -> Result<String> {
    let (receipt, signer) = read(text, ca)?;
    Ok(told(&receipt, &signer))
}

fn read(text: &str, ca: &CertificateDer<'_>) -> Result<(DestructionReceipt, Identity)> {
    read_signed_line("receipt", text, |it: &DestructionReceipt| it.signed, ca)
}

fn told(receipt: &DestructionReceipt, signer: &Identity) -> String {
    let at = |seconds: u64| date(WallTime(seconds * 1000));
    let ([first, second], names) = (receipt.operators, KnownNames::of(receipt));
    let (before, approved) = (at(receipt.deleted_before), at(receipt.approved));
    let mut survives = format!(
        "copies of key files from before {}, together with disks or backups from before",
        at(receipt.done)
    );
    for key in &receipt.old_recovery_keys {
        survives += &format!("; recovery key {key}, together with disks and backups from before");
    }
    if !receipt.uncleared_disks.is_empty() {
        let disks = receipt.uncleared_disks.iter().map(ToString::to_string);
        let disks = disks.collect::<Vec<_>>().join(", ");
        survives += &format!("; the metadata from before on {disks}, until they serve again");
    }
    if !receipt.removed_servers.is_empty() {
        let removed = servers_text(receipt.removed_servers.iter().copied());
        survives += &format!("; the folders of {removed}, which left the cluster");
    }
    let mut destroyed = format!("what was deleted before {before}");
    survives += "; names in audit records, which the data disks and the recovery key in use open";
    if !receipt.copies.is_empty() {
        survives += &format!("; copies in {}", copies::buckets_text(&receipt.copies));
    }
    for OutstandingExports {
        site,
        bucket,
        transfers,
        ..
    } in &receipt.exports
    {
        let transfers: Vec<String> = transfers.iter().map(u64::to_string).collect();
        let place = match has_erased_all(receipt, site) {
            true => format!("on the media for the site {site}"),
            false => format!("OUTSTANDING at the site {site} and on its media"),
        };
        let bucket = names.bucket(*bucket);
        survives += &format!("; {place}: transfers {} of {bucket}", transfers.join(", "));
    }
    if !receipt.received_from.is_empty() {
        survives += &format!(
            "; the data at {}, and its media until `strongroom site new-key`",
            receipt.received_from.join(", ")
        );
    }
    let unknown = match &*receipt.unknown_copies {
        "" => "any: copies of the data in other objects were not searched",
        text => text,
    };
    let (unchecked, gone): (Vec<_>, Vec<_>) =
        receipt.targets.iter().partition(|it| is_unchecked(it));
    if !gone.is_empty() {
        let targets: Vec<_> = gone.iter().map(ToString::to_string).collect();
        destroyed += &format!(", also {}", targets.join(", "));
    }
    let mut rows = vec![
        vec![
            "receipt of".to_owned(),
            format!("destruction {}", receipt.destruction),
        ],
        vec!["destroyed".to_owned(), destroyed],
    ];
    rows.extend(
        receipt
            .findings
            .iter()
            .flat_map(|it| finding_rows(it, &names)),
    );
    rows.extend(unchecked.iter().map(|target| {
        let why = "this receipt is from before feature level 9, and the member may still be there. Erase it again to find out";
        vec!["NOT CHECKED".to_owned(), format!("{target}: {why}")]
    }));
    rows.extend(list_rows(receipt, &names));
    rows.extend(names.totals());
    for it in &receipt.derived {
        let version = format!("{}, identity {}", it.name, it.identity);
        rows.push(vec![words(Fate::Derived).to_owned(), version]);
    }
    if receipt.marks > 0 {
        let marks = format!(
            "{} keyed marks of keys, lengths and digests stay in the buckets, and refuse these records if they come again under the same keys",
            receipt.marks
        );
        rows.push(vec!["marks".to_owned(), marks]);
    }
    let others = [
        ("because", receipt.reason.clone()),
        (
            "approved",
            format!("{approved} by operators {first} and {second}"),
        ),
        (
            "erased keys",
            format!("master keys below version {}", receipt.ring_keys_below),
        ),
        (
            "erased by",
            servers_text(receipt.erased_by.iter().map(|by| by.node)),
        ),
        ("could survive", survives),
        ("unknown copies", unknown.to_owned()),
        (
            "signed",
            format!("{} by cluster {}", at(receipt.signed), signer.cluster),
        ),
    ];
    rows.extend(others.map(|(name, value)| vec![name.to_owned(), value]));
    table(&rows)
}

/// The sums of a list, and its totals.
fn list_rows(receipt: &DestructionReceipt, names: &KnownNames<'_>) -> Vec<Vec<String>> {
    let Some(list) = &receipt.list else {
        return Vec::new();
    };
    let of_sum = |it: &SumFinding| {
        let place = it
            .target
            .bucket
            .map_or_else(|| "all buckets".to_owned(), |it| names.bucket(it));
        vec![
            it.outcome.to_string(),
            format!("sum {} among the objects of {place}", it.target.sum),
        ]
    };
    let mut rows = Vec::from_iter(receipt.sums.iter().map(of_sum));
    let totals = |all: Vec<TargetOutcome>| {
        let kinds = [
            TargetOutcome::Erased,
            TargetOutcome::NotFound,
            TargetOutcome::Outstanding,
        ];
        let unchecked = Some(TargetOutcome::NotChecked).filter(|it| all.contains(it));
        let total = |kind| format!("{} {kind}", all.iter().filter(|it| **it == kind).count());
        Vec::from_iter(kinds.into_iter().chain(unchecked).map(total)).join(", ")
    };
    let mut add = |name: &str, value| rows.push(vec![name.to_owned(), value]);
    add("list", list.digest.clone());
    add(
        "records here",
        totals(
            receipt
                .findings
                .iter()
                .filter(|it| !is_bare_folder(it))
                .map(|it| it.outcome)
                .collect(),
        ),
    );
    if list.sums > 0 {
        add(
            "sums",
            totals(receipt.sums.iter().map(|it| it.outcome).collect()),
        );
        add(
            "NOT CHECKED",
            format!(
                "members of archives, and {} object versions whose sums are not known",
                receipt.not_checked
            ),
        );
    }
    rows
}

/// A listed folder without a marker. It erases nothing itself.
fn is_bare_folder(finding: &TargetFinding) -> bool {
    finding.target.is_folder() && finding.outcome == TargetOutcome::NotFound
}

/// Nobody has looked whether the member was gone afterwards, or had ever been there.
fn is_unchecked(target: &DestructionTarget) -> bool {
    target.is_inexact()
        && matches!(
            target,
            DestructionTarget::Record {
                member: Some(_),
                ..
            }
        )
}

/// Whether a site has signed for every target that it no longer has it.
fn has_erased_all(receipt: &DestructionReceipt, site: &str) -> bool {
    let has_erased = |finding: &TargetFinding| {
        let answers: Vec<_> = finding.sites.iter().filter(|it| it.site == site).collect();
        let is_gone = |answer| {
            matches!(
                answer,
                Some(ErasureAnswer::Followed(_) | ErasureAnswer::NotHeld)
            )
        };
        (matches!(
            finding.outcome,
            TargetOutcome::Erased | TargetOutcome::NotChecked
        ) || finding.target.versions() == [ELSEWHERE])
            && !answers.is_empty()
            && answers.iter().all(|it| is_gone(it.answer))
    };
    !receipt.findings.is_empty()
        && (receipt.list.is_some() || receipt.targets.len() == receipt.findings.len())
        // No site is asked for a sum.
        && receipt.sums.iter().all(|it| it.outcome == TargetOutcome::Erased)
        && receipt.findings.iter().all(has_erased)
}

fn finding_rows(finding: &TargetFinding, names: &KnownNames<'_>) -> Vec<Vec<String>> {
    let TargetFinding {
        target,
        erased_versions: erased,
        remaining_versions: remaining,
        ..
    } = finding;
    let detail = match finding.outcome {
        TargetOutcome::Erased if target.is_record() && *erased == 0 => {
            "; it was gone at its turn: deleted, or erased before or as a copy".to_owned()
        }
        TargetOutcome::Erased if target.is_record() => {
            format!("; object versions, with copies: {erased}")
        }
        TargetOutcome::Erased => String::new(),
        TargetOutcome::NotFound if is_bare_folder(finding) => {
            "; it has no marker, and each key that was in it is a record of its own".to_owned()
        }
        TargetOutcome::NotFound if target.versions() == [ELSEWHERE] => {
            "; this cluster had nothing under the key".to_owned()
        }
        TargetOutcome::NotFound => {
            "; no version of the shard had such a member, so nothing was erased".to_owned()
        }
        TargetOutcome::NotChecked => {
            format!("; another object may have the same bytes; erased from: {erased}")
        }
        TargetOutcome::Outstanding => {
            format!("; object versions that have it, or may: {remaining}; erased from: {erased}")
        }
    };
    let stays = names.lines(finding).into_iter();
    let sites = finding.sites.iter().map(|it| match it.answer {
        Some(answer) => format!("the site {} {answer}", it.site),
        None => format!("OUTSTANDING at the site {}: it has not answered", it.site),
    });
    let outcome = match is_bare_folder(finding) {
        true => "folder".to_owned(),
        false => finding.outcome.to_string(),
    };
    let first = vec![outcome, format!("{target}{detail}")];
    let further = stays
        .chain(sites)
        .map(|text| vec![String::new(), format!("  {text}")]);
    [first].into_iter().chain(further).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ca::{Authority, Role};
    use messages::copies::CopyHolder;
    use messages::destruction::ErasedBy;
    use messages::metadata::{ListLine, ListSignature};
    use std::time::{SystemTime, UNIX_EPOCH};
    use types::{BucketId, ClusterId, NodeId};

    /// A receipt counts only unchanged, and signed by a metadata server of this authority. How an editor saves lines makes
    /// no difference.
    #[test]
    fn only_a_true_receipt_is_accepted() {
        let authority = || Authority::load(&Authority::generate().unwrap()).unwrap();
        let own = authority();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let receipt = DestructionReceipt {
            list: None,
            sums: Vec::new(),
            not_checked: 0,
            destruction: 7,
            reason: "the project \"corpus\" has ended".to_owned(),
            operators: [1, 2],
            approved: 1,
            deleted_before: 2,
            done: 3,
            ring_keys_below: 2,
            erased_by: vec![ErasedBy {
                node: NodeId::new(1),
                new_root: true,
            }],
            removed_servers: vec![NodeId::new(4)],
            targets: vec![DestructionTarget::Record {
                bucket: BucketId::new(1),
                name: "corpus".to_owned().try_into().unwrap(),
                key: "7.tar".to_owned().try_into().unwrap(),
                member: Some("42.jpg".to_owned()),
                versions: Vec::new(),
            }],
            findings: Vec::new(),
            old_recovery_keys: vec!["00000000000000ab".parse().unwrap()],
            uncleared_disks: Vec::new(),
            copies: vec![CopyHolder {
                name: "fork".to_owned().try_into().unwrap(),
                id: BucketId::new(17),
            }],
            unknown_copies: String::new(),
            exports: Vec::new(),
            received_from: Vec::new(),
            marks: 0,
            derived: Vec::new(),
            signed: now.as_secs(),
        };
        let signed = |by: &Authority, role| {
            let server = Identity::server(ClusterId::new([7; 16]), role, NodeId::new(1));
            let text = receipt.to_text();
            let credentials = by.credentials(&server, &[]).unwrap();
            let signed = credentials.sign(text.as_bytes()).unwrap();
            let signature = ListLine::Signature(ListSignature {
                certificate: hex::encode(&signed.certificate),
                signature: hex::encode(&signed.signature),
            });
            text + &signature.to_text()
        };
        let text = signed(&own, Role::Metadata);
        let (found, signer) = read(&text, own.certificate()).unwrap();
        assert_eq!(found, receipt);
        assert!(told(&found, &signer).contains("metadata server 4"));
        assert!(told(&found, &signer).contains("recovery key 00000000000000ab"));
        assert!(told(&found, &signer).contains("copies in bucket fork#17"));
        let with_member: Vec<_> = told(&found, &signer)
            .lines()
            .filter(|it| it.contains("42.jpg"))
            .map(str::to_owned)
            .collect();
        assert!(matches!(&with_member[..], [line] if line.starts_with("NOT CHECKED")));
        let saved = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
        assert_eq!(read(&saved, own.certificate()).unwrap().0, receipt);
        for bad in [
            text.replace("\"deleted_before\":2", "\"deleted_before\":9"),
            text.lines().next().unwrap().to_owned(),
            signed(&own, Role::Gateway),
            signed(&authority(), Role::Metadata),
            String::new(),
        ] {
            assert!(read(&bad, own.certificate()).is_err(), "{bad}");
        }
    }
}
