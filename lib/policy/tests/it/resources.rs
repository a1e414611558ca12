//! Resources with two names: ARNs without an account, and data set versions.

use crate::{ALICE, Values};
use strongroom_policy::Decision::{Allow, Deny, Neither};
use strongroom_policy::{NoKeys, Policy, PolicyKind, Principal, Request};

fn policy(elements: &str, kind: PolicyKind<'_>) -> Policy {
    let text = format!(r#"{{"Version":"2012-10-17","Statement":{{{elements}}}}}"#);
    Policy::parse_new(&text, kind).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// An ARN of IAM may leave out the account, wherever it stands.
#[test]
fn arns_may_leave_out_the_account() {
    let arn = "arn:aws:iam::000000000001:user/alice";
    let context = Values(vec![
        ("aws:principalarn", vec![arn.to_owned()]),
        ("aws:username", vec!["alice".to_owned()]),
    ]);
    let request = Request {
        principal: ALICE,
        action: "iam:GetUser",
        resource: arn,
        context: &context,
    };
    let decide = |elements: String| {
        let elements = format!(r#""Effect":"Allow","Action":"*",{elements}"#);
        policy(&elements, PolicyKind::User).decide(&request) == Allow
    };
    for (listed, matches) in [
        ("arn:aws:iam:::user/alice", true),
        ("arn:aws:iam:::user/${aws:username}", true),
        ("arn:aws:iam:::user/bob", false),
        ("arn:aws:iam:::role/alice", false),
        ("arn:aws:iam::000000000002:user/alice", false),
    ] {
        assert_eq!(
            decide(format!(r#""Resource":"{listed}""#)),
            matches,
            "{listed}"
        );
        assert_eq!(
            decide(format!(r#""NotResource":"{listed}""#)),
            !matches,
            "{listed}"
        );
        for operator in ["ArnEquals", "ArnNotLike", "StringEquals", "StringNotLike"] {
            let condition = format!(
                r#""Resource":"*","Condition":{{"{operator}":{{"aws:PrincipalArn":"{listed}"}}}}"#
            );
            assert_eq!(
                decide(condition),
                matches != operator.contains("Not"),
                "{operator} {listed}"
            );
        }
    }
    let trust = r#""Effect":"Allow","Action":"sts:*","Principal":{"Federated":"arn:aws:iam:::oidc-provider/a.example"}"#;
    for (provider, expected) in [("a.example", Allow), ("b.example", Neither)] {
        let provider = &format!("arn:aws:iam::000000000001:oidc-provider/{provider}");
        let request = Request {
            principal: Principal::Federated { provider },
            action: "sts:AssumeRoleWithWebIdentity",
            ..request
        };
        assert_eq!(policy(trust, PolicyKind::Trust).decide(&request), expected);
    }
}

/// Either name of a version's object closes it. Only its bucket's name, or a pattern that names versions, opens it.
/// Method: each resource in the four kinds of statements, with the names in both orders.
#[test]
fn versions_have_two_names() {
    let names = ["arn:aws:s3:::corpus/a", "arn:aws:s3:::corpus--v1/a"];
    for (listed, opens, closes) in [
        ("*", true, true),
        ("corpus/*", true, true),
        ("corpus--v1/*", true, true),
        ("corpus--v*/*", true, true),
        ("corpus--v?/a", true, true),
        ("*--v1/*", true, true),
        ("corpus-*", false, true),
        ("*1/*", false, true),
        ("corpus--v2/*", false, false),
        ("corpus--v1", false, false),
        ("corpus/b", false, false),
    ] {
        for (effect, element, applies, decision) in [
            ("Allow", "Resource", opens, Allow),
            ("Deny", "NotResource", !opens, Deny),
            ("Deny", "Resource", closes, Deny),
            ("Allow", "NotResource", !closes, Allow),
        ] {
            let elements =
                format!(r#""Effect":"{effect}","Action":"*","{element}":"arn:aws:s3:::{listed}""#);
            let policy = policy(&elements, PolicyKind::User);
            for [resource, other] in [names, [names[1], names[0]]] {
                let request = Request {
                    principal: ALICE,
                    action: "s3:GetObject",
                    resource,
                    context: &NoKeys,
                };
                let expected = if applies { decision } else { Neither };
                assert_eq!(policy.decide_as(&request, other), expected, "{elements}");
            }
        }
    }
}

/// A bucket's policy may name the bucket's own versions, and no other bucket.
#[test]
fn bucket_policies_name_their_versions() {
    for (listed, is_allowed) in [
        ("corpus/*", true),
        ("corpus*", true),
        ("corpus--v1", true),
        ("corpus--v27/*", true),
        ("corpus--v*/*", true),
        ("corpus--v1?/a", true),
        ("corpus--v", false),
        ("corpus--v01", false),
        ("corpus--video/*", false),
        ("corpus-*", false),
        ("other--v1/*", false),
    ] {
        let text = format!(
            r#"{{"Statement":{{"Effect":"Deny","Principal":"*","Action":"*","Resource":"arn:aws:s3:::{listed}"}}}}"#
        );
        let policy = Policy::parse_new(&text, PolicyKind::Bucket { name: "corpus" });
        assert_eq!(policy.is_ok(), is_allowed, "{listed}");
    }
}
