//! `strongroom dataset import` from media, and `strongroom dataset check`. The receiving cluster knows how far it is.

use super::letters::{self, Mailbox};
use super::sides::{self, Arrival, Consent, Incoming};
use crate::import_report::{ImportEntry, Receiver};
use crate::new_bucket::CreateOption;
use crate::workers::with_progress;
use anyhow::Context;
use anyhow::{Result, anyhow, bail, ensure};
use cli::client::location::Location;
use cli::client::s3_client::{S3Client, persist};
use cli::output::json_text::write_json;
use host::files::{self, FileAccess};
use host::size::size;
use host::stdout::write_line;
use media::group::{Group, Lost};
use media::{Media, Packs};
use messages::metadata::TransferHeader;
use reqwest::Method;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use types::ClusterId;

#[derive(Default, clap::Args)]
pub(crate) struct MediaOptions {
    /// A further medium of the same transfer; may be repeated
    #[arg(long, value_name = "MEDIUM")]
    medium: Vec<PathBuf>,
    /// A folder that keeps the packs of media that come too early, until their turn
    #[arg(long, value_name = "FOLDER")]
    spool: Option<PathBuf>,
    /// Where to write the signed receipt of a transfer [default: receipt-ID.json]
    #[arg(long, value_name = "FILE")]
    receipt: Option<PathBuf>,
    /// Let the mirror show this version even if it has a newer one, or more than a restored sender
    #[arg(long)]
    go_back: bool,
}

impl MediaOptions {
    /// `None`: the source is no medium.
    pub(crate) fn open(&self, source: &str) -> Result<Option<Media>> {
        let Some(mut found) = Media::open(&[&[source.into()], &self.medium[..]].concat())? else {
            let is_unused = self.medium.is_empty()
                && self.spool.is_none()
                && self.receipt.is_none()
                && !self.go_back;
            ensure!(
                is_unused,
                "{source} has no transfer, and --medium, --spool, --receipt and --go-back are for one"
            );
            return Ok(None);
        };
        if let Some(spool) = &self.spool {
            found.groups.extend(media::groups_in(
                &media::folder_on(spool, found.id),
                found.id,
            )?);
        }
        Ok(Some(found))
    }
}

pub(crate) fn import(
    client: &S3Client,
    (mut media, options): (Media, &MediaOptions),
    (target, create): (&Location, &CreateOption),
    (rate, brings_back): (Option<u64>, bool),
    receiver: Receiver<'_>,
) -> Result<()> {
    let (bucket, pace, header) = (
        target.whole_bucket()?,
        sides::pace(rate)?,
        media.header.clone(),
    );
    let incoming = Incoming {
        client,
        bucket,
        header: &header,
        pace: &pace,
        consent: Consent {
            goes_back: options.go_back,
            brings_back,
        },
    };
    let new = create.decide(client, target, false)?;
    if let Some(new) = &new {
        new.make(client)?;
    }
    let mut arrival = incoming
        .advance()
        .with_context(|| format!("the transfer {} is refused", media.id))
        .inspect_err(|_| {
            if new.is_some() && client.request(&Method::DELETE, bucket, &[]).is_ok() {
                eprintln!("removed the bucket {bucket} again");
            }
        })?;
    take_letters(Mailbox(client, bucket), &media);
    let (done, is_repeated) = (AtomicU64::new(0), arrival.repeated);
    let all = media
        .groups
        .iter()
        .filter(|group| arrival.pack.is_some_and(|pack| pack < group.packs.end))
        .map(|group| group.length)
        .sum();
    with_progress(&done, all, || {
        send_all(&incoming, &mut media.groups, &mut arrival, &done)
    })?;
    let Some(receipt) = &arrival.receipt else {
        return Err(incomplete(
            &media,
            options.spool.as_deref(),
            arrival.pack.unwrap_or(0),
            receiver,
        )?);
    };
    let path = options
        .receipt
        .clone()
        .unwrap_or_else(|| format!("receipt-{}.json", &media.id.to_string()[..8]).into());
    let lines = Mailbox(client, bucket).as_lines(
        &TransferHeader::parse(&header)
            .map_err(anyhow::Error::msg)?
            .from,
    )?;
    files::write(&path, receipt.as_bytes(), FileAccess::Public)?;
    let more = letters::beside(&path);
    if !lines.is_empty() {
        files::write(&more, lines.as_bytes(), FileAccess::Public)?;
        eprintln!(
            "strongroom: keep {} beside the receipt; it has the answers to requests to erase",
            more.display()
        );
    } else if more.exists() {
        std::fs::remove_file(more)?;
    }
    if let Some(folder) = options
        .spool
        .as_ref()
        .map(|spool| media::folder_on(spool, media.id))
        .filter(|it| it.exists())
    {
        std::fs::remove_dir_all(folder)?;
    }
    let Arrival {
        site,
        number,
        version,
        erasures,
        older,
        ..
    } = &arrival;
    let name = format!("{bucket}--v{version}");
    ensure!(
        !is_repeated,
        "transfer {number} from {site} was imported before, as {name}; nothing was changed. Its receipt, with the present answers to requests to erase, is in {}",
        path.display()
    );
    if *older {
        eprintln!(
            "strongroom: {name} is older than what {bucket} shows, so {bucket} stays as it is. Read the version under its own name"
        );
    }
    if let Some(each) = receiver {
        return each(ImportEntry::Summary(
            json!({ "older": older, "named": name, "site": site, "number": number, "receipt": path, "erasures": erasures }),
        ));
    }
    write_line(&format!(
        "transfer {number} from {site} is complete: the version is the read-only bucket {name}\nthe receipt for the sender is {}",
        path.display()
    ))?;
    arrival
        .warning()
        .map_or(Ok(()), |warning| write_line(&warning))
}

