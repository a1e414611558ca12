//! Checks the document of PutBucketNotificationConfiguration.
//!
//! The owner of a bucket names a target by its ARN. Where it is, only the operator configures.

use crate::events::rules::NotificationRule;
use crate::s3::protocol::document::{Document, serialize_text};
use crate::xml;
use s3s::dto::NotificationConfiguration;
use s3s::{S3ErrorCode, S3Result, s3_error};

const MAX_CONFIGURATIONS: usize = 100;
/// Events that can be chosen, and sent.
const EVENTS: [&str; 11] = [
    "s3:ObjectCreated:*",
    "s3:ObjectCreated:Put",
    "s3:ObjectCreated:Post",
    "s3:ObjectCreated:Copy",
    "s3:ObjectCreated:CompleteMultipartUpload",
    "s3:ObjectRemoved:*",
    "s3:ObjectRemoved:Delete",
    "s3:ObjectRemoved:DeleteMarkerCreated",
    "s3:ObjectTagging:*",
    "s3:ObjectTagging:Put",
    "s3:ObjectTagging:Delete",
];
/// Other kinds of events on S3.
const OTHER_EVENTS: [&str; 10] = [
    "s3:IntelligentTiering",
    "s3:LifecycleExpiration:",
    "s3:LifecycleTransition",
    "s3:MultipartUpload:",
    "s3:ObjectAcl:",
    "s3:ObjectAnnotation:",
    "s3:ObjectRestore:",
    "s3:ObjectRetention:",
    "s3:ReducedRedundancyLostObject",
    "s3:Replication:",
];

/// Checks a document, and returns it as it is stored. Empty: the bucket gets no notifications.
///
/// # Errors
/// It is not a notification configuration, or asks for something that is not implemented.
pub(crate) fn check(document: &Document) -> S3Result<String> {
    let mut asked: NotificationConfiguration = document.parse()?;
    let is_some = |count: Option<usize>| count.is_some_and(|count| count > 0);
    if asked.event_bridge_configuration.is_some()
        || is_some(asked.lambda_function_configurations.as_ref().map(Vec::len))
        || is_some(asked.topic_configurations.as_ref().map(Vec::len))
    {
        return Err(s3_error!(
            NotImplemented,
            "Topics, functions and EventBridge are off. Use a QueueConfiguration with the ARN of a target."
        ));
    }
    let queues = asked.queue_configurations.get_or_insert_default();
    if queues.is_empty() {
        return Ok(String::new());
    }
    if queues.len() > MAX_CONFIGURATIONS {
        return Err(s3_error!(
            InvalidArgument,
            "There can be {MAX_CONFIGURATIONS} notification configurations at most."
        ));
    }
    for queue in queues.iter_mut() {
        if queue.events.is_empty() {
            return Err(S3ErrorCode::MalformedXML.into());
        }
        for event in &mut queue.events {
            *event = event.as_ref().trim().to_owned().into();
            check_event(event.as_ref())?;
        }
        NotificationRule::new(queue)?;
        queue.id.get_or_insert_with(random_id);
    }
    let mut ids: Vec<_> = queues.iter().map(|queue| &queue.id).collect();
    ids.sort();
    if ids.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(s3_error!(
            InvalidArgument,
            "Same ID used for multiple configurations. IDs must be unique"
        ));
    }
    serialize_text(&asked)
}

fn check_event(event: &str) -> S3Result<()> {
    if EVENTS.contains(&event) {
        return Ok(());
    }
    let shown = xml::mask_control_characters(event.to_owned());
    match OTHER_EVENTS.iter().any(|other| event.starts_with(other)) {
        true => Err(s3_error!(
            NotImplemented,
            "Events of the kind {shown} are off. Those of ObjectCreated, ObjectRemoved and ObjectTagging are sent."
        )),
        false => Err(s3_error!(
            InvalidArgument,
            "The event '{shown}' is not supported for notifications"
        )),
    }
}

fn random_id() -> String {
    let mut id = [0; 16];
    getrandom::fill(&mut id).expect("the system has randomness");
    hex::encode(id)
}
