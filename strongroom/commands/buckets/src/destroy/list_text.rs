//! Parses the text of a takedown list: lines with a key or a sum each, or a table with headings.

use super::targets::parse_version;
use anyhow::{Context, Result, ensure};
use cli::arguments::csv_rows::{SEPARATORS, records};
use messages::resolution::MAX_LINES;
use messages::takedown::ListedSum;
use types::VersionId;

/// A title may come before the headings.
const HEADING_WITHIN: usize = 20;
/// The preferred ones first.
const KEY_HEADINGS: [&str; 11] = [
    "shard",
    "key",
    "objectkey",
    "object",
    "s3uri",
    "relativepath",
    "path",
    "filepath",
    "file",
    "filename",
    "name",
];
const SUM_HEADINGS: [&str; 8] = [
    "sha256",
    "sha256sum",
    "sha256hash",
    "md5",
    "md5sum",
    "md5hash",
    "hash",
    "checksum",
];

const MEMBER_HEADINGS: [&str; 4] = ["member", "membername", "tarmember", "shardmember"];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) number: usize,
    pub(super) bucket: Option<String>,
    pub(super) label: Option<String>,
    pub(super) names: Names,
    pub(super) version: Option<VersionId>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Names {
    /// With its blanks, since a key may end with one.
    Key(String, Option<String>),
    /// With the key that stands beside them, or that a lone sum might be.
    Sums(Vec<String>, Option<String>),
}

/// Where a table has what.
struct Columns {
    bucket: Option<usize>,
    label: Option<usize>,
    key: Option<usize>,
    member: Option<usize>,
    sums: Vec<usize>,
    version: Option<usize>,
    /// One of them may name a part of a shard.
    has_others: bool,
}

pub(super) fn parse(text: &str) -> Result<Vec<Line>> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let filled = || {
        (1..).zip(text.lines()).filter(|(_, line)| {
            line.bytes()
                .any(|it| !b" -".contains(&it) && !SEPARATORS.contains(&it))
        })
    };
    let mut lines = Vec::new();
    let mut add = |number, line: Result<Line>| {
        ensure!(
            lines.len() < MAX_LINES,
            "it has more than {MAX_LINES} lines; split it up"
        );
        lines.push(line.with_context(|| format!("line {number}"))?);
        Ok(())
    };
    let heading = filled()
        .take(HEADING_WITHIN)
        .find_map(|(number, line)| Some((number, Columns::of_table(line)?)));
    if let Some((first, (separator, columns, width))) = heading {
        for (number, line) in filled().take_while(|it| it.0 < first) {
            let is_data = line
                .split([' ', '\t', ',', ';'])
                .next()
                .is_some_and(|it| it.contains(['/', '.']) || sum(it).is_ok());
            ensure!(
                !is_data,
                "line {number} stands above the headings in line {first}; begin the file with its headings"
            );
        }
        // The last row is this mark, unless a quotation mark is still open.
        let mut rows = records(&format!("{text}\n\0"), separator)?;
        let (last, mark) = rows.pop().unwrap_or_default();
        ensure!(
            mark == ["\0"],
            "line {last}: a quotation mark is not closed"
        );
        for (number, cells) in rows.into_iter().filter(|it| it.0 > first) {
            ensure!(
                cells.iter().skip(width).all(|it| it.trim().is_empty()),
                "line {number} has more cells than there are headings; put a name with a separator in quotation marks"
            );
            add(number, columns.read(number, &cells))?;
        }
    } else {
        let column = filled()
            .next()
            .and_then(|(_, line)| Columns::of(&[unquoted(line)]));
        for (number, line) in filled().skip(column.iter().len()) {
            if line.split_whitespace().take(2).eq(["Algorithm", "Hash"]) {
                continue;
            }
            add(
                number,
                match &column {
                    Some(column) => column.read(number, &[unquoted(line)]),
                    None => plain_line(number, unquoted(line)),
                },
            )?;
        }
    }
    ensure!(!lines.is_empty(), "it names nothing");
    Ok(lines)
}

impl Columns {
    /// With the separator, and the number of columns.
    fn of_table(line: &str) -> Option<(u8, Self, usize)> {
        SEPARATORS.into_iter().find_map(|separator| {
            let (_, cells) = records(line, separator)
                .ok()?
                .pop()
                .filter(|it| it.1.len() > 1)?;
            let is_data = cells.iter().any(|it| sum(it).is_ok());
            Some((
                separator,
                Self::of(&cells).filter(|_| !is_data)?,
                cells.len(),
            ))
        })
    }

    fn of(headings: &[String]) -> Option<Self> {
        let words = Vec::from_iter(
            headings
                .iter()
                .map(|it| it.to_lowercase().replace([' ', '-', '_'], "")),
        );
        let column = |heading| words.iter().position(|it| it == heading);
        let columns = Self {
            bucket: ["bucket", "bucketname"].into_iter().find_map(column),
            key: KEY_HEADINGS.into_iter().find_map(column),
            label: column("bucketlabel"),
            member: MEMBER_HEADINGS.into_iter().find_map(column),
            version: words
                .iter()
                .position(|it| ["version", "versionid", "objectversion"].contains(&&**it)),
            has_others: words
                .iter()
                .filter(|it| !it.is_empty() && !it.starts_with("bucket"))
                .count()
                > 1,
            sums: SUM_HEADINGS.into_iter().filter_map(column).collect(),
        };
        (columns.key.is_some() || !columns.sums.is_empty()).then_some(columns)
    }

