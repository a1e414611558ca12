//! Compact files on a simulated disk.

use super::*;
use crate::files::{TrailFile, file_name};
use crate::samples::*;
use disk::sim::SimDisk;
use disk::{Buffer, DiskIo};
use messages::trail::{
    AuditFilter, AuditRecord, Handover, HandoverPart, TrailHead, TrailPiece, WantedRecords,
};
use types::{Label, NodeId};

const LARGE: ByteCount = ByteCount::new(8 << 20);
/// No build writes such a file any more.
const PACKED: &str = "trail-packed.bin";

fn frames_of(records: &[Vec<u8>], in_frame: usize) -> Vec<Vec<u8>> {
    let mut head = TrailHead::default();
    let frames = records.chunks(in_frame).map(|records| {
        let (plain, after) = TrailFrame::encode(head, records.iter());
        head = after;
        plain
    });
    frames.collect()
}

fn handover(frames: Vec<Vec<u8>>) -> Vec<u8> {
    let part = HandoverPart::Pieces(frames.into_iter().map(TrailPiece::Frame).collect());
    let server = NodeId::new(2);
    codec::encode(&AuditRecord {
        handover: Some(Handover { server, part }),
        ..AuditRecord::default()
    })
}

fn on_object(number: u64, label: Option<Label>) -> WantedRecords {
    let filter = AuditFilter {
        buckets: vec!["corpus".into()],
        object: Some(read(number).object),
        ..AuditFilter::default()
    };
    WantedRecords::Matching { filter, label }
}

/// The last letter of each file's magic.
async fn kinds(disk: &SimDisk) -> String {
    let files = disk.list().await.unwrap().into_iter();
    files
        .map(|file| char::from(disk.content(&file.name).unwrap()[7]))
        .collect()
}

/// Writes five reads, and puts a golden file in the place of the first file, which has three of them.
async fn write_with_golden(disk: &SimDisk, name: &str) -> TrailHead {
    let head = write(disk, 0..5).await;
    let make = || disk.content(&file_name(1)).unwrap();
    let golden = golden::written_once(env!("CARGO_MANIFEST_DIR"), name, make);
    disk.remove(&file_name(1)).await.unwrap();
    let file = disk.create(&file_name(1)).await.unwrap();
    file.write(ByteOffset::ZERO, Buffer::copy_of(&golden))
        .await
        .unwrap();
    file.sync().await.unwrap();
    disk.sync_folder().await.unwrap();
    head
}

/// Writes frames of 64 records into a compact file, and one more record after it.
async fn compact_trail(disk: &SimDisk, records: &[Vec<u8>]) -> crate::AuditTrail {
    for records in [records, &reads(0..1)] {
        let trail = open_with(disk, LARGE).await.unwrap();
        for frame in records.chunks(64) {
            trail.append(frame.to_vec()).await.unwrap();
        }
        trail.close().await;
    }
    open_with(disk, LARGE).await.unwrap()
}

/// Frames come back byte for byte, whatever their records are. No bytes make the reader panic.
/// Method: reads, every beginning of a record, handovers in handovers, and frames that do not follow each other.
#[test]
fn frames_are_restored_exactly() {
    let whole = &reads(0..1)[0];
    let mut records: Vec<Vec<u8>> = (0..whole.len()).map(|end| whole[..end].to_vec()).collect();
    let inner = handover(frames_of(&reads(0..9), 2));
    records.push(handover(frames_of(&[inner, whole.clone()], 1)));
    records.push(handover(vec![b"no frame".to_vec()]));
    records.push([&whole[..], b"more"].concat());
    records.extend(reads(0..200));
    let mut frames = frames_of(&records, 7);
    frames.swap(3, 5);
    frames.push(TrailFrame::encode(TrailHead::default(), [[0; 0]; 0].iter()).0);
    assert_eq!(
        columns::expand(&columns::compress(&parsed(&frames))),
        Some(frames)
    );

    let frames = frames_of(&[handover(frames_of(&reads(0..2), 1))], 1);
    let compressed = columns::compress(&parsed(&frames));
    for at in 0..compressed.len() {
        assert_eq!(columns::expand(&compressed[..at]), None);
        let mut changed = compressed.clone();
        changed[at] ^= 0x81;
        drop(columns::expand(&changed));
    }
}

