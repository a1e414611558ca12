//! Compares what is stored and sent about the encryption of objects with golden files.

use super::*;
use messages::named_keys::*;
use types::encryption::{CustomerKeyDigest, NamedKeyUse, ObjectEncryption};
use types::secret::OutsideKey;

fn named(key: &str, context: Option<&str>, bucket_key: bool) -> ObjectEncryption {
    ObjectEncryption::Named(NamedKeyUse {
        key: key.to_owned(),
        context: context.map(str::to_owned),
        bucket_key,
    })
}

pub(super) fn new_key() -> NewNamedKey {
    NewNamedKey {
        name: "payroll".into(),
        tenant: TenantId::new(5),
        label: label(),
    }
}

#[test]
fn attributes_of_encrypted_objects() {
    let customer = ObjectEncryption::Customer(CustomerKeyDigest {
        salt: [3; 16],
        digest: [4; 32],
    });
    let all = [
        customer,
        named("aws/s3", None, false),
        named("alias/payroll", Some("eyJhIjoiYiJ9"), true),
    ];
    let with = |encryption| Attributes {
        encryption: Some(encryption),
        ..attributes()
    };
    golden("attributes-encrypted", &all.map(with));
}

#[test]
fn named_keys() {
    let answers = [
        NamedKey::Active(OutsideKey::new([7; 32])),
        NamedKey::Disabled,
        NamedKey::PendingRemoval,
        NamedKey::Missing,
    ];
    golden("named-key-answers", &answers);
    let due = WallTime(1_700_000_000_000);
    let states = [
        NamedKeyState::Active,
        NamedKeyState::Disabled,
        NamedKeyState::PendingRemoval { due_ms: 7, due },
    ];
    let info = |state| NamedKeyInfo {
        name: "payroll".into(),
        tenant: TenantId::new(5),
        label: label(),
        state,
        created: due,
    };
    golden("named-keys", &states.map(info));
    golden(
        "named-key-uses",
        &NamedKeyUses {
            objects: vec![(name(), key())],
            next: Some((BucketId::new(1), key())),
        },
    );
    let errors = [MetadataError::NamedKeyExists, MetadataError::NoSuchNamedKey];
    golden("metadata-errors-of-named-keys", &errors);
}
