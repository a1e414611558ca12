//! Directories: who approves them, and which sessions they give.
//!
//! This file has an OpenID Connect provider whose keys are part of its directory, so nothing is fetched. Operators' calls
//! need a registrar, so these tests apply their commands. `wire/directories.rs` makes the calls.

mod approvals;
mod sessions;

use crate::fixture::{Machine, OverMemoryLog};
use bytes::Bytes;
use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use messages::AccountService;
use messages::accounts::AccessKeySecret;
use messages::directories::{
    Directory, DirectorySecrets, DirectorySource, KeySetPlace, MappingRule, OpenIdSettings,
    PublicDocument,
};
use messages::metadata::{MetadataError, WallTime};
use messages::policies::PolicyChange;
use messages::roles::{AssumedRole, FoundSession, IssuedSession, NewSession, SessionOrigin};
use messages::sign_in::{Proof, SignIn, SignInRefusal};
use serde::Serialize;
use serde_json::{Value, json};
use strongroom_metadata::command::{ClusterCommand, DirectoryCommand};
use strongroom_metadata::raft::time::wall_now;
use strongroom_metadata::tables::{Mapping, SignOutRow, SiteSecret};
use strongroom_metadata::{Command, MetadataServer, Proposal, Reply, apply};
use types::{Label, TenantId, codec};

/// Its members get the role `reader` at level 2.
pub(crate) const ANALYSTS: &str = "planted-analysts";
/// Its members get the role `reader` at level 0.
pub(crate) const STAFF: &str = "planted-staff";
const TENANT: TenantId = TenantId::new(1);
const KEY_ID: &str = "one";

/// An OpenID Connect provider.
pub(crate) struct Provider {
    /// The name of its directory.
    name: &'static str,
    key: EncodingKey,
}

impl Provider {
    pub(crate) fn new(name: &'static str) -> Self {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let key = EncodingKey::from_ec_der(&pair.serialize_der());
        Self { name, key }
    }

    /// Its rules are for [`ANALYSTS`], for the unit `research`, and for [`STAFF`].
    pub(crate) fn directory(&self) -> Directory {
        let mut key = Jwk::from_encoding_key(&self.key, Algorithm::ES256).unwrap();
        key.common.key_id = Some(KEY_ID.to_owned());
        let keys = serde_json::to_string(&JwkSet { keys: vec![key] }).unwrap();
        let settings = OpenIdSettings {
            issuer: self.issuer(),
            audiences: vec!["store".into()],
            keys: KeySetPlace::Given(PublicDocument(keys)),
            authority: None,
            name_claim: "sub".into(),
            groups_claim: "groups".into(),
            token_seconds: 3600,
            login: None,
        };
        let of_unit = MappingRule {
            group: None,
            claims: [("/unit/name".into(), "research".into())].into(),
            role: "writer".into(),
            label: level(1),
        };
        Directory {
            name: self.name.to_owned(),
            source: DirectorySource::OpenId(settings),
            highest_labels: vec![level(2)],
            session_seconds: 1800,
            login_seconds: 86_400,
            rules: vec![rule(ANALYSTS, 2), of_unit, rule(STAFF, 0)],
        }
    }

    /// A request with a token that was issued just now.
    pub(crate) fn request(&self, person: &str, groups: &[&str]) -> SignIn {
        self.request_with(person, groups, json!({}))
    }

    /// The same with other or further claims. A claim that is null is left out.
    pub(crate) fn request_with(&self, person: &str, groups: &[&str], changes: Value) -> SignIn {
        let mut claims = json!({
            "iss": self.issuer(), "sub": person, "aud": "store", "groups": groups,
            "iat": seconds_ago(0), "exp": seconds_ago(0) + 3600,
        });
        let all = claims.as_object_mut().unwrap();
        all.extend(changes.as_object().unwrap().clone());
        all.retain(|_, value| !value.is_null());
        let mut header = Header::new(Algorithm::ES256);
        header.kid = Some(KEY_ID.to_owned());
        let token = jsonwebtoken::encode(&header, &claims, &self.key).unwrap();
        SignIn {
            proof: Proof::Token {
                directory: self.name.to_owned(),
                token: AccessKeySecret::new(token),
            },
            role: None,
            label: None,
            session: None,
            policy: None,
            seconds: None,
        }
    }

    fn issuer(&self) -> String {
        format!("https://{}.example.org", self.name)
    }
}

/// A time as tokens have it.
pub(crate) fn seconds_ago(seconds: u64) -> u64 {
    wall_now().0 / 1000 - seconds
}

fn level(level: u16) -> Label {
    Label {
        level,
        ..Label::default()
    }
}

/// Gives the members of a group the role `reader` at a level.
pub(crate) fn rule(group: &str, at: u16) -> MappingRule {
    MappingRule {
        group: Some(group.to_owned()),
        claims: [].into(),
        role: "reader".into(),
        label: level(at),
    }
}

