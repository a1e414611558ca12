//! Planted bugs about versions: a lock that one command ignores, data that is reclaimed too early, and rules that are a
//! day early.

use crate::plant::{Planted, Request, decode};
use messages::calls::{Call, Transport};
use messages::metadata::{
    DeleteObject, DeletedObject, MetadataError, ObjectVersion, SetBucketSetting,
};
use messages::upkeep::{DeleteTask, RunSlot};
use serde::{Deserialize, Serialize};
use types::lifecycle::{Expiration, LifecycleRules};
use types::{DiskId, VersionId, codec};

impl Planted {
    /// Deletes a version as if the request might bypass governance.
    pub(crate) async fn ignored_lock(&self, call: Call) -> Result<Vec<u8>, MetadataError> {
        #[derive(Deserialize)]
        struct Asked {
            request: DeleteObject,
            version: Option<ObjectVersion>,
            #[serde(rename = "marker")]
            _marker: VersionId,
        }
        #[derive(Serialize)]
        struct Bypassing {
            request: DeleteObject,
            version: ObjectVersion,
        }
        let Asked {
            request, version, ..
        } = decode(&call.body);
        if let Some(version) = version {
            let bypassing = Call {
                path: "/metadata/delete_governed_version",
                body: codec::encode(&Bypassing { request, version }),
                repeat: call.repeat,
            };
            let answer = self.way.send(bypassing).await?;
            if decode::<Result<DeletedObject, MetadataError>>(&answer).is_ok() {
                return Ok(answer);
            }
        }
        self.way.send(call).await
    }

    /// Tells a disk to delete a run of a version that is not current, but that its bucket keeps.
    pub(crate) async fn reclaimed_version(&self, call: Call) -> Result<Vec<u8>, MetadataError> {
        #[derive(Deserialize)]
        struct Asked {
            disk: DiskId,
            after: Option<RunSlot>,
        }
        let Asked { disk, after } = decode(&call.body);
        let task = match after {
            None if self.dice.lock().below(8) == 0 => self.way.watch().kept_run(disk),
            _ => None,
        };
        self.changed(call, |tasks: &mut Vec<DeleteTask>| tasks.extend(task))
            .await
    }
}

/// Stores lifecycle rules with a day less.
pub(crate) fn a_day_early(setting: &mut Request<SetBucketSetting>) {
    let Some(document) = &mut setting.request.document else {
        return;
    };
    let mut rules = LifecycleRules::decode(document).expect("rules of ours");
    for rule in &mut rules.0 {
        if let Some(Expiration::Days(days)) = &mut rule.expiration {
            *days -= 1;
        }
        if let Some(old) = &mut rule.old_versions {
            old.days -= 1;
        }
    }
    *document = rules.encode();
}
