//! One pass over the source. Its files and the bucket's objects are both in the order of keys, so they meet in one walk.

use super::saving::Saving;
use super::target::{StoredObjects, Target};
use super::transfer::{self, Job, Totals, Transfer};
use crate::checksum_list::{ChecksumList, Coverage};
use crate::findings::{Findings, Kind};
use crate::matching::{ListedSums, MatchedFile, Spelling};
use crate::source::{Scan, Source};
use crate::spool::{Records, Sorted, Spool};
use crate::workers::{run_all, with_progress};
use anyhow::Result;
use std::collections::HashSet;
use types::ObjectKey;

/// What all rounds of an import share.
pub(super) struct Import<'a> {
    pub(super) source: &'a Source,
    pub(super) list: Option<&'a ChecksumList>,
    /// Whether the other lists of checksums in the source count.
    pub(super) uses_found_lists: bool,
    pub(super) target: Target<'a>,
    /// Nothing is changed.
    pub(super) is_dry: bool,
    pub(super) keeps_empty_folders: bool,
    pub(super) jobs: usize,
}

/// The result of a round.
pub(super) struct Round {
    pub(super) files: u64,
    pub(super) bytes: u64,
    pub(super) source_digest: u128,
    pub(super) totals: Totals,
    pub(super) coverage: Coverage,
    pub(super) folders: EmptyFolders,
    pub(super) saving: Option<Saving>,
    /// The objects that the source does not have.
    leftovers: Sorted<()>,
    pub(super) leftover_count: u64,
    /// As in [`Scan::unknown`].
    unknown: Sorted<String>,
    /// The SHA-256 of each file that the bucket has now.
    arrived: Sorted<String>,
    /// The names of erased records. What the bucket has under them is not the source's file.
    erased: HashSet<String>,
}

#[derive(Default)]
pub(super) struct EmptyFolders {
    pub(super) kept: u64,
    /// The first one, and their number.
    pub(super) left_out: Option<(String, u64)>,
}

/// The files by their names. `None`: it has a problem, and is not sent.
type Plan = Sorted<Option<MatchedFile>>;

/// Gives each file of a plan its object, and puts small files together.
struct Batches<'a> {
    import: &'a Import<'a>,
    folders: EmptyFolders,
    saving: Option<Saving>,
    files: Records<'a, Option<MatchedFile>>,
    objects: StoredObjects<'a>,
    leftovers: Spool<()>,
    leftover_count: u64,
    small: Vec<Job>,
    small_bytes: u64,
}

impl Import<'_> {
    pub(super) fn run_round(&self, findings: &Findings) -> Result<Round> {
        // A list that cannot be read is refused before a long scan.
        let mut sums = ListedSums::new()?;
        if let Some(list) = self.list {
            list.read(&mut |sum| sums.push(&sum))?;
        }
        let scan = self.source.scan(findings)?;
        let mut coverage = Coverage::default();
        if self.uses_found_lists {
            let files = (self.source, &scan.by_folded_name);
            coverage = Coverage::read(files, self.list, self.jobs, findings, &mut sums)?;
        }
        let plan = self.plan(&scan, sums, &mut coverage, findings)?;
        if !self.is_dry {
            self.target.create()?;
        }
        let mut batches = Batches {
            import: self,
            folders: EmptyFolders::default(),
            saving: Saving::in_bucket(&self.target),
            files: plan.iter()?,
            objects: self.target.objects(),
            leftovers: Spool::new()?,
            leftover_count: 0,
            small: Vec::new(),
            small_bytes: 0,
        };
        let transfer = Transfer::new(self.source, &self.target, findings, self.is_dry)?;
        let jobs = std::iter::from_fn(|| batches.next().transpose());
        with_progress(&transfer.done_bytes, scan.bytes, || {
            run_all(jobs, self.jobs, |batch| transfer.take(batch))
        })?;
        let (totals, arrived, erased) = transfer.finish()?;
        Ok(Round {
            files: scan.files,
            bytes: scan.bytes,
            source_digest: scan.digest,
            totals,
            coverage,
            folders: batches.folders,
            saving: batches.saving,
            leftovers: batches.leftovers.finish()?,
            leftover_count: batches.leftover_count,
            unknown: scan.unknown,
            arrived,
            erased,
        })
    }

    fn plan(
        &self,
        scan: &Scan,
        sums: ListedSums,
        coverage: &mut Coverage,
        findings: &Findings,
    ) -> Result<Plan> {
        let mut plan = Spool::new()?;
        sums.join(
            &scan.by_folded_name,
            Spelling::Loose,
            findings,
            |_| None,
            |mut matched| {
                let name = matched.file.name.clone();
                let checked = self
                    .check_name(&name)
                    .and_then(|()| coverage.check(self.list, &mut matched));
                let is_right = findings.catch(&name, checked)?.is_some();
                plan.push(name, &is_right.then_some(matched))
            },
        )?;
        plan.finish()
    }

    fn check_name(&self, name: &str) -> Result<()> {
        if ObjectKey::try_from(format!("{}{name}", self.target.location.prefix)).is_err() {
            return Err(
                Kind::InvalidName.because("its key would be empty, or longer than 1024 bytes")
            );
        }
        Ok(())
    }
}

