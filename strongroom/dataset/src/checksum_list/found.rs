//! The lists that a scan has found in a delivery, in any folder.
//!
//! A list at the top with a general name, such as `SHA256SUMS`, stands for the *whole* delivery: it must be readable, and a
//! file that no list has is a problem. Any other list checks only the files that it names. If it cannot be read, or names
//! no file of the delivery, it is reported and stops nothing.
//!
//! A delivery may have a list for each file. So all lists share a few spools, and the files are walked twice in all.

use super::anchor::Anchor;
use super::list_file::ListFile;
use super::names::{self, ListName};
use super::{ChecksumList, NO_CHECKSUMS, algorithm, lines};
use crate::findings::{FileProblem, Findings, Kind};
use crate::listed_sum::ListedSum;
use crate::matching::{ListedSums, NameSample};
use crate::source::{Source, SourceFile};
use crate::spool::{Sorted, Spool};
use crate::workers::run_all;
use anyhow::{Context, Result, anyhow, ensure};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use types::folded_name::fold;

/// How many names of a list are looked for with each anchor.
const SAMPLE: usize = 32;
/// The description of a version has little room.
const MAX_DESCRIBED: usize = 6;

/// What the lists of a delivery have contributed.
#[derive(Default)]
pub(super) struct FoundLists {
    /// The names of those for the whole delivery.
    pub(super) whole: Vec<String>,
    /// Those, and the first of the others, each with its own SHA-256.
    pub(super) described: Vec<String>,
    pub(super) used: u64,
    pub(super) unused: u64,
}

/// A list that was read to its end.
#[derive(Serialize, Deserialize)]
struct Summary {
    description: String,
    is_whole: bool,
    sampled: usize,
}

/// Asks whether the delivery has a path.
#[derive(Serialize, Deserialize)]
struct Probe {
    list: String,
    /// `None`: the name may be outside the sample, and is read from the list's folder.
    anchor: Option<Anchor>,
}

/// Reads lists on several threads.
struct Reader<'a> {
    source: &'a Source,
    /// By the name of the list. The reason, if it cannot be read.
    summaries: Mutex<Spool<Result<Summary, String>>>,
    /// By the name of the list.
    entries: Mutex<Spool<ListedSum>>,
    /// By the folded path.
    probes: Mutex<Spool<Probe>>,
}

impl FoundLists {
    /// Adds the checksums of all lists among `files` to `sums`. A `given` list is the one for the whole delivery.
    pub(super) fn read(
        (source, files): (&Source, &Sorted<SourceFile>),
        given: Option<&ChecksumList>,
        jobs: usize,
        findings: &Findings,
        sums: &mut ListedSums,
    ) -> Result<Self> {
        let reader = Reader {
            source,
            summaries: Mutex::new(Spool::new()?),
            entries: Mutex::new(Spool::new()?),
            probes: Mutex::new(Spool::new()?),
        };
        let with_kind = |(_, file): (String, SourceFile)| Some((ListName::of(&file.name)?, file));
        let lists = files.iter()?.filter_map(|it| it.map(with_kind).transpose());
        run_all(lists, jobs, |(kind, file)| {
            if given.is_some_and(|it| it.has_read(&file.name)) {
                return Ok(());
            }
            let is_whole = given.is_none() && kind == ListName::General && !file.name.contains('/');
            let summary = reader.read(&file, kind, is_whole).with_context(|| {
                let (name, source) = (&file.name, source.describe());
                format!(
                    "reading {name} of {source}, which is used unless you add --exclude /{name}"
                )
            })?;
            reader.summaries.lock().push(file.name, &summary)
        })?;
        let hits = hits(&reader.probes.into_inner().finish()?, files)?;
        let summaries = reader.summaries.into_inner().finish()?;
        let entries = reader.entries.into_inner().finish()?;
        Self::place(&summaries, &entries, &hits, findings, sums)
    }

