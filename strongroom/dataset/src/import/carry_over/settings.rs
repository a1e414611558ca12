//! Copies the settings of a bucket, as the documents that S3 has for them. A setting that the bucket has already stays.

use crate::import::documents::{get_if_set, put_document};
use crate::import::target::Target;
use crate::source::bucket::SourceBucket;
use crate::source::left_behind::{LATE, Setting};
use anyhow::{Context, Result};
use cli::client::s3_client::refusal;

const VERSIONED: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const LOCKABLE: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";

pub(super) struct Settings<'a> {
    source: &'a SourceBucket,
    target: &'a Target<'a>,
    is_dry: bool,
    pub(super) has_versions: bool,
    pub(super) has_locks: bool,
    is_suspended: bool,
}

enum Copied {
    /// Also if neither bucket has the setting.
    Yes,
    /// The bucket has it already.
    Kept,
    WouldGrantMore,
}

impl<'a> Settings<'a> {
    /// Makes the bucket able to keep versions and locks, if the source has them.
    pub(super) fn begin(
        source: &'a SourceBucket,
        target: &'a Target<'a>,
        is_dry: bool,
    ) -> Result<Self> {
        let read = |parameter| {
            let found = get_if_set(&source.client, &source.location.bucket, &[(parameter, "")]);
            found
                .map(Option::unwrap_or_default)
                .with_context(|| format!("reading the setting {parameter} of {}", source.location))
        };
        let versioning = read("versioning")?;
        let settings = Self {
            source,
            target,
            is_dry,
            has_versions: versioning.contains("<Status>"),
            has_locks: read("object-lock")?.contains(">Enabled<"),
            is_suspended: versioning.contains(">Suspended<"),
        };
        for (is_wanted, parameter, document) in [
            (settings.has_versions, "versioning", VERSIONED),
            (settings.has_locks, "object-lock", LOCKABLE),
        ] {
            if is_wanted && !settings.has(parameter, ">Enabled<")? {
                settings
                    .set(parameter, document.to_owned())
                    .with_context(|| format!("enabling {parameter} in {}", target.location))?;
            }
        }
        Ok(settings)
    }

    /// Returns sentences about the settings that were not copied.
    pub(super) fn finish(self) -> Result<Vec<String>> {
        let mut left = Vec::from_iter(
            self.is_suspended
                .then(|| "that versioning is suspended; it is enabled here".to_owned()),
        );
        for Setting {
            parameter,
            sign,
            what,
        } in LATE
        {
            match self.copy(parameter, sign) {
                Ok(Copied::Yes) => {}
                Ok(Copied::Kept) => left.push(format!(
                    "later changes to {what}, if any; the bucket keeps what it has"
                )),
                Ok(Copied::WouldGrantMore) => left.push(format!(
                    "{what}: it names users, and MinIO applies it only to anonymous requests"
                )),
                Err(error) if refusal(&error).is_some() => left.push(format!("{what}: {error}")),
                Err(error) => return Err(error.context(format!("copying {what}"))),
            }
        }
        Ok(left)
    }

    fn copy(&self, parameter: &str, sign: &str) -> Result<Copied> {
        let (from, to) = (&self.source.location.bucket, &self.target.location.bucket);
        let theirs = get_if_set(&self.source.client, from, &[(parameter, "")])?;
        if self.has(parameter, sign)? {
            return Ok(Copied::Kept);
        }
        let Some(mut document) = theirs.filter(|it| it.contains(sign)) else {
            return Ok(Copied::Yes);
        };
        if parameter == "policy" && self.source.is_minio && document.contains("arn:aws:iam:") {
            return Ok(Copied::WouldGrantMore);
        }
        for end in ['"', '/'] {
            document = document.replace(
                &format!("arn:aws:s3:::{from}{end}"),
                &format!("arn:aws:s3:::{to}{end}"),
            );
        }
        self.set(parameter, document).map(|()| Copied::Yes)
    }

    fn has(&self, parameter: &str, sign: &str) -> Result<bool> {
        let ours = get_if_set(
            self.target.client,
            &self.target.location.bucket,
            &[(parameter, "")],
        )?;
        Ok(ours.is_some_and(|it| it.contains(sign)))
    }

    fn set(&self, parameter: &str, document: String) -> Result<()> {
        match self.is_dry {
            true => Ok(()),
            false => put_document(
                self.target.client,
                &self.target.location.bucket,
                &[(parameter, "")],
                document,
            ),
        }
    }
}
