//! Gives each file of a source the checksums that a list has for it.
//!
//! A list was written on another machine. Its names may have backslashes, another Unicode normal form, other capitals,
//! spaces at their ends, and the folders above the data set.
//!
//! Both sides are sorted by a *folded* name without these differences. Among equal
//! folded names, the closest spelling wins. A loose match proves nothing by itself: the checksum is still compared.

use super::findings::{Findings, Kind};
use super::listed_sum::ListedSum;
use super::source::SourceFile;
use super::spool::{Sorted, Spool};
use anyhow::Result;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use types::folded_name::{SEPARATORS, fold, unpadded};
use types::spelling::composed;

/// How many names of a list are looked for in the source, to find the folder at which the two meet.
const SAMPLE: usize = 500;

/// How closely names have to agree.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Spelling {
    Exact,
    Loose,
}

/// A file with what is expected of it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct MatchedFile {
    pub(super) file: SourceFile,
    /// Empty: the list does not have it.
    pub(super) sums: Vec<ListedSum>,
}

/// The checksums of a list that is being read.
pub(super) struct ListedSums {
    by_folded_name: Spool<ListedSum>,
    sample: Vec<String>,
    /// The folded folders that all names begin with. `None`: there is no name yet.
    common: Option<Vec<String>>,
}

impl ListedSums {
    pub(super) fn new() -> Result<Self> {
        Ok(Self {
            by_folded_name: Spool::new()?,
            sample: Vec::new(),
            common: None,
        })
    }

    pub(super) fn push(&mut self, sum: &ListedSum) -> Result<()> {
        let folded = fold(&sum.name);
        let folders = folded
            .rsplit_once('/')
            .into_iter()
            .flat_map(|(folders, _)| folders.split('/'));
        match &mut self.common {
            None => self.common = Some(folders.map(str::to_owned).collect()),
            Some(common) => {
                let same = common
                    .iter()
                    .zip(folders)
                    .take_while(|(a, b)| a == b)
                    .count();
                common.truncate(same);
            }
        }
        if self.sample.len() < SAMPLE {
            self.sample.push(folded.clone());
        }
        self.by_folded_name.push(folded, sum)
    }

    /// Calls `each` for every file, and notes the listed names that have none. `files` is sorted by [`fold`]. `unlisted`
    /// finds a file that they lack.
    pub(super) fn join(
        self,
        files: &Sorted<SourceFile>,
        spelling: Spelling,
        findings: &Findings,
        unlisted: impl Fn(&str) -> Option<SourceFile>,
        mut each: impl FnMut(MatchedFile) -> Result<()>,
    ) -> Result<()> {
        let depth = self.depth_of_source(files)?;
        let above = self.common.iter().flatten().take(depth);
        let above: String = above.map(|folder| format!("{folder}/")).collect();
        let sums = self.by_folded_name.finish()?;
        let (mut files, mut sums) = (files.iter()?, sums.iter()?);
        loop {
            let listed = sums.peek_text().map(|folded| &folded[above.len()..]);
            let Some(next) = files
                .peek_text()
                .into_iter()
                .chain(listed)
                .min()
                .map(str::to_owned)
            else {
                return Ok(());
            };
            let mut listed = sums.take_with(&format!("{above}{next}"))?;
            for sum in &mut listed {
                sum.name = below(&sum.name, depth).to_owned();
            }
            pair(files.take_with(&next)?, &mut listed, spelling)
                .into_iter()
                .try_for_each(&mut each)?;
            for sum in listed {
                match unlisted(&sum.name) {
                    Some(file) => each(MatchedFile {
                        file,
                        sums: vec![sum],
                    })?,
                    None => findings.add(
                        Kind::Missing,
                        &sum.name,
                        format!("line {} lists it", sum.line),
                    )?,
                }
            }
        }
    }

    /// How many folders of the listed names lie above the source: the number with which most names are found.
    fn depth_of_source(&self, files: &Sorted<SourceFile>) -> Result<usize> {
        let mut found = vec![0_usize; self.common.as_ref().map_or(0, Vec::len) + 1];
        if found.len() == 1 {
            return Ok(0);
        }
        let mut wanted: HashMap<&str, Vec<usize>> = HashMap::new();
        for depth in 0..found.len() {
            for name in &self.sample {
                wanted.entry(below(name, depth)).or_default().push(depth);
            }
        }
        for file in files.iter()? {
            for depth in wanted.get(file?.0.as_str()).into_iter().flatten() {
                found[*depth] += 1;
            }
        }
        Ok((0..found.len())
            .rev()
            .max_by_key(|depth| found[*depth])
            .unwrap_or(0))
    }
}

/// A name without its first `depth` folders, and otherwise as it was written.
fn below(mut name: &str, mut depth: usize) -> &str {
    while let Some((first, rest)) = name.split_once(SEPARATORS) {
        match first {
            "." => {}
            _ if depth == 0 => break,
            "" => {}
            _ => depth -= 1,
        }
        name = rest;
    }
    name
}

