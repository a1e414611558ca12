//! Keys that seal each item under an AES key of its own.

use crate::{damaged, providers};
use seal::row::{RowContext, RowKey, RowKind, kek_version, open_row, seal_row};
use seal::wrap::{IssueContext, has_item_key, unwrap_issued, wrap_issued, wrapping_version};
use seal::{Kek, SUITE, SUITE_ITEM_KEYS};
use types::secret::DataKey;
use types::{BlobId, BucketId, ObjectKey, SessionId, VersionId};

const ISSUE: IssueContext = IssueContext {
    bucket: BucketId::new(1),
    blob: BlobId::new(2),
    session: SessionId::new(3),
    expires_ms: 4,
};

fn direct() -> Kek {
    Kek::new(7, [1; 32])
}

/// One key opens both suites. Sealed data names the key's version in the same way in both, and opens only undamaged and
/// under its own suite.
/// Method: a wrap and a row of each suite, opened by either setting; each byte damaged; the suite exchanged.
#[test]
fn both_suites_open_with_one_key() {
    let apart = direct().with_item_keys();
    let dek = DataKey::new([2; 32]);
    let key = ObjectKey::try_from("a/b".to_owned()).unwrap();
    let row = RowContext {
        kind: RowKind::Tags,
        bucket: BucketId::new(1),
        key: &key,
        version: VersionId::new([3; 16]),
    };
    for provider in providers() {
        let provider = &*provider;
        for (sealer, suite) in [(direct(), SUITE), (apart.clone(), SUITE_ITEM_KEYS)] {
            let wrapped = wrap_issued(provider, &sealer, &dek, &ISSUE);
            assert_eq!((wrapped[0], has_item_key(&wrapped)), (suite, suite == 2));
            assert_eq!(wrapping_version(&wrapped), Ok(7));
            let row_key = RowKey::derive(&sealer);
            let sealed = seal_row(provider, &row_key, &row, b"value");
            assert_eq!((sealed[0], kek_version(&sealed)), (suite, Ok(7)));
            for opener in [direct(), apart.clone()] {
                let unwrapped = unwrap_issued(provider, &opener, &wrapped, &ISSUE);
                assert_eq!(unwrapped.unwrap(), dek);
                let opened = open_row(provider, &RowKey::derive(&opener), &row, &sealed);
                assert_eq!(opened.unwrap(), b"value");
            }
            for (what, bad) in damaged(&wrapped) {
                let unwrapped = unwrap_issued(provider, &apart, &bad, &ISSUE);
                assert!(unwrapped.is_err(), "{what}");
            }
            for (what, bad) in damaged(&sealed) {
                assert!(open_row(provider, &row_key, &row, &bad).is_err(), "{what}");
            }
            let mut other = sealed.to_vec();
            other[0] = 3 - suite;
            assert!(open_row(provider, &row_key, &row, &other).is_err());
        }
    }
}
