//! `strongroom dataset export`. It keeps no state: the media say which packs they have.

use super::letters::{self, Mailbox};
use super::mirror::Transfers;
use super::sides::{self, LedgerEntry, Outgoing, PackCursor};
use crate::workers::with_progress;
use anyhow::Context;
use anyhow::{Result, bail, ensure};
use cli::arguments::quota;
use cli::client::location::Location;
use cli::client::s3_client::{S3Client, persist, refusal};
use cli::output::json_text::write_json;
use host::files::FileAccess;
use host::size::size;
use host::stdout::write_line;
use media::Packs;
use media::group::{self, Group, GroupWriter};
use messages::metadata::TransferHeader;
use messages::usage::LimitChange;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use types::id::TransferId;

/// Room for both headers, and for the folder.
const HEADER_ROOM: u64 = 3 << 20;

#[derive(clap::Args)]
#[group(id = "export")]
pub(crate) struct Options {
    /// The bucket, such as s3://corpus
    source: Location,
    /// The version, such as v3
    version: String,
    /// Folders, such as mounted media; they are filled in turn
    #[arg(required = true, value_name = "MEDIUM")]
    media: Vec<PathBuf>,
    /// The site that receives it, as `strongroom site ls` names it
    #[arg(long, value_name = "SITE")]
    to: String,
    /// Only the difference from this earlier version, which that site has
    #[arg(long, value_name = "VERSION")]
    since: Option<String>,
    /// The most to write to each medium, such as 64GB; otherwise as much as fits
    #[arg(long, value_name = "SIZE", value_parser = quota::bytes)]
    medium_size: Option<LimitChange>,
    /// Only these packs, such as 0-3,7,12-: for the next medium, or in place of lost ones
    #[arg(long, value_name = "PACKS")]
    packs: Option<Packs>,
}

struct Export<'a> {
    outgoing: Outgoing<'a>,
    id: TransferId,
    /// What is not on the media yet.
    wanted: Packs,
    /// At or before the first of those.
    cursor: PackCursor,
    written: &'a AtomicU64,
}

pub(crate) fn export(client: &S3Client, options: &Options, as_json: bool) -> Result<()> {
    let (bucket, version) = (options.source.whole_bucket()?, &options.version);
    for medium in &options.media {
        ensure!(
            medium.is_dir(),
            "{} is no folder; mount the medium there",
            medium.display()
        );
    }
    let query = [
        ("site", &*options.to),
        ("version", version),
        ("since", options.since.as_deref().unwrap_or_default()),
    ];
    let outgoing = Outgoing::begin(client, bucket, &query, "")
        .with_context(|| format!("exporting {version} of {bucket} to {}", options.to))?;
    let (outgoing, written) = (
        outgoing.context("the gateway has begun no transfer")?,
        AtomicU64::new(0),
    );
    let id = TransferId::parse(&outgoing.entry.id).context("the transfer has no id")?;
    remove_outdated(client, bucket, &outgoing.entry, &options.media)?;
    let wanted = options.packs.clone().unwrap_or(Packs::beginning_with(0));
    let mut export = Export {
        outgoing,
        id,
        wanted,
        cursor: PackCursor::default(),
        written: &written,
    };
    let mut rooms = Vec::new();
    for medium in &options.media {
        rooms.push(
            export
                .take_stock(medium, options.medium_size)
                .with_context(|| format!("reading {}", medium.display()))?,
        );
    }
    let all = export.measure()?;
    let header = &export.outgoing.header;
    let lines = Mailbox(client, bucket).as_lines(
        &TransferHeader::parse(header)
            .map_err(anyhow::Error::msg)?
            .to,
    )?;
    if !lines.is_empty() {
        let folder = media::folder_on(&options.media[0], id);
        media::prepare(&folder, header)?;
        host::files::write(
            &folder.join(letters::FILE),
            lines.as_bytes(),
            FileAccess::Public,
        )?;
        rooms[0] = rooms[0].saturating_sub(lines.len() as u64);
    }
    with_progress(&written, all, || {
        for (medium, room) in options.media.iter().zip(rooms) {
            export
                .fill(medium, room)
                .with_context(|| format!("writing to {}", medium.display()))?;
        }
        Ok(())
    })?;
    let (entry, rest, bytes) = (
        &export.outgoing.entry,
        export.wanted.first().map(|_| export.wanted.to_string()),
        written.load(Relaxed),
    );
    if as_json {
        write_json(&json!({ "transfer": entry, "written_bytes": bytes, "packs_left": rest }))?;
    } else {
        let folder = media::folder_on(Path::new(""), id);
        write_line(&format!(
            "transfer {} of {bucket}, {version} for {}: {} written to {}",
            entry.number,
            entry.site,
            size(bytes),
            folder.display()
        ))?;
    }
    match rest {
        Some(rest) => {
            let next =
                size(HEADER_ROOM + group::room_for(export.outgoing.plan(&export.cursor)?.0 + 8));
            bail!(
                "the media are full, with {} to go. Run the same with the next medium, of {next} or more, and --packs {rest}",
                size(all.saturating_sub(bytes))
            )
        }
        None => Ok(()),
    }
}

