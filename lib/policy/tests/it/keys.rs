//! Which condition keys a policy may use.

use crate::BUCKET;
use strongroom_policy::{Policy, PolicyKind};

fn with_key(key: &str) -> String {
    format!(
        r#"{{"Statement":[{{"Effect":"Allow","Action":"s3:*","Resource":"*"}},{{"Effect":"Deny","Action":"*",
        "Resource":"*","Condition":{{"StringEquals":{{"aws:username":"a","{key}":"b"}}}}}}]}}"#
    )
}

/// A new policy may use the keys that AWS knows, and no others. A stored policy may use any.
#[test]
fn only_new_policies_need_known_keys() {
    for (key, is_known) in [
        ("aws:SourceIp", true),
        ("AWS:SOURCEVPC", true),
        ("aws:PrincipalTag/team", true),
        ("s3:ExistingObjectTag/a/ä", true),
        ("s3:TlsVersion", true),
        ("s3:DataAccessPointArn", true),
        ("iam:PermissionsBoundary", true),
        ("sts:SourceIdentity", true),
        ("saml:aud", true),
        ("kms:ViaService", true),
        ("idp.example.org:sub", true),
        ("idp.example.org:8443/realms/a:email", true),
        ("aws:SourceIpAddress", false),
        ("aws:SourceIp ", false),
        ("aws:SourceIp/x", false),
        ("aws:sub", false),
        ("asw:SourceIp", false),
        ("s3:SourceIp", false),
        ("s3:ExistingObjectTag", false),
        ("s3:ExistingObjectTag/", false),
        ("s3:ExistingObjectTagä", false),
        ("s3:x-amz-object-lock-mode", false),
        ("idp.example.org:subject", false),
    ] {
        let text = with_key(key);
        assert!(Policy::parse(&text, PolicyKind::User).is_ok(), "{key}");
        let refusal = Policy::parse_new(&text, PolicyKind::User).err();
        let expected = "statement 2, Condition, operator 1, key 2: AWS has no condition key with this name; check its spelling";
        let refusal = refusal.map(|error| error.to_string());
        assert_eq!(refusal.as_deref(), (!is_known).then_some(expected), "{key}");
    }
}

/// The key of a variable is checked like that of a condition.
#[test]
fn variables_need_known_keys() {
    let text = r#"{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*","Action":"*",
        "Resource":"arn:aws:s3:::bucket/${aws:user}/*"}}"#;
    let error = Policy::parse_new(text, BUCKET)
        .expect_err("unknown")
        .to_string();
    assert!(
        error.starts_with("statement 1, Resource, value 1: AWS has no"),
        "{error}"
    );
    assert!(Policy::parse_new(&text.replace(":user", ":username"), BUCKET).is_ok());
}

/// Requests without a signature have the account and the id `anonymous`, so allowing these is public.
#[test]
fn allowing_the_anonymous_account_is_public() {
    for (condition, is_public) in [
        (
            r#""StringEquals":{"aws:PrincipalAccount":"000000000001"}"#,
            false,
        ),
        (
            r#""StringEquals":{"aws:PrincipalAccount":["000000000001","anonymous"]}"#,
            true,
        ),
        (
            r#""StringEqualsIgnoreCase":{"aws:userid":"Anonymous"}"#,
            true,
        ),
    ] {
        let text = format!(
            r#"{{"Statement":{{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*","Condition":{{{condition}}}}}}}"#
        );
        let policy = Policy::parse_new(&text, BUCKET).expect("a policy");
        assert_eq!(policy.is_public(), is_public, "{condition}");
    }
}
