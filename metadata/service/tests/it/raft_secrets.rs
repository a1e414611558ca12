//! A server's key files: created once, durable and private, and never replaced.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use strongroom_metadata::server_secrets::{
    KeyFiles, LogHistory, SecretsError, SecretsFile, SecretsOwner, ServerSecrets,
};
use tempfile::TempDir;
use types::{ClusterId, NodeId};

const CLUSTER: ClusterId = ClusterId::new([7; 16]);
const NODE: NodeId = NodeId::new(3);

/// The storage key and the ring key in the golden key file.
const STORAGE: &[u8; 32] = &[
    223, 90, 60, 106, 201, 90, 180, 213, 172, 22, 145, 109, 40, 236, 96, 12, 180, 95, 213, 202,
    138, 31, 40, 173, 87, 57, 188, 54, 181, 85, 121, 178,
];
const RING: &[u8; 32] = &[
    234, 107, 14, 214, 49, 212, 192, 31, 29, 114, 162, 89, 234, 37, 71, 228, 196, 73, 193, 62, 22,
    137, 77, 122, 73, 50, 170, 125, 33, 65, 203, 14,
];

fn files(folder: &Path) -> KeyFiles {
    KeyFiles::new(folder.join("root.key"), folder.join("slot"))
}

fn open(folder: &Path, before: LogHistory) -> Result<ServerSecrets, SecretsError> {
    let provider = seal::provider::default();
    ServerSecrets::open_or_create(&files(folder), provider.as_ref(), CLUSTER, NODE, before)
}

/// A key file that an earlier build has written under a fixed root key opens, and contains the expected keys. A new one
/// is random, and its keys have to be copied to `STORAGE` and `RING`.
#[test]
fn an_old_secrets_file_is_read() {
    let folder = TempDir::new().unwrap();
    let KeyFiles { root, secrets, .. } = files(folder.path());
    fs::write(&root, [0x22; 32]).unwrap();
    fs::set_permissions(&root, fs::Permissions::from_mode(0o600)).unwrap();
    let golden = golden::written_once(env!("CARGO_MANIFEST_DIR"), "raft-slot.bin", || {
        open(folder.path(), LogHistory::Empty).unwrap();
        fs::read(&secrets).unwrap()
    });
    fs::write(&secrets, golden).unwrap();
    fs::set_permissions(&secrets, fs::Permissions::from_mode(0o600)).unwrap();
    let found = open(folder.path(), LogHistory::Exists).unwrap();
    assert_eq!(found.storage.expose(), STORAGE);
    assert_eq!(found.ring().expose(), RING);
    assert_eq!(found.ring().version(), 1);
}

/// The first start creates both files for their owner alone. The next start finds the same keys.
#[test]
fn keys_are_made_once() {
    let folder = TempDir::new().unwrap();
    let made = open(folder.path(), LogHistory::Empty).unwrap();
    let found = open(folder.path(), LogHistory::Exists).unwrap();
    assert_eq!(made.storage, found.storage);
    assert_eq!(made.rings, found.rings);
    let KeyFiles { root, secrets, .. } = files(folder.path());
    for file in [&root, &secrets] {
        let mode = fs::metadata(file).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{}", file.display());
    }
    assert_eq!(fs::read(&root).unwrap().len(), 32);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    let stored = fs::read(&secrets).unwrap();
    for secret in [made.storage.expose(), made.ring().expose()] {
        assert!(!stored.windows(32).any(|window| window == secret));
    }
}

/// A server of several gets the others' ring keys, and a storage key of its own. It keeps them afterwards. If there is
/// a log, no key file is created.
#[test]
fn servers_share_ring_keys_and_nothing_else() {
    let (first, second) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let given = open(first.path(), LogHistory::Empty).unwrap();
    let keys = KeyFiles::new(first.path().join("root.key"), second.path().join("slot"));
    let provider = seal::provider::default();
    let join = |before, rings: &[seal::RingKey]| {
        let node = NodeId::new(4);
        ServerSecrets::open_or_join(&keys, provider.as_ref(), CLUSTER, node, before, rings)
    };
    let refused = join(LogHistory::Exists, &given.rings).unwrap_err();
    assert!(
        matches!(refused, SecretsError::SecretsMissing { .. }),
        "{refused}"
    );
    let joined = join(LogHistory::Empty, &given.rings).unwrap();
    assert_eq!(joined.rings, given.rings);
    assert_ne!(joined.storage, given.storage);
    let again = join(LogHistory::Exists, &[seal::RingKey::random(7)]).unwrap();
    assert_eq!((again.rings, again.storage), (joined.rings, joined.storage));
}

