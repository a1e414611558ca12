//! "Can I fail over now?" Both sites are asked, since a sender's lag knows nothing after its last contact.

use super::mirror::{Mirror, Transfers};
use super::replication::FarSide;
use crate::{Version, versions};
use anyhow::{Context, Result, bail, ensure};
use cli::client::location::Location;
use cli::client::s3_client::{S3Client, persist, refusal};
use cli::output::json_text::write_json;
use host::stdout::write_line;
use messages::metadata::AUTOMATIC_VERSIONS;
use serde_json::json;

/// A bucket at one site, as it is now.
struct Side {
    place: String,
    transfers: Transfers,
    versions: Vec<Version>,
}

/// The bucket here, and the one there if it exists.
pub(super) struct Standing {
    near: Side,
    far: Option<Side>,
}

impl Side {
    fn of((client, bucket): (&S3Client, &str)) -> Result<Self> {
        Ok(Self {
            place: format!("{bucket} at {}", client.address()),
            transfers: Transfers::of(client, bucket)?,
            versions: versions(client, bucket)?,
        })
    }

    fn text(&self) -> String {
        let state = match &self.transfers.mirror {
            None => "is writable".to_owned(),
            Some(Mirror { shows: None, .. }) => "is a mirror, and shows nothing".to_owned(),
            Some(Mirror {
                shows: Some(it), ..
            }) => format!("is a mirror, and shows {}, made {}", it.name, it.created),
        };
        let lags = self.transfers.replications.iter();
        let lags = lags.flat_map(|lag| [lag.text()].into_iter().chain(lag.left_out_text()));
        format!(
            "{} {state}{}",
            self.place,
            lags.map(|it| format!("\n  {it}")).collect::<String>()
        )
    }
}

impl Standing {
    pub(super) fn of(near: (&S3Client, &str), far: (&S3Client, &str)) -> Result<Self> {
        let there = match persist(|| Side::of(far)) {
            Err(error) if refusal(&error).is_some_and(|it| it.code == "NoSuchBucket") => None,
            side => Some(side.with_context(|| format!("asking {}", far.0.address()))?),
        };
        let here = Side::of(near)?;
        let is_same =
            |it: &Side| it.place == here.place || it.transfers.shares_ledger(&here.transfers);
        ensure!(
            !there.as_ref().is_some_and(is_same),
            "{} is a gateway of this site; name one of the other",
            far.0.address()
        );
        Ok(Self {
            near: here,
            far: there,
        })
    }

    /// The sender and its mirror. A bucket that only passes transfers on is a mirror itself.
    fn roles(&self) -> Result<(&Side, &Side)> {
        let near = &self.near;
        let far = self
            .far
            .as_ref()
            .context("the other site has no such bucket")?;
        match (&near.transfers.mirror, &far.transfers.mirror) {
            (None, None) => bail!("both buckets are writable, so neither follows the other"),
            (Some(_), None) => Ok((far, near)),
            (Some(_), Some(_)) if near.transfers.exports.is_empty() => Ok((far, near)),
            (_, Some(_)) => Ok((near, far)),
        }
    }

    /// The version that the mirror shows, at the sender and at the mirror.
    fn shown(&self) -> Result<(Version, Version)> {
        let (sender, mirror) = self.roles()?;
        let status = mirror.transfers.mirror.as_ref().filter(|it| !it.demoted);
        let shown = status.and_then(|it| it.shows.clone());
        let shown =
            shown.with_context(|| format!("nothing has arrived in {} yet", mirror.place))?;
        let sent = sender
            .versions
            .iter()
            .find(|it| it.identity.is_some() && it.identity == shown.identity);
        let sent = sent.with_context(|| {
            format!(
                "the mirror shows {}, which {} does not have",
                shown.name, sender.place
            )
        })?;
        Ok((sent.clone(), shown))
    }

    /// The same, here and there.
    pub(super) fn shown_at_both(&self) -> Result<(Version, Version)> {
        let (sent, shown) = self.shown()?;
        let sends_here = std::ptr::eq(self.roles()?.0, &self.near);
        Ok(if sends_here {
            (sent, shown)
        } else {
            (shown, sent)
        })
    }

    /// Whether the mirror shows all that the sender has now.
    pub(super) fn is_current(&self) -> bool {
        let (Ok((sender, _)), Ok((_, shown))) = (self.roles(), self.shown()) else {
            return false;
        };
        shown.left_out == 0
            && shown
                .identity
                .is_some_and(|it| sender.transfers.current.contains(&it))
    }

