//! What all lists together demand of the files of one scan, and what they prove.

use super::ChecksumList;
use super::found::FoundLists;
use super::names::is_list_or_signature;
use crate::findings::{Findings, Kind};
use crate::matching::{ListedSums, MatchedFile};
use crate::source::{Source, SourceFile};
use crate::spool::Sorted;
use anyhow::Result;

#[derive(Default)]
pub(crate) struct Coverage {
    found: FoundLists,
    /// The description of the list that the user has named, or of the bag.
    given: Option<String>,
    /// The beginning of a sentence about what that list has proven.
    given_scope: Option<&'static str>,
    /// The files that no list has, where none has to.
    pub(crate) unlisted_files: u64,
}

impl Coverage {
    /// Adds the checksums of the lists in a scan to `sums`, which has those of the `given` list.
    pub(crate) fn read(
        scan: (&Source, &Sorted<SourceFile>),
        given: Option<&ChecksumList>,
        jobs: usize,
        findings: &Findings,
        sums: &mut ListedSums,
    ) -> Result<Self> {
        Ok(Self {
            found: FoundLists::read(scan, given, jobs, findings, sums)?,
            given: given.map(ChecksumList::describe),
            given_scope: given.map(ChecksumList::scope),
            unlisted_files: 0,
        })
    }

    /// Refuses a file that should be listed and is not. Drops the checksums that a list for all files has for itself.
    pub(crate) fn check(
        &mut self,
        given: Option<&ChecksumList>,
        MatchedFile { file, sums }: &mut MatchedFile,
    ) -> Result<()> {
        // Two such lists were made one after the other, so one has an outdated checksum of the other.
        let whole = &self.found.whole;
        if whole.contains(&file.name) || given.is_some_and(|it| it.is_itself(&file.name)) {
            sums.retain(|sum| sum.list.as_ref().is_some_and(|it| !whole.contains(it)));
        }
        let is_extra = match given {
            _ if file.is_folder() => false,
            Some(list) => {
                !list.need_not_have(&file.name) && sums.iter().all(|it| it.list.is_some())
            }
            None if !sums.is_empty() || is_list_or_signature(&file.name) => false,
            None => {
                self.unlisted_files += u64::from(self.found.whole.is_empty());
                !self.found.whole.is_empty()
            }
        };
        if is_extra {
            return Err(Kind::Extra.because("the list of checksums does not have it"));
        }
        Ok(())
    }

    /// The lists that were used, for the description of a version. `None`: there is none.
    pub(crate) fn describe(&self) -> Option<String> {
        let found = &self.found;
        let (mut text, further) = match &self.given {
            Some(given) => (given.clone(), found.used),
            None if found.used == 0 => return None,
            None => (
                found.described.join(" and "),
                found.used - found.described.len() as u64,
            ),
        };
        for (what, count) in [
            ("further lists", further),
            ("unused lists", found.unused),
            ("files in no list", self.unlisted_files),
        ] {
            if count > 0 {
                text += &format!(", {what}: {count}");
            }
        }
        Some(text)
    }

    /// The beginning of a sentence about what the lists have proven.
    pub(crate) fn scope(&self) -> &'static str {
        self.given_scope.unwrap_or("all listed files match")
    }
}
