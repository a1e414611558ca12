//! The descriptions of all metrics, which Prometheus shows beside their names. `docs/reference/metrics.md` has more
//! details.

/// The metrics of all processes.
const DESCRIPTIONS: &[(&str, &str)] = &[
    (
        "strongroom_certificate_expires_timestamp_seconds",
        "When a certificate of this process expires: its own, or that of S3",
    ),
    (
        "strongroom_server_info",
        "1; the labels describe the server",
    ),
    (
        "strongroom_panics_total",
        "Panics that the process has survived, such as one in a request",
    ),
    (
        "strongroom_job_failures_total",
        "Failed steps of a background job of this process",
    ),
    (
        "strongroom_job_failing_seconds",
        "For how long a background job of a server has kept failing",
    ),
    (
        "strongroom_data_spare_disks",
        "How many more disks can fail before objects become unreadable; below 0: some are unreadable now",
    ),
    (
        "strongroom_data_missing_shards",
        "Shards that are on offline disks, or still to be rebuilt",
    ),
    ("strongroom_data_away_shards", "Shards on offline disks"),
    (
        "strongroom_data_away_bytes",
        "Bytes of the shards on offline disks",
    ),
    (
        "strongroom_health",
        "0: nothing is missing; 1: redundancy is reduced, or the checkup has found something; 2: objects cannot be read, uploads are refused, or the state is unknown",
    ),
    (
        "strongroom_usable_bytes",
        "Bytes of objects that the disks that serve can hold, after coding",
    ),
    (
        "strongroom_usable_free_bytes",
        "Bytes of objects that still fit, after coding",
    ),
    ("strongroom_class_disks", "Admitted disks of a class"),
    (
        "strongroom_class_usable_bytes",
        "Bytes of objects that the disks of a class can hold",
    ),
    (
        "strongroom_class_usable_free_bytes",
        "Bytes of objects that still fit on the disks of a class",
    ),
    (
        "strongroom_class_uploads_refused",
        "1 while uploads to the disks of a class are refused",
    ),
    (
        "strongroom_uploads_refused",
        "1 while large uploads are refused, and perhaps small ones",
    ),
    (
        "strongroom_gateway_works",
        "1 if a gateway has just written and read, 0 if it cannot or does not answer",
    ),
    (
        "strongroom_metadata_replica_current",
        "1 if a metadata server has applied all that its leader has",
    ),
    (
        "strongroom_flapping",
        "1 while a server, or a disk of it that has slots, goes offline again and again",
    ),
    (
        "strongroom_trouble_seconds",
        "For how long a volume, a process or a link has had a gray failure",
    ),
    (
        "strongroom_repair_shards_total",
        "Missing shards that this server has rebuilt",
    ),
    (
        "strongroom_repair_bytes_total",
        "Bytes of missing shards that this server has rebuilt",
    ),
    (
        "strongroom_recoded_bytes_total",
        "Bytes of objects that this leader has switched to another coding",
    ),
    (
        "strongroom_recoding_retired_bytes",
        "Old shards of recoded objects that are kept for backups",
    ),
    (
        "strongroom_bucket_bytes",
        "Bytes of objects and open uploads in a bucket",
    ),
    ("strongroom_bucket_objects", "Objects in a bucket"),
    (
        "strongroom_bucket_quota_bytes",
        "Quota of a bucket in bytes",
    ),
    (
        "strongroom_bucket_quota_objects",
        "Quota of a bucket in objects",
    ),
    (
        "strongroom_traffic_bytes_total",
        "Bytes that a job of a user has read or written in a bucket, at all gateways",
    ),
    (
        "strongroom_traffic_requests_total",
        "Requests and items of batches of a job of a user in a bucket, at all gateways",
    ),
    (
        "strongroom_traffic_refused_total",
        "Requests of a job of a user that a rate limit has refused, at all gateways",
    ),
    (
        "strongroom_traffic_waiting",
        "1 while the user of a job has to wait for memory, a disk or a link",
    ),
    (
        "strongroom_gateway_throttled_requests_total",
        "Requests that this gateway has refused because of a rate limit",
    ),
    ("strongroom_disk_state", "1 for the current state of a disk"),
    (
        "strongroom_disk_info",
        "1; the labels describe the disk and its location",
    ),
    ("strongroom_disk_shards", "Live shards on a disk"),
    (
        "strongroom_disk_orphans_stopped",
        "1 while shards that nothing refers to wait for an operator",
    ),
    ("strongroom_disk_space_bytes", "Space of a disk by use"),
    (
        "strongroom_disk_records_per_sync",
        "Records that one sync made durable",
    ),
    (
        "strongroom_disk_operations_total",
        "Finished operations on a disk",
    ),
    (
        "strongroom_disk_bytes_total",
        "Bytes of successful reads and writes on a disk",
    ),
    (
        "strongroom_disk_seconds",
        "Duration of an operation on a disk, including its time in queues",
    ),
    ("strongroom_disk_in_flight", "Current operations on a disk"),
    (
        "strongroom_disk_errors_total",
        "Failed operations on a disk",
    ),
    (
        "strongroom_disk_engine",
        "1 for the engine that serves a disk",
    ),
    (
        "strongroom_scrub_shards_total",
        "Shards that the scrub has read",
    ),
    (
        "strongroom_scrub_bytes_total",
        "Bytes that the scrub has read",
    ),
    (
        "strongroom_scrub_found_total",
        "Damaged or missing shards that the scrub has found",
    ),
    (
        "strongroom_scrub_last_round_end_timestamp_seconds",
        "When the scrub last finished a whole round",
    ),
    (
        "strongroom_outvoted_total",
        "Shards on a disk that contradicted most shards of their chunk",
    ),
    (
        "strongroom_shard_requests_total",
        "Finished requests of gateways and other servers",
    ),
    (
        "strongroom_shard_bytes_total",
        "Bytes of shards that were received or sent",
    ),
    (
        "strongroom_shard_seconds",
        "Time from the head of a request to its response",
    ),
    (
        "strongroom_shard_in_flight",
        "Current requests of gateways and other servers",
    ),
    (
        "strongroom_shard_connections",
        "Open connections of gateways and other servers",
    ),
    (
        "strongroom_shard_connections_limit",
        "The most such connections that are accepted",
    ),
    (
        "strongroom_shard_connections_displaced_total",
        "Idle connections that were closed to make room for others",
    ),
    (
        "strongroom_gateway_requests_total",
        "Answered S3 requests by operation and HTTP status",
    ),
    (
        "strongroom_gateway_first_byte_seconds",
        "Time from the head of an S3 request to the head of its response",
    ),
    (
        "strongroom_gateway_lookup_seconds",
        "Time of the metadata servers to locate an object",
    ),
    (
        "strongroom_gateway_received_bytes_total",
        "Bytes of request bodies from S3 clients",
    ),
    (
        "strongroom_gateway_sent_bytes_total",
        "Bytes of objects sent to S3 clients",
    ),
    (
        "strongroom_gateway_batch_items_total",
        "Items of batches, by whether they were found",
    ),
    (
        "strongroom_gateway_hedged_reads_total",
        "Reads of a shard that were overdue, so that other disks were asked as well",
    ),
    (
        "strongroom_gateway_rebuilt_bytes_total",
        "Bytes that downloads decoded from parity",
    ),
    (
        "strongroom_gateway_read_cache_bytes",
        "Memory that the read cache uses",
    ),
    (
        "strongroom_gateway_read_cache_total",
        "Reads that found their data in the read cache, and others",
    ),
    (
        "strongroom_gateway_shards_indexed_total",
        "Tar shards that were read to find their members",
    ),
    (
        "strongroom_gateway_refused_connections_total",
        "Connections that were refused because their address had too many",
    ),
    (
        "strongroom_gateway_events_waiting",
        "Events that wait for a notification target",
    ),
    (
        "strongroom_gateway_events_withheld",
        "Events that wait because the label of their target does not cover their bucket",
    ),
    (
        "strongroom_gateway_events_dropped_total",
        "Withheld events that were dropped because their queue was full or could not be written",
    ),
    (
        "strongroom_gateway_events_delivered_total",
        "Events that a notification target has accepted",
    ),
    (
        "strongroom_gateway_event_failures_total",
        "Failed attempts to deliver events to a notification target",
    ),
    (
        "strongroom_volume_free_bytes",
        "Free space on a volume of this server that is no data disk",
    ),
    ("strongroom_volume_size_bytes", "The size of such a volume"),
    (
        "strongroom_metadata_disk_full",
        "1 while a metadata server's disk is almost full",
    ),
    (
        "strongroom_metadata_wall_clock_ahead_seconds",
        "By how much a metadata server's clock is ahead of the leader's",
    ),
    (
        "strongroom_metadata_reads_total",
        "Lookups and listings that this metadata server was asked for",
    ),
    (
        "strongroom_metadata_rows_equal",
        "0 if the rows of this server differed from those of most servers in the last audit",
    ),
    (
        "strongroom_metadata_audited_timestamp_seconds",
        "When the metadata servers last compared their rows",
    ),
    (
        "strongroom_metadata_cluster_time_alarm",
        "1 while cluster time runs at another speed than this server's clock",
    ),
    (
        "strongroom_metadata_backup_timestamp_seconds",
        "When this server wrote its last backup of the metadata; 0: it has none",
    ),
    (
        "strongroom_metadata_backup_copy_timestamp_seconds",
        "When this server wrote the newest of its backups that has a complete copy at backup_s3; 0: none has",
    ),
    (
        "strongroom_metadata_backup_copies_waiting",
        "Backups of this server that are not yet copied to backup_s3",
    ),
    (
        "strongroom_metadata_backup_copy_failing",
        "1 while this server cannot copy its backups to backup_s3, or remove old copies there",
    ),
    (
        "strongroom_metadata_backups_unlisted",
        "1 while its folder of backups is offline or cannot be read",
    ),
    (
        "strongroom_metadata_disk_copy_behind_seconds",
        "age of the oldest change that the copy on the data disks may lack",
    ),
    (
        "strongroom_metadata_disk_copy_files_lacking_replicas",
        "files of the metadata's copy on the data disks that are on too few disks",
    ),
    (
        "strongroom_metadata_disk_copy_written_bytes_total",
        "bytes written for the metadata's copy on the data disks, with all replicas",
    ),
    (
        "strongroom_metadata_kept_keys_outdated",
        "1 while the key files that operators keep open no new backup",
    ),
    (
        "strongroom_metadata_replication_lag_seconds",
        "Age of the oldest change that another site lacks of a replicated bucket",
    ),
    (
        "strongroom_metadata_replication_lag_bytes",
        "Bytes that other sites lack of replicated buckets",
    ),
    (
        "strongroom_audit_export_failing",
        "1 while audit records cannot be sent to the syslog server, the archive or audit_s3",
    ),
    (
        "strongroom_lifecycle_removed_total",
        "Objects, old versions, delete markers and uploads that a bucket's lifecycle rules have removed",
    ),
    (
        "strongroom_lifecycle_removed_bytes_total",
        "Bytes that a bucket's lifecycle rules have deleted for good",
    ),
    (
        "strongroom_lifecycle_finished_timestamp_seconds",
        "When a bucket's lifecycle rules were last carried out for the whole bucket",
    ),
];

