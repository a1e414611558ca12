//! Reports changes of objects to the targets that their bucket names.
//!
//! ```text
//! before the change    Notifications::object_events    refuses the request if an event could not be kept
//! after it             ObjectEvents::report            returns when the events are durable
//! ```
//!
//! A bucket without notifications costs nothing. An event can be missing only if the client got no answer, because it
//! went away or the gateway failed.

use super::rules::{NotificationRule, NotificationRules, unknown_target};
use super::source::EventSource;
use super::{EventConfig, EventTargets};
use crate::iso_date::iso_date;
use crate::query::percent_encode_path;
use client::Client;
use messages::metadata::{Bucket, DeletedObject, ObjectVersion};
use s3s::{S3ErrorCode, S3Result, s3_error};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;
use types::ObjectKey;

/// The targets of this gateway.
pub(crate) struct Notifications {
    targets: Option<EventTargets>,
    region: String,
    last_sequencer: AtomicU64,
}

/// The request that causes an event.
#[derive(Clone, Copy)]
pub(crate) struct EventOrigin<'a> {
    /// The id of the user or role. `None`: the request is not signed.
    pub(crate) user_id: Option<&'a str>,
    /// `x-amz-request-id` of the response.
    pub(crate) request_id: &'a str,
    /// `x-amz-id-2` of the response.
    pub(crate) host_id: &'a str,
    /// The address of the client, or of a proxy that is not trusted.
    pub(crate) address: Option<IpAddr>,
}

/// The notifications about one object that a request changes.
pub(crate) struct ObjectEvents(Option<Reporter>);

struct Reporter {
    notifications: Arc<Notifications>,
    rules: Arc<NotificationRules>,
    key: String,
    bucket: Bucket,
    principal: String,
    request: String,
    host: String,
    address: String,
}

/// What has happened.
#[derive(Clone, Copy)]
pub(crate) enum ObjectChange<'a> {
    /// An object or a version was created, by the operation with this name.
    Created(&'static str, ObjectState<'a>),
    Removed(Option<ObjectVersion>),
    /// A delete marker was created.
    MarkerCreated(Option<ObjectVersion>),
    TagsSet(Option<ObjectVersion>),
    TagsRemoved(Option<ObjectVersion>),
}

/// A new object.
#[derive(Clone, Copy)]
pub(crate) struct ObjectState<'a> {
    pub(crate) length: u64,
    /// Without quotes.
    pub(crate) etag: &'a str,
    pub(crate) version: Option<ObjectVersion>,
}

impl Notifications {
    /// Starts to deliver the events that wait. `config` is `None` if the gateway has no targets.
    ///
    /// # Errors
    /// The folder of the events cannot be read or written.
    pub(crate) fn start(
        config: Option<EventConfig>,
        client: &Arc<Client>,
        region: &str,
    ) -> io::Result<Self> {
        let targets = config.map(|config| EventTargets::start(config, client));
        Ok(Self {
            targets: targets.transpose()?,
            region: region.to_owned(),
            last_sequencer: AtomicU64::new(0),
        })
    }

    /// Prepares to report what a request does to an object. Must be called before the change. `rules` are those of the
    /// bucket, if it has any.
    ///
    /// # Errors
    /// The events of the change could not be kept.
    pub(crate) fn object_events(
        self: &Arc<Self>,
        rules: Option<Arc<NotificationRules>>,
        origin: EventOrigin<'_>,
        bucket: &Bucket,
        key: &ObjectKey,
    ) -> S3Result<ObjectEvents> {
        let covers = |rule: &&NotificationRule| rule.covers(key.as_str());
        let Some(rules) = rules.filter(|rules| rules.all().iter().any(|rule| covers(&rule))) else {
            return Ok(ObjectEvents(None));
        };
        for rule in rules.all().iter().filter(covers) {
            self.check_room(rule, bucket)?;
        }
        let address = origin
            .address
            .map(|address| address.to_canonical().to_string());
        Ok(ObjectEvents(Some(Reporter {
            notifications: Arc::clone(self),
            rules,
            key: key.as_str().to_owned(),
            bucket: bucket.clone(),
            principal: origin.user_id.unwrap_or("Anonymous").to_owned(),
            request: origin.request_id.to_owned(),
            host: origin.host_id.to_owned(),
            address: address.unwrap_or_default(),
        })))
    }

    /// Checks that this gateway has the targets in a document that is to be stored.
    ///
    /// # Errors
    /// It lacks one.
    pub(crate) fn check_targets(&self, stored: &str) -> S3Result<()> {
        let rules = NotificationRules::parse(stored)?;
        let has = |rule: &NotificationRule| self.targets.as_ref()?.get(&rule.target);
        match rules.all().iter().all(|rule| has(rule).is_some()) {
            true => Ok(()),
            false => Err(unknown_target()),
        }
    }

    /// Checks that an event of this notification could be kept.
    fn check_room(&self, rule: &NotificationRule, bucket: &Bucket) -> S3Result<()> {
        let targets = self.targets.as_ref();
        match targets.and_then(|targets| targets.get(&rule.target)) {
            Some(target) if target.has_room(&bucket.label) => Ok(()),
            Some(_) => Err(s3_error!(
                SlowDown,
                "Too many events wait for a notification target of this bucket."
            )),
            None => {
                tracing::error!(
                    target_name = rule.target,
                    "a bucket has notifications for a target that this gateway does not have; its changes are refused"
                );
                Err(s3_error!(
                    ServiceUnavailable,
                    "This gateway does not have a notification target of this bucket. Ask the operator for it, or remove \
                     it from the bucket's notifications."
                ))
            }
        }
    }

