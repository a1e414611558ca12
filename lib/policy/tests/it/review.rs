//! Statements that can never apply, and those whose effect changes with the upgrade.

use crate::BUCKET;
use strongroom_policy::FindingKind::{self, Changes, GetsClaims, NeverApplies, UnknownKey};
use strongroom_policy::{Policy, PolicyKind};

const ACCOUNT: &str = "000000000000";
const OBJECTS: &str = "arn:aws:s3:::bucket/*";

/// Checks the findings of the last statement: their kinds, and a word of each reason.
fn expect(kind: PolicyKind<'_>, statements: &[&str], expected: &[(FindingKind, &str)]) {
    let text = format!(
        r#"{{"Version":"2012-10-17","Statement":[{{{}}}]}}"#,
        statements.join("},{")
    );
    let policy = Policy::parse(&text, kind).unwrap_or_else(|error| panic!("{error}: {text}"));
    let found = policy.review(ACCOUNT);
    assert_eq!(found.len(), expected.len(), "{text}: {found:?}");
    for (found, (kind, word)) in found.iter().zip(expected) {
        assert_eq!(
            (found.statement, found.kind),
            (statements.len(), *kind),
            "{text}"
        );
        assert!(found.reason.contains(word), "{text}: {found:?}");
        assert!(!found.reason.contains("secret"), "{found:?}");
    }
}