/// The description of a metric.
///
/// # Panics
/// It has none.
pub fn metric_help(name: &str) -> &'static str {
    let found = DESCRIPTIONS.iter().find(|(known, _)| *known == name);
    found.expect("every metric has a description").1
}

/// Registers the descriptions with the metrics recorder.
pub(super) fn register_descriptions() {
    for (name, help) in DESCRIPTIONS {
        // The recorder has one text per name, whatever the type of the metric.
        metrics::describe_gauge!(*name, *help);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    /// Adds the names of all metrics in a folder of sources.
    fn names_in(folder: &Path, names: &mut BTreeSet<String>) {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                names_in(&path, names);
            } else if path.extension().is_some_and(|kind| kind == "rs")
                && !path.ends_with("metric_descriptions.rs")
            {
                let text = fs::read_to_string(&path).unwrap();
                let quoted = text
                    .split('"')
                    .filter(|part| part.starts_with("strongroom_"));
                let is_name = |c: char| c.is_ascii_lowercase() || c == '_';
                names.extend(
                    quoted
                        // The beginning of several names ends with an underscore.
                        .filter(|part| part.chars().all(is_name) && !part.ends_with('_'))
                        .map(str::to_owned),
                );
            }
        }
    }

    /// Every metric has a description, and every description has a metric.
    /// Method: compare with the names in the sources of all processes.
    #[test]
    fn every_metric_is_described() {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let mut names = BTreeSet::new();
        for part in [
            "lib/disk",
            "storage-node",
            "metadata/state",
            "lib/jobs",
            "metadata/raft",
            "metadata/core",
            "metadata/audit",
            "metadata/service",
            "client",
            "lib/rpc",
            "gateway",
        ] {
            names_in(&workspace.join(part).join("src"), &mut names);
        }
        // All crates of the program.
        names_in(&workspace.join("strongroom"), &mut names);
        let described: BTreeSet<String> = DESCRIPTIONS
            .iter()
            .map(|(name, _)| (*name).to_owned())
            .collect();
        assert_eq!(names, described);
    }
}
