//! The access control list that a request asks for: a canned one, grants in headers, or a document.

use super::request::joined_header;
use crate::error_details::invalid_argument;
use http::HeaderMap;
use s3s::dto::{AccessControlPolicy, Grant, Permission, Type};
use s3s::{S3ErrorCode, S3Result, s3_error};
use types::acl::{Acl, AclPermission, Grantee, MAX_GRANTS};

/// Names a canned list.
pub(super) const ACL_HEADER: &str = "x-amz-acl";
/// Begins the names of headers with grants.
pub(super) const GRANT_PREFIX: &str = "x-amz-grant-";
/// The permissions by their names in headers and in documents.
const PERMISSIONS: [(&str, &str, AclPermission); 5] = [
    ("x-amz-grant-read", Permission::READ, AclPermission::Read),
    ("x-amz-grant-write", Permission::WRITE, AclPermission::Write),
    (
        "x-amz-grant-read-acp",
        Permission::READ_ACP,
        AclPermission::ReadAcp,
    ),
    (
        "x-amz-grant-write-acp",
        Permission::WRITE_ACP,
        AclPermission::WriteAcp,
    ),
    (
        "x-amz-grant-full-control",
        Permission::FULL_CONTROL,
        AclPermission::FullControl,
    ),
];
/// The groups by their names.
static GROUPS: [(&str, Grantee); 2] = [
    (
        "http://acs.amazonaws.com/groups/global/AllUsers",
        Grantee::AllUsers,
    ),
    (
        "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
        Grantee::AuthenticatedUsers,
    ),
];
/// Hexadecimal digits of a user's id.
const USER_ID_DIGITS: usize = 64;

/// What a request says about the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestedAcl {
    /// Nothing.
    Default,
    Canned(CannedAcl),
    Grants(Acl),
}

/// The canned lists, apart from those for services of AWS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CannedAcl {
    Private,
    PublicRead,
    PublicReadWrite,
    AuthenticatedRead,
    BucketOwnerRead,
    BucketOwnerFullControl,
}

impl CannedAcl {
    /// Reads the name of a list.
    ///
    /// # Errors
    /// There is no such list, or it is for a service of AWS.
    pub(crate) fn parse(name: &str) -> S3Result<Self> {
        Ok(match name {
            "private" => Self::Private,
            "public-read" => Self::PublicRead,
            "public-read-write" => Self::PublicReadWrite,
            "authenticated-read" => Self::AuthenticatedRead,
            "bucket-owner-read" => Self::BucketOwnerRead,
            "bucket-owner-full-control" => Self::BucketOwnerFullControl,
            "aws-exec-read" | "log-delivery-write" => {
                return Err(s3_error!(
                    NotImplemented,
                    "This canned ACL is for a service that does not exist here."
                ));
            }
            _ => {
                return Err(invalid_argument(
                    "x-amz-acl",
                    "There is no such canned ACL.",
                ));
            }
        })
    }
}

impl RequestedAcl {
    /// Reads the headers of a request.
    ///
    /// # Errors
    /// A header is malformed, or there are both a canned list and grants.
    pub(crate) fn of(headers: &HeaderMap) -> S3Result<Self> {
        let canned = joined_header(headers, ACL_HEADER);
        let canned = canned.as_deref().map(CannedAcl::parse).transpose()?;
        let mut grants = Vec::new();
        for (name, _, permission) in PERMISSIONS {
            if let Some(named) = joined_header(headers, name) {
                for grantee in named.split(',') {
                    grants.push((parse_grantee(grantee)?, permission));
                }
            }
        }
        match (canned, grants.is_empty()) {
            (Some(canned), true) => Ok(Self::Canned(canned)),
            (Some(_), false) => Err(s3_error!(
                InvalidRequest,
                "Specifying both Canned ACLs and Header Grants is not allowed"
            )),
            (None, true) => Ok(Self::Default),
            (None, false) => bounded(grants).map(Self::Grants),
        }
    }

    /// Reads a document for something that the user `owner` owns.
    ///
    /// # Errors
    /// The document is malformed, or names another owner.
    pub(crate) fn from_document(list: AccessControlPolicy, owner: &str) -> S3Result<Self> {
        let named = list.owner.and_then(|owner| owner.id);
        if named.ok_or(S3ErrorCode::MalformedACLError)? != owner {
            return Err(S3ErrorCode::AccessDenied.into());
        }
        let grants = list.grants.ok_or(S3ErrorCode::MalformedACLError)?;
        let grants: S3Result<_> = grants.into_iter().map(read_grant).collect();
        bounded(grants?).map(Self::Grants)
    }

