//! Names of labels: which changes need two operators.

use crate::fixture::{Machine, World};
use bytes::Bytes;
use messages::admin::ServerRole;
use strongroom_metadata::apply::{APPROVAL_MS, MAX_LABEL_WORDS};
use strongroom_metadata::command::{ClusterCommand, Command, DowntimeCommand, LabelWord};
use strongroom_metadata::tables::LABEL_NAMES;
use strongroom_metadata::{Refusal, Reply};
use types::Label;
use types::id::TenantId;
use types::label_catalogue::{LabelEntry, LabelKind};

type Names<'a> = &'a [(LabelKind, u32, &'a str)];

const LEVEL: LabelKind = LabelKind::Level;
const COMPARTMENT: LabelKind = LabelKind::Compartment;
const NATION: LabelKind = LabelKind::Nation;

/// What every test begins with. The bucket of [`world`] uses 2, 3 and 7.
const FIRST: Names<'_> = &[
    (LEVEL, 1, "RESTRICTED"),
    (LEVEL, 2, "SECRET"),
    (COMPARTMENT, 3, "CRYPTO"),
    (COMPARTMENT, 4, "ATOMAL"),
    (NATION, 7, "DEU"),
    (NATION, 8, "FRA"),
];

fn used() -> Label {
    Label {
        level: 2,
        compartments: [3].into(),
        releasability: [7].into(),
    }
}

fn load(machine: &Machine, by: u64, names: Names<'_>) -> Reply {
    let entry = |(kind, number, name): &(LabelKind, u32, &str)| LabelEntry {
        kind: *kind,
        number: *number,
        name: (*name).to_owned(),
        abbreviation: None,
        colour: None,
    };
    let entries: Vec<LabelEntry> = names.iter().map(entry).collect();
    let words = entries.iter().flat_map(LabelWord::of_entry).collect();
    machine.cluster(ClusterCommand::NameLabels { by, entries, words })
}

fn waits(reply: &Reply) -> bool {
    matches!(reply, Reply::Ids { count: 1, .. })
}

fn present(machine: &Machine) -> Vec<(u32, String)> {
    let row = LABEL_NAMES.get(&machine.store, &()).unwrap();
    let entries = row.unwrap_or_default().entries.into_iter();
    entries.map(|entry| (entry.number, entry.name)).collect()
}

/// [`FIRST`], with other names for some numbers, and without those that get none.
fn with(changes: Names<'_>, without: &[(LabelKind, u32)]) -> Vec<(LabelKind, u32, String)> {
    let mut names: Vec<_> = FIRST
        .iter()
        .map(|(kind, number, name)| (*kind, *number, (*name).to_owned()))
        .collect();
    names.retain(|(kind, number, _)| {
        let is_changed = changes.iter().any(|new| (new.0, new.1) == (*kind, *number));
        !is_changed && !without.contains(&(*kind, *number))
    });
    names.extend(
        changes
            .iter()
            .map(|(kind, number, name)| (*kind, *number, (*name).to_owned())),
    );
    names
}

fn borrowed(names: &[(LabelKind, u32, String)]) -> Vec<(LabelKind, u32, &str)> {
    names
        .iter()
        .map(|(kind, number, name)| (*kind, *number, name.as_str()))
        .collect()
}

/// A cluster with [`FIRST`] and a bucket.
fn world() -> World {
    let mut world = World::new();
    assert_eq!(load(&world.machine, 1, FIRST), Reply::Done);
    world.make_labelled("labelled", used());
    world
}

/// One operator adds names and changes those that nothing uses. If a name in use would mean another number, or a number
/// in use would lose its entry, another operator has to want exactly the same.
/// Method: a table of changes, each to a new cluster.
#[test]
fn names_in_use_need_two_operators() {
    for (changes, without, alone) in [
        (
            &[(LEVEL, 3, "TOP SECRET"), (NATION, 9, "POL")][..],
            &[][..],
            true,
        ),
        (&[(COMPARTMENT, 4, "BOHEMIA")], &[], true),
        (&[], &[(COMPARTMENT, 4), (NATION, 8), (LEVEL, 1)], true),
        (&[(COMPARTMENT, 3, "CRYPTOGRAPHY")], &[], true),
        (&[], &[(COMPARTMENT, 3)], false),
        (&[], &[(LEVEL, 2)], false),
        (&[], &[(NATION, 7)], false),
        (
            &[(COMPARTMENT, 3, "ATOMAL"), (COMPARTMENT, 4, "crypto")],
            &[],
            false,
        ),
        (&[(COMPARTMENT, 5, "CRYPTO")], &[(COMPARTMENT, 3)], false),
        (
            &[(COMPARTMENT, 3, "CIPHERS"), (COMPARTMENT, 5, "CRYPTO")],
            &[],
            false,
        ),
        (
            &[(LEVEL, 1, "SECRET"), (LEVEL, 2, "RESTRICTED")],
            &[],
            false,
        ),
        (&[(NATION, 7, "FRA"), (NATION, 8, "DEU")], &[], false),
    ] {
        let world = world();
        let machine = &world.machine;
        let before = present(machine);
        let names = with(changes, without);
        let names = borrowed(&names);
        if alone {
            assert_eq!(load(machine, 1, &names), Reply::Done, "{names:?}");
        } else {
            for _ in 0..2 {
                assert!(waits(&load(machine, 1, &names)), "{names:?}");
                assert_eq!(present(machine), before);
            }
            assert_eq!(load(machine, 2, &names), Reply::Done, "{names:?}");
        }
        assert_eq!(present(machine).len(), names.len());
        assert_ne!(present(machine), before);
    }
}

/// Everything with a label counts as a use of its numbers.
/// Method: remove a compartment that only an access key, a named key, a gateway's token or a gateway has.
#[test]
fn every_label_counts() {
    let label = Label {
        compartments: [4].into(),
        ..Label::default()
    };
    let add_user = ClusterCommand::AddUser {
        name: "ada".to_owned(),
        id: "1".to_owned(),
        tenant: TenantId::new(0),
    };
    let add_key = ClusterCommand::AddKey {
        id: "K1".to_owned(),
        user: "ada".to_owned(),
        user_id: "1".to_owned(),
        label: label.clone(),
        secret: Bytes::from_static(b"sealed"),
    };
    let add_token = ClusterCommand::AddToken {
        role: ServerRole::Gateway,
        lifetime_ms: 3_600_000,
        label: Some(label.clone()),
    };
    let use_token = |token| ClusterCommand::UseToken {
        token,
        key: [1; 32],
        address: None,
    };
    let without = with(&[], &[(COMPARTMENT, 4)]);
    let without = borrowed(&without);
    let remove = |machine: &Machine| load(machine, 1, &without);

    let machine = Machine::raised();
    assert_eq!(load(&machine, 1, FIRST), Reply::Done);
    machine.cluster(add_user);
    machine.cluster(add_key);
    assert!(waits(&remove(&machine)));
    machine.cluster(ClusterCommand::RemoveKey {
        id: "K1".to_owned(),
    });
    assert_eq!(remove(&machine), Reply::Done);

    let machine = Machine::raised();
    assert_eq!(load(&machine, 1, FIRST), Reply::Done);
    let Reply::Token(token) = machine.cluster(add_token) else {
        panic!("there is a token");
    };
    assert!(waits(&remove(&machine)));
    let Reply::Enrolled { node, .. } = machine.cluster(use_token(token)) else {
        panic!("the gateway joins");
    };
    machine.cluster(ClusterCommand::RemoveToken { token });
    assert!(waits(&remove(&machine)));
    let revoked = false;
    machine.cluster(ClusterCommand::RemoveNode { node, revoked });
    assert_eq!(remove(&machine), Reply::Done);
}

/// One operator cannot give a name in use to another number in two steps either: the first step leaves the name without
/// a meaning, but it is remembered.
#[test]
fn a_name_is_not_moved_in_two_steps() {
    let world = world();
    let machine = &world.machine;
    let renamed = with(&[(COMPARTMENT, 3, "CIPHERS")], &[]);
    assert_eq!(load(machine, 1, &borrowed(&renamed)), Reply::Done);
    let again = with(&[(COMPARTMENT, 3, "CIPHERS"), (NATION, 9, "POL")], &[]);
    assert_eq!(load(machine, 1, &borrowed(&again)), Reply::Done);
    let moved = with(
        &[(COMPARTMENT, 3, "CIPHERS"), (COMPARTMENT, 5, "CRYPTO")],
        &[],
    );
    assert!(waits(&load(machine, 1, &borrowed(&moved))));
    assert_eq!(
        load(machine, 1, FIRST),
        Reply::Done,
        "it means what it meant"
    );
}

/// The second operator approves what the first one has seen: the same names, in place of the same ones, within a day.
#[test]
fn both_operators_want_the_same() {
    let world = world();
    let machine = &world.machine;
    let without = with(&[], &[(COMPARTMENT, 3)]);
    let other = with(&[(NATION, 9, "POL")], &[(COMPARTMENT, 3)]);
    let (without, other) = (borrowed(&without), borrowed(&other));
    assert!(waits(&load(machine, 1, &without)));
    assert!(waits(&load(machine, 2, &other)), "it is another change");
    let added = with(&[(NATION, 9, "POL")], &[]);
    assert_eq!(load(machine, 1, &borrowed(&added)), Reply::Done);
    assert!(
        waits(&load(machine, 2, &without)),
        "the present names differ"
    );

    let propose = DowntimeCommand::Propose {
        by: 1,
        length_ms: APPROVAL_MS,
        reason: "a test".to_owned(),
    };
    let Reply::Ids { first: number, .. } = machine.apply(Command::Downtime(propose)) else {
        panic!("it is proposed");
    };
    machine.apply(Command::Downtime(DowntimeCommand::Approve {
        by: 2,
        number,
    }));
    assert!(waits(&load(machine, 1, &without)), "a day has passed");
    assert_eq!(load(machine, 2, &without), Reply::Done);
}

/// Below its feature level the command is refused, and so are more names than the row has room for.
#[test]
fn names_have_limits() {
    let refused = load(&Machine::new(), 1, FIRST);
    assert_eq!(refused, Reply::Refused(Refusal::LevelTooLow));
    let word = |number| LabelWord {
        kind: COMPARTMENT,
        word: format!("c{number}"),
        number,
    };
    let words = (0..=u32::try_from(MAX_LABEL_WORDS).unwrap()).map(word);
    let many = ClusterCommand::NameLabels {
        by: 1,
        entries: Vec::new(),
        words: words.collect(),
    };
    let refused = Machine::raised().cluster(many);
    assert_eq!(refused, Reply::Refused(Refusal::TooManyLabelNames));
}
