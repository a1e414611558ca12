use super::*;
use host::text::TextReader;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use std::io::{BufReader, Read};

const A: &str = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";

fn read(bytes: &[u8], dialect: Dialect) -> Result<Vec<(String, String)>> {
    let mut found = Vec::new();
    let open = || Ok(BufReader::new(TextReader::new(bytes)?));
    read_list(open, dialect, &mut |listed| {
        found.push((listed.name, hex::encode(listed.sum.unwrap().1)));
        Ok(())
    })?;
    Ok(found)
}

/// Each form gives the same result, however it was saved.
/// Method: a table of forms, each with three kinds of line ends in four encodings.
#[test]
fn forms_and_encodings_read_alike() {
    let forms = [
        "{a}  ä (1).txt\n{a}  b\n",
        "# sums\n\n{A} *ä (1).txt\n{A} *b",
        "{a} ä (1).txt\n{a} b\n",
        "{a}  ä (1).txt\0{a}  b\0",
        "SHA256 (ä (1).txt) = {a}\nSHA256 (b) = {a}\n",
        "SHA2-256(ä (1).txt)= {a}\nSHA2-256(b)= {a}\n",
        "\nAlgorithm  Hash   Path\n---------  ----   ----\nSHA256     {A}   ä (1).txt  \nSHA256     {A}   b    \n\n",
        "#TYPE Microsoft.Powershell.Utility.FileHash\n\"Algorithm\",\"Hash\",\"Path\"\n\"SHA256\",\"{A}\",\"ä (1).txt\"\n\"SHA256\",\"{A}\",\"b\"\n",
        "sep=;\nDelivery 7;;\n;;\nFile name;Size;SHA-256\nä (1).txt;4;{a}\n;;\nb;4; {a} \n",
        "MD5\tPATH\tsha256sum\n0\tä (1).txt\t{a}\n0\tb\t{a}\n",
        "ä (1).txt,4,{a}\nb,4,{a}\n",
        "Datei;Prüfsumme\nä (1).txt;{a}\nb;{a}\n",
        "{a}\tä (1).txt\n{a}\tb\n",
        "%%%% HASHDEEP-1.0\n%%%% size,md5,sha256,filename\n## $ hashdeep -rl .\n## \n4,0,{a},ä (1).txt\n4,0,{a},b\n",
        "%%%% HASHDEEP-1.0\n%%%% size,sha-256,filename\n4,{a},ä (1).txt\n%%%% HASHDEEP-1.0\n%%%% size,whirlpool,sha256,filename\n4,{a}{a},{a},b\n",
        "SHA256 hash of ä (1).txt:\n{a}\nCertUtil: -hashfile command completed successfully.\nSHA256 hash of b: \n{a} \n",
        "\nD:\\>certutil -hashfile \"ä (1).txt\" SHA256\nSHA256 hash of file ä (1).txt:\n{spaced}\nSHA256 hash of file b:\n{spaced}\n",
        "SHA256-Hash von ä (1).txt:\n{a}\nCertUtil: -hashfile-Befehl wurde erfolgreich ausgeführt.\nHash SHA256 de b:\n{a}\n",
        "SHA256 ハッシュ (対象 ä (1).txt):\n{a}\nSHA256 的 b 哈希:\n{a}\n",
        "Хэш SHA256 ä (1).txt:\n{a}\nHachage SHA256 de b\u{a0}:\n{a}\n",
    ];
    let wanted = ["ä (1).txt", "b"].map(|name| (name.to_owned(), A.to_owned()));
    let spaced: Vec<&str> = (0..32).map(|at| &A[2 * at..2 * at + 2]).collect();
    for (form, end) in forms
        .into_iter()
        .flat_map(|form| ["\n", "\r\n", "\r"].map(|end| (form, end)))
    {
        let text = form
            .replace("{a}", A)
            .replace("{spaced}", &spaced.join(" "))
            .replace("{A}", &A.to_uppercase())
            .replace('\n', end);
        let marked = format!("\u{feff}{text}");
        let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
        let saved: [Vec<u8>; 4] = [
            text.clone().into(),
            marked.clone().into(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ];
        for bytes in saved {
            let found =
                read(&bytes, Dialect::Plain).unwrap_or_else(|error| panic!("{text:?}: {error:#}"));
            assert_eq!(found, wanted, "{text:?}");
        }
    }
}

#[test]
fn escapes_follow_the_dialect() {
    for (line, dialect, name) in [
        (r"\{a}  a\\b\nc", Dialect::Plain, "a\\b\nc"),
        (r"{a}  a\nb%0A", Dialect::Plain, r"a\nb%0A"),
        ("{a}   a", Dialect::Plain, " a"),
        (
            "%%%% HASHDEEP-1.0\n%%%% size,sha256,filename\n1,{a},\"a,b",
            Dialect::Plain,
            "\"a,b",
        ),
        (
            "SHA256 hash of file 1.txt:\n{a}",
            Dialect::Plain,
            "file 1.txt",
        ),
        ("SHA256 hash of file D:\\a:\n{a}", Dialect::Plain, "D:\\a"),
        ("{a} \t data/a%0Ab%250A", Dialect::Bag, "data/a\nb%0A"),
        ("{a}  data/100%25%0D", Dialect::DraftBag, "data/100%25\r"),
    ] {
        let found = read(line.replace("{a}", A).as_bytes(), dialect).unwrap();
        assert_eq!(found[0].0, name);
    }
}

#[test]
fn refusals_name_line_and_cause() {
    let long = "a".repeat(20_000);
    for (text, why) in [
        ("", "it has no checksums"),
        ("path,hash\n", "it has no checksums"),
        (
            "{a}  a\nnonsense here\n",
            "line 2: this is no checksum with a name",
        ),
        ("{a}  a\n{a}0  b\n", "line 2: this is no checksum of"),
        (
            "path,hash\na,{a}\nb,9.5E+63\n",
            "line 3: this is no checksum of",
        ),
        ("path,hash\n,{a}\n", "line 2: the name is missing"),
        ("SHA3-256 (a) = {a}\n", "line 1: the algorithm"),
        ("-----BEGIN PGP SIGNED MESSAGE-----\n", "gpg"),
        ("9\0f\0", "UTF-16 without"),
        (
            "%%%% HASHDEEP-1.0\n%%%% size,whirlpool,filename\n1,{a}{a},a\n",
            "line 2: no column has",
        ),
        (
            "%%%% HASHDEEP-1.0\n%%%% size,sha256,filename\n1,{a}\n",
            "line 3: this does not have the columns",
        ),
        ("%%%% HASHDEEP-1.0\n1,{a},a\n", "line 2: no header"),
        (
            "SHA256 hash of a:\n{a}\nSHA256 hash of b:\n",
            "line 3: no checksum follows",
        ),
        (
            "MD4 hash of a:\n098f6bcd4621d373cade4e832627b4f6\n",
            "line 1: the algorithm",
        ),
        ("SHA256 tiiviste a:\n{a}\n", "line 1: this is no heading"),
        (
            "SHA256 hash of a:\n{a}\nCertUtil: -hashfile command FAILED: 0x80070002 (WIN32: 2)\n",
            "line 3: certutil has failed",
        ),
        (&long, "line 1 is longer"),
    ] {
        let error = read(text.replace("{a}", A).as_bytes(), Dialect::Plain).unwrap_err();
        assert!(format!("{error:#}").contains(why), "{text:?}: {error:#}");
    }
    for (before, after) in [
        (format!("{A}  a\n{A}  "), String::new()),
        ("path,hash\n".to_owned(), format!(",{A}")),
    ] {
        let latin = [before.as_bytes(), b"\xe4", after.as_bytes()].concat();
        let error = read(&latin, Dialect::Plain).unwrap_err().to_string();
        assert!(
            error.starts_with("line 2: the file is not in UTF-8"),
            "{error}"
        );
    }
}

/// A code page of DOS does no harm in certutil's last line. In a name, it is never guessed.
#[test]
fn certutil_may_report_in_a_code_page() {
    let list = |name: &[u8]| {
        let status = b"\r\nCertUtil: -hashfile-Befehl wurde erfolgreich ausgef\x81hrt.\r\n";
        [b"SHA256-Hash von ", name, b":\r\n", A.as_bytes(), status].concat()
    };
    assert_eq!(read(&list(b"a"), Dialect::Plain).unwrap()[0].0, "a");
    let error = read(&list(b"\x84"), Dialect::Plain).unwrap_err();
    assert!(
        format!("{error:#}").starts_with("line 1: the file is not in UTF-8"),
        "{error:#}"
    );
}

/// Method: a quotation mark in each column, before the end of the file, and before rows that never end.
#[test]
fn a_stray_quotation_mark_is_refused_with_its_line() {
    for row in ["\"b,{a},x\n", "b,\"{a},x\n", "b,{a},\"x\n"] {
        let text = format!("path,hash,note\na,{A},x\n{row}c,{A},x\n").replace("{a}", A);
        for (rest, why) in [(0, "does not end"), (u64::MAX, "is longer than 1 MiB")] {
            let open = || {
                Ok(BufReader::new(
                    text.as_bytes().chain(io::repeat(b'\n').take(rest)),
                ))
            };
            let error = read_list(open, Dialect::Plain, &mut |_| Ok(())).unwrap_err();
            let wanted = format!("line 3: the row {why}; look for a quotation mark");
            assert!(error.to_string().starts_with(&wanted), "{row}: {error:#}");
        }
    }
    let long = format!(
        "path,hash,note\n{}",
        format!("a,{A},\"{}\"\n", "x".repeat(900_000)).repeat(3)
    );
    assert_eq!(read(long.as_bytes(), Dialect::Plain).unwrap().len(), 3);
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(48), failure_persistence: None, ..Config::default() })]

    /// Any name that `sha256sum` writes is read back.
    #[test]
    fn names_survive_sha256sum(names in prop::collection::vec("[a-c ,;*#()=\\\\\n\r\"ä]{1,8}", 1..5)) {
        let line = |name: &String| {
            let escaped = name.replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r");
            format!("{}{A}  {escaped}\n", if escaped == *name { "" } else { "\\" })
        };
        let text: String = names.iter().map(line).collect();
        let found = read(text.as_bytes(), Dialect::Plain).unwrap();
        prop_assert_eq!(found.into_iter().map(|(name, _)| name).collect::<Vec<_>>(), names);
    }

    /// Whatever is accepted has no checksum that the text lacks.
    #[test]
    fn no_checksum_is_invented(pieces in prop::collection::vec(
        prop::sample::select(vec![A, " ", ",", ";", "\"", "\n", "\r", "\\", "(", ")", "=", "SHA256", "path", "hash", "ä", "\0", "\t"]),
        0..12,
    )) {
        for (_, sum) in read(pieces.concat().as_bytes(), Dialect::Plain).unwrap_or_default() {
            prop_assert!(pieces.concat().contains(&sum));
        }
    }
}
