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

/// The checksums of the lists that are being read.
pub(super) struct ListedSums {
    /// Of the one list whose names may begin above the source.
    by_folded_name: Spool<ListedSum>,
    sample: NameSample,
    /// Of further lists, whose names are paths in the source.
    placed: Spool<ListedSum>,
}

/// Folded names from all over a list, since a whole folder of them may be missing.
pub(super) struct NameSample {
    names: Vec<String>,
    most: usize,
    /// Of so many names, one is kept.
    stride: u64,
    seen: u64,
    /// The folders that all names begin with. `None`: there is no name yet.
    common: Option<Vec<String>>,
}

impl NameSample {
    pub(super) fn of_at_most(most: usize) -> Self {
        Self {
            names: Vec::new(),
            most,
            stride: 1,
            seen: 0,
            common: None,
        }
    }

    pub(super) fn add(&mut self, folded: &str) {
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
        if self.seen.is_multiple_of(self.stride) {
            self.names.push(folded.to_owned());
        }
        self.seen += 1;
        if self.names.len() > self.most {
            self.names = self.names.drain(..).step_by(2).collect();
            self.stride *= 2;
        }
    }

    pub(super) fn names(&self) -> &[String] {
        &self.names
    }

    pub(super) fn common_folders(&self) -> &[String] {
        self.common.as_deref().unwrap_or_default()
    }
}

impl ListedSums {
    pub(super) fn new() -> Result<Self> {
        Ok(Self {
            by_folded_name: Spool::new()?,
            sample: NameSample::of_at_most(SAMPLE),
            placed: Spool::new()?,
        })
    }

    pub(super) fn push(&mut self, sum: &ListedSum) -> Result<()> {
        let folded = fold(&sum.name);
        self.sample.add(&folded);
        self.by_folded_name.push(folded, sum)
    }

    /// Adds a checksum whose name is a path in the source.
    pub(super) fn push_placed(&mut self, sum: &ListedSum) -> Result<()> {
        self.placed.push(fold(&sum.name), sum)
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
        let above = self.sample.common_folders().iter().take(depth);
        let above: String = above.map(|folder| format!("{folder}/")).collect();
        let (sums, placed) = (self.by_folded_name.finish()?, self.placed.finish()?);
        let (mut files, mut sums, mut placed) = (files.iter()?, sums.iter()?, placed.iter()?);
        loop {
            let listed = sums.peek_text().map(|folded| &folded[above.len()..]);
            let Some(next) = files
                .peek_text()
                .into_iter()
                .chain(listed)
                .chain(placed.peek_text())
                .min()
                .map(str::to_owned)
            else {
                return Ok(());
            };
            let mut listed = sums.take_with(&format!("{above}{next}"))?;
            for sum in &mut listed {
                sum.name = below(&sum.name, depth).to_owned();
            }
            listed.extend(placed.take_with(&next)?);
            pair_each_list(files.take_with(&next)?, &mut listed, spelling)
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
                        format!("{} lists it", sum.origin()),
                    )?,
                }
            }
        }
    }

    /// How many folders of the listed names lie above the source: the number with which most names are found.
    fn depth_of_source(&self, files: &Sorted<SourceFile>) -> Result<usize> {
        let mut found = vec![0_usize; self.sample.common_folders().len() + 1];
        if found.len() == 1 {
            return Ok(0);
        }
        let mut wanted: HashMap<&str, Vec<usize>> = HashMap::new();
        for depth in 0..found.len() {
            for name in self.sample.names() {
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
pub(super) fn below(mut name: &str, mut depth: usize) -> &str {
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

/// The same as [`pair`] for checksums from several lists, each of which has its own spelling.
fn pair_each_list(
    files: Vec<SourceFile>,
    sums: &mut Vec<ListedSum>,
    spelling: Spelling,
) -> Vec<MatchedFile> {
    let mut all = std::mem::take(sums);
    all.sort_by(|a, b| a.list.cmp(&b.list));
    let mut matched = pair(files, sums, spelling);
    for of_list in all.chunk_by(|a, b| a.list == b.list) {
        let files = matched.iter().map(|it| it.file.clone()).collect();
        let mut left = of_list.to_vec();
        for (matched, further) in matched.iter_mut().zip(pair(files, &mut left, spelling)) {
            matched.sums.extend(further.sums);
        }
        sums.append(&mut left);
    }
    matched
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
            sums.push(&ListedSum::new((*name).to_owned(), None, line))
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
