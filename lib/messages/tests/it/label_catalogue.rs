//! Labels by names.

use proptest::collection::{btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use types::label_catalogue::{LabelEntry, LabelKind, ParseNamesError};
use types::{Label, LabelCatalogue};

fn entry(kind: LabelKind, number: u32, name: &str, short: Option<&str>) -> LabelEntry {
    LabelEntry {
        kind,
        number,
        name: name.to_owned(),
        abbreviation: short.map(str::to_owned),
        colour: None,
    }
}

/// A level, a compartment and a nation.
pub(super) fn entries_of_each_kind() -> Vec<LabelEntry> {
    let secret = LabelEntry {
        colour: Some("#c8102e".to_owned()),
        ..entry(LabelKind::Level, 2, "SECRET", Some("S"))
    };
    vec![
        secret,
        entry(LabelKind::Compartment, 5, "ATOMAL", None),
        entry(LabelKind::Nation, 7, "Germany", Some("DEU")),
    ]
}

fn catalogue() -> LabelCatalogue {
    let entries = vec![
        entry(LabelKind::Level, 0, "UNCLASSIFIED", Some("U")),
        entry(
            LabelKind::Level,
            1,
            "VS-NUR FÜR DEN DIENSTGEBRAUCH",
            Some("VS-NfD"),
        ),
        entry(LabelKind::Level, 2, "SECRET", Some("S")),
        entry(LabelKind::Compartment, 3, "Cryptography", Some("CRYPTO")),
        entry(LabelKind::Compartment, 5, "ATOMAL", None),
        entry(LabelKind::Nation, 7, "Germany", Some("DEU")),
        entry(LabelKind::Nation, 8, "Côte d’Ivoire", Some("CIV")),
    ];
    LabelCatalogue::new(entries).unwrap()
}

fn label(level: u16, compartments: &[u32], releasability: &[u32]) -> Label {
    Label {
        level,
        compartments: compartments.iter().copied().collect(),
        releasability: releasability.iter().copied().collect(),
    }
}

/// Labels are shown by names, and every usual way to write one is read. What has no name stays a number.
/// Method: a table of labels with their text, and of other texts for them.
#[test]
fn labels_are_shown_and_read_by_names() {
    let names = catalogue();
    for (label, text, others) in [
        (
            label(0, &[], &[]),
            "UNCLASSIFIED",
            &["u", "level 0", "Level 0"][..],
        ),
        (
            label(1, &[], &[]),
            "VS-NUR FÜR DEN DIENSTGEBRAUCH",
            &["vs-nfd", "vs-nur für  den dienstgebrauch", "VS–NfD"],
        ),
        (
            label(2, &[3, 5], &[7, 8]),
            "SECRET//CRYPTO/ATOMAL REL DEU CIV",
            &[
                "level 2 compartments 3,5 released to 7,8",
                "SECRET//CRYPTO/ATOMAL//REL TO DEU, CIV",
                "s//atomal/cryptography rel Germany, Côte d'Ivoire",
                "level 2//3/5 rel 7 8",
            ],
        ),
        (
            label(2, &[], &[7]),
            "SECRET REL DEU",
            &["SECRET REL TO DEU"],
        ),
        (label(9, &[3, 4], &[6]), "level 9//CRYPTO/4 REL 6", &[]),
        (
            label(9, &[4], &[6]),
            "level 9 compartments 4 released to 6",
            &[],
        ),
    ] {
        assert_eq!(names.text(&label), text);
        for text in others.iter().chain([&text]) {
            assert_eq!(names.parse(text).as_ref(), Ok(&label), "{text}");
        }
    }
    for bad in [
        "",
        "2",
        "SECRT",
        "SECRET//",
        "SECRET REL",
        "SECRET//CRYPTO/",
        "SECRET REL DEU FRA",
        "SECRET DEU",
        "level 70000",
        "SECRET//+3",
        "SECRET REL DEU REL CIV",
    ] {
        assert!(names.parse(bad).is_err(), "{bad}");
    }
    let unknown = names.parse("secret//krypto").unwrap_err().to_string();
    assert!(
        unknown.starts_with("no compartment is called KRYPTO;"),
        "{unknown}"
    );
}

/// Without names, labels are shown and read as ever.
#[test]
fn without_names_there_are_numbers() {
    let none = LabelCatalogue::default();
    let label = label(2, &[3, 5], &[7]);
    assert_eq!(none.text(&label), label.to_string());
    assert_eq!(none.parse(&label.to_string()), Ok(label));
    for bad in ["SECRET", "Level 2", "2"] {
        let error = none.parse(bad);
        assert!(
            matches!(error, Err(ParseNamesError::Numbers(_))),
            "{error:?}"
        );
    }
}

/// A name that could be taken for something else is refused with the reason.
/// Method: a table of entries, each added to a good catalogue.
#[test]
fn misleading_names_are_refused() {
    use LabelKind::{Compartment, Level, Nation};
    let long = "x".repeat(65);
    for (entry, reason) in [
        (
            entry(Level, 2, "TOP SECRET", None),
            "level 2 is already \"SECRET\"",
        ),
        (entry(Level, 3, "secret", None), "already a name of level 2"),
        (
            entry(Level, 3, "TOP SECRET", Some("s")),
            "already a name of level 2",
        ),
        (entry(Level, 65_536, "TOP SECRET", None), "at most 65535"),
        (entry(Level, 3, "Level 2", None), "read as another label"),
        (
            entry(Level, 3, "LEVEL 99999", None),
            "read as another label",
        ),
        (
            entry(Level, 3, "level 3 compartments 5", None),
            "read as another label",
        ),
        (entry(Level, 3, "SECRET REL DEU", None), "a list of nations"),
        (entry(Level, 3, "SECRET//CRYPTO", None), "contains '/'"),
        (entry(Compartment, 9, "5", None), "has no letter"),
        (entry(Compartment, 9, "A,B", None), "contains ','"),
        (
            entry(Compartment, 9, "\u{1b}[2JX", None),
            "contains '\\u{1b}'",
        ),
        (
            entry(Compartment, 9, "X\u{202e}Y", None),
            "contains '\\u{202e}'",
        ),
        (entry(Compartment, 9, "$(reboot)", None), "contains '$'"),
        (entry(Compartment, 9, "U\u{308}", None), "contains"),
        (entry(Compartment, 9, &long, None), "longer than 64"),
        (entry(Compartment, 9, "", None), "has no letter"),
        (entry(Compartment, 9, "X  Y", None), "a space too many"),
        (entry(Nation, 9, "Tonga", Some("TO")), "a list of nations"),
        (
            entry(Nation, 9, "New Zealand", None),
            "needs an abbreviation",
        ),
        (entry(Nation, 9, "New Zealand", Some("N Z")), "one word"),
    ] {
        let mut entries: Vec<LabelEntry> = catalogue().entries().cloned().collect();
        let position = entries.len();
        entries.push(entry.clone());
        let error = LabelCatalogue::new(entries).unwrap_err();
        assert_eq!(error.position, position);
        assert!(error.reason.contains(reason), "{entry:?}: {error}");
    }
    let own = entry(Level, 3, "Level 3", None);
    assert!(LabelCatalogue::new(vec![own]).is_ok(), "it means the same");
}

/// Whoever has a label may know the entries that a label below it can have.
#[test]
fn a_label_covers_its_entries() {
    let known = |own: &Label| -> Vec<u32> {
        let names = catalogue();
        let entries: Vec<_> = names.entries().cloned().collect();
        let covered = entries.iter().filter(|entry| entry.is_covered_by(own));
        covered.map(|entry| entry.number).collect()
    };
    assert_eq!(known(&label(0, &[], &[])), [0]);
    assert_eq!(known(&label(1, &[5], &[])), [0, 1, 5]);
    assert_eq!(known(&label(2, &[3, 5], &[7])), [0, 1, 2, 3, 5, 7, 8]);
}

/// Names that are hard to tell apart, or that look like other parts of a label.
fn name() -> impl Strategy<Value = String> {
    let words = [
        "A",
        "a",
        "B",
        "AB",
        "REL",
        "TO",
        "TOP",
        "SECRET",
        "level",
        "Level 1",
        "2",
        "A2",
        "ß",
        "SS",
        "Σ",
        "ς",
        "É",
        "compartments",
        "released to",
        "3,5",
        "A/B",
        "A-B",
        "A–B",
        "D'E",
        "D’E",
        "I",
        "İ",
        "ı",
        "",
    ];
    let word = proptest::sample::select(words.to_vec());
    vec(word, 1..3).prop_map(|words| words.join(" "))
}

fn entries() -> impl Strategy<Value = Vec<LabelEntry>> {
    let kind = proptest::sample::select(vec![
        LabelKind::Level,
        LabelKind::Compartment,
        LabelKind::Nation,
    ]);
    let entry = (kind, 0..6_u32, name(), option::of(name()));
    let entry = entry.prop_map(|(kind, number, name, abbreviation)| LabelEntry {
        kind,
        number,
        name,
        abbreviation,
        colour: None,
    });
    vec(entry, 0..24)
}

fn labels() -> impl Strategy<Value = Label> {
    let ids = || btree_set(0..6_u32, 0..4);
    (0..6_u16, ids(), ids()).prop_map(|(level, compartments, releasability)| Label {
        level,
        compartments,
        releasability,
    })
}

/// Each way to write a component: the number, and both names.
fn spellings(names: &LabelCatalogue, kind: LabelKind, number: u32) -> Vec<String> {
    let mut all = vec![match kind {
        LabelKind::Level => format!("level {number}"),
        _ => number.to_string(),
    }];
    if let Some(entry) = names.entry(kind, number) {
        all.push(entry.name.clone());
        all.extend(entry.abbreviation.clone());
    }
    all
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    /// What is shown for a label is read as that label, and so is every other way to write it: by names, abbreviations
    /// and numbers, in any case. So no text is read as two labels.
    /// Method: catalogues of confusable names, less the entries that are refused; random labels and spellings.
    #[test]
    fn no_text_means_two_labels(
        entries in entries(),
        label in labels(),
        choice in vec(0..3_usize, 12),
        lower in any::<bool>(),
    ) {
        let mut accepted = Vec::new();
        for entry in entries {
            accepted.push(entry);
            if LabelCatalogue::new(accepted.clone()).is_err() {
                accepted.pop();
            }
        }
        let names = LabelCatalogue::new(accepted).unwrap();
        let shown = names.text(&label);
        prop_assert_eq!(names.parse(&shown), Ok(label.clone()), "{}", shown);

        let mut choice = choice.into_iter();
        let mut written = |kind, number| {
            let mut all = spellings(&names, kind, number);
            let chosen = choice.next().unwrap_or(0) % all.len();
            all.swap_remove(chosen)
        };
        let mut text = written(LabelKind::Level, u32::from(label.level));
        let compartments = label.compartments.iter().map(|id| written(LabelKind::Compartment, *id));
        let compartments: Vec<String> = compartments.collect();
        if !compartments.is_empty() {
            text = format!("{text}//{}", compartments.join("/"));
        }
        let nations = label.releasability.iter().map(|id| written(LabelKind::Nation, *id));
        let nations: Vec<String> = nations.collect();
        // One name of several words is not told from several names.
        if !nations.is_empty() && (nations.len() > 1 || !nations[0].contains(' ')) {
            text = format!("{text} REL {}", nations.join(", "));
        } else if !nations.is_empty() {
            return Ok(());
        }
        if lower && !names.is_empty() {
            text = text.to_lowercase();
        }
        if !names.is_empty() || compartments.is_empty() && nations.is_empty() {
            prop_assert_eq!(names.parse(&text), Ok(label.clone()), "{}", text);
        }
    }
}
