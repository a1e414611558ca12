//! The secret of an access key opens only for that key.

use crate::{damaged, providers};
use seal::RingKey;
use seal::access_key::{
    AccessKeyContext, AccessKeySecretError, AccountKey, open_secret, ring_key_version, seal_secret,
};
use types::Label;

/// A secret does not open if it was damaged or moved to another user, key or label, or with another ring key.
#[test]
fn a_secret_opens_for_its_key_alone() {
    let label_digest = Label::default().digest();
    let raised = Label {
        level: 1,
        ..Label::default()
    };
    let good = AccessKeyContext {
        user: "user",
        key: "key",
        label_digest,
    };
    let bad = [
        AccessKeyContext {
            user: "other",
            ..good
        },
        AccessKeyContext {
            key: "other",
            ..good
        },
        // The same bytes, but split elsewhere.
        AccessKeyContext {
            user: "userk",
            key: "ey",
            ..good
        },
        AccessKeyContext {
            label_digest: raised.digest(),
            ..good
        },
    ];
    let ring = RingKey::new(3, [4; 32]);
    for provider in providers() {
        let provider = &*provider;
        let key = AccountKey::derive(&ring);
        let sealed = seal_secret(provider, &key, &good, b"secret");
        assert_eq!(ring_key_version(&sealed), Ok(3));
        let opened = open_secret(provider, &key, &good, &sealed).unwrap();
        assert_eq!(opened.as_slice(), b"secret");
        for context in &bad {
            let refused = open_secret(provider, &key, context, &sealed);
            assert!(
                matches!(refused, Err(AccessKeySecretError::Refused(_))),
                "{context:?}"
            );
        }
        for (what, bad) in damaged(&sealed) {
            assert!(open_secret(provider, &key, &good, &bad).is_err(), "{what}");
        }
        let newer = AccountKey::derive(&RingKey::new(4, [4; 32]));
        let version = AccessKeySecretError::Version {
            sealed: 3,
            given: 4,
        };
        assert_eq!(
            open_secret(provider, &newer, &good, &sealed).unwrap_err(),
            version
        );
        // The key is derived: the ring key itself opens nothing.
        assert!(provider.open(ring.expose(), &[], &sealed[5..]).is_err());
    }
}
