//! `strongroom dataset import`.
//!
//! ```text
//! round.rs      scans the source, matches it with the list and the bucket, and has the workers take each file
//! transfer.rs   one file, or a batch of small ones: read, verify, compare, send
//! parts.rs      a large file, also after an interruption
//! attributes.rs the metadata, tags and named key of an object, also of one that is replaced
//! locks.rs      its retention and legal hold
//! target.rs     the requests to the cluster
//! carry_over/   old versions and settings of another store
//! ```
//!
//! An import keeps no state of its own. The bucket's digests say what has arrived, so any later run, on any machine, goes
//! on from there. What always holds:
//!
//! - A file that differs from its listed checksum never becomes an object.
//! - No object is deleted, and no version stays named, unless every file was found right.
//! - A named key, a tag or a lock that cannot be kept is a problem, unless the user has said to do without it.
//! - An object is not deleted if the source may have its file where the scan could not look.
//!
//! A version cannot be named on the condition that the bucket is unchanged. So an import compares before and after, and a
//! version that it then removes may exist for a moment.
//!
//! An object of another store is a finding only if it fails again after that store has answered a listing, so an outage
//! blames no object.

mod attributes;
mod carry_over;
mod documents;
mod erased;
mod locks;
mod parts;
mod round;
mod saving;
mod target;
mod transfer;

use super::Version;
use super::checksum_list::ChecksumList;
use super::description::{self, CardOption};
use super::exclusions::{Exclusions, pattern};
use super::findings::{Findings, Kind};
use super::import_report::{ImportEntry, Receiver};
use super::inputs::{self, FromOption};
use super::new_bucket::CreateOption;
use super::pace;
use super::source::left_behind::Carried;
use super::source::{Source, SourceBucket, SourceOptions};
use super::transfer::from_media::{self, MediaOptions};
use super::workers::run_all;
use anyhow::{Context, Result, anyhow, bail, ensure};
use carry_over::CarryOver;
use cli::arguments::quota;
use cli::client::location::Location;
use cli::client::s3_client::{S3Client, refusal};
use cli::output::display::{printable, size};
use host::stdout::write_line;
use messages::metadata::{Declaration, Input};
use messages::usage::LimitChange;
use reqwest::Method;
use round::{Import, Round};
use serde_json::json;
use std::path::PathBuf;
use std::sync::Arc;
use target::Target;
use transfer::Totals;
use types::BucketName;
use types::name::split_version;

/// A source that changes during a round gets another one, up to this many.
const MAX_ROUNDS: u32 = 3;

#[derive(clap::Args)]
#[group(id = "import")]
pub(super) struct Options {
    /// A folder, a bucket such as s3://delivery/2026/, or a medium from `dataset export`
    source: String,
    /// The bucket or prefix, such as s3://corpus or s3://corpus/train/
    target: Location,
    #[command(flatten)]
    create: CreateOption,
    /// The supplier's checksums: from sha256sum, md5sum, hashdeep, certutil, PowerShell or a spreadsheet. The lists in the source, such as SHA256SUMS, are always used
    #[arg(long, value_name = "FILE")]
    checksums: Option<PathBuf>,
    /// Name this version, such as v1, if everything matches
    #[arg(long, value_name = "VERSION")]
    tag: Option<String>,
    #[command(flatten)]
    card: CardOption,
    #[command(flatten)]
    from: FromOption,
    /// Delete the objects that the source does not have, if everything else matches; also the tags and legal holds that a source bucket does not have
    #[arg(long)]
    delete: bool,
    /// Copy a bucket's objects without these, as you must if you may not read them
    #[arg(
        long,
        value_name = "WHAT",
        value_delimiter = ',',
        conflicts_with = "carry_over"
    )]
    leave_behind: Vec<Protection>,
    /// Store an empty object NAME/ for each empty folder, so that a mount shows the folder
    #[arg(long)]
    keep_empty_folders: bool,
    /// Bring along a bucket's ETags, dates, old versions and settings. Needs `strongroom bucket carry-over`
    #[arg(long, conflicts_with_all = ["checksums", "exclude"])]
    carry_over: bool,
    /// Also copy what two operators have erased from the bucket; otherwise it is named and left out
    #[arg(long)]
    bring_back_erased: bool,
    /// Read and compare everything, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// The most bytes to send per second, such as 50MiB; what is read from another store counts separately
    #[arg(long, value_name = "RATE", value_parser = quota::bytes)]
    bandwidth: Option<LimitChange>,
    #[command(flatten)]
    reading: SourceOptions,
    #[command(flatten)]
    media: MediaOptions,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Protection {
    Tags,
    Locks,
}