/// They have no parity, because the next transfer has them again.
fn take_letters(mailbox: Mailbox<'_>, media: &Media) {
    for folder in &media.folders {
        let paths = [
            folder.join(letters::FILE),
            folder.join(letters::FILE.to_lowercase()),
        ];
        if let Some(path) = paths.iter().find(|it| it.exists())
            && let Err(error) = mailbox.take_file(path)
        {
            eprintln!(
                "strongroom: not all requests to erase in {} have arrived: {error:#}",
                path.display()
            );
        }
    }
}

/// Goes on until the receipt is signed, or no group has the next pack. Groups that are lost are taken out.
fn send_all(
    incoming: &Incoming<'_>,
    groups: &mut Vec<Group>,
    arrival: &mut Arrival,
    done: &AtomicU64,
) -> Result<()> {
    while let Some(at) = arrival
        .pack
        .and_then(|pack| groups.iter().position(|group| group.packs.contains(&pack)))
    {
        let mut is_first = true;
        let sent = persist(|| {
            // The answer to a pack may have been lost.
            if !std::mem::take(&mut is_first) {
                *arrival = incoming.advance()?;
            }
            send_group(incoming, &groups[at], arrival.pack, done)
        });
        match sent {
            Err(error) if error.is::<Lost>() => drop(groups.remove(at)),
            sent => sent?,
        }
        *arrival = incoming.advance()?;
    }
    Ok(())
}

fn send_group(
    incoming: &Incoming<'_>,
    group: &Group,
    mut wanted: Option<u64>,
    done: &AtomicU64,
) -> Result<()> {
    let mut reader = group.reader();
    for pack in group.packs.clone() {
        let mut left = match wanted {
            Some(wanted) if wanted >= pack => reader.pack_length()?,
            _ => break,
        };
        if wanted != Some(pack) {
            reader.skip(left);
            continue;
        }
        let sent = incoming.send(left, || {
            let piece = reader.next(left)?;
            let length = piece.as_ref().map_or(0, |piece| piece.len() as u64);
            left -= length;
            done.fetch_add(length, Relaxed);
            Ok(piece)
        });
        wanted = sent.with_context(|| format!("importing pack {pack}"))?;
    }
    Ok(())
}

/// Keeps the groups that come early, and returns the error that says what is missing.
fn incomplete(
    media: &Media,
    spool: Option<&Path>,
    next: u64,
    receiver: Receiver<'_>,
) -> Result<anyhow::Error> {
    let early: Vec<&Group> = media
        .groups
        .iter()
        .filter(|group| group.packs.start > next && !group.damage().is_lost)
        .collect();
    if let Some(folder) = spool.map(|spool| media::folder_on(spool, media.id)) {
        media::prepare(&folder, &media.header)?;
        let kept = media::groups_in(&folder, media.id)?;
        for group in early.iter().filter(|group| {
            kept.iter()
                .all(|kept| kept.packs.start != group.packs.start)
        }) {
            group
                .copy_to(&folder)
                .with_context(|| format!("writing to {}", folder.display()))?;
        }
    }
    let missing = Packs::beginning_with(next).without(early.iter().copied());
    if let Some(each) = receiver {
        let summary = json!({ "named": null, "missing_packs": missing.to_string() });
        each(ImportEntry::Summary(summary))?;
    }
    let advice = match early.is_empty() || spool.is_some() {
        true => "",
        false => " This medium is needed again then, unless you add --spool FOLDER now.",
    };
    Ok(anyhow!(
        "the version is not there yet: packs {missing} are missing or damaged. Import the medium that has them, or have them exported again with --packs {missing}.{advice}"
    ))
}

/// `strongroom dataset check`: reads every block. It needs no key and no connection.
pub(crate) fn check(paths: &[PathBuf], as_json: bool) -> Result<()> {
    let media =
        Media::open(paths)?.with_context(|| format!("{} has no transfer", paths[0].display()))?;
    let header = TransferHeader::parse(&media.header).map_err(anyhow::Error::msg)?;
    let (done, mut readable, mut damaged) = (AtomicU64::new(0), Vec::new(), 0);
    with_progress(
        &done,
        media.groups.iter().map(|group| group.length).sum(),
        || {
            for group in &media.groups {
                let damage = group.damage();
                damaged += damage.blocks;
                if !damage.is_lost {
                    readable.push(group);
                }
                done.fetch_add(group.length, Relaxed);
            }
            Ok(())
        },
    )?;
    let missing = Packs::beginning_with(0).without(readable);
    let (missing, bytes) = (
        missing.first().map(|_| missing.to_string()),
        done.into_inner(),
    );
    let cluster =
        |text: &str| ClusterId::parse(text).map_or_else(|| "?".to_owned(), |id| id.to_string());
    let (id, from, to) = (media.id, cluster(&header.from), cluster(&header.to));
    match (as_json, &missing) {
        (true, _) => write_json(
            &json!({ "transfer": id.to_string(), "from": from, "to": to, "bytes": bytes, "damaged_blocks": damaged, "missing_packs": missing }),
        )?,
        (false, missing) => {
            let state = match (missing, damaged) {
                (None, 0) => "complete, and without damage".to_owned(),
                (None, _) => {
                    format!("complete; parity makes up for {damaged} damaged or missing blocks")
                }
                (Some(_), _) => {
                    format!("incomplete; damaged or missing blocks in its files: {damaged}")
                }
            };
            write_line(&format!(
                "transfer {id} from cluster {from} to cluster {to}, {}\n{state}",
                size(bytes)
            ))?;
        }
    }
    missing.map_or(Ok(()), |missing| bail!("packs {missing} are missing or damaged; add their medium, or export them again with --packs {missing}"))
}
