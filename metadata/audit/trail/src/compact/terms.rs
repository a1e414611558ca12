//! Terms: what the index finds records by. No I/O.
//!
//! What always holds: if `AuditFilter::wants` a record, the record has a term of each of the filter's conditions. Stored
//! indexes depend on the terms of a record, so a file says which [`TermSet`] it has.

use messages::trail::{AuditFilter, AuditRecord};
use serde::{Deserialize, Serialize};
use types::spelling::unicode_forms;

/// Which terms the index of a file has. Each set includes those before it, so earlier builds can verify it.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TermSet {
    /// A person is found only in the spelling of the record.
    #[default]
    Exact,
    FoldedPersons,
}

/// The beginning of a hash. Two terms may have the same one, which costs a needless read.
pub(super) type Term = u32;

/// The terms of a record's bucket and requester.
pub(super) fn shared_terms(record: &AuditRecord, set: TermSet) -> Vec<Term> {
    let origin = &record.origin;
    let roles = origin.user.match_indices('/');
    let users = roles.map(|(end, _)| &origin.user[..end]);
    let caller = origin.user.is_empty().then_some(record.caller.as_str());
    let users = users.chain([&*origin.user, &origin.key, &origin.via]);
    let person = AuditFilter::person(&origin.via).filter(|_| set == TermSet::FoldedPersons);
    let users = users.chain(caller).chain(person.as_deref()).map(user);
    users.chain([bucket(&record.bucket)]).collect()
}

/// Whether two records have the same [`shared_terms`].
pub(super) fn shares_terms(one: &AuditRecord, other: &AuditRecord) -> bool {
    one.origin == other.origin && one.bucket == other.bucket && one.caller == other.caller
}

/// The term of a record's object.
pub(super) fn object_term(record: &AuditRecord) -> Term {
    match record.covers_all {
        true => all_objects(&record.bucket),
        false => object(&record.bucket, &record.object),
    }
}

/// Lists of terms. A wanted record has one of each list.
pub(super) fn conditions(filter: &AuditFilter, set: TermSet) -> Vec<Vec<Term>> {
    let of_data = filter.buckets.first().map(|name| match &filter.object {
        Some(key) => {
            let forms = unicode_forms(key).into_iter().map(|key| object(name, &key));
            forms.chain([all_objects(name)]).collect()
        }
        None => vec![bucket(name)],
    });
    let of_user = filter.user.as_deref();
    let of_user = of_user.and_then(|name| match (AuditFilter::person(name), set) {
        (None, _) => Some(vec![user(name)]),
        (Some(person), TermSet::FoldedPersons) => Some(vec![user(name), user(&person)]),
        (Some(_), TermSet::Exact) => None,
    });
    of_data.into_iter().chain(of_user).collect()
}

fn user(name: &str) -> Term {
    term(b'u', "", name)
}

fn bucket(name: &str) -> Term {
    term(b'b', name, "")
}

fn object(bucket: &str, key: &str) -> Term {
    term(b'o', bucket, key)
}

fn all_objects(bucket: &str) -> Term {
    term(b'a', bucket, "")
}

fn term(kind: u8, bucket: &str, name: &str) -> Term {
    // A bucket and its data set versions have the same terms.
    let bucket = bucket.split_once("--v").map_or(bucket, |(base, _)| base);
    let text = [&[kind], bucket.as_bytes(), b"/", name.as_bytes()].concat();
    let [a, b, c, d, ..] = *blake3::hash(&text).as_bytes();
    Term::from_be_bytes([a, b, c, d])
}
