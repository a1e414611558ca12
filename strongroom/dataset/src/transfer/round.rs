//! One round of a bucket's replication. It keeps no state: it asks the mirror what it has.

use super::letters::Mailbox;
use super::mirror::Transfers;
use super::sides::{self, Consent, Incoming, Outgoing, PackCursor};
use crate::pace::Pace;
use crate::versions;
use anyhow::{Context, Result, ensure};
use cli::client::location::Location;
use cli::client::s3_client::{S3Client, persist, refusal};
use host::size::size;
use host::stdout::{write_exact, write_line};
use messages::metadata::AUTOMATIC_VERSIONS;
use parking_lot::Mutex;
use reqwest::Method;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Instant;
use types::reason::Reason;

/// What the buckets of one command share.
pub(super) struct Link<'a> {
    pub(super) near: &'a S3Client,
    pub(super) far: S3Client,
    pub(super) site: &'a str,
    pub(super) pace: Pace,
    pub(super) consent: Consent,
    pub(super) as_json: bool,
    /// For each bucket, when all its letters are carried again. That takes at most a tenth of the time.
    pub(super) letters_due: Mutex<BTreeMap<String, Instant>>,
}

pub(super) struct Round<'a> {
    link: &'a Link<'a>,
    bucket: &'a str,
    mirror: &'a Location,
    /// The identities of the named versions that cannot leave now.
    skipped: Vec<String>,
    /// What keeps the mirror from being complete.
    troubles: Vec<String>,
}

/// The packs that the mirror has stored are laid out otherwise than those that the sender makes now.
#[derive(Debug, thiserror::Error)]
#[error("the mirror waits for a pack that the transfer does not have")]
struct OtherLayout;

impl<'a> Round<'a> {
    /// Fails if the mirror lacks anything that the bucket had at the start. All else has arrived even then.
    pub(super) fn run(link: &'a Link<'a>, bucket: &'a str, mirror: &'a Location) -> Result<()> {
        let mut round = Self {
            link,
            bucket,
            mirror,
            skipped: Vec::new(),
            troubles: Vec::new(),
        };
        let caught_up = round.catch_up();
        // Requests to erase also reach a site that takes no transfers, such as a promoted one.
        let told = round.exchange_letters();
        caught_up.and(told)?;
        ensure!(round.troubles.is_empty(), "{}", round.troubles.join("\n"));
        Ok(())
    }

    /// Sends what an earlier round has left, the named versions that the mirror lacks, and then the bucket's state.
    fn catch_up(&mut self) -> Result<()> {
        let earlier = versions(self.link.near, self.bucket)?.into_iter();
        let earlier: Vec<_> = earlier.filter_map(|it| it.identity).collect();
        let (mut is_fresh, mut left_out) = (false, None);
        while let Some(outgoing) = self.next(is_fresh)? {
            let entry = &outgoing.entry;
            let is_earlier = earlier.contains(&entry.identity);
            // A named version arrives whole or not at all, and must not hold up what follows it.
            let refused = || {
                let planned = (is_earlier && outgoing.leaves_out).then(|| outgoing.plan_all());
                planned?
                    .err()
                    .filter(|error| refusal(error).is_some_and(|it| it.status.is_client_error()))
            };
            let refusal = match refused().ok_or_else(|| self.carry(&outgoing)) {
                Ok(refusal) => refusal,
                Err(Ok(missing)) => {
                    (is_fresh, left_out) = (false, missing);
                    match !is_earlier && entry.version > AUTOMATIC_VERSIONS {
                        true => break,
                        false => continue,
                    }
                }
                Err(Err(error)) if !is_fresh && has_other_layout(&error) => {
                    is_fresh = true;
                    continue;
                }
                Err(Err(error)) if is_destroyed_there(&error) => error,
                Err(Err(error)) => refused().ok_or(error)?,
            };
            self.troubles
                .push(format!("v{} is not sent: {refusal:#}", entry.version));
            self.skipped.push(entry.identity.clone());
        }
        self.troubles.extend(left_out);
        Ok(())
    }

