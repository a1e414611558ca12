//! The objects that cannot be read: asks for them, and names them.

use anyhow::{Context, Result};
use client::RemoteMetadata;
use messages::AdminService;
use messages::admin::UnreadableObject;
use types::NodeId;

/// How many objects a summary names.
pub const MAX_NAMED: usize = 20;

/// The objects that cannot be read, or could not be `without` a server.
pub async fn ask(
    servers: &RemoteMetadata,
    without: Option<NodeId>,
) -> Result<Vec<UnreadableObject>> {
    let (mut objects, mut after) = (Vec::new(), None);
    loop {
        let found = servers.unreadable(without, after).await;
        let found = found.context("asking which objects cannot be read")?;
        objects.extend(found.objects);
        after = found.next;
        if after.is_none() {
            return Ok(objects);
        }
    }
}

pub fn object_name(
    UnreadableObject {
        bucket,
        key,
        upload,
    }: &UnreadableObject,
) -> String {
    let kind = if *upload {
        " (an unfinished upload)"
    } else {
        ""
    };
    format!("{bucket}/{}{kind}", types::wording::printable(key.as_str()))
}

/// A line for each of the first objects, each after a line break.
pub fn object_lines(objects: &[UnreadableObject], most: usize) -> String {
    let line = |object| format!("\n  {}", object_name(object));
    let more = objects.len().saturating_sub(most);
    let more = (more > 0).then(|| format!("\n  and {more} more"));
    objects.iter().take(most).map(line).chain(more).collect()
}
