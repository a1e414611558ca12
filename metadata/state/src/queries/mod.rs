//! Read-only views of the rows. Values stay sealed and keys wrapped; callers verify and open them.

pub mod blob_pieces;
pub mod buckets;
pub mod certificates;
pub mod copies;
pub mod copy_source;
pub mod datasets;
pub mod deletion_plan;
pub mod disk_classes;
pub mod expiry;
pub mod guards;
pub mod label_names;
pub mod listing;
pub mod manifest;
pub mod object_list;
pub mod object_lookup;
pub mod policies;
pub mod recoding;
pub mod recoding_walk;
pub mod removals;
pub mod ring_seals;
pub mod sharing_rules;
pub mod stale_rows;
pub mod token_keys;
pub mod upload_queries;
pub mod version_list;
pub mod versions;