    /// Later events have higher ones. They follow the clock, so that those of several gateways can be compared.
    fn next_sequencer(&self) -> u64 {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let now = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX);
        let order = Ordering::Relaxed;
        let later = |last: u64| Some(now.max(last.saturating_add(1)));
        let last = self.last_sequencer.try_update(order, order, later);
        let last = last.unwrap_or_else(|last| last);
        now.max(last.saturating_add(1))
    }
}

impl ObjectEvents {
    /// Returns when the events of a change are durable.
    ///
    /// # Errors
    /// They could not be written. The client has to repeat its request.
    pub(crate) async fn report(&self, change: ObjectChange<'_>) -> S3Result<()> {
        self.report_as(self.next_sequencer(), change).await
    }

    /// A sequencer for [`Self::report_as`]. `None`: nothing is reported about this object.
    pub(crate) fn next_sequencer(&self) -> Option<u64> {
        Some(self.0.as_ref()?.notifications.next_sequencer())
    }

    /// As [`Self::report`], for a change that may be reported twice. Subscribers recognise a duplicate by its sequencer.
    pub(crate) async fn report_as(
        &self,
        sequencer: Option<u64>,
        change: ObjectChange<'_>,
    ) -> S3Result<()> {
        match (&self.0, sequencer) {
            (Some(reporter), Some(sequencer)) => reporter.report(sequencer, change).await,
            _ => Ok(()),
        }
    }
}

impl Reporter {
    async fn report(&self, sequencer: u64, change: ObjectChange<'_>) -> S3Result<()> {
        let name = change.event_name();
        let sequencer = format!("{sequencer:016X}");
        let mut records: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for rule in self.rules.all() {
            if rule.covers(&self.key) && rule.reports(&name) {
                let record = self.record(&name, &rule.id, &sequencer, change);
                let of_target = records.entry(&rule.target).or_default();
                of_target.push(record.to_string());
            }
        }
        for (target, records) in records {
            let targets = self.notifications.targets.as_ref();
            let target = targets.and_then(|targets| targets.get(target));
            let target = target.ok_or(S3ErrorCode::InternalError)?;
            let written = target.submit(EventSource::of(&self.bucket), records).await;
            written.map_err(|_| S3ErrorCode::InternalError)?;
        }
        Ok(())
    }

    /// The event as S3 writes it.
    fn record(&self, name: &str, id: &str, sequencer: &str, change: ObjectChange<'_>) -> Value {
        let mut object = json!({
            // As in a form: a space is a plus, and a plus is `%2B`.
            "key": percent_encode_path(&self.key).replace("%20", "+"),
            "sequencer": sequencer,
        });
        if let ObjectChange::Created(_, state) = change {
            object["size"] = state.length.into();
            object["eTag"] = state.etag.into();
        }
        if let Some(version) = change.version() {
            object["versionId"] = match version {
                ObjectVersion::Null => "null".into(),
                ObjectVersion::Id(id) => id.to_string().into(),
            };
        }
        let name_of_bucket = self.bucket.name.as_str();
        json!({
            "eventVersion": "2.1",
            "eventSource": "aws:s3",
            "awsRegion": self.notifications.region,
            "eventTime": iso_date(SystemTime::now()),
            "eventName": name,
            "userIdentity": { "principalId": self.principal },
            "requestParameters": { "sourceIPAddress": self.address },
            "responseElements": { "x-amz-request-id": self.request, "x-amz-id-2": self.host },
            "s3": {
                "s3SchemaVersion": "1.0",
                "configurationId": id,
                "bucket": {
                    "name": name_of_bucket,
                    "ownerIdentity": { "principalId": self.bucket.owner },
                    "arn": format!("arn:aws:s3:::{name_of_bucket}"),
                },
                "object": object,
            },
        })
    }
}

impl ObjectChange<'_> {
    /// What a deletion has done. `named`: the version in the request.
    pub(crate) fn deletion(deleted: DeletedObject, named: Option<ObjectVersion>) -> Self {
        match deleted.marker && named.is_none() {
            true => Self::MarkerCreated(deleted.version),
            false => Self::Removed(deleted.version),
        }
    }

    /// Without `s3:`.
    fn event_name(self) -> String {
        match self {
            Self::Created(operation, _) => format!("ObjectCreated:{operation}"),
            Self::Removed(_) => "ObjectRemoved:Delete".to_owned(),
            Self::MarkerCreated(_) => "ObjectRemoved:DeleteMarkerCreated".to_owned(),
            Self::TagsSet(_) => "ObjectTagging:Put".to_owned(),
            Self::TagsRemoved(_) => "ObjectTagging:Delete".to_owned(),
        }
    }

    fn version(self) -> Option<ObjectVersion> {
        match self {
            Self::Created(_, state) => state.version,
            Self::Removed(version)
            | Self::MarkerCreated(version)
            | Self::TagsSet(version)
            | Self::TagsRemoved(version) => version,
        }
    }
}
