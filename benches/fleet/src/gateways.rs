//! Plays the gateways: they keep a session and the group table, and commit objects.

use crate::size::profile;
use crate::wire::Wire;
use anyhow::Result;
use messages::MetadataService;
use messages::calls::RemoteServices;
use messages::metadata::{CommitObject, CreateBucket, WrittenLocation, WrittenRun};
use types::block::SEGMENT_BYTES;
use types::id::{BucketId, RequestId, SessionId, TenantId, VersionId};
use types::placement::Group;
use types::{ByteCount, NodeId, Slot};

/// Seconds between a gateway's requests for the table, and between its renewals, as in `client/src/background.rs`.
const TABLE_INTERVAL: usize = 5;
const RENEWAL_INTERVAL: usize = 20;
/// The most blobs that the service issues at once.
const BLOBS_PER_CALL: usize = 64;

type Service = RemoteServices<Wire>;

pub(crate) struct Gateways {
    all: Vec<Gateway>,
    bucket: BucketId,
    pub(crate) objects: u64,
}

struct Gateway {
    node: NodeId,
    session: SessionId,
    requests: u64,
    table_version: u64,
}

impl Gateway {
    /// Skipped time may have ended the session.
    async fn renew(&mut self, service: &Service) -> Result<()> {
        if service.renew_session(self.session).await.is_err() {
            (self.session, self.requests) = (service.open_session(self.node).await?.id, 0);
        }
        Ok(())
    }

    fn request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId {
            session: self.session,
            sequence: self.requests,
            answered_below: self.requests,
        }
    }
}

impl Gateways {
    pub(crate) async fn start(service: &Service, count: usize) -> Result<Self> {
        let mut all = Vec::new();
        for _ in 0..count {
            let node = service.0.service.fleet.admit_node().await?;
            all.push(Gateway {
                node,
                session: service.open_session(node).await?.id,
                requests: 0,
                table_version: 0,
            });
        }
        let bucket = service.create_bucket(CreateBucket {
            request: all[0].request(),
            tenant: TenantId::new(1),
            owner: "steward".to_owned(),
            name: "corpus".to_owned().try_into()?,
            label: Default::default(),
            profile: None,
        });
        Ok(Self {
            bucket: bucket.await?.id,
            all,
            objects: 0,
        })
    }

    /// Makes the calls of one second. `version` is that of the newest table.
    pub(crate) async fn poll(
        &mut self,
        service: &Service,
        second: u64,
        version: u64,
    ) -> Result<()> {
        let first = |interval: usize| second as usize % interval;
        // Those that ask in the same second have the same version.
        let asking = self.all.iter_mut().skip(first(TABLE_INTERVAL));
        let asking: Vec<&mut Gateway> = asking.step_by(TABLE_INTERVAL).collect();
        if let Some(one) = asking.first() {
            service.0.next_call_is_for(asking.len());
            service.table_update(one.table_version).await?;
        }
        for gateway in asking {
            gateway.table_version = version;
        }
        let renewing = self.all.iter_mut().skip(first(RENEWAL_INTERVAL));
        for gateway in renewing.step_by(RENEWAL_INTERVAL) {
            gateway.renew(service).await?;
        }
        Ok(())
    }

    /// Commits an object of one chunk in each of these groups. Its shards in the `missing` slots have not arrived.
    pub(crate) async fn commit(
        &mut self,
        service: &Service,
        groups: &[&Group],
        missing: &[Slot],
    ) -> Result<()> {
        let length = ByteCount::new((profile().segments_per_chunk() * SEGMENT_BYTES) as u64);
        for (groups, at) in groups
            .chunks(BLOBS_PER_CALL)
            .zip((0..self.all.len()).cycle())
        {
            let gateway = &mut self.all[at];
            gateway.renew(service).await?;
            let lease = service.open_lease(gateway.session).await?;
            let blobs = service.issue_blobs(gateway.session, self.bucket, groups.len() as u32);
            for ((group, issued), chunk) in groups.iter().zip(blobs.await?).zip(0..) {
                self.objects += 1;
                let runs = vec![WrittenRun {
                    lease: lease.id,
                    group: group.id,
                    epoch: group.epoch,
                    first_chunk: lease.first.plus(chunk),
                    chunks: 1,
                    first_index: 0,
                    missing: missing.to_vec(),
                }];
                let profile = group.profile;
                let committed = service.commit_object(CommitObject {
                    request: gateway.request(),
                    bucket: self.bucket,
                    key: self.objects.to_string().try_into()?,
                    version: VersionId::new(u128::from(self.objects).to_be_bytes()),
                    attributes: Default::default(),
                    blob: issued.blob,
                    wrap: issued.wrap,
                    wrap_expires_ms: issued.expires_ms,
                    length,
                    place: WrittenLocation::Runs { profile, runs },
                    tags: Default::default(),
                    condition: Default::default(),
                    lock: Default::default(),
                    copied_from: None,
                    fence: None,
                });
                committed.await?;
            }
            service.close_lease(gateway.session, lease.id).await?;
        }
        Ok(())
    }
}
