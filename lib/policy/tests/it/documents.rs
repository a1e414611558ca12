//! Documents as people write them, and mistakes in them.

use crate::{BUCKET, Values, decide};
use strongroom_policy::{Decision, MAX_POLICY_BYTES, Policy, PolicyKind};

const PLAIN: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*",
    "Action":["s3:GetObject"],"Resource":["arn:aws:s3:::bucket/*"]}]}"#;

/// However an editor saves it, a document means the same.
#[test]
fn spelling_does_not_matter() {
    for text in [
        PLAIN.to_owned(),
        format!("\u{feff}{PLAIN}"),
        PLAIN.replace('\n', "\r\n"),
        PLAIN.replace("s3:GetObject", "S3:getobject"),
        PLAIN.replace(r#"["s3:GetObject"]"#, r#""s3:Get*""#),
        PLAIN.replace(r#""Version":"2012-10-17","#, ""),
        PLAIN.replace("[{", "{").replace("}]}", "}}"),
        PLAIN.replace(r#""*""#, r#"{"AWS":"*"}"#),
        PLAIN.replace(r#""*""#, r#"{"AWS":["000000000001"]}"#),
        PLAIN.replace(r#""*""#, r#"{"AWS":"arn:aws:iam::000000000001:root"}"#),
        PLAIN.replace(r#""*""#, r#"{"AWS":"arn:aws:iam:::user/alice"}"#),
        PLAIN.replace(r#""*""#, r#"{"CanonicalUser":"a1"}"#),
    ] {
        assert_eq!(
            decide(&text, BUCKET, &Values::default()),
            Decision::Allow,
            "{text}"
        );
    }
}

/// A mistake is refused, and the message names the place, but repeats nothing.
/// Method: replace one part of a valid document.
#[test]
fn mistakes_are_refused_with_their_place() {
    let effect = r#""Effect":"Allow","#;
    for (part, replacement, place) in [
        ("}]}", "}]", "line 2, column"),
        (
            effect,
            r#""Effect":"Allow","Effect":"Allow","#,
            "line 1, column",
        ),
        ("2012-10-17", "2012", "Version: "),
        ("\"Version\"", "\"version\"", "a policy has only"),
        ("\"Statement\"", "\"Id\"", "Id: "),
        ("Allow", "allow", "statement 1, Effect: "),
        (effect, "", "statement 1: Effect is missing"),
        (
            effect,
            r#""Effect":"Allow","Secret":1,"#,
            "statement 1: an element has",
        ),
        (
            "\"Principal\":\"*\",",
            "",
            "statement 1: Principal is missing",
        ),
        (
            "\"Principal\":\"*\"",
            "\"Principal\":\"secret\"",
            "statement 1, Principal: ",
        ),
        (
            "\"Principal\"",
            "\"NotPrincipal\"",
            "statement 1, NotPrincipal: ",
        ),
        (
            "\"*\"",
            r#"{"AWS":["*","secret"]}"#,
            "statement 1, Principal, AWS: value 2",
        ),
        (
            "\"*\"",
            r#"{"AWS":"arn:aws:iam::1:user/s*"}"#,
            "statement 1, Principal, AWS: value 1",
        ),
        ("GetObject", "GetSecret", "statement 1, Action: value 1"),
        (
            "s3:GetObject",
            "iam:GetSecret",
            "statement 1, Action: value 1",
        ),
        (
            "[\"s3:GetObject\"]",
            "[]",
            "statement 1, Action: the list is empty",
        ),
        (
            "\"Action\"",
            "\"NotAction\":\"*\",\"Action\"",
            "statement 1: Action and NotAction",
        ),
        ("bucket/*", "secret/*", "statement 1, Resource, value 1: "),
        (
            "bucket/*",
            "bucket/${aws:username",
            "statement 1, Resource, value 1: ",
        ),
        (
            effect,
            r#""Effect":"Allow","Condition":{"Secret":{}},"#,
            "statement 1, Condition, operator 1: ",
        ),
        (
            effect,
            r#""Effect":"Allow","Condition":{"Bool":{"aws:SecureTransport":"secret"}},"#,
            "statement 1, Condition, operator 1, key 1: value 1",
        ),
        (
            effect,
            r#""Effect":"Allow","Condition":{"NullIfExists":{"aws:UserId":"true"}},"#,
            "statement 1, Condition, operator 1: ",
        ),
    ] {
        let text = PLAIN.replacen(part, replacement, 1);
        let error = Policy::parse(&text, BUCKET).expect_err(&text).to_string();
        assert!(error.starts_with(place), "{error}\n{text}");
        assert!(!error.to_lowercase().contains("secret"), "{error}");
    }
    let long = format!("{PLAIN}{}", " ".repeat(MAX_POLICY_BYTES));
    let error = Policy::parse(&long, BUCKET).expect_err("too long");
    assert!(error.to_string().contains("20480 bytes"), "{error}");
    let error = Policy::parse(PLAIN, PolicyKind::User).expect_err("principals");
    assert!(error.to_string().contains("names no principals"), "{error}");
}

/// Each operator compares as AWS documents it.
/// Method: one condition on keys with known values.
#[test]
fn operators_compare() {
    let context = Values(
        [
            ("aws:username", vec!["alice"]),
            ("aws:sourceip", vec!["10.1.2.3"]),
            ("aws:currenttime", vec!["2026-06-01T12:00:00Z"]),
            ("aws:securetransport", vec!["true"]),
            ("aws:sourcearn", vec!["arn:aws:s3:::source"]),
            ("aws:tagkeys", vec!["a", "b"]),
            ("s3:max-keys", vec!["10"]),
            ("s3:binary", vec!["QUI="]),
        ]
        .map(|(key, values)| {
            (
                key,
                values
                    .into_iter()
                    .map(str::to_owned)
                    .collect::<Vec<String>>(),
            )
        })
        .into(),
    );
    for (operator, key, value, holds) in [
        ("StringEquals", "aws:UserName", r#""alice""#, true),
        ("StringEquals", "aws:username", r#""Alice""#, false),
        ("StringEquals", "aws:username", r#""a*""#, false),
        ("StringEquals", "aws:username", r#""${aws:username}""#, true),
        (
            "StringNotEquals",
            "aws:username",
            r#"["bob","alice"]"#,
            false,
        ),
        ("StringNotEquals", "aws:userid", r#""bob""#, true),
        ("StringEqualsIgnoreCase", "aws:username", r#""ALICE""#, true),
        (
            "StringNotEqualsIgnoreCase",
            "aws:username",
            r#""ALICE""#,
            false,
        ),
        ("StringLike", "aws:username", r#"["b*","a?ic*"]"#, true),
        ("StringLike", "aws:userid", r#""*""#, false),
        ("StringLikeIfExists", "aws:userid", r#""b""#, true),
        ("StringLikeIfExists", "aws:username", r#""b""#, false),
        ("StringNotLike", "aws:username", r#""a*""#, false),
        ("NumericEquals", "s3:max-keys", "10", true),
        ("NumericNotEquals", "s3:max-keys", r#""10.0""#, false),
        ("NumericLessThan", "s3:max-keys", "10", false),
        ("NumericLessThanEquals", "s3:max-keys", "10", true),
        ("NumericGreaterThan", "s3:max-keys", "9.5", true),
        ("NumericGreaterThanEquals", "s3:max-keys", "11", false),
        (
            "DateEquals",
            "aws:CurrentTime",
            r#""2026-06-01T14:00+02:00""#,
            true,
        ),
        ("DateNotEquals", "aws:CurrentTime", r#""2026-06-01""#, true),
        (
            "DateLessThan",
            "aws:CurrentTime",
            r#""2026-06-01T12:00:01Z""#,
            true,
        ),
        ("DateLessThanEquals", "aws:CurrentTime", r#""2026""#, false),
        ("DateGreaterThan", "aws:CurrentTime", "0", true),
        (
            "DateGreaterThanEquals",
            "aws:CurrentTime",
            r#""2026-07""#,
            false,
        ),
        ("Bool", "aws:SecureTransport", "true", true),
        ("Bool", "aws:SecureTransport", r#""false""#, false),
        ("Bool", "aws:userid", r#""false""#, false),
        ("BinaryEquals", "s3:binary", r#""QUI=""#, true),
        ("IpAddress", "aws:SourceIp", r#"["::1","10.0.0.0/8"]"#, true),
        ("IpAddress", "aws:SourceIp", r#""10.1.2.4/32""#, false),
        ("IpAddress", "aws:SourceIp", r#""0.0.0.0/0""#, true),
        ("NotIpAddress", "aws:SourceIp", r#""10.1.2.3""#, false),
        (
            "ArnEquals",
            "aws:SourceArn",
            r#""arn:aws:s3:*:*:sour?e""#,
            true,
        ),
        (
            "ArnLike",
            "aws:SourceArn",
            r#""arn:aws:s3:*:source""#,
            false,
        ),
        (
            "ArnNotLike",
            "aws:SourceArn",
            r#""arn:aws:s3:::other""#,
            true,
        ),
        (
            "ArnNotEquals",
            "aws:SourceArn",
            r#""arn:aws:s3:::source""#,
            false,
        ),
        ("Null", "aws:userid", "true", true),
        ("Null", "aws:username", "true", false),
        ("Null", "aws:username", r#""false""#, true),
        (
            "ForAllValues:StringEquals",
            "aws:TagKeys",
            r#"["a","b","c"]"#,
            true,
        ),
        ("ForAllValues:StringEquals", "aws:TagKeys", r#""a""#, false),
        ("ForAllValues:StringEquals", "aws:userid", r#""a""#, true),
        ("ForAnyValue:StringEquals", "aws:TagKeys", r#""b""#, true),
        ("ForAnyValue:StringEquals", "aws:userid", r#""b""#, false),
        ("ForAnyValue:StringNotEquals", "aws:TagKeys", r#""a""#, true),
        (
            "ForAllValues:StringNotEquals",
            "aws:TagKeys",
            r#""a""#,
            false,
        ),
        (
            "ForAnyValue:StringEqualsIfExists",
            "aws:userid",
            r#""b""#,
            true,
        ),
    ] {
        // As ARNs have six fields, one with fewer is a mistake.
        let short = value.matches(':').count() < 5 && operator.starts_with("Arn");
        let condition = format!(r#""Condition":{{"{operator}":{{"{key}":{value}}}}},"Effect""#);
        let text = PLAIN.replace("\"Effect\"", &condition);
        if short {
            assert!(Policy::parse(&text, BUCKET).is_err(), "{condition}");
            continue;
        }
        let allowed = decide(&text, BUCKET, &context) == Decision::Allow;
        assert_eq!(allowed, holds, "{condition}");
    }
}

/// Variables have values only in documents of the version that introduced them.
#[test]
fn variables_need_the_version() {
    let name = ("aws:username", vec!["alice".to_owned()]);
    let context = Values(vec![name]);
    let text = PLAIN.replace("bucket/*", "bucket/home/${aws:username}/*");
    assert_eq!(decide(&text, BUCKET, &context), Decision::Allow);
    let policy = Policy::parse(&text, BUCKET).expect("valid");
    assert!(policy.uses_condition_key("AWS:User"));
    assert!(!policy.uses_condition_key("s3:ExistingObjectTag/"));
    let text = text.replace("2012", "2008");
    assert_eq!(decide(&text, BUCKET, &context), Decision::Neither);
}

/// One policy that denies beats all that allow.
#[test]
fn policies_combine() {
    use Decision::{Allow, Deny, Neither};
    for (decisions, expected) in [
        (vec![], Neither),
        (vec![Neither, Allow, Neither], Allow),
        (vec![Allow, Deny, Allow], Deny),
    ] {
        assert_eq!(Decision::combine(decisions), expected);
    }
}
