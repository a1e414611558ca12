//! Directories: where people and jobs are known, and which role and label they get here.
//!
//! ```text
//! two operators approve a directory --> its people prove who they are (`sign_in.rs`) --> a rule gives role and label
//! ```
//!
//! A directory is an LDAP server or an OpenID Connect provider. Only operators define directories, and only metadata
//! servers ask them. So neither an administrator of IAM nor a gateway can choose a label.

use super::accounts::{AccessKeySecret, is_user_name};
use super::metadata::WallTime;
use super::policies::is_provider_name;
use super::service::service;
use super::sign_in::{DirectoryOffer, LoginMethod};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use types::codec;
use types::label::Label;
use types::name::is_plain_name;

pub const MAX_DIRECTORIES: usize = 32;
/// Most rules of one directory. Each lookup of a session reads their digests.
pub const MAX_RULES: usize = 256;
/// The longest encoded directory with its secrets. It has to fit into a command, beside its labels.
pub const MAX_DIRECTORY_BYTES: usize = 96 << 10;
/// Most people of one directory whose sign-out is remembered.
pub const MAX_SIGN_OUTS: usize = 1000;
/// The longest name of a person, in bytes.
pub const MAX_PERSON_BYTES: usize = 255;
/// How long a session may last, and how old a token may be, in seconds.
pub const SESSION_SECONDS: RangeInclusive<u32> = 5..=43_200;
/// How long a login may be renewed at most, in seconds: 31 days.
pub const MAX_LOGIN_SECONDS: u32 = 31 * 86_400;
/// The prefixes of AWS's own condition keys. The claims of a directory with such a name could not be told from them.
const RESERVED_NAMES: [&str; 5] = ["aws", "iam", "s3", "saml", "sts"];

/// All that two operators approve about a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Directory {
    /// 1 to 32 lower-case letters, digits and `-`.
    pub name: String,
    pub source: DirectorySource,
    /// One of these covers the label of each rule. Labels for different nations have no common upper bound.
    pub highest_labels: Vec<Label>,
    /// How long a session lasts at most. The directory is asked again for the next one.
    pub session_seconds: u32,
    /// How long a login is renewed, before its person has to sign in again.
    pub login_seconds: u32,
    /// The first rule that fits a person, the request and the gateway counts.
    pub rules: Vec<MappingRule>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectorySource {
    Ldap(LdapSettings),
    OpenId(OpenIdSettings),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LdapSettings {
    /// Replicas, as `ldaps://HOST[:PORT]`, or as `ldap://HOST[:PORT]` for StartTLS.
    pub addresses: Vec<String>,
    /// The certificates that the servers are checked with, in PEM. `None`: those of the host.
    pub authority: Option<PublicDocument>,
    pub flavour: LdapFlavour,
    /// The account that searches for people and groups.
    pub bind_dn: String,
    pub people_base: String,
    /// A filter that entries of people also have to match.
    pub people_filter: Option<String>,
    /// The attribute with the name that people sign in with. `None`: the usual one of the flavour.
    pub name_attribute: Option<String>,
    pub groups_base: String,
}

/// Which attributes say who somebody is, and whether their account is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LdapFlavour {
    /// OpenLDAP, 389 Directory Server, FreeIPA.
    Standard,
    ActiveDirectory,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenIdSettings {
    /// The `iss` of its tokens. It begins with `https://`.
    pub issuer: String,
    /// The clients whose tokens count.
    pub audiences: Vec<String>,
    pub keys: KeySetPlace,
    /// The certificates that the provider is checked with, in PEM. `None`: those of the host.
    pub authority: Option<PublicDocument>,
    /// The claim that names a person: its name, or a JSON pointer.
    pub name_claim: String,
    /// The claim that lists a person's groups, likewise.
    pub groups_claim: String,
    /// How long after it was issued a token counts at most.
    pub token_seconds: u32,
    /// `None`: there is no `strongroom login`. People and jobs bring their tokens.
    pub login: Option<LoginClient>,
}

/// Where the JSON Web Key Set of a provider comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeySetPlace {
    /// The address in the issuer's discovery document.
    Discovered,
    Address(String),
    Given(PublicDocument),
}

/// The client that the metadata servers are at a provider, for the device flow of RFC 8628.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginClient {
    pub id: String,
    pub scopes: Vec<String>,
}

