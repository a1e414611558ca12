//! AWS's condition keys, and what Strongroom makes of each.
//!
//! A key is one of three kinds: requests here can have it ([`KEYS`]); AWS knows it, but it describes something that
//! does not exist here, so it is always absent (`absent`); or AWS does not know it, and a new policy may not use it.
//!
//! The names are those of AWS's Service Authorization Reference for S3, IAM and STS, and of its list of global keys, as
//! of October 2026. A name that ends with `/` is followed by the name of a tag. The gateway gives the values.

mod absent;

use Actions::{All, Objects, Only, S3};
use Since::{Level7, Level8, Level8ForUnsigned, Revised};

/// What the catalogue says about a key.
#[derive(Clone, Copy, Debug)]
pub(crate) enum KeyKind {
    /// Requests can have it.
    Given(&'static GivenKey),
    /// AWS knows it, and no request here has it.
    Absent,
    /// AWS does not know it.
    Unknown,
}

/// A key that requests can have.
#[derive(Debug)]
pub(crate) struct GivenKey {
    /// As AWS spells it.
    pub(crate) name: &'static str,
    pub(crate) actions: Actions,
    pub(crate) since: Since,
}

impl GivenKey {
    /// Whether a session of an identity provider keeps it. Up to level 8, only the request for the session had it.
    pub(crate) fn is_of_identity(&self) -> bool {
        [CLAIM, FEDERATED_PROVIDER].contains(&self.name)
    }
}

/// The actions whose requests can have a key.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Actions {
    All,
    S3,
    /// Those of S3 on objects.
    Objects,
    /// These, in lower case.
    Only(&'static [&'static str]),
}

/// The first release that gives a key its value, by the highest feature level that it knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Since {
    Level7,
    Level8,
    /// Signed requests had it at level 7.
    Level8ForUnsigned,
    /// Some requests have another value than at level 7. The text says which.
    Revised(&'static str),
}

/// What an upload can need, and the actions that change the same things later.
const WRITES: Actions = Only(&[
    "s3:putobject",
    "s3:putobjectacl",
    "s3:putobjectversionacl",
    "s3:putobjecttagging",
    "s3:putobjectversiontagging",
    "s3:putobjectretention",
    "s3:putobjectlegalhold",
    "s3:bypassgovernanceretention",
]);
const GRANTS: Actions = Only(&[
    "s3:createbucket",
    "s3:putbucketacl",
    "s3:putobject",
    "s3:putobjectacl",
    "s3:putobjectversionacl",
    "s3:putobjecttagging",
    "s3:putobjectretention",
    "s3:putobjectlegalhold",
]);
const LISTINGS: Actions = Only(&[
    "s3:listbucket",
    "s3:listbucketversions",
    "s3:listbucketmultipartuploads",
]);
const ATTACHMENTS: Actions = Only(&[
    "iam:attachgrouppolicy",
    "iam:attachrolepolicy",
    "iam:attachuserpolicy",
    "iam:detachgrouppolicy",
    "iam:detachrolepolicy",
    "iam:detachuserpolicy",
]);
const NEW_BUCKETS: Actions = Only(&["s3:createbucket"]);
const ASSUME_ROLE: &str = "sts:assumerole";
pub(crate) const ASSUME_WITH_TOKEN: &str = "sts:assumerolewithwebidentity";
const TOKENS: Actions = Only(&[ASSUME_WITH_TOKEN]);

const CLAIM: &str = "the claim of a token";
const FEDERATED_PROVIDER: &str = "aws:FederatedProvider";
const OF_UPLOAD: Since =
    Revised("parts and completions have the value that their upload was begun with");

const fn key(name: &'static str, actions: Actions, since: Since) -> GivenKey {
    GivenKey {
        name,
        actions,
        since,
    }
}