/// Somebody who guesses a name that another requester has used gets a segment and an index of the same size as for a
/// wrong guess.
#[test]
fn sizes_confirm_no_guess() {
    let (secret, wrong) = (
        "plans/operation-northern-lights-final",
        "plans/xq7k2vj9w4zr8mh3tc6yb5gd1fs0nul",
    );
    let sizes = |theirs: &str, (user, key, address): (&str, &str, &str)| {
        let victim = AuditRecord {
            object: theirs.into(),
            ..read(1)
        };
        let mut guess = AuditRecord {
            object: secret.into(),
            ..read(2)
        };
        (guess.origin.user, guess.origin.key) = (user.into(), key.into());
        guess.origin.address = address.into();
        let sizes = |records: &[&AuditRecord]| {
            let frames = frames_of(&records.iter().map(codec::encode).collect::<Vec<_>>(), 9);
            let frames = parsed(&frames);
            (
                columns::compress(&frames).len(),
                segment::summarize(&frames, terms::TermSet::FoldedPersons)
                    .1
                    .len(),
            )
        };
        let (both, alone) = (sizes(&[&victim, &guess]), sizes(&[&victim]));
        (both.0 - alone.0, both.1 - alone.1)
    };
    let own = read(1).origin;
    // The second has named the victim's access key without knowing its secret.
    for other in [
        ("eve", "SRAKEVE", &*own.address),
        ("", &own.key, &own.address),
    ] {
        assert_eq!(sizes(secret, other), sizes(wrong, other));
    }
    let same = (&*own.user, &*own.key, "10.9.9.9");
    assert!(sizes(secret, same) < sizes(wrong, same));
}

/// A read in a batch takes at most 50 bytes with its index, also after a handover. A report gets only the segment with
/// its object, and an owner not even that if the reader is hidden from it. No name is on the disk.
#[tokio::test]
async fn reads_are_small_and_found() {
    const READS: u64 = 7000;
    let mut records = reads(0..READS);
    let mut hidden = read(READS);
    hidden.origin.label.as_mut().unwrap().level = 2;
    records[100] = codec::encode(&hidden);
    let handed = frames_of(&records, 64);
    let handed: Vec<_> = handed.chunks(20).map(|it| handover(it.to_vec())).collect();
    for records in [&handed, &records] {
        let disk = SimDisk::new(1);
        let trail = compact_trail(&disk, records).await;
        let file = disk.content(&file_name(1)).unwrap();
        assert!(file.len() as u64 <= 50 * READS, "{} bytes", file.len());
        assert!(!file.windows(6).any(|it| it == b"train/" || it == b"corpus"));
        let found = async |wanted| {
            let (found, broken) = search(&trail, wanted, &[]).await;
            assert_eq!(broken, None);
            found
        };
        assert_eq!(
            found(WantedRecords::After(0)).await[..records.len()],
            records[..]
        );
        assert_eq!(found(on_object(READS + 1, None)).await.len(), 1);
        assert_eq!(
            found(on_object(READS, Some(Label::default()))).await.len(),
            1
        );
        assert!(
            found(on_object(READS, hidden.origin.label.clone()))
                .await
                .len()
                > 1
        );
        if records.len() as u64 == READS {
            let one = found(on_object(4000, None)).await;
            assert!(
                one.contains(&records[4000]) && one.len() < records.len() / 2,
                "{}",
                one.len()
            );
        }
    }
}

/// The index finds a person and a key in each spelling. An index of an earlier build cannot rule a person out.
#[tokio::test]
async fn the_index_finds_every_spelling() {
    let mut record = read(0);
    (record.origin.via, record.object) = ("sso:JO\u{308}RG".into(), "a\u{308}".into());
    let record = codec::encode(&record);
    let disk = SimDisk::new(1);
    let trail = compact_trail(&disk, std::slice::from_ref(&record)).await;
    let of = |person: &str| AuditFilter {
        buckets: vec!["corpus".into()],
        object: Some("ä".into()),
        user: Some(person.into()),
        ..AuditFilter::default()
    };
    for (person, is_found) in [("sso:Jörg", true), ("sso:jorg", false)] {
        let (filter, label) = (of(person), None);
        let (found, _) = search(&trail, WantedRecords::Matching { filter, label }, &[]).await;
        assert_eq!(found.contains(&record), is_found, "{person}");
    }
    assert_eq!(
        terms::conditions(&of("sso:jorg"), terms::TermSet::Exact).len(),
        1
    );
}

