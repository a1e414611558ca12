//! The bucket of one run. All its objects lie in one folder, so that nothing else is ever removed with them.

use anyhow::{Context, Result};
use cli::client::s3_client::S3Client;
use reqwest::Method;
use s3_endpoint::{S3Refusal, element};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::{Duration, Instant};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const NAME_PREFIX: &str = "strongroom-bench-";
const RANDOM_DIGITS: usize = 16;
const FOLDER: &str = "bench";
/// A host learns of a step up to this long after it was announced.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The store that the user's S3 clients reach.
pub(super) struct Store(pub(super) S3Client);

pub(super) struct Bucket<'a> {
    pub(super) store: &'a Store,
    name: String,
}

impl Store {
    pub(super) fn of_user() -> Result<Self> {
        Ok(Self(S3Client::from_environment()?))
    }

    /// `None` if no run gives its bucket such a name.
    pub(super) fn bucket(&self, name: &str) -> Option<Bucket<'_>> {
        is_own_name(name).then(|| Bucket {
            store: self,
            name: name.to_owned(),
        })
    }

    /// One that does not exist yet.
    pub(super) fn fresh_bucket(&self) -> Result<Bucket<'_>> {
        let name = format!("{NAME_PREFIX}{:0RANDOM_DIGITS$x}", getrandom::u64()?);
        Ok(Bucket { store: self, name })
    }

    /// The buckets of runs with their ages, the newest first.
    pub(super) fn buckets(&self) -> Result<Vec<(Bucket<'_>, Duration)>> {
        let listing = self.0.request(&Method::GET, "", &[("prefix", NAME_PREFIX)]);
        let listing = String::from_utf8(listing.context("listing the buckets")?)?;
        let entries = listing.split("<Bucket>").skip(1).filter_map(|entry| {
            let created = OffsetDateTime::parse(&element(entry, "CreationDate")?, &Rfc3339).ok()?;
            let age = (OffsetDateTime::now_utc() - created)
                .try_into()
                .unwrap_or_default();
            Some((self.bucket(&element(entry, "Name")?)?, age))
        });
        let mut buckets: Vec<_> = entries.collect();
        buckets.sort_by_key(|(_, age)| *age);
        Ok(buckets)
    }
}

impl Bucket<'_> {
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// `BUCKET/FOLDER`.
    pub(super) fn place(&self) -> String {
        format!("{}/{FOLDER}", self.name)
    }

    pub(super) fn create(&self) -> Result<()> {
        let created = self.store.0.request(&Method::PUT, &self.name, &[]);
        created.map_err(
            |error| match format!("{error:#}").contains("UnknownIssuer") {
                true => error.context(
                    "the gateway's authority is not known; name its file in AWS_CA_BUNDLE",
                ),
                false => error.context(format!(
                    "creating the bucket {} for the measurement",
                    self.name
                )),
            },
        )?;
        // For a host that is switched off during a run. The other ways of cleaning up also work without the rule.
        let rule = format!(
            "<LifecycleConfiguration><Rule><ID>bench</ID><Status>Enabled</Status><Filter><Prefix>{FOLDER}/</Prefix></Filter>\
             <Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"
        );
        let request = self.store.0.prepare(Method::PUT, &self.name);
        if let Err(error) = request.query(&[("lifecycle", "")]).body(rule).send() {
            eprintln!(
                "S3: the objects of {} will not expire by themselves: {error:#}",
                self.name
            );
        }
        Ok(())
    }

    pub(super) fn write(&self, message: &str, value: &impl Serialize) -> Result<()> {
        let path = format!("{}/{message}", self.place());
        let request = self.store.0.prepare(Method::PUT, &path);
        request
            .body(serde_json::to_vec(value)?)
            .persistent()
            .send()?;
        Ok(())
    }

    /// `None` while nobody has written it.
    pub(super) fn read<T: DeserializeOwned>(&self, message: &str) -> Result<Option<T>> {
        let path = format!("{}/{message}", self.place());
        let answer = match self.store.0.prepare(Method::GET, &path).persistent().send() {
            Err(error) if has_code(&error, "NoSuchKey") => return Ok(None),
            answer => answer?,
        };
        let value = serde_json::from_slice(&answer.body).map(Some);
        value.with_context(|| {
            format!("reading {path}; all hosts need the same version of strongroom")
        })
    }

    /// The first thousand names that begin so.
    pub(super) fn messages(&self, beginning: &str) -> Result<Vec<String>> {
        let prefix = format!("{FOLDER}/{beginning}");
        let request = self.store.0.prepare(Method::GET, &self.name);
        let page = request
            .query(&[("list-type", "2"), ("prefix", &prefix)])
            .persistent()
            .send()?;
        let page = String::from_utf8_lossy(&page.body);
        let keys = page
            .split("<Contents>")
            .skip(1)
            .filter_map(|entry| element(entry, "Key"));
        let names =
            keys.filter_map(|key| Some(key.strip_prefix(FOLDER)?.strip_prefix('/')?.to_owned()));
        Ok(names.filter(|name| is_own_object(name)).collect())
    }

    /// Removes up to a thousand objects of the run. Returns whether there were any.
    pub(super) fn remove_some(&self) -> Result<bool> {
        let names = self.messages("")?;
        if names.is_empty() {
            return Ok(false);
        }
        let objects = names
            .iter()
            .map(|name| format!("<Object><Key>{FOLDER}/{name}</Key></Object>"));
        let document = format!(
            "<Delete><Quiet>true</Quiet>{}</Delete>",
            String::from_iter(objects)
        );
        let request = self.store.0.prepare(Method::POST, &self.name);
        let answer = request
            .query(&[("delete", "")])
            .body(document)
            .persistent()
            .send()?;
        match element(&String::from_utf8_lossy(&answer.body), "Code") {
            Some(code) => anyhow::bail!("an object was not deleted: {code}"),
            None => Ok(true),
        }
    }

    pub(super) fn remove_if_empty(&self) -> Result<()> {
        self.store
            .0
            .prepare(Method::DELETE, &self.name)
            .persistent()
            .send()
            .map(drop)
    }
}

pub(super) fn has_code(error: &anyhow::Error, code: &str) -> bool {
    error
        .downcast_ref::<S3Refusal>()
        .is_some_and(|refusal| refusal.code == code)
}

/// Asks until there is an answer. `None` after the timeout.
pub(super) fn wait_for<T>(
    timeout: Duration,
    mut look: impl FnMut() -> Result<Option<T>>,
) -> Result<Option<T>> {
    let began = Instant::now();
    loop {
        match look()? {
            None if began.elapsed() < timeout => std::thread::sleep(POLL_INTERVAL),
            found => return Ok(found),
        }
    }
}

fn is_own_name(bucket: &str) -> bool {
    let digits = bucket.strip_prefix(NAME_PREFIX).unwrap_or_default();
    digits.len() == RANDOM_DIGITS && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// A run's names need no escapes in XML.
fn is_own_object(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_runs_count() {
        assert!(is_own_name("strongroom-bench-0123456789abcdef"));
        for other in [
            "corpus",
            "strongroom-bench-",
            "strongroom-bench-results",
            "strongroom-bench-0123456789abcdef0",
            "strongroom-bench-results-of-march",
        ] {
            assert!(!is_own_name(other), "{other}");
        }
        assert!(is_own_object("100000-7") && is_own_object("result-0-1"));
        assert!(
            !is_own_object("a</Key><Key>b") && !is_own_object("notes.txt") && !is_own_object("")
        );
    }
}
