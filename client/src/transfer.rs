//! Transfers between sites, erasures and lineage: the calls of the metadata service. The gateway moves the bytes.

use crate::Client;
use crate::error::BucketError;
use messages::metadata::{
    Arrival, BucketTransfers, ChangePage, Dataset, Export, ExportRecord, ExportSource, Import,
    Input, KeyHistory, LeftOutObject, ListChanges, MirrorChange, MirrorStage, MirrorWork,
    PendingRewrite, Relation, Relatives, ShardVerdict, WallTime, WantedExport,
};
use messages::resolution::{ListableBucket, ResolveStep, ResolvedPage};
use messages::takedown::WaitingShards;
use types::id::BucketId;
use types::{Label, ObjectKey};

/// Each is the [call](messages::MetadataService) with its name, and has its errors.
macro_rules! calls {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $answer:ty;)*) => {
        impl Client {$(
            #[doc = concat!("Calls [`", stringify!($name), "`](messages::MetadataService::", stringify!($name), ").")]
            ///
            /// # Errors
            /// When the call is refused, or the metadata service does not answer.
            pub async fn $name(&self, $($argument: $type),*) -> Result<$answer, BucketError> {
                let metadata = &self.context.metadata;
                Ok(metadata.call(|| metadata.$name($(Clone::clone(&$argument)),*)).await?)
            }
        )*}
    };
}

calls! {
    fn list_changes(request: ListChanges) -> ChangePage;
    fn run_records(bucket: BucketId, prefix: String) -> Vec<ObjectKey>;
    fn note_input(bucket: BucketId, prefix: Option<ObjectKey>, input: Input) -> ();
    fn relatives(bucket: BucketId, label: Label, relation: Relation) -> Relatives;
    fn hold_dataset(dataset: BucketId) -> ();
    fn begin_export(bucket: BucketId, site: String, wanted: WantedExport) -> Option<Export>;
    fn export_source(bucket: BucketId, number: u64) -> ExportSource;
    fn confirm_export(bucket: BucketId, receipt: String) -> ExportRecord;
    fn bucket_transfers(bucket: BucketId) -> BucketTransfers;
    fn open_import(bucket: BucketId, header: String) -> Import;
    fn mirror_work(bucket: BucketId) -> Option<MirrorWork>;
    fn note_mirror(bucket: BucketId, turn: u64, from: MirrorStage, to: MirrorStage) -> ();
    fn change_mirror(bucket: BucketId, key: ObjectKey, turn: u64, change: MirrorChange) -> ();
    fn promote_mirror(bucket: BucketId) -> bool;
    fn demote_bucket(bucket: BucketId) -> ();
    fn waiting_shards(bucket: BucketId) -> WaitingShards;
    fn preview_takedown(bucket: BucketId, label: Label, requests: Vec<ListableBucket>, step: ResolveStep) -> ResolvedPage;
    fn erasure_count(bucket: BucketId) -> Option<u64>;
    fn next_rewrite(bucket: BucketId, key: ObjectKey, last: Option<ShardVerdict>) -> Option<PendingRewrite>;
    fn key_histories(bucket: BucketId, arrivals: Vec<Arrival>) -> Vec<KeyHistory>;
    fn exchange_letters(bucket: BucketId, letters: Vec<String>) -> Vec<String>;
    fn leave_out(bucket: BucketId, number: u64, objects: Vec<LeftOutObject>) -> ();
    fn open_older_import(bucket: BucketId, header: String) -> Import;
    fn recall_state(bucket: BucketId, at: WallTime) -> Dataset;
}
