//! Tars from the `tar` crate. `python/tests/archives.py` has those of GNU tar and bsdtar.

use super::super::tree::MemberError;
use super::*;
use tar::{Builder, EntryType};

fn scan(bytes: &[u8], piece: usize) -> Tree {
    let mut scanner = Scanner::default();
    for piece in bytes.chunks(piece) {
        scanner.push(piece).expect("few members");
    }
    scanner.finish(bytes.len() as u64)
}

fn member<'b>(bytes: &'b [u8], members: &Tree, name: &str) -> Option<&'b [u8]> {
    let (offset, length) = members.member(name.as_bytes()).ok()?;
    let [offset, end] = [offset, offset + length].map(|at| usize::try_from(at).expect("short"));
    Some(&bytes[offset..end])
}

fn header(kind: EntryType, size: usize) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_size(size as u64);
    header.set_mode(0o644);
    header
}

fn append(tar: &mut Builder<Vec<u8>>, name: &str, data: &[u8]) {
    let mut header = header(EntryType::Regular, data.len());
    tar.append_data(&mut header, name, data).expect("written");
}

/// Members are found by name, however the tar names them and in whatever pieces it arrives.
/// Method: GNU and pax headers with short and long names, in pieces of several lengths.
#[test]
fn members_are_found() {
    let long = format!("{}/{}.jpg", "d".repeat(120), "n".repeat(150));
    let mut tar = Builder::new(Vec::new());
    append(&mut tar, "empty", b"");
    append(&mut tar, "./dotted", b"dotted");
    append(&mut tar, &long, &[7; 1000]);
    tar.append_pax_extensions([("path", "ünï".as_bytes()), ("size", b"700")])
        .expect("written");
    let mut lying = header(EntryType::Regular, 700);
    lying.as_mut_bytes()[..5].copy_from_slice(b"short");
    lying.set_cksum();
    tar.append(&lying, [8; 700].as_slice()).expect("written");
    append(&mut tar, "last", b"last");
    let bytes = tar.into_inner().expect("finished");
    for piece in [1, 100, 512, 1000, bytes.len()] {
        let members = scan(&bytes, piece);
        assert_eq!(members.member(b"short"), Err(MemberError::Absent));
        for (name, data) in [
            ("empty", b"".as_slice()),
            ("dotted", b"dotted"),
            (&long, &[7; 1000]),
            ("ünï", &[8; 700]),
            ("last", b"last"),
        ] {
            assert_eq!(member(&bytes, &members, name), Some(data), "{name}");
        }
    }
}

/// Of several members with one name the last one counts, also if it is no file.
#[test]
fn the_last_of_a_name_counts() {
    let mut tar = Builder::new(Vec::new());
    append(&mut tar, "twice", b"first");
    append(&mut tar, "replaced", b"file");
    append(&mut tar, "./twice", b"second");
    let mut folder = header(EntryType::Directory, 0);
    tar.append_data(&mut folder, "replaced/", [].as_slice())
        .expect("written");
    let bytes = tar.into_inner().expect("finished");
    let members = scan(&bytes, 512);
    assert_eq!(member(&bytes, &members, "twice"), Some(&b"second"[..]));
    assert_eq!(member(&bytes, &members, "replaced"), None);
}

fn link(tar: &mut Builder<Vec<u8>>, kind: EntryType, name: &str, target: &str) {
    let mut header = header(kind, 0);
    tar.append_link(&mut header, name, target).expect("written");
}

fn refused(reason: Unreadable) -> Result<(u64, u64), MemberError> {
    Err(MemberError::Unreadable(reason))
}

/// A value with a line feed hides no later record, and is not taken for records.
#[test]
fn values_may_have_line_feeds() {
    let mut tar = Builder::new(Vec::new());
    let records = [
        ("SCHILY.xattr.user.note", b"one\n9 size=1\ntwo".as_slice()),
        ("path", b"two\nlines"),
    ];
    tar.append_pax_extensions(records).expect("written");
    append(&mut tar, "short", b"data");
    let bytes = tar.into_inner().expect("finished");
    let members = scan(&bytes, 100);
    assert_eq!(member(&bytes, &members, "two\nlines"), Some(&b"data"[..]));
    assert_eq!(members.member(b"short"), Err(MemberError::Absent));
}