impl Round {
    /// The objects that the scan has not found, each with the reason why the source may have it all the same.
    pub(super) fn leftovers(
        &self,
    ) -> Result<impl Iterator<Item = Result<(String, Option<String>)>> + Send> {
        let mut unknown = self.unknown.iter()?;
        let mut last: Option<(String, String)> = None;
        let with_reason =
            move |leftover: Result<(String, ())>| -> Result<(String, Option<String>)> {
                let (name, ()) = leftover?;
                // Both are sorted, so an entry that is passed covers no later name.
                loop {
                    if let Some((entry, why)) = &last
                        && covers(entry, &name)
                    {
                        return Ok((name, Some(why.clone())));
                    }
                    if unknown.peek_text().is_none_or(|next| next > name.as_str()) {
                        return Ok((name, None));
                    }
                    last = unknown.next().transpose()?;
                }
            };
        Ok(self.leftovers.iter()?.map(with_reason))
    }

    /// The source's files that the bucket has now.
    pub(super) fn arrived_names(&self) -> Result<impl Iterator<Item = Result<String>> + Send> {
        let names = self.arrived.iter()?.map(|file| Ok(file?.0));
        Ok(names.filter(|name| !name.as_ref().is_ok_and(|it| self.erased.contains(it))))
    }

    /// Notes where a bucket or a version differs from what this round has left in the bucket.
    pub(super) fn compare_with(&self, target: &Target<'_>, findings: &Findings) -> Result<()> {
        const MEANWHILE: &str = "somebody else has changed it in the bucket during the import";
        let mut objects = target.objects();
        let mut intruder = |name: String| findings.add(Kind::OnlyInBucket, &name, MEANWHILE);
        for file in self.arrived.iter()? {
            let (name, sha256) = file?;
            if objects
                .advance(Some(&name), &mut intruder)?
                .map(|it| it.sha256.unwrap_or_default())
                != Some(sha256)
            {
                findings.add(Kind::Different, &name, MEANWHILE)?;
            }
        }
        objects.advance(None, &mut intruder).map(drop)
    }
}

/// Whether an entry of [`Scan::unknown`] stands for this name.
fn covers(entry: &str, name: &str) -> bool {
    match entry.ends_with('/') {
        true => name.len() > entry.len() && name.starts_with(entry),
        false => name == entry,
    }
}

impl Batches<'_> {
    /// One file, or several small ones.
    fn next(&mut self) -> Result<Option<Vec<Job>>> {
        loop {
            let (name, matched) = self.files.next().transpose()?.unzip();
            let stored = self.objects.advance(name.as_deref(), &mut |name| {
                self.leftover_count += 1;
                self.leftovers.push(name, &())
            })?;
            match matched {
                None if self.small.is_empty() => return Ok(None),
                None => break,
                Some(None) => {}
                Some(Some(MatchedFile { file, sums })) => {
                    let (length, job) = (file.length, Job { file, sums, stored });
                    if self.import.source.is_empty_folder(&job.file) && !self.takes_folder(&job)? {
                        continue;
                    }
                    if let Some(saving) = &mut self.saving {
                        saving.add(length);
                    }
                    if length > transfer::MAX_SMALL_BYTES {
                        return Ok(Some(vec![job]));
                    }
                    self.small.push(job);
                    self.small_bytes += length;
                    if self.small.len() >= transfer::BATCH_FILES
                        || self.small_bytes >= transfer::BATCH_BYTES
                    {
                        break;
                    }
                }
            }
        }
        self.small_bytes = 0;
        Ok(Some(std::mem::take(&mut self.small)))
    }

    /// A folder that the bucket has already stays. An object with its name and with bytes is not the source's.
    fn takes_folder(&mut self, Job { file, sums, stored }: &Job) -> Result<bool> {
        let is_taken = match stored {
            Some(object) => object.bytes == 0,
            None => self.import.keeps_empty_folders || !sums.is_empty(),
        };
        if is_taken {
            self.folders.kept += 1;
        } else if stored.is_some() {
            self.leftover_count += 1;
            self.leftovers.push(file.name.clone(), &())?;
        } else {
            self.folders
                .left_out
                .get_or_insert_with(|| (file.name.clone(), 0))
                .1 += 1;
        }
        Ok(is_taken)
    }
}
