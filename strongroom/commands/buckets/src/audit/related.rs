//! "Who has read this?" also asks for the readers of its copies.

use crate::whereabouts::{BRIEFLY, Whereabouts, whole};
use anyhow::Result;
use cli::client::buckets::buckets_among;
use client::RemoteMetadata;
use messages::destruction::DestructionTarget;
use messages::trail::AuditFilter;
use std::collections::BTreeSet;
use types::ObjectKey;
use types::spelling::{composed, unicode_forms};

/// Each further object costs a search of the trails.
const MAX_OBJECTS: usize = 20;

/// The other objects with the same bytes.
#[derive(Default)]
pub(super) struct Related {
    pub(super) filters: Vec<AuditFilter>,
    /// Their keys may have had other contents, too.
    pub(super) versions: BTreeSet<String>,
}

fn identity(filter: &AuditFilter) -> (Vec<String>, Option<String>) {
    (
        filter.buckets.clone(),
        filter.object.as_deref().map(composed),
    )
}

/// Whatever else has the bytes is named as not covered: another bucket
/// may hold much that is unrelated, and another site has its own audit.
pub(super) async fn find(servers: &RemoteMetadata, own: &AuditFilter) -> Result<Related> {
    let named = own.buckets[0].as_str();
    let source = types::name::split_version(named).map_or(named, |it| it.0);
    let (mut objects, mut others) = (BTreeSet::new(), BTreeSet::new());
    let mut related = Related::default();
    let keys = match own.object.as_deref() {
        None => vec![None],
        Some(key) => {
            let forms = unicode_forms(key).into_iter();
            Vec::from_iter(forms.filter_map(|it| ObjectKey::try_from(it).ok().map(Some)))
        }
    };
    let buckets = buckets_among(servers, &[named, source].into()).await?;
    let asked = buckets.iter();
    for (bucket, key) in asked.flat_map(|bucket| keys.iter().map(move |key| (bucket, key))) {
        let target = match key.clone() {
            None => whole(bucket),
            Some(key) => DestructionTarget::Record {
                bucket: bucket.id,
                name: bucket.name.clone(),
                key,
                member: None,
                versions: Vec::new(),
            },
        };
        // Whoever names a data set version wants only its readers.
        let room = if own.buckets == [bucket.name.as_str()] {
            MAX_OBJECTS
        } else {
            0
        };
        let found = Whereabouts::of(servers, &buckets, &target, BRIEFLY).await?;
        for other in found.all() {
            match other {
                DestructionTarget::Record { name, key, .. } if objects.len() < room => {
                    related
                        .versions
                        .extend(other.versions().iter().map(ToString::to_string));
                    objects.insert((name.to_string(), key.as_str().to_owned()));
                }
                DestructionTarget::Record { name, .. } | DestructionTarget::Bucket { name, .. } => {
                    others.insert(format!("in {name}; ask again with --dataset {name}"));
                }
                _ => {}
            }
        }
        let sites = found.sites(servers, &target).await?;
        others.extend(
            sites
                .iter()
                .map(|it| format!("at the site {it}, if it has any")),
        );
    }
    others.insert("that are deleted, or whose source bucket is".to_owned());
    for other in others {
        eprintln!("not covered: the readers of copies {other}");
    }
    let filters = objects.into_iter().map(|(bucket, key)| AuditFilter {
        buckets: vec![bucket],
        object: Some(key),
        ..own.clone()
    });
    // A filter finds its key in both Unicode forms, so a second one would repeat its rows.
    let mut seen = BTreeSet::from([identity(own)]);
    related
        .filters
        .extend(filters.filter(|it| seen.insert(identity(it))));
    Ok(related)
}
