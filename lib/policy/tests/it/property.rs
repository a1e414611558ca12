//! Random policies against the naive evaluator.

use crate::{ALICE, BUCKET, Values, naive};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use serde_json::{Map, Value, json};
use std::cell::Cell;
use strongroom_policy::{Decision, Policy, Principal, Request};

const BOB: Principal<'_> = Principal::User {
    account: "000000000002",
    name: "bob",
    id: "b2",
};

/// A list of some of these, or a single one.
fn some(of: &'static [&'static str]) -> impl Strategy<Value = Value> {
    subsequence(of, 1..=2).prop_map(|some| match some.as_slice() {
        [one] => json!(one),
        some => json!(some),
    })
}

fn element(
    name: &'static str,
    of: &'static [&'static str],
) -> impl Strategy<Value = (String, Value)> {
    let name = prop_oneof![4 => Just(name.to_owned()), 1 => Just(format!("Not{name}"))];
    (name, some(of))
}

fn condition() -> impl Strategy<Value = (String, Value)> {
    let text = (
        select(vec!["", "ForAllValues:", "ForAnyValue:"]),
        select(vec![
            "StringEquals",
            "StringNotEquals",
            "StringLike",
            "StringNotLike",
        ]),
        select(vec!["", "IfExists"]),
        select(vec!["aws:username", "aws:TagKeys", "s3:prefix"]),
        some(&[
            "a",
            "b*",
            "alice",
            "${aws:username}",
            "?",
            "${*}",
            "x${aws:TagKeys}",
        ]),
    );
    let text = text.prop_map(|(set, operator, exists, key, values)| {
        (format!("{set}{operator}{exists}"), json!({ key: values }))
    });
    let number = (select(vec!["s3:max-keys", "s3:prefix"]), 0..4)
        .prop_map(|(key, number)| ("NumericLessThan".to_owned(), json!({ key: number })));
    let null = (select(vec!["aws:username", "s3:prefix"]), any::<bool>())
        .prop_map(|(key, absent)| ("Null".to_owned(), json!({ key: absent })));
    let truth =
        any::<bool>().prop_map(|on| ("Bool".to_owned(), json!({ "aws:SecureTransport": on })));
    prop_oneof![4 => text, 1 => number, 1 => null, 1 => truth]
}

fn statement() -> impl Strategy<Value = Value> {
    let principals = prop_oneof![
        3 => Just(json!("*")),
        1 => some(&[
            "*",
            "000000000001",
            "arn:aws:iam::000000000002:root",
            "arn:aws:iam::000000000001:user/alice",
            "arn:aws:iam:::user/bob",
        ])
        .prop_map(|who| json!({ "AWS": who })),
        1 => Just(json!({ "CanonicalUser": "a1", "AWS": "000000000002" })),
    ];
    let parts = (
        any::<(bool, bool)>(),
        principals,
        element(
            "Action",
            &[
                "s3:GetObject",
                "s3:get*",
                "s3:PutObject",
                "*",
                "s3:?utObject*",
            ],
        ),
        element(
            "Resource",
            &[
                "arn:aws:s3:::bucket/*",
                "arn:aws:s3:::bucket",
                "arn:aws:s3:::bucket/${aws:username}/*",
                "arn:aws:s3:::*/a*b*c",
                "arn:aws:s3:::bucket/?${*}b",
                "*",
            ],
        ),
        prop::collection::vec(condition(), 0..3),
    );
    parts.prop_map(
        |((deny, but), who, (action, actions), (resource, resources), conditions)| {
            let effect = if deny { "Deny" } else { "Allow" };
            let principal = if deny && but {
                "NotPrincipal"
            } else {
                "Principal"
            };
            let conditions: Map<String, Value> = conditions.into_iter().collect();
            json!({
                "Effect": effect, principal: who, action: actions, resource: resources,
                "Condition": conditions,
            })
        },
    )
}

fn values(
    key: &'static str,
    of: &'static [&'static str],
    most: usize,
) -> BoxedStrategy<(&'static str, Vec<String>)> {
    let some = subsequence(of, 0..=most);
    some.prop_map(move |some| (key, some.into_iter().map(str::to_owned).collect()))
        .boxed()
}

/// Policies decide as AWS's documentation says.
/// Method: random policies and requests, decided by this crate and by the naive evaluator.
#[test]
fn decisions_are_those_of_the_documentation() {
    let document = (
        select(vec!["2012-10-17", "2008-10-17"]),
        prop::collection::vec(statement(), 1..5),
    )
        .prop_map(|(version, statements)| json!({ "Version": version, "Statement": statements }));
    let context = vec![
        values("aws:username", &["alice", "a", "*"], 1),
        values("aws:tagkeys", &["a", "b", "bc"], 3),
        values("s3:prefix", &["", "1", "b*"], 1),
        values("s3:max-keys", &["1", "3"], 1),
        values("aws:securetransport", &["true", "false"], 1),
    ];
    let request = (
        select(vec![Principal::Anonymous, ALICE, BOB]),
        select(vec!["s3:GetObject", "s3:PutObject", "s3:PutObjectAcl"]),
        select(vec!["", "/alice/x", "/a/b", "/abcbc", "/x*b", "/*/y"]),
    );
    let seen = [const { Cell::new(0) }; 3];
    let mut runner = proptest::test_runner::TestRunner::new(ProptestConfig {
        cases: 5000,
        failure_persistence: None,
        ..ProptestConfig::default()
    });
    let outcome = runner.run(
        &(document, context, request),
        |(document, context, request)| {
            let context = Values(context);
            let (principal, action, path) = request;
            let resource = format!("arn:aws:s3:::bucket{path}");
            let request = Request {
                principal,
                action,
                resource: &resource,
                context: &context,
            };
            let policy = Policy::parse(&document.to_string(), BUCKET);
            let decision = policy.expect("a valid policy").decide(&request);
            prop_assert_eq!(decision, naive::decide(&document, &request, &context));
            let count = &seen[decision as usize];
            count.set(count.get() + 1);
            Ok(())
        },
    );
    outcome.unwrap_or_else(|error| panic!("{error}"));
    for decision in [Decision::Deny, Decision::Allow, Decision::Neither] {
        assert!(
            seen[decision as usize].get() > 100,
            "{decision:?} is rare: {seen:?}"
        );
    }
}