/// The version to name.
struct Tag {
    text: String,
    number: u32,
    card: Option<String>,
    from: FromOption,
    /// An earlier run has named it. It is compared with the source, and nothing is changed.
    exists: bool,
}

/// An import of a folder into a whole bucket. The fields are the options of the command.
pub struct FolderImport {
    pub folder: PathBuf,
    pub bucket: BucketName,
    pub checksums: Option<PathBuf>,
    pub tag: Option<String>,
    pub card: Option<PathBuf>,
    pub exclude: Vec<String>,
    pub delete: bool,
    pub create: bool,
}

impl FolderImport {
    pub fn run(self, client: &S3Client, each: &dyn Fn(ImportEntry) -> Result<()>) -> Result<()> {
        let mut exclude = Vec::new();
        for text in &self.exclude {
            exclude.push(pattern(text).map_err(|why| anyhow!("the pattern {text:?}: {why}"))?);
        }
        // So it is never taken for a bucket.
        let folder = std::path::absolute(&self.folder).context("choose a folder")?;
        let options = Options {
            source: folder.to_string_lossy().into_owned(),
            target: Location {
                bucket: self.bucket.to_string(),
                prefix: String::new(),
            },
            create: CreateOption {
                create: self.create,
            },
            checksums: self.checksums,
            tag: self.tag,
            card: CardOption { card: self.card },
            from: FromOption::default(),
            delete: self.delete,
            leave_behind: Vec::new(),
            keep_empty_folders: false,
            carry_over: false,
            bring_back_erased: false,
            dry_run: false,
            bandwidth: None,
            reading: SourceOptions::excluding(Exclusions { exclude }),
            media: MediaOptions::default(),
        };
        run(client, &options, Some(each))
    }
}