/// A log without its key file, and a key file without its root key, are refused, since new keys would lose both.
#[test]
fn keys_are_never_made_over() {
    let folder = TempDir::new().unwrap();
    let missing = open(folder.path(), LogHistory::Exists).unwrap_err();
    assert!(
        matches!(missing, SecretsError::SecretsMissing { .. }),
        "{missing}"
    );
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);

    open(folder.path(), LogHistory::Empty).unwrap();
    fs::remove_file(folder.path().join("root.key")).unwrap();
    let missing = open(folder.path(), LogHistory::Empty).unwrap_err();
    assert!(
        matches!(missing, SecretsError::RootMissing { .. }),
        "{missing}"
    );
}

/// A start that was interrupted between the two files continues there.
#[test]
fn a_first_start_may_end_anywhere() {
    let folder = TempDir::new().unwrap();
    open(folder.path(), LogHistory::Empty).unwrap();
    let root = fs::read(folder.path().join("root.key")).unwrap();
    fs::remove_file(folder.path().join("slot")).unwrap();
    fs::write(folder.path().join("slot.new"), b"unfinished").unwrap();
    open(folder.path(), LogHistory::Empty).unwrap();
    assert_eq!(fs::read(folder.path().join("root.key")).unwrap(), root);
}

/// Another server's key file, another root key, any flipped bit, and files that others can read are refused.
#[test]
fn only_the_right_secrets_file_opens() {
    let folder = TempDir::new().unwrap();
    open(folder.path(), LogHistory::Empty).unwrap();
    let KeyFiles { root, secrets, .. } = files(folder.path());
    let provider = seal::provider::default();
    for (cluster, node) in [(ClusterId::new([8; 16]), NODE), (CLUSTER, NodeId::new(4))] {
        let files = files(folder.path());
        let error = ServerSecrets::open_or_create(
            &files,
            provider.as_ref(),
            cluster,
            node,
            LogHistory::Exists,
        )
        .unwrap_err();
        assert!(matches!(error, SecretsError::Foreign { .. }), "{error}");
    }

    let good = fs::read(&secrets).unwrap();
    for at in 0..good.len() {
        let mut bad = good.clone();
        bad[at] ^= 1;
        fs::write(&secrets, &bad).unwrap();
        assert!(
            open(folder.path(), LogHistory::Exists).is_err(),
            "byte {at}"
        );
    }
    fs::write(&secrets, &good).unwrap();

    let key = fs::read(&root).unwrap();
    fs::write(&root, [0; 32]).unwrap();
    let error = open(folder.path(), LogHistory::Exists).unwrap_err();
    assert!(matches!(error, SecretsError::Refused(_)), "{error}");
    fs::write(&root, &key[1..]).unwrap();
    let error = open(folder.path(), LogHistory::Exists).unwrap_err();
    assert!(matches!(error, SecretsError::NotARootKey { .. }), "{error}");
    fs::write(&root, &key).unwrap();

    fs::set_permissions(&root, fs::Permissions::from_mode(0o644)).unwrap();
    let error = open(folder.path(), LogHistory::Exists).unwrap_err();
    assert!(
        matches!(error, SecretsError::Exposed { mode: 0o644, .. }),
        "{error}"
    );
}

/// Another ring key is stored durably beside the others, which do not change. Two different keys with the same version
/// are refused.
#[test]
fn a_secrets_file_gets_further_ring_keys() {
    let folder = TempDir::new().unwrap();
    let made = open(folder.path(), LogHistory::Empty).unwrap();
    let owner = SecretsOwner {
        cluster: CLUSTER,
        node: NODE,
    };
    let provider = seal::provider::default();
    let kept = SecretsFile::new(&made, files(folder.path()), provider, owner);
    let next = seal::RingKey::random(2);
    kept.add(&next).unwrap();
    kept.add(&next).unwrap();
    let other = kept.add(&seal::RingKey::random(2));
    assert!(
        matches!(other, Err(SecretsError::OtherRing(2))),
        "{other:?}"
    );
    let found = open(folder.path(), LogHistory::Exists).unwrap();
    assert_eq!(found.rings, [made.ring().clone(), next]);
    assert_eq!(found.rings, kept.rings());
    assert_eq!(found.storage, made.storage);
    assert_eq!(found.authority, made.authority);
}
