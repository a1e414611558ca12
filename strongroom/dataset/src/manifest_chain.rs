//! Checks a version's ancestors without a connection: each input must have a manifest with its identity and its digest.

use cli::output::display::table;
use messages::metadata::{DatasetDescription, DescriptionDigest, ListStart};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// An input of the version, or of one of its ancestors.
#[derive(Serialize)]
pub(super) struct Link {
    identity: String,
    /// The name in its manifest.
    name: Option<String>,
    input_of: String,
    pub(super) result: Verdict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Verdict {
    Verified,
    /// Whoever declared it could not read it, so there is no digest to compare.
    IdentityOnly,
    NoManifest,
    Differs,
}

/// The manifests' signatures are verified already. The nearest ancestors of `version` come first. The inputs of all others
/// are checked too, so that the order of the files cannot hide a gap.
pub(super) fn check(version: &ListStart, kept: &[ListStart]) -> Vec<Link> {
    let mut by_identity = BTreeMap::<_, Vec<_>>::new();
    for it in kept.iter().chain([version]) {
        by_identity.entry(it.shown_identity()).or_default().push(it);
    }
    let (mut links, mut next, mut seen) = (Vec::new(), VecDeque::from([version]), BTreeSet::new());
    let mut others = kept.iter();
    while let Some(child) = next.pop_front().or_else(|| others.next()) {
        if !seen.insert(child.shown_identity()) {
            continue;
        }
        for input in child.description.iter().flat_map(|it| &it.inputs) {
            let identity = input.identity.to_string();
            let candidates = by_identity.get(&identity).map_or(&[][..], Vec::as_slice);
            let digest = |it: &ListStart| -> DescriptionDigest {
                let none = DatasetDescription::default();
                it.description
                    .as_deref()
                    .unwrap_or(&none)
                    .digest(input.identity)
            };
            let fitting = candidates
                .iter()
                .find(|it| input.digest.is_none_or(|wanted| wanted == digest(it)));
            let result = match (fitting, input.digest) {
                (Some(_), Some(_)) => Verdict::Verified,
                (Some(_), None) => Verdict::IdentityOnly,
                (None, _) if candidates.is_empty() => Verdict::NoManifest,
                (None, _) => Verdict::Differs,
            };
            next.extend(fitting);
            links.push(Link {
                identity,
                name: fitting.or(candidates.first()).map(|it| it.list.clone()),
                input_of: child.list.clone(),
                result,
            });
        }
    }
    links
}

pub(super) fn text(links: &[Link]) -> String {
    let mut rows = vec![["ANCESTOR", "INPUT OF", ""].map(str::to_owned).to_vec()];
    for it in links {
        let result = match it.result {
            Verdict::Verified => "verified",
            Verdict::IdentityOnly => "verified by its identity; it was declared without a digest",
            Verdict::NoManifest => "NOT CHECKED: its manifest was not given",
            Verdict::Differs => "DIFFERS from what was declared",
        };
        let name = it.name.as_ref().unwrap_or(&it.identity);
        rows.push(vec![name.clone(), it.input_of.clone(), result.to_owned()]);
    }
    table(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::metadata::{DatasetIdentity, Declaration, Input};

    fn version(number: u8, card: &str, inputs: &[&ListStart]) -> ListStart {
        let input = |it: &&ListStart| {
            let identity = it.shown_identity().parse().unwrap();
            let digest = Some(it.description.as_ref().unwrap().digest(identity));
            Input {
                identity,
                digest,
                how: Declaration::Stated,
            }
        };
        ListStart {
            list: format!("set--v{number}"),
            identity: Some(DatasetIdentity([number; 16]).to_string()),
            description: Some(Box::new(DatasetDescription {
                card: Some(card.to_owned()),
                inputs: inputs.iter().map(input).collect(),
                ..DatasetDescription::default()
            })),
            ..ListStart::default()
        }
    }

    /// A manifest with the right identity does not pass if it has another card, or other inputs.
    #[test]
    fn a_chain_holds_only_with_the_declared_manifests() {
        use Verdict::{Differs, NoManifest, Verified};
        let raw = version(1, "MIT", &[]);
        let clean = version(2, "", &[&raw]);
        let model = version(3, "", &[&clean]);
        let in_another_order = check(&raw, std::slice::from_ref(&model));
        assert_eq!(in_another_order[0].result, NoManifest);
        for (kept, expected) in [
            (vec![raw.clone(), clean.clone()], &[Verified, Verified][..]),
            (vec![clean.clone()], &[Verified, NoManifest]),
            (vec![raw.clone()], &[NoManifest]),
            (vec![version(1, "GPL", &[]), clean], &[Verified, Differs]),
            (vec![raw, version(2, "", &[])], &[Differs]),
        ] {
            assert_eq!(
                Vec::from_iter(check(&model, &kept).iter().map(|it| it.result)),
                expected
            );
        }
    }
}