/// The keys that requests can have, apart from the claims of tokens.
#[rustfmt::skip]
static KEYS: &[GivenKey] = &[
    key("aws:CurrentTime", All, Level7),
    key("aws:EpochTime", All, Level7),
    key(FEDERATED_PROVIDER, All, Level8),
    key("aws:MultiFactorAuthPresent", All, Level8),
    key("aws:PrincipalAccount", All, Level8ForUnsigned),
    key("aws:PrincipalArn", All, Level7),
    key("aws:PrincipalIsAWSService", All, Level8),
    key("aws:PrincipalType", All, Level7),
    key("aws:Referer", All, Level7),
    key("aws:RequestedRegion", All, Level8),
    key("aws:RequestTag/", NEW_BUCKETS, Level8),
    key("aws:ResourceAccount", All, Level7),
    key("aws:SecureTransport", All, Level7),
    key("aws:SourceIp", All, Level7),
    key("aws:TagKeys", NEW_BUCKETS, Level8),
    key("aws:TokenIssueTime", All, Level7),
    key("aws:UserAgent", All, Level7),
    key("aws:userid", All, Level8ForUnsigned),
    key("aws:username", All, Level7),
    key("aws:ViaAWSMCPService", All, Level8),
    key("aws:ViaAWSService", All, Level8),
    key("iam:PolicyARN", ATTACHMENTS, Level7),
    key("s3:authType", S3, Revised("uploads from forms have the value POST")),
    key("s3:delimiter", LISTINGS, Level7),
    key("s3:ExistingObjectTag/", Objects, Level7),
    key("s3:if-match", Objects, Level8),
    key("s3:if-none-match", WRITES, Level8),
    key("s3:locationconstraint", NEW_BUCKETS, Level8),
    key("s3:max-keys", LISTINGS, Level7),
    key("s3:object-lock-legal-hold", WRITES, Level8),
    key("s3:object-lock-mode", WRITES, Level8),
    key("s3:object-lock-remaining-retention-days", WRITES, Level8),
    key("s3:object-lock-retain-until-date", WRITES, Level8),
    key("s3:ObjectCreationOperation", WRITES, Level8),
    key("s3:prefix", LISTINGS, Level7),
    key("s3:RequestObjectTag/", WRITES, OF_UPLOAD),
    key("s3:RequestObjectTagKeys", WRITES, OF_UPLOAD),
    key("s3:ResourceAccount", S3, Level7),
    key("s3:signatureAge", S3, Level8),
    key("s3:signatureversion", S3, Level7),
    key("s3:TlsVersion", S3, Level8),
    key("s3:versionid", Objects, Level7),
    key("s3:x-amz-acl", GRANTS, OF_UPLOAD),
    key("s3:x-amz-bucket-namespace", NEW_BUCKETS, Level7),
    key("s3:x-amz-content-sha256", S3, Level7),
    key("s3:x-amz-copy-source", WRITES, Level7),
    key("s3:x-amz-grant-full-control", GRANTS, OF_UPLOAD),
    key("s3:x-amz-grant-read", GRANTS, OF_UPLOAD),
    key("s3:x-amz-grant-read-acp", GRANTS, OF_UPLOAD),
    key("s3:x-amz-grant-write", GRANTS, OF_UPLOAD),
    key("s3:x-amz-grant-write-acp", GRANTS, OF_UPLOAD),
    key("s3:x-amz-metadata-directive", WRITES, Level7),
    key("s3:x-amz-object-annotation-directive", WRITES, Level7),
    key("s3:x-amz-object-ownership", NEW_BUCKETS, Level8),
    key("s3:x-amz-server-side-encryption", WRITES, OF_UPLOAD),
    key("s3:x-amz-server-side-encryption-aws-kms-key-id", WRITES, OF_UPLOAD),
    key("s3:x-amz-server-side-encryption-customer-algorithm", Objects, OF_UPLOAD),
    key("s3:x-amz-storage-class", WRITES, Level7),
    key("s3:x-amz-website-redirect-location", WRITES, Level7),
    key("sts:ExternalId", Only(&[ASSUME_ROLE]), Level7),
    key("sts:RoleAuthorizedByIdp", TOKENS, Level8),
    key("sts:RoleSessionName", Only(&[ASSUME_ROLE, ASSUME_WITH_TOKEN]), Level7),
];