    /// Gives each list its anchor, and each of its checksums a path.
    fn place(
        summaries: &Sorted<Result<Summary, String>>,
        entries: &Sorted<ListedSum>,
        hits: &Sorted<Option<Anchor>>,
        findings: &Findings,
        sums: &mut ListedSums,
    ) -> Result<Self> {
        let (mut entries, mut hits, mut lists) = (entries.iter()?, hits.iter()?, Self::default());
        for summary in summaries.iter()? {
            let (list, summary) = summary?;
            let (mut found, mut has_own_file) = (BTreeMap::new(), false);
            while let Some(hit) = hits.next_with(&list)? {
                match hit {
                    Some(anchor) => *found.entry(anchor).or_default() += 1,
                    None => has_own_file = true,
                }
            }
            let anchor = summary.and_then(|summary| {
                let own = (has_own_file || summary.is_whole).then(Anchor::default);
                let anchor = Anchor::best(&found, summary.sampled).or(own);
                let anchor = anchor.ok_or("it names no file of the source")?;
                lists.note(&list, summary);
                Ok(anchor)
            });
            if let Err(why) = &anchor {
                lists.unused += 1;
                findings.add(Kind::UnusedList, &list, why)?;
            }
            let itself = fold(&list);
            while let Some(mut sum) = entries.next_with(&list)? {
                let Ok(anchor) = &anchor else { continue };
                sum.name = anchor.path(&list, &sum.name);
                // A list cannot have its own checksum, although `sha256sum * > SUMS` writes one.
                if fold(&sum.name) != itself {
                    sum.list = Some(list.clone());
                    sums.push_placed(&sum)?;
                }
            }
        }
        Ok(lists)
    }

    fn note(&mut self, list: &str, summary: Summary) {
        if summary.is_whole {
            if self.whole.is_empty() {
                self.described.clear();
            }
            self.whole.push(list.to_owned());
        }
        if self.used == 0 || (summary.is_whole && self.described.len() < MAX_DESCRIBED) {
            self.described.push(summary.description);
        }
        self.used += 1;
    }
}

impl Reader<'_> {
    /// The inner error is a fault of the list. A failure of the source's store, or of a spool, is the outer one.
    fn read(
        &self,
        list: &SourceFile,
        kind: ListName,
        is_whole: bool,
    ) -> Result<Result<Summary, String>> {
        if kind == ListName::OtherAlgorithm {
            return Ok(Err(format!("its algorithm is not {}", algorithm::NAMES)));
        }
        let file = match ListFile::of(self.source, list) {
            Err(error) if !is_whole && error.is::<FileProblem>() => {
                return Ok(Err(error.to_string()));
            }
            opened => opened?,
        };
        let (mut sample, mut spooled) = (NameSample::of_at_most(SAMPLE), Ok(()));
        let read = read_entries(&file, &list.name, kind, &mut |sum| {
            sample.add(&fold(&sum.name));
            spooled = self
                .probe(&list.name, &sum.name, None)
                .and_then(|()| self.entries.lock().push(list.name.clone(), &sum));
            ensure!(spooled.is_ok(), "a spool has failed");
            Ok(())
        });
        spooled?;
        match read {
            Err(error) if !is_whole => return Ok(Err(format!("{error:#}"))),
            read => read?,
        }
        for anchor in Anchor::candidates(&list.name, &sample) {
            for name in sample.names() {
                self.probe(&list.name, name, Some(anchor))?;
            }
        }
        Ok(Ok(Summary {
            description: file.describe(&list.name)?,
            is_whole,
            sampled: sample.names().len(),
        }))
    }

    fn probe(&self, list: &str, name: &str, anchor: Option<Anchor>) -> Result<()> {
        let path = fold(&anchor.unwrap_or_default().path(list, name));
        if path == fold(list) {
            return Ok(());
        }
        let list = list.to_owned();
        self.probes.lock().push(path, &Probe { list, anchor })
    }
}

fn read_entries(
    file: &ListFile,
    list: &str,
    kind: ListName,
    each: &mut dyn FnMut(ListedSum) -> Result<()>,
) -> Result<()> {
    if let Some(sum) = lines::only_sum(file.text()?) {
        let name = names::companion(list).ok_or_else(|| anyhow!("its checksum has no name"))?;
        return each(ListedSum::new(name.to_owned(), Some(sum), 1));
    }
    ensure!(file.read(kind.dialect(), each)? > 0, NO_CHECKSUMS);
    Ok(())
}

/// The anchors of the probes that have found a file, by the name of their list.
fn hits(probes: &Sorted<Probe>, files: &Sorted<SourceFile>) -> Result<Sorted<Option<Anchor>>> {
    let (mut files, mut hits) = (files.iter()?, Spool::new()?);
    for probe in probes.iter()? {
        let (path, Probe { list, anchor }) = probe?;
        while files.peek_text().is_some_and(|it| it < path.as_str()) {
            files.next().transpose()?;
        }
        if files.peek_text() == Some(&path) {
            hits.push(list, &anchor)?;
        }
    }
    hits.finish()
}
