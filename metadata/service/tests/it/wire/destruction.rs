//! What was deleted is destroyed: nobody opens its keys any more, whatever copies they have.

use super::directories::approve;
use super::downtime::operator;
use super::load::Registers;
use super::{CLUSTER, IDS, World, credentials, eventually, real_disks};
use crate::directories::{ANALYSTS, Provider, add_role, is_active};
use crate::fixture::{bucket_name, key};
use ca::Role;
use client::{Client, MetadataRouter, NewBucket};
use messages::accounts::NewAccessKey;
use messages::calls::RemoteServices;
use messages::destruction::{DestructionRequest, DestructionStage, DestructionTarget};
use messages::directories::DirectorySecrets;
use messages::metadata::{Bucket, CopySource};
use messages::roles::{FoundSession, NewSession, SessionOrigin};
use messages::{AccountService, Destructions, Directories};
use rpc::AddressResolver;
use seal::StorageKey;
use seal::frame::{FileId, FrameKey};
use seal::wrap::unwrap_kek;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use strongroom_metadata::ServerConfig;
use strongroom_metadata::tables::{KEKS, TOKEN_KEYS};
use types::{Label, NodeId, TenantId};

/// An object in a bucket that stays, a bucket, and an object in that bucket.
const DESTROYED: [&str; 3] = [
    "one-destroyed-object",
    "whole-destroyed-bucket",
    "its-destroyed-content",
];

async fn make_bucket(client: &Client, name: &str) -> Bucket {
    let new = NewBucket {
        tenant: TenantId::new(0),
        owner: "owner".into(),
        name: bucket_name(name),
        label: Label::default(),
        profile: None,
    };
    client.create_bucket(new).await.unwrap()
}

async fn put(client: &Client, bucket: &Bucket, name: &str, from: Option<CopySource>) -> CopySource {
    let mut upload = client.put(bucket, key(name), None).await.unwrap();
    if let Some(source) = from {
        upload = upload.copied_from(source);
    }
    let stored = upload.finish(Default::default(), Default::default(), Default::default());
    CopySource {
        bucket: bucket.id,
        key: key(name),
        version: stored.await.unwrap().version,
    }
}

/// What is destroyed, with a copy in the bucket `fork`. The last answer that the gateway gets names a data set version.
async fn make_targets(client: &Client) -> Vec<DestructionTarget> {
    let [object, bucket, content] = DESTROYED;
    let (stays, fork) = (
        make_bucket(client, "stays").await,
        make_bucket(client, "fork").await,
    );
    let goes = make_bucket(client, bucket).await;
    put(client, &stays, object, None).await;
    let source = put(client, &goes, content, None).await;
    put(client, &fork, "copy", Some(source)).await;
    let version = client.name_dataset(&goes, 1, None, None).await.unwrap();
    vec![
        DestructionTarget::Dataset {
            id: version.id,
            name: version.name,
        },
        DestructionTarget::Object {
            bucket: stays.id,
            name: stays.name,
            key: key(object),
        },
        DestructionTarget::Bucket {
            id: goes.id,
            name: goes.name,
        },
    ]
}

/// Whether a file under a folder has this text.
fn has_text(folder: &Path, text: &str) -> bool {
    std::fs::read_dir(folder).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        match path.is_dir() {
            true => has_text(&path, text),
            false => {
                String::from_utf8_lossy(&std::fs::read(&path).unwrap_or_default()).contains(text)
            }
        }
    })
}

