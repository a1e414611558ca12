//! Limits on what a request may carry into the log.

use messages::metadata::{CreateBucket, MetadataError, WrittenLocation, WrittenRun};
use metadata_state::apply::MAX_RUNS;
use std::collections::BTreeSet;
use types::attributes::Attributes;
use types::block::SEAL_OVERHEAD;
use types::manifest::INLINE_LIMIT;
use types::profile::MAX_SHARDS;
use types::{Label, codec};

/// Longest inline object, as one sealed segment.
pub const MAX_SEALED: u64 = INLINE_LIMIT + SEAL_OVERHEAD as u64;

/// Longest owner of a bucket, which is a user's id.
pub const MAX_OWNER: usize = 256;

/// Most compartments and nations of one label, together.
pub const MAX_LABEL_IDS: usize = 1000;

/// Longest encoded attributes. S3 allows 2 KiB of user metadata, and 8 KiB of headers in all.
pub const MAX_ATTRIBUTES: usize = 20 << 10;

/// Refuses attributes that are longer than S3 allows.
pub(crate) fn bounded_attributes(attributes: &Attributes) -> Result<(), MetadataError> {
    let length = codec::encode(attributes).len();
    if length > MAX_ATTRIBUTES {
        let text = format!("attributes of {length} bytes; {MAX_ATTRIBUTES} are allowed");
        return Err(MetadataError::Malformed(text));
    }
    Ok(())
}

/// Refuses a location before it reaches the log, if `apply` would refuse it anyway or store it without need.
pub(crate) fn bounded_place(place: &WrittenLocation) -> Result<(), MetadataError> {
    let text = match place {
        WrittenLocation::Inline { sealed } if sealed.len() as u64 > MAX_SEALED => {
            format!("{} inline bytes; {MAX_SEALED} are allowed", sealed.len())
        }
        WrittenLocation::Runs { runs, .. } if runs.len() > MAX_RUNS => {
            format!("{} runs; {MAX_RUNS} are allowed", runs.len())
        }
        WrittenLocation::Runs { runs, .. } if !runs.iter().all(names_each_slot_once) => {
            format!("a run that misses more than {MAX_SHARDS} slots, or one slot twice")
        }
        _ => return Ok(()),
    };
    Err(MetadataError::Malformed(text))
}

fn names_each_slot_once(run: &WrittenRun) -> bool {
    run.missing.len() <= MAX_SHARDS
        && run.missing.iter().collect::<BTreeSet<_>>().len() == run.missing.len()
}

pub(crate) fn bounded_bucket(request: &CreateBucket) -> Result<(), MetadataError> {
    let length = request.owner.len();
    if length > MAX_OWNER {
        let text = format!("an owner of {length} bytes; {MAX_OWNER} are allowed");
        return Err(MetadataError::Malformed(text));
    }
    bounded_label(&request.label)
}

pub(crate) fn bounded_label(label: &Label) -> Result<(), MetadataError> {
    let ids = label.compartments.len() + label.releasability.len();
    if ids > MAX_LABEL_IDS {
        let text =
            format!("a label of {ids} compartments and nations; {MAX_LABEL_IDS} are allowed");
        return Err(MetadataError::Malformed(text));
    }
    Ok(())
}
