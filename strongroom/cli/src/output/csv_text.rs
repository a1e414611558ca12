//! Lines of CSV that are safe to open in a spreadsheet.
//!
//! The writer of the crate `csv` quotes either every field, or only for its one separator. It writes `a;=1` and
//! `a\t=1` bare (the test shows it), and a spreadsheet that also splits at semicolons and tabs then calculates `=1`.

/// What a spreadsheet takes for the beginning of a formula, also in the wide forms of East Asian keyboards.
const FORMULA_STARTS: [char; 11] = ['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠'];

pub fn is_formula(field: &str) -> bool {
    field.trim_start_matches(' ').starts_with(FORMULA_STARTS)
}

/// One line, without its end (RFC 4180). A field that a spreadsheet would calculate begins with an apostrophe.
pub fn csv_line<'f>(fields: impl IntoIterator<Item = &'f str>) -> String {
    let fields = fields.into_iter().map(|field| {
        let text = match is_formula(field) {
            true => format!("'{field}"),
            false => field.to_owned(),
        };
        match text.contains(['"', ',', ';', '\n', '\r', '\t']) {
            true => format!("\"{}\"", text.replace('"', "\"\"")),
            false => text,
        }
    });
    fields.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Quoting is that of the crate `csv`, except that semicolons and tabs are quoted too.
    #[test]
    fn every_separator_is_quoted() {
        for field in ["plain", "", "a,b", "a\"b", "a\nb", "a\rb", "a;=1", "a\t=1"] {
            let mut writer = csv::Writer::from_writer(Vec::new());
            writer.write_record([field, "end"]).unwrap();
            let theirs = String::from_utf8(writer.into_inner().unwrap()).unwrap();
            let ours = csv_line([field, "end"]) + "\n";
            if field.contains([';', '\t']) {
                assert_eq!(theirs, format!("{field},end\n"));
                assert_eq!(ours, format!("\"{field}\",end\n"));
            } else {
                assert_eq!(ours, theirs);
            }
        }
    }

    /// No field is a formula, whatever users call their objects, and every field is read back whole.
    #[test]
    fn fields_are_text() {
        let fields = [
            "plain",
            "",
            "=1+1",
            "+1",
            "-1",
            "@SUM(A1)",
            "  =1",
            "＝1",
            "\t=1",
            "a,b;c",
            "\"=1\",\"x\"",
            "a\r\n=1",
            "\n=1",
        ];
        let line = csv_line(fields);
        let mut reader = csv::ReaderBuilder::new();
        let mut reader = reader.has_headers(false).from_reader(line.as_bytes());
        let read = reader.records().next().unwrap().unwrap();
        assert_eq!(read.len(), fields.len());
        for (read, field) in read.iter().zip(fields) {
            assert_eq!(read.strip_prefix('\'').unwrap_or(read), field);
            assert!(
                !read.trim_start_matches(' ').starts_with(FORMULA_STARTS),
                "{read:?}"
            );
        }
    }
}
