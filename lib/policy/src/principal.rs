//! Principals: whom a statement is about.
//!
//! | in a document | who it is |
//! | --- | --- |
//! | `"*"`, `{"AWS": "*"}` | everybody, also without a signature |
//! | `{"AWS": "123456789012"}`, `{"AWS": "arn:aws:iam::ACCOUNT:root"}` | all users and roles of an account |
//! | `{"AWS": "arn:aws:iam::ACCOUNT:user/NAME"}` | a user. Without an account: of any account |
//! | `{"AWS": "arn:aws:iam::ACCOUNT:role/NAME"}` | all sessions of a role, likewise |
//! | `{"AWS": "arn:aws:sts::ACCOUNT:assumed-role/NAME/SESSION"}` | one session of a role |
//! | `{"CanonicalUser": "ID"}` | the user or role with this id |
//! | `{"Federated": "arn:aws:iam::ACCOUNT:oidc-provider/HOST"}` | everybody whom this provider of identities knows, likewise |
//! | `Service` | nobody who sends requests here |

use crate::document::Node;
use crate::error::{PolicyError, Within};
use crate::request::Principal;
use crate::value::without_account;

/// `Principal` or `NotPrincipal` of a statement.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Principals {
    /// The policy belongs to its principal.
    Owner,
    Only(Vec<Named>),
    AllBut(Vec<Named>),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Named {
    Everybody,
    Account(String),
    User {
        account: String,
        name: String,
    },
    Role {
        account: String,
        name: String,
        /// `None`: every session.
        session: Option<String>,
    },
    Id(String),
    /// The ARN of a provider.
    Provider(String),
    /// A service of AWS.
    Foreign,
}

impl Principals {
    /// Whether a principal is among them. `by_name`: an account does not stand for its users and roles.
    pub(crate) fn include(&self, principal: Principal<'_>, by_name: bool) -> bool {
        match self {
            Self::Owner => true,
            Self::Only(named) => named.iter().any(|named| {
                !(by_name && matches!(named, Named::Account(_))) && named.is(principal)
            }),
            // An account stands for its root user here, and there is none.
            Self::AllBut(named) => !named
                .iter()
                .any(|named| !matches!(named, Named::Account(_)) && named.is(principal)),
        }
    }

    /// Whether everybody is among them.
    pub(crate) fn are_everybody(&self) -> bool {
        match self {
            Self::Owner => false,
            Self::Only(named) => named.contains(&Named::Everybody),
            Self::AllBut(_) => true,
        }
    }
}

impl Named {
    fn is(&self, principal: Principal<'_>) -> bool {
        let (account, name, role_session) = match principal {
            Principal::Anonymous => return *self == Self::Everybody,
            Principal::Federated { provider } => {
                return match self {
                    Self::Everybody => true,
                    Self::Provider(named) => {
                        named == provider || without_account(provider).as_ref() == Some(named)
                    }
                    _ => false,
                };
            }
            Principal::User { account, name, .. } => (account, name, None),
            Principal::Role {
                account,
                name,
                session,
                ..
            } => (account, name, Some(session)),
        };
        let is_in = |named: &String| named.is_empty() || named == account;
        match self {
            Self::Everybody => true,
            Self::Account(named) => named == account,
            Self::User {
                account: named,
                name: user,
            } => role_session.is_none() && user == name && is_in(named),
            Self::Role {
                account: named,
                name: role,
                session,
            } => {
                let is_session = |own| session.as_ref().is_none_or(|named| named == own);
                role == name && is_in(named) && role_session.is_some_and(is_session)
            }
            Self::Id(named) => principal.id() == Some(named),
            Self::Provider(_) | Self::Foreign => false,
        }
    }
}

/// Reads the value of `Principal` or `NotPrincipal`.
pub(crate) fn parse(node: Node) -> Result<Vec<Named>, PolicyError> {
    let kinds = match node {
        Node::Text(text) if text == "*" => return Ok(vec![Named::Everybody]),
        Node::Object(kinds) if !kinds.is_empty() => kinds,
        _ => {
            return Err(PolicyError::new(
                "this must be \"*\" or an object such as {\"AWS\": …}",
            ));
        }
    };
    let mut all = Vec::new();
    for (kind, node) in kinds {
        let (place, read): (_, fn(&str) -> Option<Named>) = match kind.as_str() {
            "AWS" => ("AWS", parse_aws),
            "CanonicalUser" => ("CanonicalUser", |id| {
                (!id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric()))
                    .then(|| Named::Id(id.to_owned()))
            }),
            "Service" => ("Service", |name| is_host(name).then_some(Named::Foreign)),
            "Federated" => ("Federated", |name| {
                let is_provider = name.starts_with("arn:") || is_host(name);
                is_provider.then(|| Named::Provider(name.to_owned()))
            }),
            _ => {
                let problem = "the kinds of principals are AWS, CanonicalUser, Service, Federated";
                return Err(PolicyError::new(problem));
            }
        };
        for (at, text) in (1..).zip(node.texts().within(place)?) {
            let named = read(&text).ok_or_else(|| {
                PolicyError::new(format!("value {at} is no principal")).within(place)
            })?;
            all.push(named);
        }
    }
    Ok(all)
}

fn is_host(name: &str) -> bool {
    name.contains('.')
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b".-/".contains(&byte))
}

/// `*`, an account, or the ARN of an account, user or role. AWS allows no wildcards in parts of them.
fn parse_aws(text: &str) -> Option<Named> {
    if text == "*" {
        return Some(Named::Everybody);
    }
    if text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(Named::Account(text.to_owned()));
    }
    if text.contains(['*', '?']) {
        return None;
    }
    let (service, rest) = text.strip_prefix("arn:aws:")?.split_once("::")?;
    let (account, who) = rest.split_once(':')?;
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    if !account.bytes().all(plain) {
        return None;
    }
    let account = account.to_owned();
    match (service, who.split_once('/')) {
        ("iam", None) if who == "root" && !account.is_empty() => Some(Named::Account(account)),
        ("iam", Some(("user", name))) if !name.is_empty() => {
            let name = name.to_owned();
            Some(Named::User { account, name })
        }
        ("iam", Some(("role", name))) if !name.is_empty() => Some(Named::Role {
            account,
            name: name.to_owned(),
            session: None,
        }),
        ("sts", Some(("assumed-role", session))) => {
            let (name, session) = session.split_once('/')?;
            (!name.is_empty() && !session.is_empty()).then(|| Named::Role {
                account,
                name: name.to_owned(),
                session: Some(session.to_owned()),
            })
        }
        ("sts", Some(("federated-user", name))) if !name.is_empty() => Some(Named::Foreign),
        _ => None,
    }
}
