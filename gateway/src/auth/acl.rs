//! What access control lists mean: which permission an action needs, and whom a list gives it.

use crate::auth::action::Action;
use crate::auth::caller::Requester;
use crate::auth::decision::AclGrant;
use types::acl::{Acl, AclPermission, Grantee};

/// What can allow an action beside policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AclRule {
    /// This permission in the list of the bucket.
    Bucket(AclPermission),
    /// This permission in the list of the object, or owning it.
    Object(AclPermission),
    /// Having begun the multipart upload.
    Initiator,
}

impl AclRule {
    /// The rule for an action, as S3 documents it. `None`: only policies can allow it.
    pub(crate) fn of(action: Action) -> Option<Self> {
        use AclPermission::{Read, ReadAcp, Write, WriteAcp};
        Some(match action.name {
            "s3:ListBucket" | "s3:ListBucketVersions" | "s3:ListBucketMultipartUploads" => {
                Self::Bucket(Read)
            }
            "s3:PutObject" | "s3:DeleteObject" => Self::Bucket(Write),
            "s3:GetBucketAcl" => Self::Bucket(ReadAcp),
            "s3:PutBucketAcl" => Self::Bucket(WriteAcp),
            "s3:GetObject" | "s3:GetObjectVersion" | "s3:GetObjectTorrent" => Self::Object(Read),
            "s3:GetObjectAcl" | "s3:GetObjectVersionAcl" => Self::Object(ReadAcp),
            "s3:PutObjectAcl" | "s3:PutObjectVersionAcl" => Self::Object(WriteAcp),
            "s3:AbortMultipartUpload" | "s3:ListMultipartUploadParts" => Self::Initiator,
            _ => return None,
        })
    }
}

/// What a list grants to a caller.
pub(crate) fn granted(
    acl: Option<&Acl>,
    requester: &Requester,
    permission: AclPermission,
) -> AclGrant {
    let mut found = AclGrant::Nothing;
    for (to, granted) in acl.into_iter().flat_map(|acl| &acl.0) {
        if *granted != permission && *granted != AclPermission::FullControl {
            continue;
        }
        match (to, requester.principal().id()) {
            (Grantee::User(named), Some(id)) if named == id => return AclGrant::ToCaller,
            (Grantee::AllUsers, _) | (Grantee::AuthenticatedUsers, Some(_)) => {
                found = AclGrant::ToEverybody;
            }
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::caller::Caller;
    use crate::auth::caller::tests::credential;
    use messages::accounts::AccessKeyState;
    use std::sync::Arc;

    /// A list gives each caller what it names, and a grant to the caller itself counts before one to everybody.
    /// Method: a table of lists for a user and for a caller without a signature.
    #[test]
    fn lists_grant_what_they_name() {
        use AclGrant::{Nothing, ToCaller, ToEverybody};
        use AclPermission::{FullControl, Read, Write};
        let credential = credential("key", AccessKeyState::Active);
        let caller = Caller::from_credential(&credential).expect("active");
        let user = Requester::User(Arc::new(caller));
        let me = || Grantee::User("user".into());
        for (list, expected, anonymous) in [
            (vec![], Nothing, Nothing),
            (vec![(me(), Read)], ToCaller, Nothing),
            (vec![(me(), FullControl)], ToCaller, Nothing),
            (vec![(me(), Write)], Nothing, Nothing),
            (
                vec![(Grantee::User("other".into()), Read)],
                Nothing,
                Nothing,
            ),
            (vec![(Grantee::AllUsers, Read)], ToEverybody, ToEverybody),
            (
                vec![(Grantee::AuthenticatedUsers, Read)],
                ToEverybody,
                Nothing,
            ),
            (
                vec![(Grantee::AllUsers, Read), (me(), Read)],
                ToCaller,
                ToEverybody,
            ),
        ] {
            let acl = Acl(list);
            assert_eq!(granted(Some(&acl), &user, Read), expected);
            assert_eq!(granted(Some(&acl), &Requester::Anonymous, Read), anonymous);
        }
        assert_eq!(granted(None, &user, Read), Nothing);
    }
}