    /// A sum goes before the key of an object, because that key may have other contents by now.
    fn read(&self, number: usize, cells: &[String]) -> Result<Line> {
        let cell = |at: usize| cells.get(at).filter(|it| !it.trim().is_empty());
        let word = |at: Option<usize>| at.and_then(cell).map(|it| it.trim().to_owned());
        let (member, sums) = (
            word(self.member),
            Vec::from_iter(self.sums.iter().filter_map(|at| cell(*at))),
        );
        let is_shard = word(self.key).is_some_and(|it| it.to_lowercase().contains(".tar"));
        let version = word(self.version).map(|it| parse_version(&it)).transpose();
        let version = version.context("a line takes all versions of its key, or one object version; empty the column of versions")?;
        ensure!(
            self.member.is_some() || !self.has_others || !sums.is_empty() || !is_shard,
            "a tar needs a column `member`; leave that cell empty to erase all of the tar"
        );
        let names = match member.is_some() || version.is_some() || sums.is_empty() {
            true => Names::Key(
                self.key.and_then(cell).context("it has no key")?.clone(),
                member,
            ),
            false => Names::Sums(
                sums.into_iter().map(|it| sum(it)).collect::<Result<_>>()?,
                self.key.and_then(cell).cloned(),
            ),
        };
        Ok(Line {
            number,
            bucket: word(self.bucket),
            label: word(self.label),
            version,
            names,
        })
    }
}

/// The name beside a sum is left out, as `sha256sum` and `Get-FileHash` print it.
fn plain_line(number: usize, text: String) -> Result<Line> {
    let mut words = text
        .split([' ', '\t', ',', ';', '|'])
        .filter(|it| !it.is_empty());
    let first = words.next().unwrap_or_default();
    let names = match sum(first) {
        _ if ["SHA256", "MD5"].contains(&first) => {
            let digits = text.rsplit_once(") = ").map(|it| it.1).or(words.next());
            Names::Sums(vec![sum(digits.unwrap_or_default())?], None)
        }
        Ok(own) => {
            let others = text
                .split(['\t', ',', ';', '|'])
                .skip(1)
                .filter_map(|it| sum(it).ok());
            Names::Sums(
                [own].into_iter().chain(others).collect(),
                words.next().is_none().then(|| text.clone()),
            )
        }
        Err(error) if first.len() >= 31 && first.bytes().all(|it| it.is_ascii_hexdigit()) => {
            return Err(error.context("if the lines are keys, put the heading `key` above them"));
        }
        Err(_) => Names::Key(text, None),
    };
    Ok(Line {
        number,
        bucket: None,
        label: None,
        version: None,
        names,
    })
}

fn sum(text: &str) -> Result<String> {
    let text = text.trim().trim_matches(['"', '\\']).to_lowercase();
    let digits = text
        .trim_start_matches("sha256:")
        .trim_start_matches("md5:");
    ensure!(
        ListedSum::is_sum(digits),
        "a SHA-256 has 64 hex digits, and an MD5 has 32"
    );
    Ok(digits.to_owned())
}

fn unquoted(line: &str) -> String {
    let inner = line
        .trim()
        .strip_prefix('"')
        .and_then(|it| it.strip_suffix('"'));
    inner.map_or_else(|| line.to_owned(), |it| it.replace("\"\"", "\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MD5: &str = "0cc175b9c0f1b6a831c399e269772661";

    fn names(text: &str) -> Vec<Names> {
        parse(text)
            .unwrap()
            .into_iter()
            .map(|it| it.names)
            .collect()
    }

    #[test]
    fn saved_forms_name_the_same() {
        let clean = [
            Names::Key("c/a,b".into(), None),
            Names::Sums(vec![MD5.into()], None),
        ];
        for text in [
            format!("c/a,b\nMD5 (other.jpg) = {MD5}"),
            format!("c/a,b\nAlgorithm  Hash  Path\n---------  ----  ----\nMD5  {MD5}  other.jpg"),
            format!(
                "\r\n\"c/a,b\"\r\n;;\r\n{}  other.jpg\r\n",
                MD5.to_uppercase()
            ),
            format!("Order 7\r\rNo;File Name;MD5;Why\r1;c/a,b;;\"two\rlines\"\r;;;\r2;;{MD5};"),
            format!("key,hash\n\"c/a,b\"\n,md5:{MD5}\n"),
        ] {
            assert_eq!(names(&text), clean, "{text:?}");
        }
        assert_eq!(
            names(&format!("Key\n{MD5}")),
            [Names::Key(MD5.into(), None)]
        );
        assert_eq!(names("a\nfile\nb").len(), 3);
        assert_eq!(
            names(&format!("shard\tmember\tmd5\n1.tar\ta\t{MD5}")),
            [Names::Key("1.tar".into(), Some("a".into()))]
        );
    }

    #[test]
    fn only_a_plain_heading_makes_a_member() {
        let picture = [Names::Key("a.jpg".into(), None)];
        assert_eq!(
            names("File,Requesting member,File hash\na.jpg,Ada,7"),
            picture
        );
    }

    #[test]
    fn refusals_name_their_cause() {
        for (text, cause) in [
            ("key\n\n", "names nothing"),
            ("key,why\na,\"open\nb,c", "line 2: a quotation mark"),
            ("key,why\na,b,c", "line 2 has more cells"),
            ("md5\n1.23E+31", "line 2: a SHA-256 has"),
            ("key,sample\n1.tar,a", "needs a column `member`"),
            ("key,version id\na,7", "all versions"),
            ("c/a\nc/b,file\nc/c", "line 1 stands above"),
            ("key,why\n,late", "line 2: it has no key"),
            (&"a".repeat(40), "heading `key`"),
            (&"c/a\n".repeat(MAX_LINES + 1), "more than 100000"),
        ] {
            let said = format!("{:#}", parse(text).unwrap_err());
            assert!(said.contains(cause), "{said}");
        }
    }
}
