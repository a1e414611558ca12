//! Shares: the resources with which a bucket's policy allows something in one data set version, such as `corpus--v1/*`.
//!
//! A name can be used again, so a share is meant for the version that had the name when the policy was stored. Patterns
//! such as `corpus--v*`, and whatever denies, go by names alone.

use crate::resource::{VERSION, bucket_in};
use serde_json::Value;
use std::collections::BTreeSet;

/// The numbers of the versions that the policy of this bucket shares.
pub fn shared_versions(text: &str, bucket: &str) -> BTreeSet<u32> {
    let mut shared = BTreeSet::new();
    retain(&mut parse(text), bucket, &mut |number| {
        shared.insert(number);
        true
    });
    shared
}

/// The policy of this bucket without its shares of these versions. `None`: no statement is left.
pub fn without_shares(text: &str, bucket: &str, versions: &BTreeSet<u32>) -> Option<String> {
    if versions.is_empty() {
        return Some(text.to_owned());
    }
    let mut document = parse(text);
    let keeps = &mut |number| !versions.contains(&number);
    retain(&mut document, bucket, keeps).then(|| document.to_string())
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default()
}

/// Removes the shares that are not to be kept. Returns whether a statement is left.
fn retain(document: &mut Value, bucket: &str, keeps: &mut impl FnMut(u32) -> bool) -> bool {
    retain_each(document.get_mut("Statement"), |statement| {
        statement["Effect"] != "Allow"
            || retain_each(statement.get_mut("Resource"), |resource| {
                let shared = resource.as_str().and_then(|it| version_in(it, bucket));
                shared.is_none_or(&mut *keeps)
            })
    })
}

/// For an element that is a list or a single value. Returns false if it has lost all its values.
fn retain_each(element: Option<&mut Value>, mut keeps: impl FnMut(&mut Value) -> bool) -> bool {
    match element {
        None => true,
        Some(Value::Array(all)) => {
            all.retain_mut(keeps);
            !all.is_empty()
        }
        Some(one) => keeps(one),
    }
}

fn version_in(resource: &str, bucket: &str) -> Option<u32> {
    let number = bucket_in(resource).strip_prefix(bucket)?;
    number.strip_prefix(VERSION)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn statement(effect: &str, names: &[&str]) -> Value {
        let resources = Vec::from_iter(names.iter().map(|it| format!("arn:aws:s3:::{it}")));
        json!({ "Effect": effect, "Resource": resources })
    }

    #[test]
    fn only_shares_of_the_named_versions_go() {
        let others = [
            statement("Deny", &["corpus--v1/*", "corpus--v3/*"]),
            statement("Allow", &["corpus/a--v1", "corpus--v*"]),
        ];
        let policy = |first: &[Value]| json!({ "Statement": ([first, &others].concat()) });
        let text = policy(&[
            statement("Allow", &["corpus--v1", "corpus--v1/*"]),
            statement("Allow", &["corpus--v1/a", "corpus--v12/a"]),
        ])
        .to_string();
        assert_eq!(shared_versions(&text, "corpus"), [1, 12].into());
        assert_eq!(
            without_shares(&text, "corpus", &[1].into()),
            Some(policy(&[statement("Allow", &["corpus--v12/a"])]).to_string())
        );
    }

    #[test]
    fn a_policy_ends_with_its_only_share() {
        let text = json!({ "Statement": statement("Allow", &["corpus--v1"]) }).to_string();
        assert_eq!(without_shares(&text, "corpus", &[1].into()), None);
        assert!(shared_versions(&text, "corpus--v1").is_empty());
    }
}
