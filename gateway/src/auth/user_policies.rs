//! The policies that apply to a caller, read once for each lookup of its key.

use messages::accounts::PolicyDocument;
use policy::{Policy, PolicyKind};
use std::sync::Arc;

const DENY_EVERYTHING: &str = r#"{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}"#;

/// Reads documents. They were checked when they were stored. If one is no policy for this build all the same, the
/// caller may do nothing: the document could deny something.
pub(crate) fn parse_all(documents: &[PolicyDocument]) -> Vec<Arc<Policy>> {
    let parse = |document: &PolicyDocument| {
        let parsed = Policy::parse(&document.0, PolicyKind::User).unwrap_or_else(|error| {
            tracing::error!(%error, "a stored policy cannot be read, so its user may do nothing");
            Policy::parse(DENY_EVERYTHING, PolicyKind::User).expect("it is a policy")
        });
        Arc::new(parsed)
    };
    documents.iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use policy::{Decision, NoKeys, Principal, Request};

    /// A stored document that cannot be read denies everything.
    #[test]
    fn unreadable_policies_deny() {
        let allow = r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;
        for (documents, expected) in [
            (vec![], Decision::Neither),
            (vec![allow], Decision::Allow),
            (vec![allow, "{}"], Decision::Deny),
        ] {
            let document = |text: &str| PolicyDocument(text.to_owned());
            let documents: Vec<_> = documents.into_iter().map(document).collect();
            let request = Request {
                principal: Principal::Anonymous,
                action: "s3:GetObject",
                resource: "arn:aws:s3:::bucket/key",
                context: &NoKeys,
            };
            let policies = parse_all(&documents);
            let decisions = policies.iter().map(|policy| policy.decide(&request));
            assert_eq!(Decision::combine(decisions), expected);
        }
    }
}
