//! Checks that every error and every state has a golden file.

use super::{golden, stored};
use messages::metadata::{MarkMatch, MetadataError};
use messages::shard_store::{DiskReport, PutError, ReadError};
use serde::de::value::Error;
use serde::de::{DeserializeOwned, Deserializer, Error as _, Visitor};
use serde::forward_to_deserialize_any;
use std::collections::BTreeSet;
use std::fmt::Debug;
use types::DiskId;

/// A deserializer without a value. It records which variants an enum asks for.
struct Variants<'a>(&'a mut &'static [&'static str]);

impl<'de> Deserializer<'de> for Variants<'_> {
    type Error = Error;

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, Error> {
        *self.0 = variants;
        Err(Error::custom("there is no value"))
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("it is no enum"))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

/// Fails unless there is a value of every variant.
fn assert_every_variant<T: DeserializeOwned + Debug>(values: &[T]) {
    let mut all: &[&str] = &[];
    T::deserialize(Variants(&mut all)).expect_err("there is no value");
    let names = values.iter().map(|value| format!("{value:?}"));
    let names: BTreeSet<String> = names
        .map(|text| text.chars().take_while(|c| c.is_alphanumeric()).collect())
        .collect();
    let forgotten: Vec<_> = all.iter().filter(|name| !names.contains(**name)).collect();
    assert!(!all.is_empty() && forgotten.is_empty(), "{forgotten:?}");
}

/// Errors about users, keys and servers are encoded as before, and can be decoded.
#[test]
fn errors_of_accounts_and_members() {
    let errors = [
        MetadataError::UserExists,
        MetadataError::NoSuchUser,
        MetadataError::UserInUse,
        MetadataError::KeyExists,
        MetadataError::NoSuchKey,
        MetadataError::TokenInvalid,
        MetadataError::NoSuchServer,
        MetadataError::MembersUnchanged("why".into()),
    ];
    golden("metadata-errors-of-accounts-and-members", &errors);
}

/// Every error and every disk state has a golden file.
/// Method: compare the variants in the files with those that the type's decoder knows.
#[test]
fn every_variant_has_a_golden_file() {
    golden("bucket-changed", &MetadataError::BucketChanged);
    let found = MarkMatch {
        destruction: 7,
        approved: 1,
        is_certain: true,
    };
    let erased = [MetadataError::RecordErased(found)];
    golden("metadata-errors-of-marks", &erased);
    let lists = [
        "metadata-errors",
        "metadata-errors-of-marks",
        "metadata-errors-of-uploads",
        "metadata-errors-of-accounts-and-members",
        "metadata-errors-of-versions",
        "metadata-errors-of-named-keys",
        "metadata-errors-of-locks",
        "dataset-errors",
        "quota-errors",
    ];
    let mut errors: Vec<MetadataError> = lists.into_iter().flat_map(stored::<Vec<_>>).collect();
    let alone = [
        "no-such-call",
        "time-unchanged",
        "disks-unchanged",
        "level-too-low",
        "not-approved",
        "policy-refused",
        "bucket-changed",
    ];
    errors.extend(alone.map(stored::<MetadataError>));
    let of_transfers = [
        MetadataError::TransferRefused("why".into()),
        MetadataError::Erased(7),
    ];
    golden("metadata-errors-of-transfers", &of_transfers);
    errors.extend(of_transfers);
    let refusals = super::directories::refusals();
    assert_every_variant(&refusals);
    let of_signing_in = refusals.map(MetadataError::SignInRefused);
    golden("metadata-errors-of-signing-in", &of_signing_in);
    errors.extend(of_signing_in);
    let no_rule = MetadataError::NoRuleFor("campus:ada".into());
    golden("no-rule-for", &no_rule);
    errors.push(no_rule);
    assert_every_variant(&errors);

    let reports = ["disk-reports", "disk-reports-unwell"].map(stored::<Vec<DiskReport>>);
    let states = reports.into_iter().flatten().map(|report| report.state);
    assert_every_variant(&states.collect::<Vec<_>>());

    assert_every_variant(&stored::<Vec<ReadError>>("read-errors"));
    let mut refused: Vec<PutError> = stored("put-errors");
    let disk = DiskId::new(1);
    refused.push(PutError::Unanswered { disk }); // It is never sent.
    assert_every_variant(&refused);
}
