//! A bucket and a prefix in it, as the AWS clients write them.

use super::s3_client::{S3Client, refusal};
use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use reqwest::header::HeaderMap;
use std::fmt;
use std::str::FromStr;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    pub bucket: String,
    pub prefix: String,
}

/// In the response to a read, once labels have names. A name beyond ASCII is encoded as in RFC 2047.
pub fn label_name(headers: &HeaderMap) -> Option<String> {
    let label = headers.get("x-strongroom-label")?.to_str().ok()?;
    match label
        .strip_prefix("=?UTF-8?B?")
        .and_then(|it| it.strip_suffix("?="))
    {
        Some(encoded) => String::from_utf8(STANDARD.decode(encoded).ok()?).ok(),
        None => Some(label.to_owned()),
    }
}

impl Location {
    /// With a slash at the end of the prefix, so that `train` does not mean `training/`, too.
    pub fn into_folder(mut self) -> Self {
        if !self.prefix.is_empty() && !self.prefix.ends_with('/') {
            self.prefix.push('/');
        }
        self
    }

    /// `BUCKET/KEY` of a name below the prefix.
    pub fn path_of(&self, name: &str) -> String {
        format!("{}/{}{name}", self.bucket, self.prefix)
    }

    pub fn whole_bucket(&self) -> Result<&str> {
        let bucket = &self.bucket;
        ensure!(
            self.prefix.is_empty(),
            "this command takes a whole bucket; write s3://{bucket}"
        );
        Ok(bucket)
    }

    /// Whether the bucket exists, also if the user may not list all of it.
    pub fn exists(&self, client: &S3Client) -> Result<bool> {
        match client.request(&Method::HEAD, &self.bucket, &[]) {
            Err(error) => match refusal(&error).map(|it| it.status.as_u16()) {
                Some(404) => Ok(false),
                Some(403) => Ok(true),
                Some(400) => Err(error.context(format!(
                    "{:?} may be no valid name of a bucket",
                    self.bucket
                ))),
                _ => Err(error.context(format!("looking for the bucket {}", self.bucket))),
            },
            Ok(_) => Ok(true),
        }
    }

    /// Makes the bucket unless it exists, and says so: a bucket above the user's label looks like a missing one.
    pub fn create(&self, client: &S3Client) -> Result<()> {
        if self.exists(client)? {
            return Ok(());
        }
        let made = client.request(&Method::PUT, &self.bucket, &[]);
        made.with_context(|| format!("making the bucket {}", self.bucket))?;
        let head = client.prepare(Method::HEAD, &self.bucket).send().ok();
        let label = head
            .and_then(|it| label_name(&it.headers))
            .map(|it| format!(": {it}"));
        eprintln!(
            "made the bucket {}, with the label of your key{}",
            self.bucket,
            label.unwrap_or_default()
        );
        Ok(())
    }

    /// Whether an object can be in both.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.bucket == other.bucket
            && (self.prefix.starts_with(&other.prefix) || other.prefix.starts_with(&self.prefix))
    }
}

impl FromStr for Location {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let rest = text.strip_prefix("s3://").unwrap_or(text);
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        match bucket.is_empty() {
            true => Err("write it as s3://bucket or s3://bucket/prefix"),
            false => Ok(Self {
                bucket: bucket.to_owned(),
                prefix: prefix.to_owned(),
            }),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.bucket, self.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Buckets and prefixes are written as for the AWS clients.
    /// Method: a table of arguments.
    #[test]
    fn sources_are_urls_of_s3() {
        for (text, parsed) in [
            ("s3://corpus", Some(("corpus", ""))),
            ("s3://corpus/", Some(("corpus", ""))),
            ("s3://corpus/train/a", Some(("corpus", "train/a"))),
            ("corpus/train", Some(("corpus", "train"))),
            ("s3://", None),
            ("", None),
        ] {
            let expected = parsed.map(|(bucket, prefix)| Location {
                bucket: bucket.to_owned(),
                prefix: prefix.to_owned(),
            });
            assert_eq!(text.parse().ok(), expected, "{text}");
        }
    }
}
