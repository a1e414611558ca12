//! Tests of the policy language.

mod documents;
mod keys;
mod naive;
mod property;
mod public;
mod resources;
mod review;
mod trust;

use strongroom_policy::{Context, Decision, Policy, PolicyKind, Principal, Request};

const BUCKET: PolicyKind<'_> = PolicyKind::Bucket { name: "bucket" };

const ALICE: Principal<'_> = Principal::User {
    account: "000000000001",
    name: "alice",
    id: "a1",
};

/// The values of condition keys, by names in lower case.
#[derive(Clone, Debug, Default)]
struct Values(Vec<(&'static str, Vec<String>)>);

impl Context for Values {
    fn values(&self, key: &str) -> Vec<String> {
        let found = self.0.iter().find(|(name, _)| *name == key);
        found.map(|(_, values)| values.clone()).unwrap_or_default()
    }
}

fn decide(text: &str, kind: PolicyKind<'_>, context: &Values) -> Decision {
    let policy = Policy::parse(text, kind).unwrap_or_else(|error| panic!("{error}: {text}"));
    policy.decide(&Request {
        principal: ALICE,
        action: "s3:GetObject",
        resource: "arn:aws:s3:::bucket/home/alice/x",
        context,
    })
}