    /// What the mirror would lack after a promotion, for people.
    pub(super) fn lacks(&self) -> Vec<String> {
        let ((sender, mirror), (_, shown)) =
            match self.roles().and_then(|roles| Ok((roles, self.shown()?))) {
                Ok(found) => found,
                Err(error) => return vec![format!("any proof of its objects: {error}")],
            };
        let (Some(sent), Some(own)) = (&sender.transfers.protection, &mirror.transfers.protection)
        else {
            return vec!["what cannot be known: a site does not report its protection".to_owned()];
        };
        let is_behind = !sender
            .transfers
            .current
            .iter()
            .any(|it| Some(it) == shown.identity.as_ref());
        let newer = is_behind.then(|| {
            format!(
                "what the sender has changed since {}, so the buckets are NOT equal",
                shown.created
            )
        });
        newer
            .into_iter()
            .chain(left_out(&shown))
            .chain(missing_versions(sender, mirror))
            .chain(unerased(&sender.transfers).or_else(|| unerased(&mirror.transfers)))
            .chain(sent.lacking_in(own))
            .collect()
    }
}

/// What a mirror knows by itself that it lacks, as of its last transfer.
pub(super) fn own_gaps(transfers: &Transfers) -> Vec<String> {
    let Some((mirror, shown)) = transfers
        .mirror
        .as_ref()
        .and_then(|it| Some((it, it.shows.as_ref()?)))
    else {
        return Vec::new();
    };
    let protection = match mirror.sender_protection.as_ref().zip(transfers.protection.as_ref()) {
        Some((sender, own)) => sender.lacking_in(own),
        None if mirror.demoted => Vec::new(),
        None => vec!["the sender's policy, retention, locked older versions and default key, if it has any: the last transfer was made below feature level 9, and did not tell".to_owned()],
    };
    left_out(shown)
        .into_iter()
        .chain(unerased(transfers))
        .chain(protection)
        .collect()
}

/// The named versions that only the sender has.
fn missing_versions(sender: &Side, mirror: &Side) -> Option<String> {
    let is_there = |sent: &Version| {
        mirror
            .versions
            .iter()
            .any(|it| it.identity == sent.identity)
    };
    let missing: Vec<String> = (sender.versions.iter())
        .filter(|it| !is_there(it))
        .filter_map(|it| Some(types::name::split_version(&it.name)?.1))
        .filter(|number| *number <= AUTOMATIC_VERSIONS)
        .map(|number| format!("v{number}"))
        .collect();
    (!missing.is_empty()).then(|| format!("data set versions: {}", missing.join(", ")))
}

fn unerased(transfers: &Transfers) -> Option<String> {
    let count = transfers.unanswered_erasures;
    (count > 0).then(|| format!("erasures that operators have neither followed nor declined: {count}; see `strongroom site ls` at both sites"))
}

fn left_out(shown: &Version) -> Option<String> {
    (shown.left_out > 0)
        .then(|| format!("objects that replication has left out: {}", shown.left_out))
}

/// `strongroom dataset failover-check`.
pub(crate) fn check(
    near: &S3Client,
    source: &Location,
    far: &FarSide,
    as_json: bool,
) -> Result<()> {
    let (bucket, (far, mirror)) = (source.whole_bucket()?, far.open(source)?);
    let standing = Standing::of((near, bucket), (&far, &mirror.bucket))?;
    let lacks = standing.lacks();
    if as_json {
        let there = standing.far.as_ref().map(|it| &it.transfers);
        write_json(
            &json!({ "ready": lacks.is_empty(), "lacks": lacks, "here": standing.near.transfers, "there": there }),
        )?;
    } else {
        let sides = [&standing.near]
            .into_iter()
            .chain(&standing.far)
            .map(Side::text);
        let gaps = lacks
            .iter()
            .map(|gap| format!("a promotion would lack {gap}"));
        sides.chain(gaps).try_for_each(|line| write_line(&line))?;
        write_line(
            "users, access keys, named keys and the contents of settings are each site's own, and are not compared",
        )?;
    }
    ensure!(lacks.is_empty(), "the mirror is NOT ready");
    match as_json {
        true => Ok(()),
        false => write_line("the mirror is ready"),
    }
}