    /// The list for something of `owner` in a bucket of `bucket_owner`. `None`: only the owner has a permission.
    pub(crate) fn resolve(self, owner: &str, bucket_owner: &str) -> Option<Acl> {
        use AclPermission::{FullControl, Read, Write};
        let full = (Grantee::User(owner.to_owned()), FullControl);
        let to_bucket_owner = |permission| {
            let others = owner != bucket_owner;
            others.then(|| (Grantee::User(bucket_owner.to_owned()), permission))
        };
        let canned = match self {
            Self::Default => return None,
            Self::Grants(acl) if acl.0 == [full.clone()] => return None,
            Self::Grants(acl) => return Some(acl),
            Self::Canned(canned) => canned,
        };
        let grants = match canned {
            CannedAcl::Private => return None,
            CannedAcl::PublicRead => vec![(Grantee::AllUsers, Read), full],
            CannedAcl::PublicReadWrite => {
                vec![(Grantee::AllUsers, Read), (Grantee::AllUsers, Write), full]
            }
            CannedAcl::AuthenticatedRead => vec![(Grantee::AuthenticatedUsers, Read), full],
            CannedAcl::BucketOwnerRead => vec![full, to_bucket_owner(Read)?],
            CannedAcl::BucketOwnerFullControl => vec![full, to_bucket_owner(FullControl)?],
        };
        Some(Acl(grants))
    }

    /// Whether it says what holds where lists are disabled: the owner of the bucket has full control, and no list gives
    /// anything to others.
    pub(crate) fn gives_all_to(self, bucket_owner: &str) -> bool {
        let owner = Grantee::User(bucket_owner.to_owned());
        self.resolve(bucket_owner, bucket_owner).is_none_or(|acl| {
            acl.0.contains(&(owner.clone(), AclPermission::FullControl))
                && acl.0.iter().all(|(to, _)| *to == owner)
        })
    }
}

/// The name of a permission in documents.
pub(crate) fn permission_name(permission: AclPermission) -> &'static str {
    let mut names = PERMISSIONS.iter();
    let found = names.find(|(_, _, known)| *known == permission);
    found.map_or(Permission::FULL_CONTROL, |(_, name, _)| name)
}

/// The name of a group. `None`: it is a user.
pub(crate) fn group_uri(grantee: &Grantee) -> Option<&'static str> {
    let mut groups = GROUPS.iter();
    let found = groups.find(|(_, group)| group == grantee);
    found.map(|(uri, _)| *uri)
}

/// Groups come first, as clients of other stores expect it.
fn bounded(mut grants: Vec<(Grantee, AclPermission)>) -> S3Result<Acl> {
    if grants.len() > MAX_GRANTS {
        return Err(s3_error!(
            MalformedACLError,
            "An ACL can have {MAX_GRANTS} grants at most."
        ));
    }
    grants.sort_by_key(|(to, _)| matches!(to, Grantee::User(_)));
    Ok(Acl(grants))
}

/// Reads `id="…"` or `uri="…"` in a header.
fn parse_grantee(text: &str) -> S3Result<Grantee> {
    let (kind, name) = text
        .split_once('=')
        .ok_or_else(|| s3_error!(InvalidArgument, "Argument format not recognized"))?;
    let name = name.trim().trim_matches('"');
    match kind.trim().to_ascii_lowercase().as_str() {
        "id" => user(name),
        "uri" => group(name),
        "emailaddress" => Err(S3ErrorCode::UnresolvableGrantByEmailAddress.into()),
        _ => Err(s3_error!(InvalidArgument, "Argument format not recognized")),
    }
}

fn read_grant(grant: Grant) -> S3Result<(Grantee, AclPermission)> {
    let (Some(to), Some(permission)) = (grant.grantee, grant.permission) else {
        return Err(S3ErrorCode::MalformedACLError.into());
    };
    let mut names = PERMISSIONS.iter();
    let permission = names.find(|(_, name, _)| *name == permission.as_str());
    let (_, _, permission) = permission.ok_or(S3ErrorCode::MalformedACLError)?;
    let grantee = match to.type_.as_str() {
        Type::CANONICAL_USER => user(&to.id.unwrap_or_default())?,
        Type::GROUP => group(&to.uri.unwrap_or_default())?,
        // Users have no e-mail address here.
        Type::AMAZON_CUSTOMER_BY_EMAIL => {
            return Err(S3ErrorCode::UnresolvableGrantByEmailAddress.into());
        }
        _ => return Err(S3ErrorCode::MalformedACLError.into()),
    };
    Ok((grantee, *permission))
}

fn user(id: &str) -> S3Result<Grantee> {
    match id.len() == USER_ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        true => Ok(Grantee::User(id.to_owned())),
        false => Err(s3_error!(InvalidArgument, "Invalid id")),
    }
}

fn group(uri: &str) -> S3Result<Grantee> {
    let found = GROUPS.iter().find(|(known, _)| *known == uri);
    let found = found.ok_or_else(|| s3_error!(InvalidArgument, "Invalid group uri"))?;
    Ok(found.1.clone())
}

#[cfg(test)]
mod tests {
    use super::super::request::Request;
    use super::*;
    use s3s::dto::{Grantee as ShownGrantee, Owner};

