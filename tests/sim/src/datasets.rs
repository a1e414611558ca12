//! What gateways do with versions of data sets: they make, read and remove them.

use crate::history::DatasetVersion;
use crate::judge::Did;
use crate::load::{KEYS, Worker};
use client::BucketError;
use strongroom_tests::Dice;

impl Worker {
    /// Makes one of these operations.
    pub(crate) async fn use_datasets(&self, key: u64, dice: &mut Dice) {
        let version = self.history.any_dataset(dice);
        match (dice.below(8), version) {
            (0 | 1, _) | (_, None) => self.name_dataset().await,
            (2, Some(version)) => self.drop_dataset(&version).await,
            (_, Some(version)) => self.read_dataset(key, &version).await,
        }
    }

    /// Makes a version, which names what every key shows.
    async fn name_dataset(&self) {
        let number = self.number();
        let begun = (0..KEYS).map(|key| self.history.begin(key, Did::Named(number)));
        let begun: Vec<_> = begun.collect();
        let version = u32::try_from(number).expect("a run has few versions");
        let did = match self
            .client
            .name_dataset(&self.bucket, version, None, None)
            .await
        {
            Ok(dataset) => {
                let found = self.client.buckets_named(&dataset.name).await;
                let found = found.ok().and_then(|mut found| found.pop());
                if let Some(bucket) = found {
                    self.history
                        .learn_dataset(DatasetVersion { number, bucket });
                }
                self.faults.note("data set version");
                Some(Did::Named(number))
            }
            Err(BucketError::SlowDown(_)) => return,
            Err(other) => {
                self.history.wrong(format!("a data set version: {other:?}"));
                None
            }
        };
        for begun in begun {
            self.history.end(begun, did.clone());
        }
    }

    async fn drop_dataset(&self, version: &DatasetVersion) {
        match self.client.drop_dataset(&version.bucket).await {
            Ok(()) | Err(BucketError::NoSuchBucket | BucketError::SlowDown(_)) => {}
            Err(other) => {
                let wrong = format!("removing a data set version: {other:?}");
                self.history.wrong(wrong);
            }
        }
    }

    /// Reads a key in a version. It shows what the key showed when the version was made, or nobody finds the version any
    /// more.
    async fn read_dataset(&self, key: u64, version: &DatasetVersion) {
        let number = version.number;
        let begun = self.history.begin(key, Did::SawNamed(number, None));
        let reader = Self {
            bucket: version.bucket.clone(),
            ..self.clone()
        };
        let found = reader.read_version(key, None).await;
        // While it is removed, objects disappear from it one by one.
        let there = self.client.buckets_named(&version.bucket.name).await;
        let there = there.is_ok_and(|found| !found.is_empty());
        let did = match found {
            Ok(found) if there || found.is_some() => {
                let found = found.map(|content| content.number);
                Some(Did::SawNamed(number, found))
            }
            _ => None,
        };
        self.history.end(begun, did);
    }
}
