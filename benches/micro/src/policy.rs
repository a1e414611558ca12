//! How long does a decision over a policy with 100 statements take?
//!
//! Estimate: 50 ns for each statement at most, so 5 µs. Most statements of a long policy are about other resources, and
//! are ruled out by comparing two short texts. In the worst cases, wildcards, variables or conditions have to be
//! evaluated for each one. A policy has at most 20 KiB, so with 100 statements, none can use all of them at length.

use divan::Bencher;
use policy::{Context, Decision, Policy, PolicyKind, Principal, Request};
use std::hint::black_box;

const STATEMENTS: usize = 100;
const KEY: &str = "training/2026/file-000123.parquet";

struct Keys;

impl Context for Keys {
    fn values(&self, key: &str) -> Vec<String> {
        let value = match key {
            "aws:currenttime" => "2026-12-24T12:00:00Z",
            "aws:principalarn" => "arn:aws:iam::000000000001:user/alice",
            "aws:sourceip" => "10.0.0.1",
            "aws:useragent" => {
                "Boto3/1.43.0 md/Botocore#1.43.0 ua/2.1 os/linux#6.1 lang/python#3.13"
            }
            "aws:username" => "alice",
            _ => return Vec::new(),
        };
        vec![value.to_owned()]
    }
}

/// The end of a statement. `#` becomes its number, and `@` a part of the key that no other statement has.
const CASES: [(&str, &str); 8] = [
    (
        "other resources",
        r#""Resource":"arn:aws:s3:::bucket/team-#/*""#,
    ),
    (
        "wildcards",
        r#""Resource":"arn:aws:s3:::bucket/*/file#-*.parquet""#,
    ),
    (
        "variables",
        r#""Resource":"arn:aws:s3:::bucket/*/${aws:username}/*-#""#,
    ),
    (
        "other networks",
        r#""Resource":"arn:aws:s3:::bucket/*/file*","Condition":{"IpAddress":{"aws:SourceIp":"192.0.2.#"}}"#,
    ),
    (
        "other times",
        r#""Resource":"arn:aws:s3:::bucket/*","Condition":{"DateLessThan":{"aws:CurrentTime":"1#"}}"#,
    ),
    (
        "other users",
        r#""Resource":"arn:aws:s3:::bucket/*","Condition":{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:user/b*-#"}}"#,
    ),
    (
        "two conditions",
        r#""Resource":"arn:aws:s3:::bucket/*/file*","Condition":{"StringNotLike":{"aws:username":"b*-#"},"IpAddress":{"aws:SourceIp":"192.0.2.#"}}"#,
    ),
    (
        "wildcards and variables that nearly match",
        r#""Resource":"arn:aws:s3:::bucket/*@*","Condition":{"StringLike":{"aws:UserAgent":"*${aws:username}*#*"}}"#,
    ),
];

#[divan::bench(args = CASES.map(|(name, _)| name))]
fn decide(bencher: Bencher, name: &str) {
    let (_, end) = CASES.iter().find(|case| case.0 == name).expect("a case");
    let statement = |number: usize| {
        let part = &KEY[number % 20..][..3 + number / 20];
        let end = end.replace('#', &number.to_string()).replace('@', part);
        format!(r#"{{"Effect":"Deny","Principal":"*","Action":"s3:Get*",{end}}}"#)
    };
    let statements: Vec<String> = (0..STATEMENTS).map(statement).collect();
    let statements = statements.join(",");
    let text = format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#);
    let policy = Policy::parse(&text, PolicyKind::Bucket { name: "bucket" });
    let policy = policy.expect("a valid policy");
    let resource = format!("arn:aws:s3:::bucket/{KEY}");
    let request = Request {
        principal: Principal::Anonymous,
        action: "s3:GetObject",
        resource: &resource,
        context: &Keys,
    };
    bencher.bench_local(|| {
        let decision = policy.decide(black_box(&request));
        assert_eq!(decision, Decision::Neither);
    });
}
