//! Trust policies, and roles as principals.

use crate::{ALICE, BUCKET, Values};
use strongroom_policy::{Decision, Policy, PolicyKind, Principal, Request};

const JOB: Principal<'_> = Principal::Role {
    account: "000000000001",
    name: "trainer",
    id: "b2",
    session: "job",
};
const PROVIDER: &str = "arn:aws:iam::000000000001:oidc-provider/idp.example.org";
const WORKLOAD: Principal<'_> = Principal::Federated { provider: PROVIDER };

/// A statement is about whom AWS documents for its principal.
/// Method: a table of principals, each asked for a user, for a session of a role, for an identity of a provider, and for
/// a caller without a signature.
#[test]
fn principals_are_those_of_the_documentation() {
    use Principal::Anonymous;
    let account = "arn:aws:iam::000000000001";
    for (named, expected) in [
        (r#""*""#.to_owned(), "user role federated anonymous"),
        (r#"{"AWS":"000000000001"}"#.to_owned(), "user role"),
        (r#"{"AWS":"000000000002"}"#.to_owned(), ""),
        (format!(r#"{{"AWS":"{account}:user/alice"}}"#), "user"),
        (format!(r#"{{"AWS":"{account}:user/trainer"}}"#), ""),
        (format!(r#"{{"AWS":"{account}:role/trainer"}}"#), "role"),
        (r#"{"AWS":"arn:aws:iam:::role/trainer"}"#.to_owned(), "role"),
        (format!(r#"{{"AWS":"{account}:role/alice"}}"#), ""),
        (
            r#"{"AWS":"arn:aws:sts::000000000001:assumed-role/trainer/job"}"#.to_owned(),
            "role",
        ),
        (
            r#"{"AWS":"arn:aws:sts::000000000001:assumed-role/trainer/other"}"#.to_owned(),
            "",
        ),
        (r#"{"CanonicalUser":"b2"}"#.to_owned(), "role"),
        (format!(r#"{{"Federated":"{PROVIDER}"}}"#), "federated"),
        (format!(r#"{{"Federated":"{PROVIDER}/other"}}"#), ""),
        (r#"{"Service":"ec2.amazonaws.com"}"#.to_owned(), ""),
    ] {
        let text = format!(
            r#"{{"Statement":{{"Effect":"Allow","Principal":{named},"Action":"s3:GetObject",
            "Resource":"arn:aws:s3:::bucket/*"}}}}"#
        );
        let policy = Policy::parse(&text, BUCKET).unwrap_or_else(|error| panic!("{error}: {text}"));
        let included = [
            ("user", ALICE),
            ("role", JOB),
            ("federated", WORKLOAD),
            ("anonymous", Anonymous),
        ]
        .into_iter()
        .filter(|(_, principal)| {
            let request = Request {
                principal: *principal,
                action: "s3:GetObject",
                resource: "arn:aws:s3:::bucket/key",
                context: &Values::default(),
            };
            policy.decide(&request) == Decision::Allow
        });
        let included: Vec<_> = included.map(|(name, _)| name).collect();
        assert_eq!(included.join(" "), expected, "{named}");
    }
}

/// A trust policy that names an account leaves the decision to the policies of its users. One that names the user, or
/// that denies, decides itself.
#[test]
fn an_account_delegates() {
    use Decision::{Allow, Deny, Neither};
    let statement = |effect: &str, principal: &str| {
        format!(r#"{{"Effect":"{effect}","Principal":{principal},"Action":"sts:AssumeRole"}}"#)
    };
    let account = r#"{"AWS":"arn:aws:iam::000000000001:root"}"#;
    let user = r#"{"AWS":"arn:aws:iam::000000000001:user/alice"}"#;
    for (statements, at_all, by_name) in [
        (vec![statement("Allow", account)], Allow, Neither),
        (vec![statement("Allow", user)], Allow, Allow),
        (vec![statement("Allow", r#""*""#)], Allow, Allow),
        (
            vec![statement("Allow", user), statement("Deny", account)],
            Deny,
            Deny,
        ),
    ] {
        let text = format!(r#"{{"Statement":[{}]}}"#, statements.join(","));
        let policy = Policy::parse(&text, PolicyKind::Trust).expect("a trust policy");
        let request = Request {
            principal: ALICE,
            action: "sts:AssumeRole",
            resource: "arn:aws:iam::000000000001:role/trainer",
            context: &Values::default(),
        };
        assert_eq!(policy.decide(&request), at_all, "{text}");
        assert_eq!(policy.decide_by_name(&request), by_name, "{text}");
    }
}

/// Mistakes in trust policies are refused.
/// Method: replace one part of a valid one.
#[test]
fn trust_policies_are_checked() {
    let good =
        r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}}"#;
    assert!(Policy::parse(good, PolicyKind::Trust).is_ok());
    assert!(Policy::parse(&good.replace("AssumeRole", "*"), PolicyKind::Trust).is_ok());
    for (part, replacement) in [
        (r#""Principal":{"AWS":"*"},"#, ""),
        (r#""Principal":"#, r#""NotPrincipal":"#),
        ("sts:AssumeRole\"", "sts:AssumeRole\",\"Resource\":\"*\""),
        ("sts:AssumeRole", "s3:GetObject"),
        ("sts:AssumeRole", "sts:GetCallerIdentity"),
        ("sts:AssumeRole", "*"),
    ] {
        let text = good.replace(part, replacement);
        assert_ne!(text, good);
        assert!(Policy::parse(&text, PolicyKind::Trust).is_err(), "{text}");
    }
}