/// A condition is reported if it cannot hold, or if its key gets another value.
#[test]
fn conditions_are_reviewed() {
    #[rustfmt::skip]
    let cases: [(_, _, &[_]); 16] = [
        ("s3:GetObject", r#""IpAddress":{"aws:SourceIp":"10.0.0.0/8"}"#, &[]),
        ("s3:GetObject", r#""StringEquals":{"aws:SourceVpc":"secret"}"#, &[(NeverApplies, "aws:sourcevpc")]),
        ("s3:GetObject", r#""StringNotEquals":{"aws:SourceVpc":"a"}"#, &[]),
        ("s3:GetObject", r#""StringEqualsIfExists":{"aws:SourceVpc":"a"}"#, &[]),
        ("s3:GetObject", r#""Null":{"aws:PrincipalTag/secret":"false"}"#, &[(NeverApplies, "aws:principaltag")]),
        ("s3:GetObject", r#""Bool":{"aws:Secure":"false"}"#, &[(UnknownKey, "aws:secure"), (NeverApplies, "aws:secure")]),
        ("s3:PutObject", r#""StringEquals":{"s3:x-amz-tagging":"a"}"#, &[(UnknownKey, "s3:x-amz-tagging"), (Changes, "header")]),
        ("s3:GetObject", r#""StringEquals":{"s3:prefix":"a"}"#, &[(NeverApplies, "s3:prefix"), (Changes, "absent")]),
        ("s3:List*", r#""StringEquals":{"s3:prefix":"a"}"#, &[]),
        ("s3:GetObject", r#""Bool":{"aws:ViaAWSService":"false"}"#, &[(Changes, "aws:ViaAWSService")]),
        ("s3:GetObject", r#""Bool":{"aws:ViaAWSService":"true"}"#, &[(NeverApplies, "true"), (Changes, "gets a value")]),
        ("s3:*", r#""NumericLessThan":{"s3:TlsVersion":"1.3"}"#, &[(Changes, "s3:TlsVersion")]),
        ("s3:PutObject", r#""Null":{"s3:x-amz-server-side-encryption":"true"}"#, &[(Changes, "parts")]),
        ("s3:GetObject", r#""StringNotEquals":{"aws:userid":"a"}"#, &[(Changes, "unsigned")]),
        ("s3:GetObject", r#""ArnNotEquals":{"aws:PrincipalArn":"arn:aws:iam:::user/a"}"#, &[(Changes, "account")]),
        ("s3:GetObject", r#""StringEquals":{"aws:Referer":"${aws:RequestedRegion}"}"#, &[(Changes, "Region")]),
    ];
    for (action, condition, expected) in cases {
        let statement = format!(
            r#""Effect":"Deny","Principal":"*","Action":"{action}","Resource":"*","Condition":{{{condition}}}"#
        );
        expect(BUCKET, &[&statement], expected);
    }
}

/// Only the request for a session had the claims of a token, so statements that ask for them elsewhere begin to apply.
#[test]
fn claims_in_sessions_are_reviewed() {
    let (subject, in_sessions) = ("idp.example.org:sub", "absent in sessions");
    let changes = &[(GetsClaims, in_sessions)][..];
    let denies = |action: &str, key: &str| {
        let condition = format!(r#""Condition":{{"StringEquals":{{"{key}":"secret"}}}}"#);
        format!(r#""Effect":"Deny","Action":"{action}",{condition}"#)
    };
    for key in [subject, "idp.example.org:email", "aws:FederatedProvider"] {
        for action in ["s3:GetObject", "iam:ListUsers", "*"] {
            let statement = format!(r#"{},"Resource":"*""#, denies(action, key));
            expect(PolicyKind::User, &[&statement], changes);
        }
        let statement = denies("s3:GetObject", key);
        let statement = format!(r#"{statement},"Principal":"*","Resource":"*""#);
        expect(BUCKET, &[&statement], changes);
    }
    let home = r#""Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/${idp.example.org:sub}/*""#;
    expect(PolicyKind::User, &[home], changes);
    for (action, expected) in [
        ("sts:AssumeRoleWithWebIdentity", &[][..]),
        ("sts:AssumeRole", changes),
    ] {
        let statement = format!(r#"{},"Principal":{{"AWS":"*"}}"#, denies(action, subject));
        expect(PolicyKind::Trust, &[&statement], expected);
    }
}

/// Actions and resources are reported if they fit no request, or fit other requests after the upgrade.
#[test]
fn actions_and_resources_are_reviewed() {
    #[rustfmt::skip]
    let cases: [(_, _, _, &[_]); 17] = [
        ("Allow", "*", "*", &[]),
        ("Allow", "s3:*", OBJECTS, &[]),
        ("Deny", "s3:*", "arn:aws:s3:::bucket*", &[]),
        ("Allow", "ec2:*", "*", &[(NeverApplies, "no action")]),
        ("Deny", "s3:GetObject", "arn:aws:s3:::secret", &[(NeverApplies, "only buckets")]),
        ("Allow", "s3:ListBucket", OBJECTS, &[(NeverApplies, "only objects")]),
        ("Allow", "s3:GetObject", "arn:aws:s3:::b/${aws:PrincipalTag/a}/*", &[(NeverApplies, "variable")]),
        ("Allow", "s3:GetObject", "arn:aws:s3:::b/${aws:PrincipalTag/a, 'b'}/*", &[]),
        ("Allow", "iam:GetUser", "arn:aws:iam:::user/a", &[(Changes, "account")]),
        ("Allow", "s3:GetObject", "arn:aws:s3:::secret--v1/*", &[(Changes, "version")]),
        ("Allow", "s3:GetObject", "arn:aws:s3:::bucket-*", &[]),
        ("Deny", "s3:GetObject", "arn:aws:s3:::bucket-*", &[(Changes, "version")]),
        ("Allow", "s3:PutObject", OBJECTS, &[(Changes, "s3:PutObjectTagging, s3:PutObjectAcl")]),
        ("Deny", "s3:PutObjectAcl", OBJECTS, &[(Changes, "uploads with an ACL")]),
        ("Deny", "s3:Put*", OBJECTS, &[]),
        ("Allow", "s3:GetObjectAttributes", OBJECTS, &[(Changes, "GetObjectAttributes")]),
        ("Deny", "s3:GetObjectTagging", OBJECTS, &[(Changes, "copies")]),
    ];
    for (effect, action, resource, expected) in cases {
        let statement =
            format!(r#""Effect":"{effect}","Action":"{action}","Resource":"{resource}""#);
        expect(PolicyKind::User, &[&statement], expected);
    }
    let statements = [
        r#""Effect":"Allow","Action":["s3:PutObjectTagging","s3:PutObjectAcl"],"Resource":"*""#,
        r#""Effect":"Allow","Action":"s3:PutObject","Resource":"*""#,
    ];
    expect(
        PolicyKind::User,
        &statements,
        &[(Changes, "uploads with a retention or")],
    );
}

/// A statement for principals that cannot exist is reported.
#[test]
fn principals_are_reviewed() {
    for (principal, exists) in [
        (r#"{"AWS":"arn:aws:iam::000000000000:user/bob"}"#, true),
        (r#"{"AWS":["000000000001","arn:aws:iam:::user/bob"]}"#, true),
        (r#"{"AWS":"arn:aws:iam::000000000001:user/bob"}"#, false),
        (r#"{"Service":"logging.s3.amazonaws.com"}"#, false),
        (
            r#"{"Federated":"arn:aws:iam::000000000000:oidc-provider/a.example"}"#,
            false,
        ),
    ] {
        let statement = format!(
            r#""Effect":"Allow","Principal":{principal},"Action":"s3:Get*","Resource":"*""#
        );
        let expected = [(NeverApplies, ACCOUNT)];
        expect(BUCKET, &[&statement], &expected[usize::from(exists)..]);
    }
}