/// The files in a folder that have these bytes in a frame, opened as `docs/reference/formats/raft.md` says.
fn sealed_in(folder: &Path, storage: &StorageKey, wanted: &[&[u8]]) -> Vec<String> {
    let has_them = |path: &Path| {
        let file = std::fs::read(path).unwrap_or_default();
        if !file.starts_with(b"SRoom") {
            return false;
        }
        let id = FileId(file[16..32].try_into().unwrap());
        let salt = file[32..64].try_into().unwrap();
        let key = FrameKey::derive(&*seal::provider::default(), storage, id, salt);
        let frames = (0..file.len()).step_by(4096).map(|at| &file[at..]);
        frames
            .filter(|frame| frame.starts_with(b"SRfr"))
            .any(|frame| {
                let length = u32::from_be_bytes(frame[4..8].try_into().unwrap()) as usize;
                let number = u64::from_be_bytes(frame[8..16].try_into().unwrap());
                // A frame may just be being written.
                let plain = frame
                    .get(24..24 + length)
                    .and_then(|sealed| key.open(number, sealed).ok());
                let plain = plain.unwrap_or_default();
                (wanted.iter())
                    .any(|bytes| plain.windows(bytes.len()).any(|window| window == *bytes))
            })
    };
    let entries = std::fs::read_dir(folder).unwrap().map(Result::unwrap);
    let found = entries.filter(|entry| has_them(&entry.path()));
    found
        .map(|entry| entry.file_name().into_string().unwrap())
        .collect()
}

