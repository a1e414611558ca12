//! Which changes of directories need two operators, and which are refused.

use super::{Provider, apply_now, level, openid, rule, set_command, sign_out_command};
use crate::fixture::Machine;
use bytes::Bytes;
use messages::certificates::CertificateRole;
use messages::directories::{Directory, KeySetPlace, MAX_DIRECTORIES, MAX_SIGN_OUTS};
use messages::metadata::WallTime;
use messages::policies::PolicyRefusal;
use strongroom_metadata::command::{
    CertificateCommand, ClusterCommand, DirectoryCommand, LabelWord,
};
use strongroom_metadata::tables::{
    DIRECTORIES, DirectoryRow, Mapping, SIGN_OUTS, SITE_SECRETS, SignOutRow, SiteSecret,
};
use strongroom_metadata::{Refusal, Reply, feature_level};
use types::label_catalogue::{LabelEntry, LabelKind};

const NAME: &str = "campus";

fn directory() -> Directory {
    Provider::new(NAME).directory()
}

/// What an operator sends as the sealed directory. Those of two operators differ, as their secrets may.
fn sealed_by(operator: u64) -> Bytes {
    format!("sealed by {operator}").into()
}

fn set(machine: &Machine, by: u64, directory: &Directory) -> Reply {
    apply_now(machine, set_command(by, directory, sealed_by(by)))
}

fn waits(reply: &Reply) -> bool {
    matches!(reply, Reply::Ids { count: 1, .. })
}

fn refused(refusal: PolicyRefusal) -> Reply {
    Reply::Refused(Refusal::Policy(refusal))
}

fn approve(machine: &Machine, directory: &Directory) {
    assert!(waits(&set(machine, 1, directory)));
    assert_eq!(set(machine, 2, directory), Reply::Done);
}

/// The directory in force, and what is sealed of it.
fn stored(machine: &Machine) -> (Option<DirectoryRow>, Option<Bytes>) {
    let row = DIRECTORIES.get(&machine.store, &NAME.to_owned());
    let sealed = SITE_SECRETS.get(&machine.store, &SiteSecret::directory(NAME));
    (row.unwrap(), sealed.unwrap())
}

/// The commands that need a directory in force: to sign out one person, to sign out all, and to remove it.
fn endings(by: u64) -> [DirectoryCommand; 3] {
    let name = NAME.to_owned();
    [
        sign_out_command(by, NAME, Some("ada")),
        sign_out_command(by, NAME, None),
        DirectoryCommand::Remove { by, name },
    ]
}

/// One operator is not enough, nor the same one twice, nor two who ask for different directories. An approval counts once.
#[test]
fn two_operators_ask_for_the_same_directory() {
    let (machine, directory) = (Machine::raised(), directory());
    let mut other = directory.clone();
    other.rules[0].role = "writer".into();
    for (by, asked) in [(1, &directory), (1, &directory), (2, &other)] {
        assert!(waits(&set(&machine, by, asked)));
        assert_eq!(stored(&machine), (None, None));
    }
    assert_eq!(set(&machine, 3, &directory), Reply::Done);
    let row = stored(&machine).0.unwrap();
    assert_eq!(row.mapping, Mapping::of(&directory));
    assert_eq!(row.approved_by, [1, 3]);

    for ending in endings(1) {
        assert_eq!(apply_now(&machine, ending), Reply::Done);
    }
    assert!(waits(&set(&machine, 3, &directory)));
    assert_eq!(stored(&machine), (None, None));
}

/// One operator withdraws rules and replaces secrets. Everything that could give somebody more needs a second one.
/// Method: a table of changes by a third operator, each to a new cluster.
#[test]
fn one_operator_gives_nobody_more() {
    type Change = fn(&mut Directory);
    let cases: [(&str, Change, bool); 11] = [
        ("other secrets", |_| {}, true),
        ("one rule less", |it| it.rules.truncate(2), true),
        ("no rules", |it| it.rules.clear(), true),
        ("a rule more", |it| it.rules.push(rule("guests", 0)), false),
        ("a higher rule", |it| it.rules[2].label = level(1), false),
        ("another role", |it| it.rules[0].role = "x".into(), false),
        ("another group", |it| it.rules[0] = rule("guests", 2), false),
        ("highest label", |it| it.highest_labels[0].level = 3, false),
        ("longer sessions", |it| it.session_seconds += 1, false),
        (
            "another audience",
            |it| openid(it).audiences.push("shop".into()),
            false,
        ),
        (
            "other keys",
            |it| openid(it).keys = KeySetPlace::Discovered,
            false,
        ),
    ];
    for (what, change, alone) in cases {
        let (machine, mut directory) = (Machine::raised(), directory());
        approve(&machine, &directory);
        let before = stored(&machine);
        change(&mut directory);
        let mut last = 3;
        if !alone {
            assert!(waits(&set(&machine, 3, &directory)), "{what}");
            assert_eq!(stored(&machine), before, "{what}");
            last = 1;
        }
        assert_eq!(set(&machine, last, &directory), Reply::Done, "{what}");
        let (row, sealed) = stored(&machine);
        let row = row.unwrap();
        assert_eq!(row.mapping, Mapping::of(&directory), "{what}");
        assert_eq!(sealed, Some(sealed_by(last)), "{what}");
        let approvers = if alone { [1, 2] } else { [3, 1] };
        assert_eq!(row.approved_by, approvers, "{what}");
    }
}