/// Takes an earlier transfer of the same version off the media if a record in it was erased since. Others are only named.
fn remove_outdated(
    client: &S3Client,
    bucket: &str,
    new: &LedgerEntry,
    media: &[PathBuf],
) -> Result<()> {
    let ledger = match Transfers::of(client, bucket) {
        Err(error) if refusal(&error).is_some_and(|it| it.status.as_u16() == 403) => return Ok(()),
        transfers => transfers?.exports,
    };
    for old in ledger.iter().filter(|it| it.outdated) {
        let id = TransferId::parse(&old.id).context("a transfer has no id")?;
        let is_replaced = (&old.identity, &old.site) == (&new.identity, &new.site);
        let has_it = format!(
            "transfer {} has a record that was erased afterwards",
            old.number
        );
        let folders = media.iter().map(|medium| media::folder_on(medium, id));
        let folders: Vec<_> = folders.filter(|folder| folder.exists()).collect();
        for folder in &folders {
            if is_replaced {
                std::fs::remove_dir_all(folder)
                    .with_context(|| format!("removing {}", folder.display()))?;
            }
            let done = if is_replaced { "removed" } else { "remove" };
            eprintln!("strongroom: {has_it}; {done} {}", folder.display());
        }
        if is_replaced && folders.is_empty() && old.confirmed.is_none() {
            eprintln!(
                "strongroom: {has_it}. Do not deliver its media; they do not join with transfer {}",
                new.number
            );
        }
    }
    Ok(())
}

impl Export<'_> {
    /// Notes the groups that an earlier run has written without a fault. Returns the room that is left.
    fn take_stock(&mut self, medium: &Path, limit: Option<LimitChange>) -> Result<u64> {
        let mut groups = media::groups_in(&media::folder_on(medium, self.id), self.id)?;
        groups.retain(|group| group.damage().blocks == 0);
        self.wanted = self.wanted.clone().without(&groups);
        let used: u64 = groups
            .iter()
            .map(|group| group::room_for(group.length))
            .sum();
        Ok(match limit {
            Some(LimitChange::AtMost(limit)) => limit.saturating_sub(used + HEADER_ROOM),
            _ => u64::MAX,
        })
    }

    /// The bytes of the wanted packs. An object that cannot be exported is named now, before anything is written.
    fn measure(&mut self) -> Result<u64> {
        let (mut next, mut bytes, mut left) = (Some(PackCursor::default()), 0, self.wanted.clone());
        while let Some(pack) = next.filter(|_| left.first().is_some()) {
            let (length, after) = self.outgoing.plan(&pack)?;
            bytes += if left.contains(pack.number) {
                length
            } else {
                0
            };
            left.remove(0..pack.number + 1);
            if after.is_none() {
                self.wanted.remove(pack.number + 1..u64::MAX);
            }
            next = after;
        }
        Ok(bytes)
    }

    fn fill(&mut self, medium: &Path, mut room: u64) -> Result<()> {
        let folder = media::folder_on(medium, self.id);
        let mut has_header = false;
        while let Some(first) = self.wanted.first() {
            self.cursor = self
                .outgoing
                .seek(self.cursor.clone(), first)?
                .context("the transfer has fewer packs now; run the export again")?;
            let free = room.min(free_bytes(medium)?.saturating_sub(HEADER_ROOM));
            if group::room_for(self.outgoing.plan(&self.cursor)?.0 + 8) > free {
                break;
            }
            if !std::mem::replace(&mut has_header, true) {
                media::prepare(&folder, &self.outgoing.header)?;
            }
            let before = self.written.load(Relaxed);
            let (group, next) = persist(|| {
                self.written.store(before, Relaxed);
                self.write_group(&folder, free)
            })?;
            room = room.saturating_sub(group::room_for(group.length));
            self.wanted = self.wanted.clone().without([&group]);
            self.cursor = next.unwrap_or_default();
        }
        // The receiver may have got another key since the groups were written.
        match folder.exists() && !has_header {
            true => Ok(media::prepare(&folder, &self.outgoing.header)?),
            false => Ok(()),
        }
    }

    /// Returns the pack after the group as well.
    fn write_group(&self, folder: &Path, room: u64) -> Result<(Group, Option<PackCursor>)> {
        let mut writer = GroupWriter::create(folder, self.id, self.cursor.number)?;
        let mut next = Some(self.cursor.clone());
        while let Some(cursor) = next
            .as_ref()
            .filter(|it| self.wanted.contains(it.number) && writer.length() < group::FULL_BYTES)
        {
            let mut pack = self.outgoing.read(cursor)?;
            if writer.length() > 0 && group::room_for(writer.length() + 8 + pack.length) > room {
                break;
            }
            writer.begin_pack(pack.length)?;
            while let Some(piece) = pack.body.next_piece()? {
                writer.write(&piece)?;
                self.written.fetch_add(piece.len() as u64, Relaxed);
            }
            next = pack.next;
        }
        Ok((writer.finish(next.is_none())?, next))
    }
}

fn free_bytes(folder: &Path) -> Result<u64> {
    let space =
        rustix::fs::statvfs(folder).with_context(|| format!("reading {}", folder.display()))?;
    Ok(space.f_bavail * space.f_frsize)
}

/// `strongroom dataset confirm`.
pub(crate) fn confirm(
    client: &S3Client,
    bucket: &str,
    receipt: &Path,
    as_json: bool,
) -> Result<()> {
    let confirmed = sides::confirm(client, bucket, &host::files::read_text(receipt)?);
    let entry =
        confirmed.with_context(|| format!("confirming {} for {bucket}", receipt.display()))?;
    let more = letters::beside(receipt);
    if more.exists() {
        Mailbox(client, bucket).take_file(&more)?;
    }
    match as_json {
        true => write_json(&entry),
        false => write_line(&format!(
            "{} has received v{} of {bucket} (transfer {})",
            entry.site, entry.version, entry.number
        )),
    }
}
