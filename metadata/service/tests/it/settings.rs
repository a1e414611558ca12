//! Settings of buckets.

use crate::service::Gateway;
use messages::MetadataService;
use messages::metadata::{
    BucketSetting, DeleteBucket, MAX_SETTING_BYTES, MetadataError, SetBucketSetting,
};
use strongroom_metadata::tables::BUCKET_SETTINGS;

impl Gateway {
    pub(crate) async fn set_setting(
        &mut self,
        kind: BucketSetting,
        document: Option<String>,
    ) -> Result<(), MetadataError> {
        let set = SetBucketSetting {
            request: self.request(),
            bucket: self.bucket.id,
            kind,
            document,
            if_policy: None,
            with: None,
        };
        let answer = self.server.set_bucket_setting(set.clone()).await;
        let again = self.server.set_bucket_setting(set).await;
        assert_eq!(again, answer, "sent again");
        answer
    }

    pub(crate) async fn setting(
        &self,
        kind: BucketSetting,
    ) -> Result<Option<String>, MetadataError> {
        self.server.bucket_setting(self.bucket.id, kind).await
    }

    /// The kinds and revisions of the bucket's settings.
    async fn settings(&self) -> Vec<(BucketSetting, u64)> {
        let name = self.bucket.name.clone();
        let bucket = self.server.bucket(name).await.unwrap();
        let settings = bucket.settings.iter();
        settings
            .map(|setting| (setting.kind, setting.revision))
            .collect()
    }
}

/// A setting is read as it was stored. The bucket says which settings it has, and a new document has a new revision.
#[tokio::test]
async fn buckets_have_settings() {
    use BucketSetting::{Cors, Policy};
    let mut gateway = Gateway::new().await;
    assert_eq!(gateway.setting(Policy).await, Ok(None));
    assert_eq!(gateway.settings().await, []);
    for text in ["{}", "{\"ä\": \"<&>\"}", ""] {
        let before = gateway.settings().await;
        gateway
            .set_setting(Policy, Some(text.into()))
            .await
            .unwrap();
        assert_eq!(gateway.setting(Policy).await, Ok(Some(text.into())));
        let now = gateway.settings().await;
        assert_eq!(now.len(), 1);
        assert_ne!(now, before);
    }
    gateway
        .set_setting(Cors, Some("<x/>".into()))
        .await
        .unwrap();
    let kinds: Vec<_> = gateway
        .settings()
        .await
        .into_iter()
        .map(|(kind, _)| kind)
        .collect();
    assert_eq!(kinds, [Cors, Policy]);
    gateway.set_setting(Policy, None).await.unwrap();
    assert_eq!(gateway.setting(Policy).await, Ok(None));
    assert_eq!(gateway.setting(Cors).await, Ok(Some("<x/>".into())));

    let request = gateway.request();
    let bucket = gateway.bucket.id;
    let delete = DeleteBucket { request, bucket };
    gateway.server.delete_bucket(delete).await.unwrap();
    assert_eq!(
        gateway.setting(Cors).await,
        Err(MetadataError::NoSuchBucket)
    );
    assert_eq!(BUCKET_SETTINGS.scan(gateway.store(), &[]).count(), 0);
}

/// No row contains a document in plain text, a document that was moved to another setting does not open, and one that is
/// too long is refused.
#[tokio::test]
async fn settings_are_sealed_where_they_belong() {
    use BucketSetting::{Cors, Policy};
    let mut gateway = Gateway::new().await;
    for kind in [Cors, Policy] {
        let planted = Some(format!("planted for {kind:?}"));
        gateway.set_setting(kind, planted).await.unwrap();
    }
    let store = gateway.store();
    for row in store.rows() {
        let (_, value) = row.unwrap();
        assert!(!value.windows(11).any(|window| window == b"planted for"));
    }
    let rows: Vec<_> = BUCKET_SETTINGS
        .entries(store, &[])
        .map(Result::unwrap)
        .collect();
    let [(cors, _), (_, policy)] = &rows[..] else {
        panic!("{} rows", rows.len());
    };
    let mut txn = store.begin();
    BUCKET_SETTINGS.put(&mut txn, cors, policy);
    store.commit(txn.into_changes(), b"").unwrap();
    assert_eq!(gateway.setting(Cors).await, Err(MetadataError::RowDamaged));

    let long = Some("x".repeat(MAX_SETTING_BYTES + 1));
    let refused = gateway.set_setting(Policy, long).await;
    assert!(
        matches!(refused, Err(MetadataError::Malformed(_))),
        "{refused:?}"
    );
}
