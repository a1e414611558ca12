//! Media of a transfer. Whatever was done to the files, a pack opens as it was sealed, or not at all. Damage that nobody
//! has covered up costs nothing while it is in no more than two files.
//!
//! The fuzzer's bytes are edits of five bytes each: what is done, to which file, where (2), and a value. The checks on
//! media have no key, so an edit may compute them anew, as `docs/reference/formats/transfer.md` describes them.

use ::media::group::{Group, GroupWriter};
use ::media::{Media, Packs};
use seal::transfer::TransferKey;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;
use types::id::TransferId;
use types::secret::OutsideKey;

const ID: TransferId = TransferId::new([7; 16]);
/// The plaintext of each pack. Together they are one row.
const PACKS: [&[u8]; 3] = [&[1; 900], &[2], &[3; 300]];
const GROUP_FILES: usize = 18;
/// The header of a group's file, without its check.
const FIELD_BYTES: usize = 56;
const CHECK_BYTES: usize = 16;

/// The files of the group, then both headers.
static FILES: LazyLock<Vec<(PathBuf, Vec<u8>)>> = LazyLock::new(written);

fn key() -> TransferKey {
    TransferKey::new(ID, &OutsideKey::new([9; 32]))
}

fn written() -> Vec<(PathBuf, Vec<u8>)> {
    let folder = tempfile::tempdir().expect("a folder");
    let header = format!(
        "{{\"transfer\":\"{ID}\",\"from\":\"\",\"to\":\"\",\"site_key\":\"\",\"key\":\"\",\"contents\":\"\",\"signed\":1}}\n\
         {{\"certificate\":\"\",\"signature\":\"\"}}\n"
    );
    ::media::prepare(folder.path(), &header).expect("the headers");
    let mut writer = GroupWriter::create(folder.path(), ID, 0).expect("a group");
    for plain in PACKS {
        let mut sealer = key().pack_sealer();
        let sealed = [sealer.push(plain), sealer.finish()].concat();
        writer.begin_pack(sealed.len() as u64).expect("a pack");
        writer.write(&sealed).expect("a pack");
    }
    writer.finish(true).expect("a group");
    let read = |entry: std::io::Result<fs::DirEntry>| {
        let entry = entry.expect("a file");
        (
            entry.file_name().into(),
            fs::read(entry.path()).expect("a file"),
        )
    };
    let mut files: Vec<_> = fs::read_dir(folder.path())
        .expect("a folder")
        .map(read)
        .collect();
    files.sort();
    files
}

pub(crate) fn try_one(data: &[u8]) {
    let (mut files, mut harmed, mut is_forged) = (FILES.clone(), BTreeSet::new(), false);
    for [how, file, high, low, value] in data.as_chunks().0.iter().copied() {
        let file = usize::from(file) % files.len();
        let bytes = &mut files[file].1;
        let at = usize::from(u16::from_be_bytes([high, low])) % (bytes.len() + 1);
        match how % 4 {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, value),
            _ => bytes
                .iter_mut()
                .skip(at)
                .take(1)
                .for_each(|byte| *byte = value),
        }
        if how % 4 == 3 {
            is_forged = true;
            cover_up(file, bytes);
        }
        harmed.insert(file);
    }
    let medium = tempfile::tempdir().expect("a folder");
    let folder = ::media::folder_on(medium.path(), ID);
    fs::create_dir(&folder).expect("a folder");
    for (name, bytes) in files {
        fs::write(folder.join(name), bytes).expect("a file");
    }
    let groups = Media::open(&[medium.path().to_owned()])
        .ok()
        .flatten()
        .map(|it| it.groups)
        .unwrap_or_default();
    let opened: usize = groups.iter().map(open_packs).sum();
    let readable = groups.iter().filter(|group| !group.damage().is_lost);
    let is_complete = Packs::beginning_with(0).without(readable).first().is_none();
    if !is_forged {
        assert_eq!(
            is_complete,
            opened == PACKS.len(),
            "a check says what an import finds"
        );
        let harmed_headers = harmed.range(GROUP_FILES..).count();
        assert!(is_complete || harmed.len() - harmed_headers > 2 || harmed_headers == 2);
    }
}

/// Gives a changed file the checks that go with it.
fn cover_up(file: usize, bytes: &mut Vec<u8>) {
    if file >= GROUP_FILES {
        if let Some(end) = bytes.iter().position(|byte| *byte == b'\n') {
            let line = format!(
                "strongroom transfer 1 {}",
                blake3::hash(&bytes[end + 1..]).to_hex()
            );
            bytes.splice(..end, line.bytes());
        }
        return;
    }
    let Some((fields, rest)) = bytes.split_first_chunk_mut::<FIELD_BYTES>() else {
        return;
    };
    let Some((check, row)) = rest.split_first_chunk_mut::<CHECK_BYTES>() else {
        return;
    };
    check.copy_from_slice(&blake3::hash(fields).as_bytes()[..CHECK_BYTES]);
    if let Some((block, check)) = row.split_last_chunk_mut::<CHECK_BYTES>() {
        let (nonce, number) = (&fields[24..32], &fields[54..55]);
        let sum = blake3::hash(&[nonce, number, &0_u64.to_be_bytes(), block].concat());
        check.copy_from_slice(&sum.as_bytes()[..CHECK_BYTES]);
    }
}

/// Reads a group as an import does, and returns how many of its packs open.
fn open_packs(group: &Group) -> usize {
    let mut reader = group.reader();
    let open = |_| {
        let (mut left, mut opener, mut plain) = (
            reader.pack_length().ok()?,
            key().into_pack_opener(),
            Vec::new(),
        );
        while let Some(piece) = reader.next(left).ok()? {
            left -= piece.len() as u64;
            plain.extend(opener.push(&piece).ok()?.concat());
        }
        plain.extend(opener.finish().ok()?.concat());
        // A gateway refuses a pack without plaintext as cut short.
        Some(plain).filter(|plain| !plain.is_empty())
    };
    let opened = group.packs.clone().map_while(open);
    opened
        .inspect(|plain| assert!(PACKS.contains(&plain.as_slice())))
        .count()
}