/// Certificates or public keys. They are too long to be printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PublicDocument(pub String);

impl fmt::Debug for PublicDocument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bytes({})", self.0.len())
    }
}

/// Who gets a role and a label. A person has to meet all conditions, and there is at least one.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappingRule {
    /// A value of the provider's claim for groups, or the DN of a group in LDAP.
    pub group: Option<String>,
    /// Claims, by name or JSON pointer, with a value that each must have. LDAP has only `sub`, the person's name.
    pub claims: BTreeMap<String, String>,
    /// The name of the role.
    pub role: String,
    pub label: Label,
}

/// Shows claims as a list, which the audit can put into plain words.
impl fmt::Debug for MappingRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let claims = self.claims.iter();
        let claims: Vec<_> = claims
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        f.debug_struct("Rule")
            .field("group", &self.group)
            .field("claims", &claims)
            .field("role", &self.role)
            .field("label", &self.label)
            .finish()
    }
}

/// What the metadata servers prove themselves with. One operator may replace these: they decide about nobody's access.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectorySecrets {
    /// Of [`LdapSettings::bind_dn`].
    pub bind_password: Option<AccessKeySecret>,
    /// Of the [`LoginClient`], unless that is a public client.
    pub client_secret: Option<AccessKeySecret>,
    /// A bearer token for the discovery document and the keys, as Kubernetes wants it.
    pub keys_token: Option<AccessKeySecret>,
}

impl Directory {
    /// Whether a directory may have this name.
    pub fn is_name(name: &str) -> bool {
        is_plain_name(name, 32, b"-")
            && name == name.to_ascii_lowercase()
            && !RESERVED_NAMES.contains(&name)
    }

    /// What policies call it: in the ARN `oidc-provider/PROVIDER`, and in condition keys such as `PROVIDER:sub`.
    pub fn provider(&self) -> &str {
        let issuer = self.issuer();
        let host = issuer.and_then(|issuer| issuer.strip_prefix("https://"));
        host.unwrap_or(&self.name)
    }

    pub fn issuer(&self) -> Option<&str> {
        match &self.source {
            DirectorySource::Ldap(_) => None,
            DirectorySource::OpenId(openid) => Some(&openid.issuer),
        }
    }

    /// The names of the roles that its rules give.
    pub fn roles(&self) -> BTreeSet<String> {
        self.rules.iter().map(|rule| rule.role.clone()).collect()
    }

    pub fn offer(&self) -> DirectoryOffer {
        DirectoryOffer {
            name: self.name.clone(),
            issuer: self.issuer().map(str::to_owned),
            login: match &self.source {
                DirectorySource::Ldap(_) => Some(LoginMethod::Password),
                DirectorySource::OpenId(it) => it.login.as_ref().map(|_| LoginMethod::Device),
            },
        }
    }

    /// How long somebody keeps access at most after leaving a group, in seconds.
    pub fn longest_access_seconds(&self) -> u32 {
        match &self.source {
            DirectorySource::Ldap(_) => self.session_seconds,
            DirectorySource::OpenId(openid) => {
                self.session_seconds.saturating_add(openid.token_seconds)
            }
        }
    }

    /// Checks all that needs no knowledge of LDAP or TLS.
    ///
    /// # Errors
    /// What is wrong, for the operator.
    pub fn check(&self, secrets: &DirectorySecrets) -> Result<(), String> {
        if !Self::is_name(&self.name) {
            let reserved = RESERVED_NAMES.join(", ");
            return Err(format!(
                "a directory's name has 1 to 32 lower-case letters, digits and -, and is none of {reserved}"
            ));
        }
        if self.rules.len() > MAX_RULES {
            return Err(format!("a directory has at most {MAX_RULES} rules"));
        }
        if codec::encode(&(self, secrets)).len() > MAX_DIRECTORY_BYTES {
            let most = MAX_DIRECTORY_BYTES >> 10;
            return Err(format!(
                "a directory with its rules, certificates and keys has at most {most} KiB"
            ));
        }
        check_seconds("a session lasts", self.session_seconds)?;
        if !(self.session_seconds..=MAX_LOGIN_SECONDS).contains(&self.login_seconds) {
            return Err("a login lasts at least as long as a session, and at most 31 days".into());
        }
        if let DirectorySource::OpenId(openid) = &self.source {
            check_seconds("a token counts for", openid.token_seconds)?;
            if !openid.issuer.starts_with("https://") || !is_provider_name(self.provider()) {
                return Err("the issuer begins with https://, and has no query".into());
            }
        }
        for (number, rule) in (1..).zip(&self.rules) {
            self.check_rule(rule)
                .map_err(|problem| format!("rule {number}: {problem}"))?;
        }
        Ok(())
    }

