//! Terms: what the index finds records by. No I/O.
//!
//! What always holds: if `AuditFilter::wants` a record, the record has a term of each of the filter's conditions. Stored
//! indexes depend on the terms of a record, so other terms need another kind of file.

use messages::trail::{AuditFilter, AuditRecord};

/// The beginning of a hash. Two terms may have the same one, which costs a needless read.
pub(super) type Term = u32;

/// The terms of a record's bucket and requester.
pub(super) fn shared_terms(record: &AuditRecord) -> Vec<Term> {
    let origin = &record.origin;
    let roles = origin.user.match_indices('/');
    let users = roles.map(|(end, _)| &origin.user[..end]);
    let caller = origin.user.is_empty().then_some(record.caller.as_str());
    let users = users.chain([&*origin.user, &origin.key, &origin.via]);
    let users = users.chain(caller).map(user);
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
pub(super) fn conditions(filter: &AuditFilter) -> Vec<Vec<Term>> {
    let of_data = filter.buckets.first().map(|name| match &filter.object {
        Some(key) => vec![object(name, key), all_objects(name)],
        None => vec![bucket(name)],
    });
    let of_user = filter.user.as_deref().map(|name| vec![user(name)]);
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