/// `PROVIDER:aud`, `PROVIDER:sub` and `PROVIDER:amr`.
static BASIC_CLAIM: GivenKey = key(CLAIM, All, Level7);
/// `PROVIDER:` with one of [`OTHER_CLAIMS`].
static OTHER_CLAIM: GivenKey = key(CLAIM, All, Level8);

/// The further claims that AWS reads from the tokens of some identity provider.
const OTHER_CLAIMS: &str = "\
actor actor_id app_id build_branch cluster_id cluster_name email enterprise_id environment google/organization_number \
id job_workflow_ref namespace_id oaud oidc.circleci.com/project-id organization_id organization_slug pipeline_id \
pipeline_slug pipeline_source project_id ref ref_protected repository repository_id repository_owner_id rpst_id \
runner_environment user_access_level user_email user_id user_login workflow";

/// The keys that are `false` in every request that has them, in lower case.
pub(crate) const NEVER_TRUE: [&str; 4] = [
    "aws:multifactorauthpresent",
    "aws:principalisawsservice",
    "aws:viaawsmcpservice",
    "aws:viaawsservice",
];

/// The keys whose value is the ARN of a user, role, policy or provider, in lower case.
pub(crate) const IAM_ARNS: [&str; 3] =
    ["aws:federatedprovider", "aws:principalarn", "iam:policyarn"];

/// The claims that are condition keys, after the name of their provider.
pub fn claim_names() -> impl Iterator<Item = &'static str> {
    let basic = ["aud", "sub", "amr"];
    basic.into_iter().chain(OTHER_CLAIMS.split(' '))
}

pub(crate) fn is_claim(name: &str) -> bool {
    matches!(kind_of(name), KeyKind::Given(given) if given.name == CLAIM)
}

/// Looks up a key, which is given in lower case.
pub(crate) fn kind_of(name: &str) -> KeyKind {
    if let Some(given) = KEYS.iter().find(|given| is_named(given.name, name)) {
        return KeyKind::Given(given);
    }
    let (service, _) = name.split_once(':').unwrap_or_default();
    if ["aws", "iam", "s3", "saml", "sts"].contains(&service) {
        return match absent::KEYS.split(' ').any(|known| is_named(known, name)) {
            true => KeyKind::Absent,
            false => KeyKind::Unknown,
        };
    }
    // The name of a provider may have a colon before its port.
    match name.rsplit_once(':').unwrap_or_default() {
        (_, "aud" | "sub" | "amr") => KeyKind::Given(&BASIC_CLAIM),
        (_, claim) if OTHER_CLAIMS.split(' ').any(|known| known == claim) => {
            KeyKind::Given(&OTHER_CLAIM)
        }
        _ if absent::SERVICES.split(' ').any(|known| known == service) => KeyKind::Absent,
        _ => KeyKind::Unknown,
    }
}

/// Whether a key has this name of the catalogue.
fn is_named(known: &str, name: &str) -> bool {
    match known.ends_with('/') {
        true => name
            .split_at_checked(known.len())
            .is_some_and(|(start, tag)| start.eq_ignore_ascii_case(known) && !tag.is_empty()),
        false => known.eq_ignore_ascii_case(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The manual names every key that requests can have, and no key is in both lists.
    #[test]
    fn the_manual_names_every_given_key() {
        let manual = include_str!("../../../../docs/stewarding/policies.md");
        for GivenKey { name, .. } in KEYS {
            let shown = format!("`{name}{}`", if name.ends_with('/') { "KEY" } else { "" });
            assert!(manual.contains(&shown), "{name}");
            let mut absent = absent::KEYS.split(' ');
            assert!(!absent.any(|one| one.eq_ignore_ascii_case(name)), "{name}");
        }
    }
}