    fn check_rule(&self, rule: &MappingRule) -> Result<(), &'static str> {
        let mut conditions = rule.group.iter().chain(rule.claims.values()).peekable();
        if conditions.peek().is_none() || conditions.any(String::is_empty) {
            return Err("it needs a group or claims, and none of them may be empty");
        }
        if self.issuer().is_none() && rule.claims.keys().any(|claim| claim != "sub") {
            return Err("people in LDAP have groups, and no other claim than sub");
        }
        if !is_user_name(&rule.role) {
            return Err("a role's name has 1 to 64 letters, digits and +=,.@_-");
        }
        let mut highest = self.highest_labels.iter();
        match highest.any(|highest| highest.dominates(&rule.label)) {
            true => Ok(()),
            false => Err("the directory's highest label does not cover its label"),
        }
    }
}

fn check_seconds(what: &str, seconds: u32) -> Result<(), String> {
    match SESSION_SECONDS.contains(&seconds) {
        true => Ok(()),
        false => Err(format!("{what} 5 seconds to 12 hours")),
    }
}

/// A directory that is in force.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApprovedDirectory {
    pub directory: Directory,
    /// The operators who last approved a change that needed two.
    pub approved_by: [u64; 2],
    pub changed: WallTime,
    pub unusable_roles: UnusableRoles,
}

/// The roles of a directory's rules that give nobody a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnusableRoles {
    /// They do not exist, or nobody may assume them.
    pub missing: Vec<String>,
    /// Their trust policy allows nothing to the directory. Conditions and statements that deny are not looked at.
    pub untrusting: Vec<String>,
}

impl UnusableRoles {
    pub fn is_empty(&self) -> bool {
        self.missing.is_empty() && self.untrusting.is_empty()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryChange {
    /// It is in force.
    Done,
    /// Another operator has to ask for the same within a day.
    Waiting {
        /// The number of the request for approval.
        request: u64,
    },
}

/// What a directory answers now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryCheck {
    /// It answers as it has to. Nobody was asked for, or it cannot be asked about people.
    Answers,
    /// The same, but LDAP has no group for these rules, counted from 1. In Active Directory, only security groups count.
    UnknownGroups(Vec<u32>),
    /// It does not answer, for this reason.
    Unreachable(String),
    /// It does not know the person, or their account is closed.
    NoSuchPerson,
    Person {
        name: String,
        groups: Vec<String>,
        /// The rules that fit, counted from 1.
        rules: Vec<u32>,
    },
}

service! {
    /// Manages directories. An unknown name gives [`NoSuchDirectory`](super::policies::PolicyRefusal::NoSuchDirectory).
    pub trait Directories at "/members/directories/" in directory_calls {
        /// All directories, in the order of their names.
        #[call(Idempotent, by: Operator | Auditor, audit: Routine, scope: none)]
        fn approved_directories() -> Vec<ApprovedDirectory>;
        /// Adds or replaces a directory, or asks for that as one of two operators. One is enough to withdraw rules, and
        /// to replace secrets.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn set_directory(directory: Directory, secrets: DirectorySecrets) -> DirectoryChange;
        /// Removes a directory, and ends its sessions and logins.
        #[call(NotRepeatable, by: Operator, audit: Command, scope: none)]
        fn remove_directory(name: String) -> ();
        /// Ends the sessions and logins of a person, or of everybody. Tokens that they have now no longer count.
        #[call(Idempotent, by: Operator, audit: Command, scope: none)]
        fn sign_out(directory: String, person: Option<String>) -> ();
        /// Asks a directory about a person, or else about the groups of its rules.
        #[call(Idempotent, by: Operator, audit: Read, scope: none)]
        fn check_directory(name: String, person: Option<String>) -> DirectoryCheck;
    }
}