#[test]
fn a_withdrawn_rule_needs_two_operators_again() {
    let (machine, whole) = (Machine::raised(), directory());
    approve(&machine, &whole);
    let mut narrower = whole.clone();
    narrower.rules.remove(0);
    assert_eq!(set(&machine, 1, &narrower), Reply::Done);
    assert!(waits(&set(&machine, 2, &whole)));
    assert_eq!(stored(&machine).0.unwrap().mapping, Mapping::of(&narrower));
}

#[test]
fn directories_wait_for_their_level() {
    let machine = Machine::raised_to(feature_level::DIRECTORIES - 1);
    let too_low = Reply::Refused(Refusal::LevelTooLow);
    assert_eq!(set(&machine, 1, &directory()), too_low);
    for ending in endings(1) {
        assert_eq!(apply_now(&machine, ending), too_low);
    }
}

/// A revoked operator changes nothing, and a request from before the revocation no longer counts.
#[test]
fn a_revoked_operator_is_not_one_of_two() {
    let (machine, directory) = (Machine::raised(), directory());
    assert!(waits(&set(&machine, 3, &directory)));
    let (role, number) = (CertificateRole::Operator, 3);
    let revoke = ClusterCommand::Certificate(CertificateCommand::Withdraw { role, number });
    assert_eq!(machine.cluster(revoke), Reply::Done);
    approve(&machine, &directory);

    let (before, not_admitted) = (stored(&machine), Reply::Refused(Refusal::NotAdmitted));
    assert_eq!(set(&machine, 3, &directory), not_admitted);
    for ending in endings(3) {
        assert_eq!(apply_now(&machine, ending), not_admitted);
    }
    assert_eq!(stored(&machine), before);
}

/// An issuer has one directory, and there are only so many. Only a directory that exists can be ended.
#[test]
fn directories_are_refused() {
    let (machine, first) = (Machine::raised(), directory());
    for ending in endings(1) {
        let reply = apply_now(&machine, ending);
        assert_eq!(reply, refused(PolicyRefusal::NoSuchDirectory));
    }
    approve(&machine, &first);
    let mut next = first.clone();
    next.name = "second".into();
    assert_eq!(set(&machine, 1, &next), refused(PolicyRefusal::IssuerTaken));

    for number in 1..=MAX_DIRECTORIES {
        next.name = format!("unit-{number}");
        openid(&mut next).issuer = format!("https://{number}.example.org");
        if number < MAX_DIRECTORIES {
            approve(&machine, &next);
        }
    }
    let too_many = refused(PolicyRefusal::TooManyDirectories);
    assert_eq!(set(&machine, 1, &next), too_many);
    assert_eq!(set(&machine, 1, &first), Reply::Done);
}

/// A sign-out is never forgotten while a login could outlast it. If there are too many, everybody can be signed out.
/// Method: rows for as many people as there may be, of which one is no longer needed.
#[test]
fn sign_outs_are_bounded() {
    let machine = Machine::raised();
    approve(&machine, &directory());
    machine.write(|txn| {
        for person in 0..MAX_SIGN_OUTS {
            let row = SignOutRow {
                number: 0,
                at: WallTime(0),
                needed_until_ms: if person == 0 { 0 } else { u64::MAX },
            };
            SIGN_OUTS.put(txn, &(NAME.to_owned(), person.to_string()), &row);
        }
    });
    for (person, expected, rows) in [
        (Some("ada"), Reply::Done, MAX_SIGN_OUTS),
        (
            Some("bob"),
            refused(PolicyRefusal::TooManySignOuts),
            MAX_SIGN_OUTS,
        ),
        (Some("ada"), Reply::Done, MAX_SIGN_OUTS),
        (None, Reply::Done, 0),
        (Some("bob"), Reply::Done, 1),
    ] {
        let reply = apply_now(&machine, sign_out_command(1, NAME, person));
        let left = SIGN_OUTS.scan(&machine.store, &[]).count();
        assert_eq!((reply, left), (expected, rows), "{person:?}");
    }
}

/// One operator cannot take the name from a level that a directory gives, or that one is asked to give.
/// Method: level 1 is only in a rule, level 3 only in the highest label, and level 4 nowhere.
#[test]
fn labels_of_directories_are_in_use() {
    let name_levels = |machine: &Machine, without: u32| {
        let entry = |number| LabelEntry {
            kind: LabelKind::Level,
            number,
            name: ["A", "B", "C", "D"][number as usize - 1].to_owned(),
            abbreviation: None,
            colour: None,
        };
        let numbers = (1..=4_u32).filter(|number| *number != without);
        let entries: Vec<LabelEntry> = numbers.map(entry).collect();
        let words = entries.iter().flat_map(LabelWord::of_entry).collect();
        let by = 1;
        machine.cluster(ClusterCommand::NameLabels { by, entries, words })
    };
    let mut directory = directory();
    directory.highest_labels = vec![level(3)];
    for operators in [&[1][..], &[1, 2]] {
        for (without, is_used) in [(1, true), (3, true), (4, false)] {
            let machine = Machine::raised();
            assert_eq!(name_levels(&machine, 0), Reply::Done);
            for by in operators {
                set(&machine, *by, &directory);
            }
            let reply = name_levels(&machine, without);
            let is_expected = if is_used {
                waits(&reply)
            } else {
                reply == Reply::Done
            };
            assert!(is_expected, "{operators:?}, level {without}: {reply:?}");
        }
    }
}
