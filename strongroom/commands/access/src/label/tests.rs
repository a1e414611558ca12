//! Files as people save them, and what is shown of a change.

use super::file::parse;
use super::*;
use messages::labels::GuardedChange;

const PLAIN: &str = include_str!("../../../../../examples/labels/plain.toml");
const NATO: &str = include_str!("../../../../../examples/labels/nato.csv");

fn read(text: &str) -> LabelCatalogue {
    parse(text.as_bytes(), None).unwrap_or_else(|error| panic!("{error:#}:\n{text}"))
}

/// The examples are read as they are meant.
#[test]
fn the_examples_are_read() {
    let plain = read(PLAIN);
    let label = plain.parse("SECRET//Patients/HR REL DEU FRA").unwrap();
    let numbers = "level 3 compartments 1,2 released to 250,276";
    assert_eq!(label.to_string(), numbers);
    let nato = read(NATO);
    let label = nato.parse("ns//crypto/atomal rel deu").unwrap();
    assert_eq!(nato.text(&label), "NATO SECRET//CRYPTO/ATOMAL REL DEU");
    assert_eq!(nato.entry(LabelKind::Nation, 792).unwrap().name, "Türkiye");
    for line_end in ["\r\n", "\r"] {
        assert_eq!(read(&PLAIN.replace('\n', line_end)), plain);
    }
}

/// A table means the same however people and spreadsheets save it.
/// Method: variants of one file, each compared with the original.
#[test]
fn a_table_is_read_however_it_is_saved() {
    let table = "kind,number,name,abbreviation,colour\n\
                 level,2,VS-NUR FÜR DEN DIENSTGEBRAUCH,VS-NfD,#0033a0\n\
                 compartment,5,ATOMAL,,\n";
    let expected = read(table);
    let with_quotes = "kind,number,name,abbreviation,colour\r\n\
                       \"level\",\"2\",\"VS-NUR FÜR DEN DIENSTGEBRAUCH\",\"VS-NfD\",\"#0033A0\"\r\n\
                       \"compartment\",\"5\",\"ATOMAL\",\"\",\"\"";
    for text in [
        format!("\u{feff}{table}"),
        table.replace('\n', "\r\n"),
        table.replace('\n', "\r"),
        table.replace('\n', "\n\n"),
        table.replace(',', ";"),
        table.replace(',', "\t"),
        table.replace(",2,", ",2.0,"),
        table.replace(",2,", ",002,"),
        table.replace(",2,", ",2E+00,"),
        table.replace('Ü', "U\u{308}"),
        table.replace("VS-NUR FÜR", " VS-NUR\u{a0}FÜR "),
        table.replace("kind,number,name", "Kind,NUMBER,Name"),
        table.replace("level,", "Levels,"),
        format!("Our labels,,,,\n,,,,\n{table},,,,\n"),
        format!("sep=;\n{}", table.replace(',', ";")),
        with_quotes.to_owned(),
    ] {
        assert_eq!(read(&text), expected, "{text}");
    }
    for (mark, bytes) in [
        ([0xFF, 0xFE], u16::to_le_bytes as fn(u16) -> [u8; 2]),
        ([0xFE, 0xFF], u16::to_be_bytes),
    ] {
        let text = table.replace(',', "\t");
        let units = text.encode_utf16().flat_map(bytes);
        let file: Vec<u8> = mark.into_iter().chain(units).collect();
        assert_eq!(parse(&file, Some(false)).unwrap(), expected);
    }
}

/// A mistake is refused with its line and the reason.
/// Method: a table of files.
#[test]
fn mistakes_are_refused_with_their_line() {
    let heading = "kind,number,name,abbreviation\n";
    for (lines, expected) in [
        (
            "level,2,SECRET,\n\nlevel,3,secret,\n",
            "line 4: \"secret\" is already a name of level 2",
        ),
        (
            "level,2,SECRET,\nlevel,2,TOP SECRET,\n",
            "line 3: level 2 is already \"SECRET\"",
        ),
        ("levle,2,SECRET,\n", "line 2: there is no kind \"levle\""),
        ("level,two,SECRET,\n", "line 2: \"two\" is not a number"),
        (
            "nation,1.000,Germany,DEU\n",
            "line 2: \"1.000\" is not a number",
        ),
        ("level,,SECRET,\n", "line 2: the number is missing"),
        ("level,2,,S\n", "line 2: the name is missing"),
        (
            "level,2,SECRET//CRYPTO,\n",
            "line 2: \"SECRET//CRYPTO\" contains '/'",
        ),
        (
            "nation,7,Korea, Republic of,KOR\n",
            "line 2: \"KOR\" is in no column",
        ),
        (
            "\"level\",2,\"SEC\nRET\",\nlevel,2,X,\n",
            "line 4: level 2 is already",
        ),
        ("", "there are no entries"),
    ] {
        let error = parse(format!("{heading}{lines}").as_bytes(), None).unwrap_err();
        let text = format!("{error:#}");
        assert!(text.starts_with(expected), "{lines}: {text}");
    }
    for (file, expected) in [
        (&b"level,2,SECRET\n"[..], "no line has the headings"),
        (
            b"kind,number,name\nlevel,1,F\xDCR\n",
            "line 2: the file is not in UTF-8",
        ),
        (b"kind,number,name,name\n", "line 1: two columns are called"),
        (
            b"[[level]]\nnumber = 1\nname = \"A\"\n\n[[level]]\nnumber = 1\nname = \"B\"\n",
            "line 5: level 1 is already",
        ),
        (
            b"[[level]]\nnumber = 1\nnames = \"A\"\n",
            "line 1: unknown key \"names\"",
        ),
        (
            b"[[levels]]\nnumber = 1.5\n",
            "line 1: number cannot be 1.5",
        ),
        (b"[[colour]]\nnumber = 1\n", "there is no kind \"colour\""),
    ] {
        let error = format!("{:#}", parse(file, None).unwrap_err());
        assert!(error.starts_with(expected), "{error}");
    }
}

/// People see what a file would change, and why it needs a second operator.
#[test]
fn changes_are_shown() {
    let heading = "kind,number,name,abbreviation\n";
    let present = read(&format!(
        "{heading}level,1,SECRET,S\ncompartment,3,CRYPTO,\n"
    ));
    let new = read(&format!(
        "{heading}level,1,SECRET,SEC\ncompartment,5,CRYPTO,\n"
    ));
    let expected = [
        "- compartment 3: CRYPTO",
        "~ level 1: SECRET, SEC (was level 1: SECRET, S)",
        "+ compartment 5: CRYPTO",
    ];
    assert_eq!(changes(&present, &new), expected);
    assert!(changes(&new, &new).is_empty());
    let (kind, number) = (LabelKind::Compartment, 3);
    let moved = GuardedChange {
        kind,
        number,
        name: Some("crypto".to_owned()),
    };
    let text = guarded_text(&moved, &present);
    assert!(
        text.starts_with("! CRYPTO means compartment 3, which is in use"),
        "{text}"
    );
    let name = None;
    let text = guarded_text(&GuardedChange { name, ..moved }, &present);
    assert!(
        text.starts_with("! compartment 3 (CRYPTO) is in use"),
        "{text}"
    );
}
