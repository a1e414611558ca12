//! PutBucketEncryption: how uploads are encrypted that do not say it themselves.

use super::document::{Document, serialize_text};
use super::encryption::{dual_layer_error, known_key};
use crate::xml::documents::EncryptionRule;
use s3s::dto::{ServerSideEncryption, ServerSideEncryptionByDefault};
use s3s::xml::{Deserialize, Deserializer};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use types::encryption::NamedKeyUse;

/// The encryption of uploads that name none.
#[derive(Clone, Default)]
pub(crate) struct DefaultEncryption {
    /// `None`: SSE-S3.
    pub(crate) named: Option<NamedKeyUse>,
    /// Whether uploads with a customer's key are refused.
    pub(crate) blocks_customer_keys: bool,
}

/// Reads the stored document.
pub(crate) fn parse_stored(text: &str) -> S3Result<DefaultEncryption> {
    Ok(read_rule(parse(text.as_bytes())?)?.1)
}

/// Checks a document, and returns the one that is stored and shown.
///
/// # Errors
/// It does not have exactly one rule, or asks for what is not implemented.
pub(crate) fn check(document: &Document) -> S3Result<String> {
    let (rule, _) = read_rule(document.parse()?)?;
    serialize_text(&rule)
}

fn parse(document: &[u8]) -> S3Result<EncryptionRule> {
    EncryptionRule::deserialize(&mut Deserializer::new(document)).map_err(S3Error::internal_error)
}

/// The rule with what it leaves out, and its meaning.
fn read_rule(mut rule: EncryptionRule) -> S3Result<(EncryptionRule, DefaultEncryption)> {
    let mut blocks_customer_keys = false;
    for kind in rule.blocked.iter().flatten() {
        match kind.as_str() {
            "SSE-C" => blocks_customer_keys = true,
            "NONE" => {}
            _ => return Err(S3ErrorCode::MalformedXML.into()),
        }
    }
    let bucket_key = *rule.bucket_key_enabled.get_or_insert(false);
    let default = rule
        .by_default
        .get_or_insert_with(|| ServerSideEncryptionByDefault {
            kms_master_key_id: None,
            sse_algorithm: ServerSideEncryption::from_static(ServerSideEncryption::AES256),
        });
    let key = default.kms_master_key_id.clone();
    let named = match default.sse_algorithm.as_str() {
        "AES256" if key.is_some() => {
            return Err(s3_error!(
                InvalidArgument,
                "a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms or aws:kms:dsse"
            ));
        }
        "AES256" => None,
        "aws:kms" => Some(NamedKeyUse {
            key: known_key(key)?,
            context: None,
            bucket_key,
        }),
        "aws:kms:dsse" => return Err(dual_layer_error()),
        _ => return Err(S3ErrorCode::MalformedXML.into()),
    };
    let default = DefaultEncryption {
        named,
        blocks_customer_keys,
    };
    Ok((rule, default))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A document has one rule that can be kept. Spacing and a missing choice of a Bucket Key do not matter.
    /// Method: a table of documents.
    #[test]
    fn documents_have_one_rule() {
        let rule = |inside: &str| format!("<Rule>{inside}</Rule>");
        let apply = |inside: &str| {
            rule(&format!(
                "<ApplyServerSideEncryptionByDefault>{inside}</ApplyServerSideEncryptionByDefault>"
            ))
        };
        let plain = apply("<SSEAlgorithm>AES256</SSEAlgorithm>");
        let kms = "<SSEAlgorithm>aws:kms</SSEAlgorithm>";
        let key = "<KMSMasterKeyID>payroll</KMSMasterKeyID>";
        let blocked = |kind: &str| {
            rule(&format!(
                "<BlockedEncryptionTypes><EncryptionType>{kind}</EncryptionType></BlockedEncryptionTypes>"
            ))
        };
        for (rules, expected) in [
            (plain.clone(), Ok("plain")),
            (apply(kms), Ok("aws/s3")),
            (apply(&format!("\r\n  {kms}\r\n  {key}\r\n")), Ok("payroll")),
            (blocked("SSE-C"), Ok("plain, blocks SSE-C")),
            (blocked("NONE"), Ok("plain")),
            (blocked("SSE-S3"), Err("MalformedXML")),
            (plain.repeat(2), Err("MalformedXML")),
            (
                apply(&format!("<SSEAlgorithm>AES256</SSEAlgorithm>{key}")),
                Err("InvalidArgument"),
            ),
            (
                apply("<SSEAlgorithm>aws:kms:dsse</SSEAlgorithm>"),
                Err("NotImplemented"),
            ),
            (
                apply("<SSEAlgorithm>rot13</SSEAlgorithm>"),
                Err("MalformedXML"),
            ),
        ] {
            let document = format!(
                "<ServerSideEncryptionConfiguration>{rules}</ServerSideEncryptionConfiguration>"
            );
            let read = crate::xml::parse(document.as_bytes()).and_then(read_rule);
            let read = read.map(|(rule, default)| {
                assert_eq!(rule.bucket_key_enabled, Some(false));
                let named = default.named.map_or("plain".to_owned(), |used| used.key);
                match default.blocks_customer_keys {
                    true => format!("{named}, blocks SSE-C"),
                    false => named,
                }
            });
            let read = read.map_err(|error| error.code().as_str().to_owned());
            let expected = expected.map(str::to_owned).map_err(str::to_owned);
            assert_eq!(read, expected, "{document}");
        }
    }

    /// The stored document keeps its form, so that releases read each other's.
    #[test]
    fn stored_documents_keep_their_form() {
        let stored = "<?xml version=\"1.0\" encoding=\"UTF-8\"?><ServerSideEncryptionConfiguration><Rule>\
            <ApplyServerSideEncryptionByDefault><KMSMasterKeyID>payroll</KMSMasterKeyID>\
            <SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault>\
            <BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>\
            <BucketKeyEnabled>true</BucketKeyEnabled></Rule></ServerSideEncryptionConfiguration>";
        assert!(parse_stored(stored).expect("a rule").blocks_customer_keys);
        let bytes = stored.into();
        assert_eq!(check(&Document { bytes }).expect("a rule"), stored);
    }
}