/// A link has the bytes that it has after `tar x`, or is refused.
#[test]
fn links_lead_to_files() {
    let long = "n".repeat(150);
    let mut tar = Builder::new(Vec::new());
    append(&mut tar, "file", b"old");
    append(&mut tar, &long, b"long");
    link(&mut tar, EntryType::Link, "hard", "./file");
    link(&mut tar, EntryType::Link, "early", "late");
    for (name, target) in [
        ("d/soft", "../file"),
        ("chain", "d/soft"),
        ("to-long", &long),
        ("forward", "late"),
        ("folder", "d/e"),
        ("absolute", "/file"),
        ("outside", "../file"),
        ("circle", "circle"),
        ("through", "folder/../file"),
    ] {
        link(&mut tar, EntryType::Symlink, name, target);
    }
    append(&mut tar, "file", b"new");
    append(&mut tar, "late", b"late");
    let bytes = tar.into_inner().expect("finished");
    let members = scan(&bytes, 512);
    for (name, data) in [
        ("hard", "old"),
        ("d//soft", "new"),
        ("chain", "new"),
        ("to-long", "long"),
        ("forward", "late"),
    ] {
        assert_eq!(member(&bytes, &members, name), Some(data.as_bytes()));
    }
    for name in [
        "early", "folder", "absolute", "outside", "circle", "through",
    ] {
        let found = members.member(name.as_bytes());
        assert_eq!(found, refused(Unreadable::Link), "{name}");
    }
}

/// A sparse file is refused under its own name, and has no other.
#[test]
fn sparse_files_are_refused() {
    let mut tar = Builder::new(Vec::new());
    let records = [
        ("comment", b"a\nb".as_slice()),
        ("GNU.sparse.name", b"holes"),
        ("path", b"made-up"),
    ];
    tar.append_pax_extensions(records).expect("written");
    append(&mut tar, "made-up", b"a map and data");
    let members = scan(&tar.into_inner().expect("finished"), 512);
    assert_eq!(members.member(b"holes"), refused(Unreadable::Sparse));
    assert_eq!(members.member(b"made-up"), Err(MemberError::Absent));
}

/// A shard with a flaw has the members before it. Of no other name is it said that it does not exist.
/// Method: a table of what follows a first member.
#[test]
fn a_flaw_is_the_answer_for_later_members() {
    let entry = |kind, name: &str, data: &[u8]| {
        let mut tar = Builder::new(Vec::new());
        let mut header = header(kind, data.len());
        tar.append_data(&mut header, name, data).expect("written");
        tar.get_ref().clone()
    };
    let first = entry(EntryType::Regular, "a", b"1");
    let second = entry(EntryType::Regular, "b", &[2; 600]);
    let mut damaged = second.clone();
    damaged[3] ^= 1;
    let long = vec![b'n'; (1 << 20) + 1];
    for (rest, flaw) in [
        (Vec::new(), Unreadable::Truncated),
        (second[..100].to_vec(), Unreadable::Truncated),
        (second[..1111].to_vec(), Unreadable::Truncated),
        (damaged, Unreadable::Damaged(1536)),
        (
            entry(EntryType::XHeader, "x", b"99 path=b\n"),
            Unreadable::Damaged(2048),
        ),
        (
            entry(EntryType::XHeader, "x", b"0 path=b\n"),
            Unreadable::Damaged(2048),
        ),
        (
            entry(EntryType::XGlobalHeader, "g", b"9 path=b\n"),
            Unreadable::GlobalHeader,
        ),
        (
            entry(EntryType::GNULongName, "L", &long),
            Unreadable::LongHeader,
        ),
        ([&[0; 1024], second.as_slice()].concat(), Unreadable::Joined),
    ] {
        let members = scan(&[first.as_slice(), &rest].concat(), 512);
        assert_eq!(members.member(b"a"), Ok((512, 1)), "{flaw}");
        assert_eq!(members.member(b"b"), refused(flaw));
    }
}

/// What is no tar has no members. What is compressed may have some.
#[test]
fn other_objects_have_no_members() {
    for length in [20, 5000] {
        let mut bytes = vec![0; length];
        assert_eq!(scan(&bytes, 512).member(b"a"), Err(MemberError::Absent));
        bytes.fill(0x1f);
        assert_eq!(scan(&bytes, 512).member(b"a"), Err(MemberError::Absent));
        bytes[1] = 0x8b;
        assert_eq!(
            scan(&bytes, 512).member(b"a"),
            refused(Unreadable::Compressed)
        );
    }
}

/// The bytes between two headers can be left out.
#[test]
fn data_can_be_passed_over() {
    let mut tar = Builder::new(Vec::new());
    append(&mut tar, "a", &[1; 100_000]);
    append(&mut tar, "b", b"b");
    let bytes = tar.into_inner().expect("finished");
    let mut scanner = Scanner::default();
    scanner.push(&bytes[..600]).expect("few members");
    assert_eq!(scanner.unwanted(), 100_352 - 88);
    let next = usize::try_from(scanner.pass_over()).expect("short");
    scanner.push(&bytes[next..]).expect("few members");
    assert_eq!(scanner.finish(bytes.len() as u64), scan(&bytes, 512));
}
