//! The notifications of a bucket: which changes of its objects are reported, and to which target.

use crate::query::percent_decode;
use crate::xml;
use s3s::dto::{NotificationConfiguration, QueueConfiguration};
use s3s::{S3Error, S3Result, s3_error};

const ARN_BEGIN: &str = "arn:strongroom:sqs::";
const MAX_FILTER_BYTES: usize = 1024;

/// The notifications of a bucket.
pub(crate) struct NotificationRules(Vec<NotificationRule>);

pub(crate) struct NotificationRule {
    /// Its id, which is in its events.
    pub(super) id: String,
    /// The name and kind of its target, such as `indexer:webhook`.
    pub(super) target: String,
    events: Vec<String>,
    prefix: String,
    suffix: String,
}

impl NotificationRules {
    /// Parses a stored document.
    ///
    /// # Errors
    /// It is damaged.
    pub(crate) fn parse(stored: &str) -> S3Result<Self> {
        let stored: NotificationConfiguration = xml::parse(stored.as_bytes())?;
        let queues = stored.queue_configurations.unwrap_or_default();
        let rules = queues.iter().map(NotificationRule::new);
        rules.collect::<S3Result<_>>().map(Self)
    }

    /// All notifications.
    pub(super) fn all(&self) -> &[NotificationRule] {
        &self.0
    }
}

impl NotificationRule {
    /// # Errors
    /// Its ARN or its filter is malformed.
    pub(crate) fn new(queue: &QueueConfiguration) -> S3Result<Self> {
        let arn = queue.queue_arn.trim();
        let target = arn.strip_prefix(ARN_BEGIN);
        let mut rule = Self {
            id: queue.id.clone().unwrap_or_default(),
            target: target.ok_or_else(unknown_target)?.to_owned(),
            events: queue
                .events
                .iter()
                .map(|event| event.as_ref().to_owned())
                .collect(),
            prefix: String::new(),
            suffix: String::new(),
        };
        let filter = queue.filter.as_ref();
        let filter = filter.and_then(|filter| filter.key.as_ref()?.filter_rules.as_ref());
        for asked in filter.into_iter().flatten() {
            let name = asked.name.as_ref().map(|name| name.as_str());
            let (part, name) = match name.unwrap_or_default().to_ascii_lowercase().as_str() {
                "prefix" => (&mut rule.prefix, "prefix"),
                "suffix" => (&mut rule.suffix, "suffix"),
                _ => {
                    return Err(s3_error!(
                        InvalidArgument,
                        "filter rule name must be either prefix or suffix"
                    ));
                }
            };
            if !part.is_empty() {
                return Err(s3_error!(
                    InvalidArgument,
                    "Cannot specify more than one {name} rule in a filter."
                ));
            }
            let value = asked.value.clone().unwrap_or_default();
            if value.len() > MAX_FILTER_BYTES {
                return Err(s3_error!(
                    InvalidArgument,
                    "Size of filter rule value cannot exceed {MAX_FILTER_BYTES} bytes in UTF-8 representation"
                ));
            }
            // On S3, filters are encoded as keys are in events.
            *part = percent_decode(&value.replace('+', " "));
        }
        Ok(rule)
    }

    /// Whether it may report changes of an object.
    pub(super) fn covers(&self, key: &str) -> bool {
        key.starts_with(&self.prefix) && key.ends_with(&self.suffix)
    }

    /// Whether it reports an event, such as `ObjectCreated:Put`.
    pub(super) fn reports(&self, event: &str) -> bool {
        self.events.iter().any(|known| {
            let known = known.strip_prefix("s3:").unwrap_or(known);
            match known.strip_suffix('*') {
                Some(family) => event.starts_with(family),
                None => event == known,
            }
        })
    }
}

/// The answer if a bucket names a target that this gateway does not have.
pub(super) fn unknown_target() -> S3Error {
    s3_error!(
        InvalidArgument,
        "Unable to validate the following destination configurations: the operator configures the targets, and their \
         ARNs are {ARN_BEGIN}NAME:webhook and {ARN_BEGIN}NAME:nats."
    )
}