/// Bucket keys that a thief has copied open with none of the ring keys that are left on any server, and did open before.
/// What was not deleted is read as before, sessions go on, and directories and moved trails still open. The receipt names
/// what was deleted and the bucket that has a copy, and no file of any server has a destroyed name. Log, snapshot and the
/// destruction's backup have neither a name nor an old key under their seals.
/// Method: three servers with real connections, whose buckets' keys are replaced within a minute.
#[test]
fn no_key_that_is_left_opens_an_old_one() {
    let service = ServerConfig {
        wraps_last: Duration::from_secs(1),
        reclaim_after: Duration::from_secs(1),
        ..super::audit::audited_service()
    };
    let world = World::start_all(service, &real_disks(), |_| {}, true);
    let gateway = world.client(NodeId::new(101));
    let registers = Registers::make(&world, &gateway, "registers");
    world.outside.block_on(registers.write(1, 7)).unwrap();
    let (first, second) = (operator(&world, Some(1)), operator(&world, Some(2)));
    world.until_level(&first);
    let accounts = {
        let _inside = world.outside.enter();
        let own = credentials(&world.authority, Role::Gateway, NodeId::new(102));
        let addresses: Arc<dyn AddressResolver> = Arc::new(world.book.clone());
        RemoteServices(MetadataRouter::start(&own, CLUSTER, &IDS, &addresses).unwrap())
    };
    eventually("there is a key for tokens", || {
        let leader = world.hosts[world.leader()].supervised.running().unwrap();
        TOKEN_KEYS
            .contains(&*leader.node().applied_rows(), &1)
            .unwrap()
    });
    let session = world.outside.block_on(async {
        let user = accounts
            .add_user("ada".to_owned(), TenantId::new(0))
            .await
            .unwrap()
            .name;
        let (label, given) = (Label::default(), None);
        let made = accounts
            .add_key(NewAccessKey { user, label, given })
            .await
            .unwrap();
        let new = NewSession {
            origin: SessionOrigin::Key(made.key.id),
            role: None,
            seconds: 3600,
        };
        accounts.issue_session(new).await.unwrap()
    });
    let campus = Provider::new("campus");
    let sign_in = async || {
        let signed_in = accounts.sign_in(campus.request("ada", &[ANALYSTS])).await;
        signed_in.unwrap().issued
    };
    let of_directory = world.outside.block_on(async {
        add_role(&accounts, "reader").await;
        let none = DirectorySecrets::default();
        approve([&first, &second], &campus.directory(), &none).await;
        sign_in().await
    });
    super::audit::keep_trail_keys(&world);
    let targets = world.outside.block_on(make_targets(&gateway));
    for host in &world.hosts {
        eventually("the rows show names", || {
            // The LSM tree has new rows only in memory.
            let replica = host.supervised.running().unwrap();
            replica.node().applied_rows().persist().unwrap();
            has_text(&host.folder, DESTROYED[1])
        });
    }
    for (target, holders) in targets.iter().zip([1, 0, 1]) {
        let page = world
            .outside
            .block_on(first.find_copies(target.clone(), None));
        assert_eq!(page.unwrap().buckets.len(), holders, "{target}");
    }
    let stolen: Vec<_> = {
        let leader = world.hosts[world.leader()].supervised.running().unwrap();
        let rows = leader.node().applied_rows();
        KEKS.entries(&*rows, &[]).collect::<Result<_, _>>().unwrap()
    };
    let opens = |rings: &[seal::RingKey]| {
        let open = |ring: &seal::RingKey| {
            stolen.iter().any(|((bucket, version), row)| {
                unwrap_kek(
                    &*seal::provider::default(),
                    ring,
                    &row.wrapped,
                    *bucket,
                    *version,
                )
                .is_ok()
            })
        };
        rings.iter().any(open)
    };
    assert!(opens(&world.rings));
    let keys = stolen.iter().map(|(_, row)| &row.wrapped[..]);
    let secrets: Vec<&[u8]> = keys.chain(DESTROYED.map(str::as_bytes)).collect();
    for host in &world.hosts {
        let replica = host.supervised.running().unwrap();
        host.block_on(replica.node().snapshot_now()).unwrap();
        let files = sealed_in(&host.folder.join("log"), &host.storage, &secrets);
        let has = |prefix| files.iter().any(|file| file.starts_with(prefix));
        assert!(has("log-") && has("rows-"), "{files:?}");
    }

    let ask = |by: &client::RemoteMetadata| {
        let asked = by.destroy("the project has ended".to_owned(), 0, targets.clone());
        world.outside.block_on(asked).unwrap()
    };
    assert!(matches!(ask(&first), DestructionRequest::Waiting { .. }));
    assert_eq!(ask(&second), DestructionRequest::Approved);
    let begun = Instant::now();
    let done = loop {
        let all = world.outside.block_on(first.destructions()).unwrap();
        let [one] = &all[..] else {
            panic!("{all:?}");
        };
        if one.stage == DestructionStage::Done {
            break one.clone();
        }
        assert!(begun.elapsed() < Duration::from_secs(150), "{one:?}");
        std::thread::sleep(Duration::from_millis(200));
    };
    assert_eq!((done.below, done.erased.len()), (2, 3));
    for host in &world.hosts {
        let left = host.registrar_config.secrets.rings();
        assert!(!left.is_empty() && !opens(&left));
        for name in DESTROYED {
            assert!(!has_text(&host.folder, name), "{name}");
        }
        let files = sealed_in(&host.folder.join("log"), &host.storage, &secrets);
        assert!(files.is_empty(), "{files:?}");
    }
    let name = format!("destruction-{}", done.number);
    let mut backups = world
        .hosts
        .iter()
        .map(|host| host.registrar_config.backups.path.join(&name));
    let backup = backups.find(|backup| backup.exists()).unwrap();
    let ring = &world.hosts[0].registrar_config.secrets.rings()[0];
    let key = StorageKey::for_backups(ring, CLUSTER);
    assert!(!sealed_in(&backup, &key, &[b"registers"]).is_empty());
    assert_eq!(sealed_in(&backup, &key, &secrets), Vec::<String>::new());
    assert_eq!(done.targets, targets);
    super::audit::assert_trail_keys_open(&world);
    let found = accounts.session(session.session.credential.key.id, session.token);
    let found = world.outside.block_on(found);
    assert!(matches!(found, Ok(FoundSession::Active(_))), "{found:?}");
    world.outside.block_on(async {
        // This call opens the stored directory, whatever the server remembers of it.
        let approved = first.approved_directories().await.unwrap().remove(0);
        assert_eq!(approved.directory, campus.directory());
        for session in [of_directory, sign_in().await] {
            assert!(is_active(&accounts, &session).await);
        }
    });
    let read = world.outside.block_on(registers.read(1)).unwrap();
    assert_eq!(read, Some(7));
    let receipt = world
        .outside
        .block_on(first.destruction_receipt(done.number));
    let receipt = receipt.unwrap();
    let copies = r#""copies":[{"name":"fork","#;
    for text in [
        "the project has ended",
        DESTROYED[0],
        DESTROYED[1],
        copies,
        "before the cluster kept records of copies",
    ] {
        assert!(receipt.contains(text), "{receipt}");
    }
    world.outside.block_on(gateway.shutdown());
}