pub(super) fn run(client: &S3Client, options: &Options, receiver: Receiver<'_>) -> Result<()> {
    if let Some(media) = options.media.open(&options.source)? {
        let has_others = options.checksums.is_some()
            || options.tag.is_some()
            || options.card.card.is_some()
            || !options.from.from.is_empty()
            || options.carry_over
            || !options.leave_behind.is_empty()
            || options.keep_empty_folders
            || !options.reading.exclusions.exclude.is_empty()
            || options.delete;
        ensure!(
            !has_others,
            "a transfer brings its own version, card and checksums; leave out --tag, --card, --from, --checksums, --exclude, --keep-empty-folders, --leave-behind, --carry-over and --delete"
        );
        ensure!(
            !options.dry_run,
            "`strongroom dataset check` reads media without importing them"
        );
        return from_media::import(
            client,
            (media, &options.media),
            (&options.target, &options.create),
            (pace::rate(options.bandwidth)?, options.bring_back_erased),
            receiver,
        );
    }
    let location = options.target.clone().into_folder();
    let source = Arc::new(Source::open(&options.source, &options.reading)?);
    ensure!(
        !source
            .bucket()
            .is_some_and(|bucket| bucket.overlaps(client, &location)),
        "{location} overlaps the source; name another bucket or prefix"
    );
    ensure!(
        !options.keep_empty_folders || source.folder().is_some(),
        "--keep-empty-folders is for a folder; the empty objects of a bucket are always copied"
    );
    // A store that moves with all its history is copied as it is. Only a version makes a claim about its lists.
    let uses_lists = !options.carry_over || options.tag.is_some();
    let list = if uses_lists {
        ChecksumList::find(options.checksums.as_deref(), &source)?
    } else {
        None
    };
    let tag = Tag::of(client, options, &location)?;
    let named_before = tag.as_ref().filter(|tag| tag.exists);
    let compared = named_before.map_or(location.clone(), |tag| {
        description::location_of(&location, tag.number)
    });
    let rate = pace::rate(options.bandwidth)?;
    let copies = |what| !options.leave_behind.contains(&what);
    let locked_source = match source.bucket() {
        Some(bucket) if copies(Protection::Locks) && named_before.is_none() => {
            locks::are_in_source(bucket, client)?.then_some(bucket)
        }
        _ => None,
    };
    let mut new_bucket = match options.carry_over {
        true => CarryOver::require_bucket(client, &location).map(|()| None)?,
        false => options.create.decide(client, &location, options.dry_run)?,
    };
    if let Some(new) = &mut new_bucket {
        new.has_object_lock = locked_source.is_some();
    }
    let mut target = Target::new(client, compared, new_bucket, rate);
    target.keeps_locks = locked_source.is_some()
        && (options.carry_over || !target.exists() || locks::fit_into(&target)?);
    target.copies_tags = copies(Protection::Tags);
    target.deletes = options.delete;
    target.carries_over = options.carry_over;
    target.brings_back = options.bring_back_erased;
    let import = Import {
        source: &source,
        list: list.as_ref(),
        uses_found_lists: uses_lists,
        target,
        is_dry: options.dry_run || named_before.is_some(),
        keeps_empty_folders: options.keep_empty_folders,
        jobs: options.reading.jobs.into(),
    };
    let carry_over = options
        .carry_over
        .then(|| CarryOver::begin(&import, named_before.is_some()))
        .transpose()?;
    let rounds = until_unchanged(&import, carry_over.as_ref());
    // Also after a failure, since some objects may have arrived. A new bucket exists only now.
    if let Some(bucket) = source
        .bucket()
        .filter(|_| !import.is_dry && import.target.exists())
        && let Some(input) = input_of(bucket)
    {
        let noted = inputs::note_import(client, &location, &input);
        if rounds.is_ok() {
            noted?;
        }
    }
    let (round, findings) = rounds?;
    // A dry run can only find that the bucket has no place for a lock.
    if let Some(bucket) = locked_source.filter(|_| !import.is_dry || !import.target.keeps_locks) {
        run_all(round.arrived_names()?, import.jobs, |name| {
            let copied = locks::copy(bucket, &import.target, &name, None);
            findings.catch(&name, copied).map(drop)
        })?;
    }
    let mut left_behind = source.bucket().map_or_else(Vec::new, |bucket| {
        bucket.left_behind(Carried {
            history: options.carry_over,
            tags: import.target.copies_tags,
            locks: import.target.keeps_locks || named_before.is_some(),
            named_keys: bucket.is_in(client),
        })
    });
    if let count @ 1.. = round.totals.with_own_tags {
        left_behind.push(format!(
            "removals of tags, if any; objects that keep a tag which their source lacks: {count}; see --delete"
        ));
    }
    left_behind.extend(
        carry_over
            .map(CarryOver::finish)
            .transpose()?
            .unwrap_or_default(),
    );
    if let Some((first, count)) = &round.folders.left_out {
        left_behind.push(format!(
            "empty folders: {count}, such as {first}; a new version has them with --keep-empty-folders"
        ));
    }
    settle_leftovers(
        &import,
        &round,
        &findings,
        options.delete && named_before.is_none(),
        tag.is_some(),
    )?;
    let mut named = Ok(None);
    if let Some(tag) = tag
        .as_ref()
        .filter(|_| !import.is_dry && findings.problems() == 0)
    {
        named = tag.name(client, &import, &round, &findings);
    }
    let problems = findings.problems();
    match receiver {
        Some(each) => findings.each_json(|it| each(ImportEntry::Finding(it)))?,
        None => findings.print_text()?,
    }
    print_summary(
        &import,
        &round,
        problems,
        &left_behind,
        named.as_ref().ok().and_then(Option::as_ref),
        receiver,
    )?;
    named?;
    match &tag {
        Some(Tag {
            text, exists: true, ..
        }) if problems + round.totals.changes() > 0 => {
            bail!(
                "{} has a version {text} already, which differs from the source; name another one",
                location.bucket
            )
        }
        Some(Tag {
            text, exists: true, ..
        }) if receiver.is_none() => write_line(&format!(
            "{text} was named before, and is equal to the source{}",
            round.totals.exceptions()
        )),
        Some(Tag { text, .. }) if problems > 0 => bail!(
            "{text} was not named; problems: {problems}. Resolve them, and run the import again"
        ),
        _ if problems > 0 => bail!(
            "the import is not complete; problems: {problems}. Resolve them, and run it again"
        ),
        _ => Ok(()),
    }
}