    const ME: &str = "11d1558fc6b9ea4ee3a07ba0ea8bb9a2b11d1558fc6b9ea4ee3a07ba0ea8bb9a";
    const YOU: &str = "22d1558fc6b9ea4ee3a07ba0ea8bb9a2b11d1558fc6b9ea4ee3a07ba0ea8bb9a";

    fn code<T>(result: S3Result<T>) -> String {
        let error = result.err();
        error.map_or_else(String::new, |error| error.code().as_str().to_owned())
    }

    fn grant(kind: &'static str, to: &str, permission: &'static str) -> Grant {
        Grant {
            grantee: Some(ShownGrantee {
                display_name: None,
                email_address: None,
                id: Some(to.into()),
                type_: Type::from_static(kind),
                uri: Some(to.into()),
            }),
            permission: Some(Permission::from_static(permission)),
        }
    }

    /// Documents are read as S3 documents them, and mistakes are refused.
    /// Method: a table of lists for something that one user owns.
    #[test]
    fn documents_are_read() {
        let full = || grant("CanonicalUser", ME, "FULL_CONTROL");
        let list = |named: &str, grants: Vec<Grant>| AccessControlPolicy {
            owner: Some(Owner {
                id: Some(named.into()),
                display_name: None,
            }),
            grants: Some(grants),
        };
        let everybody = GROUPS[0].0;
        for (list, expected) in [
            (list(ME, vec![full()]), ""),
            (list(ME, Vec::new()), ""),
            (
                list(ME, vec![full(), grant("CanonicalUser", YOU, "READ")]),
                "",
            ),
            (
                list(ME, vec![full(), grant("Group", everybody, "READ")]),
                "",
            ),
            (list(ME, vec![full(); MAX_GRANTS + 1]), "MalformedACLError"),
            (list(YOU, vec![full()]), "AccessDenied"),
            (
                list(ME, vec![grant("CanonicalUser", "_you", "READ")]),
                "InvalidArgument",
            ),
            (
                list(ME, vec![grant("Group", ME, "READ")]),
                "InvalidArgument",
            ),
            (
                list(ME, vec![grant("AmazonCustomerByEmail", ME, "READ")]),
                "UnresolvableGrantByEmailAddress",
            ),
            (
                list(ME, vec![grant("Someone", ME, "READ")]),
                "MalformedACLError",
            ),
            (
                list(ME, vec![grant("CanonicalUser", ME, "FLY")]),
                "MalformedACLError",
            ),
            (list(ME, vec![Grant::default()]), "MalformedACLError"),
            (AccessControlPolicy::default(), "MalformedACLError"),
        ] {
            let shown = format!("{list:?}");
            assert_eq!(
                code(RequestedAcl::from_document(list, ME)),
                expected,
                "{shown}"
            );
        }
    }

    /// Headers name canned lists or grants, also after a presigned URL has moved them.
    /// Method: a table of requests.
    #[test]
    fn headers_are_read() {
        use AclPermission::{FullControl, Read};
        let user = |id: &str| Grantee::User(id.into());
        for (name, value, expected) in [
            ("x-amz-acl", "private".to_owned(), Ok(None)),
            ("x-amz-acl", "open".to_owned(), Err("InvalidArgument")),
            (
                "x-amz-acl",
                "aws-exec-read".to_owned(),
                Err("NotImplemented"),
            ),
            (
                "x-amz-acl",
                "public-read".to_owned(),
                Ok(Some(vec![
                    (Grantee::AllUsers, Read),
                    (user(ME), FullControl),
                ])),
            ),
            (
                "x-amz-acl",
                "bucket-owner-full-control".to_owned(),
                Ok(Some(vec![
                    (user(ME), FullControl),
                    (user(YOU), FullControl),
                ])),
            ),
            (
                "x-amz-grant-read",
                format!("id=\"{YOU}\", uri={}", GROUPS[1].0),
                Ok(Some(vec![
                    (Grantee::AuthenticatedUsers, Read),
                    (user(YOU), Read),
                ])),
            ),
            ("x-amz-grant-full-control", format!("id={ME}"), Ok(None)),
            (
                "x-amz-grant-read",
                "id=x".to_owned(),
                Err("InvalidArgument"),
            ),
            ("x-amz-grant-read", ME.to_owned(), Err("InvalidArgument")),
        ] {
            let in_header = Request::example("/b", &[(name, &value)]);
            let encoded = crate::query::percent_encode(&value);
            let in_query = Request::example(&format!("/b?{}={encoded}", name.to_uppercase()), &[]);
            for mut request in [in_header, in_query] {
                request.restore_headers().expect("a header");
                let read = RequestedAcl::of(request.headers());
                let read = read.map(|acl| acl.resolve(ME, YOU).map(|acl| acl.0));
                let read = read.map_err(|error| error.code().as_str().to_owned());
                let expected = expected.clone().map_err(str::to_owned);
                assert!(read == expected, "{name}: {value}");
            }
        }
    }
}
