//! The requests of a carrier to the sending and the receiving gateway.

use crate::pace::Pace;
use anyhow::Context;
use anyhow::{Result, ensure};
use bytes::Bytes;
use cli::client::s3_client::{S3Client, S3Download, SLOWEST_STREAM};
use cli::output::display::printable;
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// An entry of the ledger.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LedgerEntry {
    pub(super) number: u64,
    pub(super) id: String,
    pub(super) site: String,
    pub(super) version: u32,
    pub(super) identity: String,
    pub(super) since: Option<u32>,
    pub(super) operators: Option<[u64; 2]>,
    pub(super) exported: String,
    pub(super) confirmed: Option<String>,
    pub(super) replication: bool,
    /// It has an object from which a record was erased afterwards.
    #[serde(default)]
    pub(super) outdated: bool,
}

/// A transfer at its sender.
pub(super) struct Outgoing<'a> {
    client: &'a S3Client,
    bucket: &'a str,
    pub(super) entry: LedgerEntry,
    pub(super) header: String,
    /// The sender can go on without objects that cannot travel.
    pub(super) leaves_out: bool,
    /// What each request for a pack says beside its place.
    pub(super) options: Vec<(&'static str, &'static str)>,
}

/// What the user lets a transfer do at the receiver.
#[derive(Clone, Copy)]
pub(crate) struct Consent {
    pub(super) goes_back: bool,
    pub(super) brings_back: bool,
}

/// An object of a pack that is an erased record, or may be one.
#[derive(Deserialize)]
struct Returned {
    key: Option<String>,
    destruction: u64,
    certain: bool,
    left_out: bool,
}

/// A pack, and where it begins.
#[derive(Clone, Default)]
pub(super) struct PackCursor {
    pub(super) number: u64,
    after: String,
}

/// A pack that the sender has begun to send.
pub(super) struct SentPack<'a> {
    pub(super) length: u64,
    pub(super) body: S3Download<'a>,
    pub(super) next: Option<PackCursor>,
}

/// A transfer at its receiver.
pub(super) struct Incoming<'a> {
    pub(super) client: &'a S3Client,
    pub(super) bucket: &'a str,
    pub(super) header: &'a str,
    pub(super) pace: &'a Pace,
    pub(super) consent: Consent,
}

/// What the receiver says about a transfer. It has either a pack or a receipt.
#[derive(Deserialize)]
pub(super) struct Arrival {
    pub(super) site: String,
    pub(super) number: u64,
    pub(super) version: u32,
    pub(super) erasures: usize,
    /// The next one that it needs.
    pub(super) pack: Option<u64>,
    pub(super) receipt: Option<String>,
    pub(super) repeated: bool,
    /// The mirror goes on showing a newer version.
    #[serde(default)]
    pub(super) older: bool,
}

/// Sends a request about a bucket, also through an election or a restart, and reads its JSON.
pub(super) fn ask<T: DeserializeOwned>(
    client: &S3Client,
    method: Method,
    bucket: &str,
    query: &[(&str, &str)],
    body: &str,
) -> Result<T> {
    let request = client.prepare(method, bucket).query(query);
    let answer = request.body(body.to_owned()).persistent().send()?;
    serde_json::from_slice(&answer.body).context("reading the gateway's answer")
}

impl<'a> Outgoing<'a> {
    /// `None`: the site lacks nothing.
    pub(super) fn begin(
        client: &'a S3Client,
        bucket: &'a str,
        query: &[(&str, &str)],
        body: &str,
    ) -> Result<Option<Self>> {
        #[derive(Deserialize)]
        struct Begun {
            transfer: Option<LedgerEntry>,
            header: Option<String>,
            #[serde(default)]
            leaves_out: bool,
        }
        let Begun {
            transfer,
            header,
            leaves_out,
        } = ask(
            client,
            Method::POST,
            bucket,
            &[&[("export", "")], query].concat(),
            body,
        )?;
        Ok(transfer.zip(header).map(|(entry, header)| Self {
            client,
            bucket,
            entry,
            header,
            leaves_out,
            options: Vec::new(),
        }))
    }

    /// The header with the number of objects that are left out by now.
    pub(super) fn present_header(&self) -> Result<String> {
        if !self.leaves_out {
            return Ok(self.header.clone());
        }
        let number = self.entry.number.to_string();
        let open = Outgoing::begin(
            self.client,
            self.bucket,
            &[("site", &self.entry.site), ("open", &number)],
            "",
        )?;
        Ok(open.context("the transfer has ended")?.header)
    }

    /// Fails if the sender refuses any object. No byte is read for this.
    pub(super) fn plan_all(&self) -> Result<()> {
        self.seek(PackCursor::default(), u64::MAX).map(drop)
    }

