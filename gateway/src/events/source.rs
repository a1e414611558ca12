//! The bucket that events are about, and whether a target may learn of it.
//!
//! A target gets an event only if its label dominates two labels: the one that the bucket had at the change, and the one
//! that it has when the event is sent. So neither lowering nor raising a label lets a name out.
//!
//! A file of events begins with a line that names their source. That line is not sent. The whole file is JSON.
//!
//! ```text
//! {"Source":{"bucket":7,"name":"corpus","label":{…}},
//! "Records":[…]}
//! ```

use client::{BucketError, Client};
use messages::metadata::Bucket;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use types::{BucketId, BucketName, Label};

const SOURCE_START: &str = "{\"Source\":";

/// A bucket, as it was at a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EventSource {
    bucket: BucketId,
    name: BucketName,
    pub(super) label: Label,
}

/// The contents of a file of events.
pub(super) struct StoredEvents {
    origin: Origin,
    /// What the target gets.
    pub(super) document: Vec<u8>,
}

enum Origin {
    Known(EventSource),
    /// An earlier build has written the file. Its records have only the names of their buckets.
    Named(BTreeSet<BucketName>),
}

impl EventSource {
    pub(super) fn of(bucket: &Bucket) -> Self {
        Self {
            bucket: bucket.id,
            name: bucket.name.clone(),
            label: bucket.label.clone(),
        }
    }

    /// The contents of a file with these records, each of which is JSON.
    pub(super) fn file_with(&self, records: &[&str]) -> String {
        let source = serde_json::to_string(self).expect("it has only numbers and a name");
        format!(
            "{SOURCE_START}{source},\n\"Records\":[{}]}}",
            records.join(",")
        )
    }
}

impl StoredEvents {
    /// `None`: it is no file of events.
    pub(super) fn parse(contents: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(contents).ok()?;
        let Some(rest) = text.strip_prefix(SOURCE_START) else {
            let document: Value = serde_json::from_str(text).ok()?;
            let name = |record: &Value| {
                let name = record.pointer("/s3/bucket/name")?.as_str()?;
                BucketName::try_from(name.to_owned()).ok()
            };
            let names = document["Records"].as_array()?.iter().map(name);
            return Some(Self {
                origin: Origin::Named(names.collect::<Option<_>>()?),
                document: contents.to_vec(),
            });
        };
        let (source, records) = rest.split_once(",\n")?;
        Some(Self {
            origin: Origin::Known(serde_json::from_str(source).ok()?),
            document: format!("{{{records}").into_bytes(),
        })
    }

    /// Whether a target with this label may get the events now. A bucket that was deleted has no present label.
    ///
    /// # Errors
    /// The metadata servers do not answer.
    pub(super) async fn may_reach(
        &self,
        target: &Label,
        client: &Client,
    ) -> Result<bool, BucketError> {
        let (names, id) = match &self.origin {
            Origin::Known(source) if !target.dominates(&source.label) => return Ok(false),
            Origin::Known(source) => (vec![&source.name], Some(source.bucket)),
            Origin::Named(names) => (names.iter().collect(), None),
        };
        for name in names {
            let mut buckets = client.buckets_named(name).await?;
            buckets.retain(|bucket| id.is_none_or(|id| id == bucket.id));
            if buckets
                .iter()
                .any(|bucket| !target.dominates(&bucket.label))
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Files of this build and of earlier ones say whose events they hold, and the target gets only the records.
    #[test]
    fn files_name_their_source() {
        let record = r#"{"s3":{"bucket":{"name":"corpus"}}}"#;
        let sent = format!("{{\"Records\":[{record}]}}");
        let stored = format!(
            "{{\"Source\":{{\"bucket\":7,\"name\":\"corpus\",\"label\":{{\"level\":2,\"compartments\":[3],\
             \"releasability\":[]}}}},\n\"Records\":[{record}]}}"
        );
        let source = EventSource {
            bucket: BucketId::new(7),
            name: "corpus".to_owned().try_into().expect("a name"),
            label: "level 2 compartments 3".parse().expect("a label"),
        };
        assert_eq!(source.file_with(&[record]), stored);
        let read = StoredEvents::parse(stored.as_bytes()).expect("events");
        assert!(matches!(read.origin, Origin::Known(found) if found == source));
        assert_eq!(read.document, sent.as_bytes());

        let earlier = StoredEvents::parse(sent.as_bytes()).expect("events");
        assert!(matches!(earlier.origin, Origin::Named(names) if names == [source.name].into()));
        assert_eq!(earlier.document, sent.as_bytes());
    }
}
