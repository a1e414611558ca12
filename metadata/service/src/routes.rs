//! Which part answers each call of gateways and storage servers. A call that is missing here does not compile.

use crate::accounts::Accounts;
use crate::destruction::Destructions;
use crate::fleet::Fleet;
use crate::health::Health;
use crate::keys::Keys;
use crate::objects::Objects;
use crate::recoder::Recoder;
use crate::server::MetadataServer;
use crate::transfers::Transfers;
use crate::usage::Usage;
use messages::metadata::{CallRepetition, CommitObject, MetadataError, WallTime};
use metadata_audit::Audit;
use metadata_core::Core;
use types::attributes::WritePurpose;

/// Implements a service for [`MetadataServer`]. Each call goes to the method of its name in the part that lists it.
macro_rules! routes {
    ($service:ident: $($field:ident: $part:ty => $($call:ident),+;)+ $(#[by the server] $own:ident)?) => {
        mod $service {
            use super::*;
            $($(pub(super) fn $call(server: &MetadataServer) -> &$part { &server.$field })+)+
            $(pub(super) use std::convert::identity as $own;)?
        }
        messages::$service!(answered by MetadataServer through $service);
    };
}

routes! {
    metadata_calls:
    core: Core => buckets_named, list_buckets, class_profiles, feature_level;
    audit: Audit => bucket_report;
    keys: Keys => named_key, raise_label;
    objects: Objects => open_session, renew_session, open_lease, close_lease, issue_blobs, create_bucket,
        delete_bucket, bucket, buckets, delete_object, lookup, lookups, list, list_digests, set_tags, tags,
        set_bucket_tags, bucket_tags, create_upload, commit_part, list_parts, complete_upload, abort_upload,
        list_uploads, copy_object, copy_part, set_versioning, lookup_version, lookup_versions,
        delete_version, list_versions,
        set_version_tags, version_tags, object_guards, set_bucket_setting, bucket_setting, create_locked_bucket,
        set_bucket_lock, set_object_lock, delete_governed_version, set_object_acl, release_bucket, name_dataset,
        name_described_dataset, dataset_description, drop_dataset, datasets, selected_datasets, signed_list,
        list_changes, run_records, note_input, relatives;
    fleet: Fleet => group_table, table_update;
    transfers: Transfers => hold_dataset, begin_export, export_source, confirm_export, bucket_transfers, open_import,
        mirror_work, note_mirror, change_mirror, promote_mirror, demote_bucket, key_histories, exchange_letters,
        leave_out, open_older_import, recall_state;
    recoder: Recoder => stage_dataset, unstage_dataset, dataset_staging, recode_tasks, commit_recoded;
    destructions: Destructions => pending_rewrite, next_rewrite, waiting_shards, erasure_count, preview_takedown;
    usage: Usage => fits;
    health: Health => next_probe, note_gateway_vitals;
    #[by the server] commit_object
}

routes! {
    account_calls:
    core: Core => label_names;
    accounts: Accounts => add_user, users, remove_user, add_key, add_own_key, keys, set_key_state, remove_key,
        credential, change_policies, groups, policies, roles, issue_session, session, note_refused,
        directory_offers, begin_device_login, sign_in;
    keys: Keys => add_named_key, named_keys, change_named_key, named_key_uses;
}

routes! {
    usage_calls:
    keys: Keys => rotate_key;
    usage: Usage => bucket_usages, tenant_usages, set_quota, set_share, shares, report_traffic;
}

routes! {
    upkeep_calls:
    fleet: Fleet => table, news, note_slot_sizes, deletes, deleted, repairs, repaired, moves, moved, note_disks,
        note_progress, report_bad, covered, note_scrub, reserve_disk_id, admit_disk, replace_disk, admits_empty_disks,
        note_found_disk, successor, access;
    health: Health => health, checkup, note_vitals;
}

impl MetadataServer {
    pub(crate) async fn commit_object(
        &self,
        request: CommitObject,
    ) -> Result<WallTime, MetadataError> {
        if let Some(WritePurpose::Rewrite { replaces, ranges }) =
            request.attributes.purpose.as_deref()
        {
            let (replaces, ranges) = (*replaces, ranges.clone());
            // Boxed, so that the future of every other commit stays small.
            return Box::pin(
                self.destructions
                    .commit_rewritten_shard(request, replaces, ranges),
            )
            .await;
        }
        self.objects.commit_new_object(request).await
    }
}

impl CallRepetition for MetadataServer {
    fn repeats_calls(&self) -> bool {
        false
    }
}