impl Tag {
    /// Refuses what could not be named, before anything is sent.
    fn of(client: &S3Client, options: &Options, location: &Location) -> Result<Option<Self>> {
        let card = options.card.read()?;
        let Some(text) = &options.tag else {
            ensure!(card.is_none(), "a card belongs to a version; add --tag");
            ensure!(
                options.from.from.is_empty(),
                "inputs belong to a version; add --tag"
            );
            return Ok(None);
        };
        let mut stated = Vec::new();
        for (bucket, number) in options.from.from.iter().filter_map(|it| split_version(it)) {
            stated.push(
                description::Description::get(client, bucket, &format!("v{number}"))?.identity,
            );
        }
        let number = cli::arguments::names::parse_number(text)?;
        let exists = description::exists(client, location, number)?;
        if exists && (card.is_some() || !stated.is_empty()) {
            match description::Description::get(client, &location.bucket, text) {
                Err(error) if refusal(&error).is_some_and(|it| it.status.as_u16() == 403) => {
                    eprintln!(
                        "{text} exists; its card and inputs are not compared, since you may not read them"
                    );
                }
                frozen => {
                    let (frozen, bucket) = (frozen?, &location.bucket);
                    ensure!(
                        card.is_none() || frozen.card == card,
                        "{bucket} has a version {text} already, without this card"
                    );
                    stated.retain(|it| {
                        frozen
                            .inputs
                            .iter()
                            .all(|input| input.identity.to_string() != *it)
                    });
                    ensure!(
                        stated.is_empty(),
                        "{bucket} has a version {text} already, without these inputs"
                    );
                }
            }
        }
        Ok(Some(Self {
            text: text.clone(),
            number,
            card,
            from: options.from.clone(),
            exists,
        }))
    }

    /// Somebody else may write to the bucket. So it is compared with the source again before the version is named, and
    /// the version after that. `None`: they differ.
    fn name(
        &self,
        client: &S3Client,
        import: &Import<'_>,
        round: &Round,
        findings: &Findings,
    ) -> Result<Option<Version>> {
        ensure!(
            round.files > 0,
            "the source has no files, so {} was not named",
            self.text
        );
        let location = &import.target.location;
        round.compare_with(&import.target, findings)?;
        if findings.problems() > 0 {
            return Ok(None);
        }
        let mut source = format!("an import of {}", import.source.describe());
        if let Some(lists) = round.coverage.describe() {
            source += &format!(", verified against {lists}");
        }
        for pattern in &import.source.exclusions.exclude {
            source += &format!(", without {pattern}");
        }
        source += &round.totals.exceptions();
        let named = description::name(
            client,
            location,
            &self.text,
            (self.card.clone(), Some(source)),
            &self.from,
        )?;
        let version = description::location_of(location, self.number);
        let version = Target::new(client, version, None, None);
        let compared = round.compare_with(&version, findings);
        compared.with_context(|| {
            format!(
                "{} is named, and not verified; run the import again",
                self.text
            )
        })?;
        if findings.problems() > 0 {
            let removed = client.request(
                &Method::DELETE,
                &location.bucket,
                &[("dataset", &self.text)],
            );
            removed.with_context(|| {
                format!(
                    "{} differs from the source; remove it with: strongroom dataset rm",
                    self.text
                )
            })?;
            return Ok(None);
        }
        Ok(Some(named))
    }
}

/// `None`: the source is no data set version.
fn input_of(source: &SourceBucket) -> Option<Input> {
    let (bucket, number) = split_version(&source.location.bucket)?;
    let identity = source.identity?;
    // Reading it takes the right to list the whole version.
    let description = description::Description::get(&source.client, bucket, &format!("v{number}"));
    Some(Input {
        identity,
        digest: description.ok().and_then(|it| it.digest),
        how: Declaration::Copied,
    })
}

/// Runs rounds until one finds the source as it was before that round.
fn until_unchanged(
    import: &Import<'_>,
    carry_over: Option<&CarryOver<'_>>,
) -> Result<(Round, Findings)> {
    let (mut rounds, mut before) = (1, Totals::default());
    loop {
        let findings = Findings::new()?;
        let history = carry_over
            .map(|it| it.copy_history(&findings))
            .transpose()?
            .unwrap_or_default();
        let mut round = import.run_round(&findings)?;
        let totals = &mut round.totals;
        // The round finds the current versions that were just sent.
        totals.unchanged_files = totals
            .unchanged_files
            .saturating_sub(history.sent_files.saturating_sub(history.old_versions));
        for earlier in [&before, &history] {
            totals.sent_files += earlier.sent_files;
            totals.sent_bytes += earlier.sent_bytes;
            totals.old_versions += earlier.old_versions;
        }
        let mut is_unchanged = import.source.digest()? == round.source_digest;
        if let Some(list) = import.list {
            list.report(&findings)?;
            is_unchanged &= list.is_current(round.source_digest);
        }
        if is_unchanged {
            return Ok((round, findings));
        }
        if rounds == MAX_ROUNDS || import.is_dry {
            findings.add(
                Kind::Changed,
                ".",
                "the source has changed while it was read; stop what writes to it",
            )?;
            return Ok((round, findings));
        }
        eprintln!("the source has changed meanwhile; comparing it again");
        (rounds, before) = (rounds + 1, round.totals);
    }
}