/// Packed files become compact once the trail goes on, with the same frames.
#[tokio::test]
async fn packed_files_become_compact() {
    let disk = SimDisk::new(2);
    let head = write_with_golden(&disk, PACKED).await;
    assert_eq!(kinds(&disk).await, "Pl");
    let trail = open_on(&disk).await.unwrap();
    trail.append(reads(5..6)).await.unwrap();
    while kinds(&disk).await != "CCl" {
        tokio::task::yield_now().await;
    }
    assert_eq!(verify(&trail, &[head]).await, (reads(0..6), None));
    assert_eq!(
        trail.first_kept(4).await.unwrap().map(|(file, _)| file),
        Some(2)
    );
    let mut follower = trail.follow(4);
    assert_eq!(follower.next().await.unwrap(), (4, reads(4..5)));
}

/// A power cut while files become compact loses no record, and the next run goes on.
/// Method: packed files and others; cut the power at each change in turn, with two seeds for what is lost.
#[tokio::test]
async fn power_cuts_while_compacting_lose_nothing() {
    for round in 0.. {
        let disk = SimDisk::new(round);
        let head = write_with_golden(&disk, PACKED).await;
        disk.cut_at_change(disk.changes() + round / 2);
        let mut answered = head;
        if let Ok(trail) = open_on(&disk).await {
            if trail.append(reads(5..6)).await.is_ok() {
                answered = trail.head();
            }
            while !disk.is_cut() && disk.content(&file_name(1)).unwrap()[7] != b'C' {
                tokio::task::yield_now().await;
            }
            trail.close().await;
        }
        let is_last = !disk.is_cut();
        let disk = disk.crash(round);
        let kept = open_on(&disk).await.unwrap().head().records;
        let end = write(&disk, kept..9).await;
        let trail = open_on(&disk).await.unwrap();
        let found = verify(&trail, &[head, answered, end]).await;
        assert_eq!(found, (reads(0..9), None), "round {round}");
        if is_last {
            assert!(round > 40, "{round} rounds");
            break;
        }
    }
}

/// A verification finds a flipped bit in any block. A report has the record or names the damage.
#[tokio::test]
async fn damage_hides_no_record() {
    let disk = SimDisk::new(3);
    let head = write(&disk, 0..5).await;
    let (trail, name) = (open_on(&disk).await.unwrap(), file_name(1));
    let blocks = disk.content(&name).unwrap().len() / BLOCK;
    assert_eq!(blocks, 5, "header, segment, index, summary, footer");
    for block in 0..blocks {
        let flip = || disk.corrupt_byte(&name, ByteOffset::new((block * BLOCK + 30) as u64), 1);
        flip();
        assert!(verify(&trail, &[head]).await.1.is_some(), "block {block}");
        let (found, broken) = search(&trail, on_object(1, None), &[head]).await;
        let is_complete = found.contains(&reads(1..2)[0]);
        assert_eq!(
            (is_complete, broken.is_some()),
            (block > 1, block <= 1),
            "block {block}"
        );
        flip();
    }
}

/// An index that somebody with the key has rewritten hides a record from a report, and a verification finds that.
#[tokio::test]
async fn a_forged_index_is_found() {
    let disk = SimDisk::new(4);
    write(&disk, 0..5).await;
    let trail = open_on(&disk).await.unwrap();
    let opened = TrailFile::open(&disk, 1, &trail.sealing).await.unwrap();
    let file = opened.compact().await.unwrap().unwrap();
    let mut entries = file.entries().await.unwrap();
    let entry = |number| {
        file.layout()
            .entry(0, (terms::object_term(&read(number)), 0))
    };
    let hidden = (0..3).find(|number| entry(*number) != entries[0]).unwrap();
    entries.retain(|it| *it != entry(hidden));
    let page: Vec<u8> = [0]
        .iter()
        .chain(&entries)
        .flat_map(|it| it.to_be_bytes())
        .collect();
    let forged = opened.file.encode(1, &padded(FrameType::IndexPage, &page));
    opened
        .file
        .file
        .write(ByteOffset::new(2 * BLOCK as u64), forged)
        .await
        .unwrap();

    assert_eq!(
        search(&trail, on_object(hidden, None), &[]).await,
        (reads(3..5), None)
    );
    let broken = verify(&trail, &[]).await.1.unwrap();
    assert_eq!(broken.what, "trail-00000001: its index is damaged");
}

/// Files that earlier builds wrote give the same frames, and their index finds the same records.
#[tokio::test]
async fn golden_files_are_read() {
    for name in [PACKED, "trail-compact.bin"] {
        let disk = SimDisk::new(5);
        let head = write_with_golden(&disk, name).await;
        let trail = open_on(&disk).await.unwrap();
        assert_eq!(verify(&trail, &[head]).await, (reads(0..5), None));
        assert_eq!(search(&trail, on_object(1, None), &[]).await.0, reads(0..5));
    }
}