    fn next(&self, is_fresh: bool) -> Result<Option<Outgoing<'a>>> {
        let (far, name) = (&self.link.far, &self.mirror.bucket);
        let at_far_side = || format!("asking {}", far.address());
        let (mut known, mut status) = (Vec::new(), None);
        if persist(|| self.mirror.exists(far)).with_context(at_far_side)? {
            let all = versions(far, name).with_context(at_far_side)?;
            known.extend(all.into_iter().filter_map(|it| it.identity));
            status = Transfers::of(far, name).with_context(at_far_side)?.mirror;
        }
        let is_demoted = status.as_ref().is_some_and(|it| it.demoted);
        let shown = status.and_then(|it| it.shows?.identity);
        let (skipped, is_fresh) = (self.skipped.join(","), is_fresh.to_string());
        let query = [
            ("site", self.link.site),
            ("skip", &skipped),
            ("fresh", &is_fresh),
        ];
        let body = json!({ "known": known, "shown": shown }).to_string();
        let mut outgoing = Outgoing::begin(self.link.near, self.bucket, &query, &body)?;
        if let Some(outgoing) = outgoing.as_mut().filter(|it| it.leaves_out) {
            outgoing.options.push(("leave-out", "true"));
            // A demoted bucket still has the named keys of its own objects.
            if !is_demoted && self.lacks_named_key() {
                outgoing.options.push(("no-named-keys", "true"));
            }
        }
        Ok(outgoing)
    }

    /// Whether the mirror is known to have no default named key.
    fn lacks_named_key(&self) -> bool {
        match self
            .link
            .far
            .request(&Method::GET, &self.mirror.bucket, &[("encryption", "")])
        {
            Ok(setting) => !String::from_utf8_lossy(&setting).contains("aws:kms"),
            Err(error) => refusal(&error).is_some_and(|it| it.status.as_u16() == 404),
        }
    }

    /// Returns what the transfer has left out, for people.
    fn carry(&self, outgoing: &Outgoing<'_>) -> Result<Option<String>> {
        let Link {
            near,
            far,
            site,
            pace,
            consent,
            as_json,
            ..
        } = self.link;
        self.mirror.create(far)?;
        let (mut cursor, mut bytes, mut first) =
            (PackCursor::default(), 0, Some(outgoing.header.clone()));
        let (arrival, receipt) = persist(|| {
            loop {
                // The mirror learns from the last header whether the state is complete.
                let header = first.take().map_or_else(|| outgoing.present_header(), Ok)?;
                let incoming = Incoming {
                    client: far,
                    bucket: &self.mirror.bucket,
                    header: &header,
                    pace,
                    consent: *consent,
                };
                let mut arrival = incoming
                    .advance()
                    .with_context(|| format!("{site} refuses the transfer"))?;
                if let Some(receipt) = arrival.receipt.take() {
                    return Ok((arrival, receipt));
                }
                while let Some(number) = arrival.pack {
                    cursor = outgoing.seek(cursor.clone(), number)?.ok_or(OtherLayout)?;
                    let mut pack = outgoing.read(&cursor)?;
                    arrival.pack = incoming.send(pack.length, || pack.body.next_piece())?;
                    (cursor, bytes) = (pack.next.unwrap_or_default(), bytes + pack.length);
                }
            }
        })?;
        let entry = sides::confirm(near, self.bucket, &receipt)?;
        if let Some(warning) = arrival.warning() {
            eprintln!("strongroom: at {site}: {warning}");
        }
        let (number, version) = (entry.number, arrival.version);
        let name = format!("{}--v{version}", self.mirror.bucket);
        if version != entry.version && entry.version <= AUTOMATIC_VERSIONS {
            eprintln!(
                "strongroom: {site} has another v{} of its own, so this one is {name} there",
                entry.version
            );
        }
        let lags = Transfers::of(near, self.bucket)?.replications;
        let lag = lags
            .into_iter()
            .find(|it| it.site == *site)
            .unwrap_or_default();
        let incomplete = if lag.left_out > 0 { ", INCOMPLETE" } else { "" };
        match as_json {
            true => write_exact(&json!({ "bucket": self.bucket, "transfer": number, "version": version, "sent_bytes": bytes, "left_out": lag.left_out }).to_string())?,
            false => write_line(&format!("transfer {number}: {site} has {name}, {} sent{incomplete}", size(bytes)))?,
        }
        Ok(lag.left_out_text())
    }

    /// Requests and answers go both ways, and then the news that the answers have arrived.
    fn exchange_letters(&self) -> Result<()> {
        let (near, far) = (
            Mailbox(self.link.near, self.bucket),
            Mailbox(&self.link.far, &self.mirror.bucket),
        );
        let ours = near.exchange(&[])?;
        let theirs = far.exchange(&ours)?;
        if !theirs.is_empty()
            && let news @ [_, ..] = &near.exchange(&theirs)?[..]
        {
            far.exchange(news)?;
        }
        let (began, due) = (
            Instant::now(),
            self.link.letters_due.lock().get(self.bucket).copied(),
        );
        if due.is_none_or(|due| due <= began) {
            near.send_rest(ours, |letters| far.exchange(letters))?;
            far.send_rest(theirs, |letters| near.exchange(letters))?;
            self.link
                .letters_due
                .lock()
                .insert(self.bucket.to_owned(), began + began.elapsed() * 10);
        }
        Ok(())
    }
}

fn is_destroyed_there(error: &anyhow::Error) -> bool {
    refusal(error).is_some_and(|it| Reason::VersionDestroyed.is_in_text(&it.to_string()))
}

/// An object was left out or erased after some of it had arrived.
fn has_other_layout(error: &anyhow::Error) -> bool {
    error.is::<OtherLayout>()
        || refusal(error).is_some_and(|it| it.has_reason(Reason::PackLayoutChanged))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_layout_is_known_by_its_code() {
        for (code, expected) in [("PackLayoutChanged", true), ("ObjectLocked", false)] {
            let mut answer = s3_endpoint::S3Answer {
                headers: Default::default(),
                body: "<Message>other words</Message>".into(),
            };
            answer.headers.insert(Reason::HEADER, code.parse().unwrap());
            let refusal = s3_endpoint::S3Refusal::new(409_u16.try_into().unwrap(), answer);
            assert_eq!(has_other_layout(&refusal.into()), expected);
        }
    }
}
