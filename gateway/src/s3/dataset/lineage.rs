//! The ancestors and the descendants of a data set version, as far as the caller may list them.
//!
//! An ancestor that is hidden, removed or unknown has only its identity, and nothing is said about its own inputs.

use super::{PARAMETER, all_names, parse_number};
use crate::auth::action::LIST_BUCKET_VERSIONS;
use crate::s3::call::Call;
use crate::s3::gate::{Access, Whole};
use crate::s3::protocol::error::ToS3;
use crate::s3::protocol::headers::{document_date, timestamp};
use crate::s3::protocol::response::{self, Response};
use messages::metadata::{DatasetIdentity, Relation, Relative, Relatives};
use s3s::S3Result;
use serde::Serialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Serialize)]
struct Lineage {
    ancestors: Vec<Shown>,
    descendants: Vec<Shown>,
    is_cut_short: bool,
}

#[derive(Default, Serialize)]
struct Shown {
    identity: String,
    distance: u32,
    name: Option<String>,
    created: Option<String>,
    objects: Option<u64>,
    bytes: Option<u64>,
    erasures: Option<u64>,
    inputs: Vec<String>,
    card: Option<String>,
    unversioned: bool,
    incomplete: bool,
}

/// Without a number: the descendants of all versions that the bucket has or had.
pub(crate) async fn get(call: &Call) -> S3Result<Response> {
    let (inputs, above, mut below);
    if call.request.parameter(PARAMETER)?.is_none_or(str::is_empty) {
        let permit = call
            .permit(Access::new(LIST_BUCKET_VERSIONS, Whole))
            .await?;
        (inputs, above) = (Vec::new(), Relatives::default());
        below = permit.descendants().await?;
    } else {
        let (names, _) = all_names(call, parse_number(&call.request, PARAMETER)?).await?;
        inputs = names
            .description()
            .await
            .map_err(ToS3::to_s3)?
            .input_identities();
        above = names.relatives(Relation::Ancestors).await?;
        below = names.relatives(Relation::Descendants).await?;
    }
    // Identities are random, and would give no useful order.
    below
        .versions
        .sort_by(|a, b| (a.distance, &a.version.name).cmp(&(b.distance, &b.version.name)));
    let lineage = Lineage {
        is_cut_short: above.is_cut_short || below.is_cut_short,
        ancestors: ancestors(&inputs, above.versions),
        descendants: below.versions.into_iter().map(Shown::from).collect(),
    };
    Ok(response::json(&json!(lineage)))
}

/// The metadata server knows no policies, so it may have passed through a version that the caller may not list.
fn ancestors(inputs: &[DatasetIdentity], visible: Vec<Relative>) -> Vec<Shown> {
    let mut by_identity = BTreeMap::<_, Vec<_>>::new();
    for it in visible {
        by_identity
            .entry(it.version.dataset_identity())
            .or_default()
            .push(it);
    }
    let (mut all, mut seen) = (Vec::new(), BTreeSet::from_iter(inputs.iter().copied()));
    let mut next = VecDeque::from_iter(inputs.iter().map(|it| (*it, 1)));
    while let Some((identity, distance)) = next.pop_front() {
        let Some(found) = by_identity.remove(&Some(identity)) else {
            let identity = identity.to_string();
            all.push(Shown {
                identity,
                distance,
                ..Shown::default()
            });
            continue;
        };
        for it in found {
            let new = it.inputs.iter().filter(|input| seen.insert(**input));
            next.extend(new.map(|input| (*input, distance + 1)));
            all.push(Shown {
                distance,
                ..it.into()
            });
        }
    }
    all
}

impl From<Relative> for Shown {
    fn from(it: Relative) -> Self {
        Self {
            identity: String::from_iter(it.version.dataset_identity().map(|it| it.to_string())),
            distance: it.distance,
            name: Some(it.version.name.to_string()),
            created: Some(document_date(&timestamp(it.version.created))),
            objects: it.size.map(|size| size.objects),
            bytes: it.size.map(|size| size.bytes),
            erasures: Some(it.erasures),
            inputs: it.inputs.iter().map(ToString::to_string).collect(),
            card: it.card,
            unversioned: it.unversioned,
            incomplete: it.incomplete,
        }
    }
}