fn openid(directory: &mut Directory) -> &mut OpenIdSettings {
    match &mut directory.source {
        DirectorySource::OpenId(settings) => settings,
        other => panic!("{other:?}"),
    }
}

pub(crate) async fn add_role(accounts: &dyn AccountService, name: &str) {
    let add = PolicyChange::AddRole {
        name: name.to_owned(),
        tenant: TENANT,
        trust: "trust".into(),
        description: String::new(),
        max_seconds: 7200,
    };
    accounts.change_policies(add).await.unwrap();
}

/// Why a sign-in is refused. `None`: it is not.
pub(crate) async fn refusal(
    accounts: &dyn AccountService,
    request: SignIn,
) -> Option<SignInRefusal> {
    match accounts.sign_in(request).await {
        Ok(_) => None,
        Err(MetadataError::SignInRefused(refusal)) => Some(refusal),
        Err(MetadataError::NoRuleFor(_)) => Some(SignInRefusal::NoRule),
        Err(other) => panic!("{other:?}"),
    }
}

pub(crate) async fn is_active(accounts: &dyn AccountService, issued: &IssuedSession) -> bool {
    let key = issued.session.credential.key.id.clone();
    let found = accounts.session(key, issued.token.clone()).await.unwrap();
    matches!(found, FoundSession::Active(_))
}

/// Assumes the role `reader` for an hour.
async fn assume(
    accounts: &dyn AccountService,
    origin: SessionOrigin,
) -> Result<IssuedSession, MetadataError> {
    let role = accounts.roles(Some("reader".into()), None).await?.remove(0);
    let role = Some(AssumedRole {
        id: role.id,
        name: role.name,
        session: "job".into(),
        policy: None,
    });
    let new = NewSession {
        origin,
        role,
        seconds: 3600,
    };
    accounts.issue_session(new).await
}

/// The next session in a chain of roles.
pub(crate) async fn chain(
    accounts: &dyn AccountService,
    parent: &IssuedSession,
) -> Result<IssuedSession, MetadataError> {
    let key = parent.session.credential.key.id.clone();
    let token = parent.token.clone();
    assume(accounts, SessionOrigin::Session { key, token }).await
}

/// Applies a command whose proposer's clock shows `wall`. The log in memory would give it a time in 1970.
fn apply_at(machine: &Machine, wall: WallTime, command: DirectoryCommand) -> Reply {
    let command = Command::Cluster(ClusterCommand::Directory(command));
    let mut reply = None;
    machine.write(|txn| reply = Some(apply(txn, &Proposal { wall, command }).unwrap()));
    reply.unwrap()
}

fn apply_now(machine: &Machine, command: DirectoryCommand) -> Reply {
    apply_at(machine, wall_now(), command)
}

fn new_epoch() -> u64 {
    u64::from_le_bytes(metadata_core::random())
}

fn set_command(by: u64, directory: &Directory, sealed: Bytes) -> DirectoryCommand {
    DirectoryCommand::Set {
        by,
        mapping: Mapping::of(directory),
        sealed,
        epoch: new_epoch(),
    }
}

/// Of one person, or of everybody.
fn sign_out_command(by: u64, name: &str, person: Option<&str>) -> DirectoryCommand {
    let (name, epoch) = (name.to_owned(), new_epoch());
    match person.map(SignOutRow::person) {
        Some(person) => DirectoryCommand::SignOut { by, name, person },
        None => DirectoryCommand::SignOutAll { by, name, epoch },
    }
}

/// Operators 1 and 2 put a directory in force.
pub(crate) fn approve(server: &MetadataServer, directory: &Directory) {
    /// The stored form, which later builds have to read.
    #[derive(Serialize)]
    struct Sealed<'d> {
        directory: &'d Directory,
        secrets: DirectorySecrets,
    }
    let secrets = DirectorySecrets::default();
    let plain = codec::encode(&Sealed { directory, secrets });
    let place = SiteSecret::directory(&directory.name);
    let set = |by| {
        let sealed = server.keyring().seal_site_secret(&place, &plain);
        apply_now(&server.memory_log().0, set_command(by, directory, sealed))
    };
    set(1);
    assert_eq!(set(2), Reply::Done);
}

pub(crate) fn remove(server: &MetadataServer, name: &str) {
    let (by, name) = (1, name.to_owned());
    let command = DirectoryCommand::Remove { by, name };
    assert_eq!(apply_now(&server.memory_log().0, command), Reply::Done);
}

/// A sign-out ten minutes ago, so that a new token counts again.
pub(crate) fn sign_out(server: &MetadataServer, name: &str, person: Option<&str>) {
    let wall = WallTime(seconds_ago(600) * 1000);
    let command = sign_out_command(1, name, person);
    assert_eq!(apply_at(&server.memory_log().0, wall, command), Reply::Done);
}
