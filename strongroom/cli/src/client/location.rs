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

/// A bucket that the user's key does not see. It is missing, or its label is above that of the key.
pub struct NewBucket {
    name: String,
    /// The label of the key, which it would get. `None`: the gateway runs 0.5.0.
    pub label: Option<String>,
    pub has_object_lock: bool,
}

/// In the response to a read, once labels have names.
pub fn label_name(headers: &HeaderMap) -> Option<String> {
    label_in(headers, "x-strongroom-label")
}

/// A name beyond ASCII is encoded as in RFC 2047.
fn label_in(headers: &HeaderMap, name: &str) -> Option<String> {
    let label = headers.get(name)?.to_str().ok()?;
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
        Ok(self.missing_bucket(client)?.is_none())
    }

    /// `None`: it exists.
    pub fn missing_bucket(&self, client: &S3Client) -> Result<Option<NewBucket>> {
        match client.request(&Method::HEAD, &self.bucket, &[]) {
            Err(error) => match refusal(&error).map(|it| (it.status.as_u16(), &it.headers)) {
                Some((404, headers)) => Ok(Some(NewBucket {
                    name: self.bucket.clone(),
                    label: label_in(headers, "x-strongroom-key-label"),
                    has_object_lock: false,
                })),
                Some((403, _)) => Ok(None),
                Some((400, _)) => Err(error.context(format!(
                    "{:?} may be no valid name of a bucket",
                    self.bucket
                ))),
                _ => Err(error.context(format!("looking for the bucket {}", self.bucket))),
            },
            Ok(_) => Ok(None),
        }
    }

    /// Makes the bucket unless it exists.
    pub fn create(&self, client: &S3Client) -> Result<()> {
        let missing = self.missing_bucket(client)?;
        missing.map_or(Ok(()), |new| new.make(client))
    }

    /// Whether an object can be in both.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.bucket == other.bucket
            && (self.prefix.starts_with(&other.prefix) || other.prefix.starts_with(&self.prefix))
    }
}

impl NewBucket {
    /// For a sentence.
    pub fn label_words(&self) -> String {
        let label = self.label.as_ref().map(|it| format!(": {it}"));
        format!("the label of your key{}", label.unwrap_or_default())
    }

    pub fn make(&self, client: &S3Client) -> Result<()> {
        let name = &self.name;
        let lock = self
            .has_object_lock
            .then_some(("x-amz-bucket-object-lock-enabled", "true"));
        let made = client.prepare(Method::PUT, name).headers(lock).send();
        made.with_context(|| format!("making the bucket {name}"))?;
        let lock = if self.has_object_lock {
            "object lock and "
        } else {
            ""
        };
        eprintln!("made the bucket {name}, with {lock}{}", self.label_words());
        Ok(())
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