    /// The length of a pack, and the pack after it. Nothing is read for this.
    pub(super) fn plan(&self, pack: &PackCursor) -> Result<(u64, Option<PackCursor>)> {
        #[derive(Deserialize)]
        struct Planned {
            bytes: u64,
            next: Option<String>,
        }
        let number = self.entry.number.to_string();
        let Planned { bytes, next } = ask(
            self.client,
            Method::GET,
            self.bucket,
            &[
                &[("export", &*number), ("plan", ""), ("after", &pack.after)],
                &self.options[..],
            ]
            .concat(),
            "",
        )?;
        Ok((bytes, next.map(|after| pack.followed_by(after))))
    }

    /// Goes from one pack to the one with this number. `None`: the transfer ends before it.
    pub(super) fn seek(&self, from: PackCursor, number: u64) -> Result<Option<PackCursor>> {
        let mut pack = Some(from)
            .filter(|from| from.number <= number)
            .or(Some(PackCursor::default()));
        while let Some(earlier) = pack.as_ref().filter(|pack| pack.number < number) {
            pack = self.plan(earlier)?.1;
        }
        Ok(pack)
    }

    pub(super) fn read(&self, pack: &PackCursor) -> Result<SentPack<'a>> {
        let number = self.entry.number.to_string();
        let body = self.client.download(
            self.client.prepare(Method::GET, self.bucket).query(
                &[
                    &[("export", &*number), ("after", &pack.after)],
                    &self.options[..],
                ]
                .concat(),
            ),
        )?;
        let length = body
            .header("content-length")
            .and_then(|text| text.parse().ok())
            .context("the pack has no length")?;
        let next = body
            .header("x-strongroom-next")
            .map(|after| pack.followed_by(after.to_owned()));
        Ok(SentPack { length, body, next })
    }
}

impl PackCursor {
    fn followed_by(&self, after: String) -> Self {
        Self {
            number: self.number + 1,
            after,
        }
    }
}

pub(super) fn confirm(client: &S3Client, bucket: &str, receipt: &str) -> Result<LedgerEntry> {
    ask(client, Method::POST, bucket, &[("receipt", "")], receipt)
}

impl Incoming<'_> {
    /// Presents the header until the receiver needs a pack, or has signed its receipt.
    pub(super) fn advance(&self) -> Result<Arrival> {
        loop {
            let arrival: Arrival = ask(
                self.client,
                Method::POST,
                self.bucket,
                &[
                    ("import", ""),
                    ("go-back", &self.consent.goes_back.to_string()),
                ],
                self.header,
            )?;
            if arrival.pack.is_some() || arrival.receipt.is_some() {
                return Ok(arrival);
            }
        }
    }

    /// Sends a pack once. Returns the next one that the receiver needs.
    pub(super) fn send(
        &self,
        length: u64,
        mut next: impl FnMut() -> Result<Option<Bytes>> + Send,
    ) -> Result<Option<u64>> {
        #[derive(Deserialize)]
        struct Stored {
            pack: Option<u64>,
            #[serde(default)]
            erased: Vec<Returned>,
        }
        let brings_back = self.consent.brings_back.to_string();
        let mut rest = Bytes::new();
        // Short pieces keep a slow upload from pausing for so long that the gateway gives it up.
        let paced = || {
            if rest.is_empty() {
                let Some(piece) = next()? else {
                    return Ok(None);
                };
                rest = piece;
            }
            let piece = rest.split_to(rest.len().min(64 << 10));
            self.pace.wait_for(piece.len());
            Ok(Some(piece))
        };
        let answer = self
            .client
            .prepare(Method::POST, self.bucket)
            .query(&[("pack", ""), ("bring-back", &brings_back)])
            .upload(length, paced)?;
        let Stored { pack, erased } = serde_json::from_slice(&answer)?;
        for it in erased {
            eprintln!("strongroom: {}: {}", self.bucket, it.text());
        }
        Ok(pack)
    }
}

impl Returned {
    fn text(&self) -> String {
        let key = self
            .key
            .as_deref()
            .map_or_else(|| "an object".to_owned(), printable);
        let what = match (self.certain, self.left_out) {
            (true, true) => {
                "has erased it here, or a member of it, so that is left out; --bring-back-erased stores it"
            }
            (true, false) => "has erased it here, and it is brought back",
            (false, true) => {
                "has erased a record with this key and length here, and no digest tells the two apart, so it is left out; --bring-back-erased stores it"
            }
            (false, false) => {
                "has erased a record with this key and length here. This object is stored, and may be that record"
            }
        };
        format!("{key}: destruction {} {what}", self.destruction)
    }
}

pub(super) fn pace(rate: Option<u64>) -> Result<Pace> {
    ensure!(
        rate.is_none_or(|rate| rate >= 4 * SLOWEST_STREAM),
        "a transfer needs a --bandwidth of 64KiB or more"
    );
    Ok(Pace::new(rate))
}

impl Arrival {
    /// What people have to do, beside the result.
    pub(super) fn warning(&self) -> Option<String> {
        (self.erasures > 0).then(|| format!("{} has erased records of this data set ({}), and asks the operators here to follow; `strongroom site ls` shows them how", self.site, self.erasures))
    }
}
