//! Which policies are public.

use crate::BUCKET;
use strongroom_policy::Policy;

/// A policy is public as AWS defines it.
/// Method: a table of principals and conditions.
#[test]
fn public_policies_are_recognised() {
    let everybody = r#""Principal":"*""#;
    for (who, condition, public) in [
        (everybody, "", true),
        (r#""Principal":{"AWS":["000000000001","*"]}"#, "", true),
        (r#""Principal":{"AWS":"000000000001"}"#, "", false),
        (
            everybody,
            r#""IpAddress":{"aws:SourceIp":"10.0.0.0/32"}"#,
            false,
        ),
        (
            everybody,
            r#""IpAddress":{"aws:SourceIp":["192.0.2.0/24","0.0.0.0/1"]}"#,
            true,
        ),
        (
            everybody,
            r#""IpAddress":{"aws:SourceIp":"2000::/3"}"#,
            true,
        ),
        (
            everybody,
            r#""IpAddressIfExists":{"aws:SourceIp":"10.0.0.0/32"}"#,
            true,
        ),
        (
            everybody,
            r#""NotIpAddress":{"aws:SourceIp":"10.0.0.0/32"}"#,
            true,
        ),
        (
            everybody,
            r#""StringEquals":{"aws:SourceVpc":"vpc-1"}"#,
            false,
        ),
        (
            everybody,
            r#""StringLike":{"aws:SourceVpc":"vpc-1"}"#,
            false,
        ),
        (everybody, r#""StringLike":{"aws:SourceVpc":"vpc-*"}"#, true),
        (
            everybody,
            r#""StringEquals":{"aws:SourceVpc":"${aws:x}"}"#,
            true,
        ),
        (
            everybody,
            r#""StringNotEquals":{"aws:SourceVpc":"vpc-1"}"#,
            true,
        ),
        (everybody, r#""StringEquals":{"aws:Referer":"here"}"#, true),
        (
            everybody,
            r#""ArnLike":{"aws:SourceArn":"arn:aws:s3:::source"}"#,
            false,
        ),
        (
            everybody,
            r#""ArnLike":{"aws:SourceArn":"arn:aws:s3:::*"}"#,
            true,
        ),
        (
            everybody,
            r#""ArnLike":{"s3:DataAccessPointArn":"arn:aws:s3:*:000000000001:*"}"#,
            false,
        ),
    ] {
        for (effect, public) in [("Allow", public), ("Deny", false)] {
            let text = format!(
                r#"{{"Version":"2012-10-17","Statement":{{"Effect":"{effect}",{who},"Action":"*",
                "Resource":"*","Condition":{{{condition}}}}}}}"#
            );
            let policy =
                Policy::parse(&text, BUCKET).unwrap_or_else(|error| panic!("{error}: {text}"));
            assert_eq!(policy.is_public(), public, "{text}");
        }
    }
}
