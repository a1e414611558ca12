//! What is sealed for a recovery key, and the settings in a backup.

use crate::damaged;
use messages::recovery::RecoveryPublicKey;
use seal::RingKey;
use seal::recovery::{RecoveryError, RecoveryKey, seal_for};
use seal::wrap::{unwrap_settings, wrap_settings};
use types::ClusterId;

const CLUSTER: ClusterId = ClusterId::new([3; 16]);
const OTHER: ClusterId = ClusterId::new([4; 16]);

/// Only the private half opens it, as it is read back, for its own cluster, and undamaged.
#[test]
fn only_the_private_half_opens() {
    let made = RecoveryKey::random();
    let sealed = seal_for(made.public(), CLUSTER, b"ring keys").unwrap();
    let key = RecoveryKey::from_bytes(made.expose()).unwrap();
    assert_eq!(
        (key.public(), key.expose().len()),
        (made.public(), RecoveryKey::BYTES)
    );
    assert_eq!(*key.open(CLUSTER, &sealed).unwrap(), b"ring keys");
    assert_eq!(key.open(OTHER, &sealed), Err(RecoveryError::Refused));
    assert_eq!(
        RecoveryKey::random().open(CLUSTER, &sealed),
        Err(RecoveryError::Refused)
    );
    for (how, bytes) in damaged(&sealed) {
        assert!(key.open(CLUSTER, &bytes).is_err(), "{how}");
    }
    assert_eq!(format!("{key:?}"), format!("RecoveryKey({}, ..)", key.id()));
}

/// Nothing is sealed for bytes that are no point of the curve, and no key is made of a number outside its order.
#[test]
fn what_is_no_key_is_refused() {
    for public in [vec![], vec![4; 97], vec![2; 49]] {
        let sealed = seal_for(&RecoveryPublicKey(public), CLUSTER, b"");
        assert_eq!(sealed, Err(RecoveryError::NoKey));
    }
    for private in [&[0; 48][..], &[0xff; 48], &[1; 32]] {
        assert!(RecoveryKey::from_bytes(private).is_err());
    }
}

/// Settings open under their ring key and for their cluster, also those that an earlier build has wrapped.
#[test]
fn settings_open_in_their_place() {
    let (provider, ring) = (seal::provider::default(), RingKey::new(2, [9; 32]));
    let wrap = || wrap_settings(&*provider, &ring, CLUSTER, b"audit = true").to_vec();
    let stored = ::golden::written_once(env!("CARGO_MANIFEST_DIR"), "backup-settings", wrap);
    for wrapped in [stored, wrap()] {
        let open = |ring, cluster| unwrap_settings(&*provider, ring, &wrapped, cluster);
        assert_eq!(*open(&ring, CLUSTER).unwrap(), b"audit = true");
        assert!(open(&ring, OTHER).is_err());
        assert!(open(&RingKey::random(2), CLUSTER).is_err());
    }
}