/// Pairs files and checksums with one folded name. The checksums without a file stay in `sums`.
fn pair(files: Vec<SourceFile>, sums: &mut Vec<ListedSum>, spelling: Spelling) -> Vec<MatchedFile> {
    let forms: [fn(&str) -> String; 4] = [
        str::to_owned,
        |name| composed(&name.replace('\\', "/")),
        |name| composed(&unpadded(name).replace('\\', "/")),
        |_| String::new(),
    ];
    let forms = &forms[..if spelling == Spelling::Exact {
        1
    } else {
        forms.len()
    }];
    let mut matched: Vec<_> = files
        .into_iter()
        .map(|file| MatchedFile {
            file,
            sums: Vec::new(),
        })
        .collect();
    for (looseness, form) in forms.iter().enumerate() {
        // A folder does not stand in for a file with its name.
        let is_open =
            |it: &&mut MatchedFile| it.sums.is_empty() && (looseness == 0 || !it.file.is_folder());
        for matched in matched.iter_mut().filter(is_open) {
            let wanted = form(&matched.file.name);
            if let Some(name) = sums
                .iter()
                .map(|sum| &sum.name)
                .find(|name| form(name) == wanted)
                .cloned()
            {
                matched.sums = sums.extract_if(.., |sum| sum.name == name).collect();
            }
        }
    }
    // Of several manifests, only some may be padded.
    for matched in matched.iter_mut().filter(|_| spelling == Spelling::Loose) {
        let algorithm = |listed: &ListedSum| listed.sum.as_ref().map(|sum| sum.0);
        let is_further = |sum: &mut ListedSum| {
            let is_alike = |own: &ListedSum| unpadded(&own.name) == unpadded(&sum.name);
            matched.sums.iter().any(is_alike)
                && matched
                    .sums
                    .iter()
                    .all(|own| algorithm(own) != algorithm(sum))
        };
        let further: Vec<_> = sums.extract_if(.., is_further).collect();
        matched.sums.extend(further);
    }
    matched
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each file with the lines that list it, and the missing names.
    fn join(files: &[&str], listed: &[&str], spelling: Spelling) -> String {
        let (mut spool, mut sums) = (Spool::new().unwrap(), ListedSums::new().unwrap());
        for name in files {
            let file = SourceFile {
                name: (*name).to_owned(),
                length: 0,
                revision: String::new(),
                version: None,
            };
            spool.push(fold(name), &file).unwrap();
        }
        for (line, name) in (1..).zip(listed) {
            sums.push(&ListedSum {
                name: (*name).to_owned(),
                sum: None,
                line,
            })
            .unwrap();
        }
        let (findings, mut found) = (Findings::new().unwrap(), Vec::new());
        let note = |it: MatchedFile| {
            let lines: String = it.sums.iter().map(|sum| sum.line.to_string()).collect();
            found.push(format!("{}={lines}", it.file.name));
            Ok(())
        };
        sums.join(
            &spool.finish().unwrap(),
            spelling,
            &findings,
            |_| None,
            note,
        )
        .unwrap();
        found.sort();
        let missing = findings.into_sorted().unwrap();
        found.extend(
            missing
                .iter()
                .unwrap()
                .map(|it| format!("-{}", it.unwrap().0)),
        );
        found.join(" ")
    }

    #[test]
    fn names_meet_however_they_are_written() {
        let cases: [(&[&str], &[&str], &str); 14] = [
            (&["a", "d/b"], &["./d/b", "./a"], "a=2 d/b=1"),
            (
                &["a", "d/b"],
                &[r"C:\Data\set\d\b", r"C:\Data\set\a"],
                "a=2 d/b=1",
            ),
            (
                &["d/a", "d/b"],
                &["/mnt/set/d/a", "/mnt/set/d/b"],
                "d/a=1 d/b=2",
            ),
            (&["d/a", "x"], &["d/a", "d/b"], "d/a=1 x= -d/b"),
            (&["a"], &["set/a", "set/b"], "a=1 -b"),
            (&["\u{e4}", "B"], &["a\u{308}", "b"], "B=2 \u{e4}=1"),
            (
                &["\u{e4}", "a\u{308}"],
                &["a\u{308}", "\u{e4}"],
                "a\u{308}=1 \u{e4}=2",
            ),
            (&["a"], &["A", "a"], "a=2 -A"),
            (
                &[r"d\a", "d/a", "x"],
                &["d/a", r"d\a", "x"],
                r"d/a=1 d\a=2 x=3",
            ),
            (&["a"], &["a", "a"], "a=12"),
            (&["a", "d/b"], &["a  ", "d/b \t"], "a=1 d/b=2"),
            (&["a", "a "], &["a ", "a"], "a =1 a=2"),
            (&["A", "a"], &["A  ", "a "], "A=1 a=2"),
            (&["a"], &["a", "a "], "a=1 -a "),
        ];
        for (files, listed, wanted) in cases {
            assert_eq!(join(files, listed, Spelling::Loose), wanted, "{listed:?}");
        }
        assert_eq!(
            join(&["A", "b"], &["p/a", "p/b"], Spelling::Exact),
            "A= b=2 -a"
        );
    }
}