/// Deletes or reports the objects that the source does not have. Without a version to name, they may stay.
fn settle_leftovers(
    import: &Import<'_>,
    round: &Round,
    findings: &Findings,
    deletes: bool,
    is_tagged: bool,
) -> Result<()> {
    if !deletes && !is_tagged {
        return Ok(());
    }
    // An empty folder may be a disk that is not mounted.
    let is_safe = findings.problems() == 0 && round.files > 0;
    run_all(round.leftovers()?, import.jobs, |(name, unknown)| {
        let excluded = import
            .source
            .exclusions
            .has(&name)
            .then(|| "--exclude hides its file, so it stays until you delete it".to_owned());
        if let Some(why) = excluded.or(unknown) {
            return findings.add(Kind::OnlyInBucket, &name, why);
        }
        match (deletes, is_safe) {
            (true, true) if import.is_dry => {
                findings.add(Kind::ToDelete, &name, "the source does not have it")
            }
            (true, true) => {
                import
                    .target
                    .delete(&name)
                    .with_context(|| format!("deleting {name:?}"))?;
                findings.add(Kind::Deleted, &name, "the source does not have it")
            }
            (true, false) => findings.add(
                Kind::OnlyInBucket,
                &name,
                "it is not deleted while the source is empty or has problems",
            ),
            (false, _) => findings.add(
                Kind::OnlyInBucket,
                &name,
                "the source does not have it; see --delete",
            ),
        }
    })
}

fn print_summary(
    import: &Import<'_>,
    round: &Round,
    problems: u64,
    left_behind: &[String],
    named: Option<&Version>,
    receiver: Receiver<'_>,
) -> Result<()> {
    let (totals, count) = (&round.totals, round.files + round.folders.kept);
    if let Some(each) = receiver {
        return each(ImportEntry::Summary(json!({
            "files": count,
            "bytes": round.bytes,
            "sent_files": totals.sent_files,
            "sent_bytes": totals.sent_bytes,
            "old_versions": totals.old_versions,
            "replaced_files": totals.replaced_files,
            "unchanged_files": totals.unchanged_files,
            "retagged_files": totals.retagged_files,
            "erased_files": totals.erased_files,
            "substituted_files": totals.substituted_files,
            "only_in_bucket": round.leftover_count,
            "problems": problems,
            "checksums": round.coverage.describe(),
            "unlisted_files": round.coverage.unlisted_files,
            "dry_run": import.is_dry,
            "left_behind": left_behind,
            "named": named.map(|version| &version.name),
            "identity": named.and_then(|version| version.identity.as_ref()),
        })));
    }
    let files = if count == 1 { "file" } else { "files" };
    let sent = if import.is_dry { "to send" } else { "sent" };
    let (bytes, sent_bytes) = (size(round.bytes), size(totals.sent_bytes));
    let mut text = format!(
        "{count} {files}, {bytes}: {} {sent} ({sent_bytes}), {} unchanged",
        totals.sent_files, totals.unchanged_files
    );
    for (count, what) in [
        (totals.old_versions, "of the sent are old versions"),
        (totals.replaced_files, "in place of other objects"),
        (totals.retagged_files, "with other tags"),
        (round.leftover_count, "only in the bucket"),
    ] {
        if count > 0 {
            text += &format!(", {count} {what}");
        }
    }
    // A version that exists is only compared, under a name that no recoding takes.
    if let Some(saving) = round.saving.as_ref().filter(|_| !import.is_dry)
        && let Some(advice) = saving.advice(&import.target.location.bucket)
    {
        text += &format!("\n{advice}");
    }
    for what in left_behind {
        text += &format!("\nleft behind: {}", printable(what));
    }
    for pattern in &import.source.exclusions.exclude {
        text += &format!(
            "\nleft out, and not checked: {}",
            printable(pattern.as_str())
        );
    }
    match round.coverage.describe() {
        Some(lists) if problems == 0 => {
            text += &format!("\n{} {}", round.coverage.scope(), printable(&lists));
            text += &totals.exceptions();
        }
        None if import.source.folder().is_some() => {
            text += "\nno list of checksums was used, so nothing shows that the folder is complete"
        }
        _ => {}
    }
    if let Some(version) = named {
        text += &format!(
            "\nthe version is the read-only bucket {}, identity {}",
            version.name,
            version.identity.as_deref().unwrap_or_default()
        );
    }
    write_line(&text)
}
