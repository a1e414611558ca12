//! Compares messages about directories and signing in with their golden files.

use super::{golden, label};
use messages::accounts::{
    AccessKeyInfo, AccessKeySecret, AccessKeyState, Credential, PolicyDocument, User,
};
use messages::approvals::ApprovalSubject;
use messages::directories::*;
use messages::metadata::WallTime;
use messages::policies::PolicyRefusal;
use messages::roles::{Claims, IssuedSession, SessionCredential, SessionOrigin};
use messages::sign_in::*;
use types::{TenantId, codec};

const TIME: WallTime = WallTime(1_700_000_000_000);
/// Every secret of these samples.
const WHISPERED: &str = "whispered";

fn secret() -> AccessKeySecret {
    AccessKeySecret::new(WHISPERED.into())
}

pub(crate) fn openid_directory() -> Directory {
    let login = LoginClient {
        id: "terminal".into(),
        scopes: vec!["profile".into()],
    };
    let settings = OpenIdSettings {
        issuer: "https://sso.example.org".into(),
        audiences: vec!["store".into()],
        keys: KeySetPlace::Given(PublicDocument("{}".into())),
        authority: Some(PublicDocument("certificate".into())),
        name_claim: "email".into(),
        groups_claim: "memberships".into(),
        token_seconds: 300,
        login: Some(login),
    };
    let rule = MappingRule {
        group: Some("analysts".into()),
        claims: [("/unit/title".into(), "research".into())].into(),
        role: "reader".into(),
        label: label(),
    };
    Directory {
        name: "campus".into(),
        source: DirectorySource::OpenId(settings),
        highest_labels: vec![label()],
        session_seconds: 900,
        login_seconds: 604_800,
        rules: vec![rule],
    }
}

fn ldap_directory() -> Directory {
    let settings = LdapSettings {
        addresses: vec!["ldaps://ldap.example.org".into()],
        authority: None,
        flavour: LdapFlavour::ActiveDirectory,
        bind_dn: "cn=store,dc=example,dc=org".into(),
        people_base: "ou=people,dc=example,dc=org".into(),
        people_filter: Some("(employeeType=staff)".into()),
        name_attribute: Some("mail".into()),
        groups_base: "ou=groups,dc=example,dc=org".into(),
    };
    Directory {
        name: "office".into(),
        source: DirectorySource::Ldap(settings),
        rules: Vec::new(),
        ..openid_directory()
    }
}

pub(crate) fn secrets() -> DirectorySecrets {
    DirectorySecrets {
        bind_password: Some(secret()),
        client_secret: Some(secret()),
        keys_token: Some(secret()),
    }
}

pub(crate) fn sign_in() -> SignIn {
    SignIn {
        proof: Proof::Password {
            directory: "office".into(),
            user: "ada".into(),
            password: secret(),
        },
        role: Some("reader".into()),
        label: Some("level 2".into()),
        session: Some("job".into()),
        policy: Some(PolicyDocument("{}".into())),
        seconds: Some(900),
    }
}

fn other_proofs() -> [Proof; 3] {
    [
        Proof::Token {
            directory: "campus".into(),
            token: secret(),
        },
        Proof::Device {
            directory: "campus".into(),
            code: secret(),
        },
        Proof::Ticket(secret()),
    ]
}

pub(crate) fn refusals() -> [SignInRefusal; 11] {
    [
        SignInRefusal::NoSuchDirectory,
        SignInRefusal::WrongPassword,
        SignInRefusal::InvalidToken,
        SignInRefusal::WrongAudience,
        SignInRefusal::ExpiredToken,
        SignInRefusal::SignedOut,
        SignInRefusal::LoginEnded,
        SignInRefusal::Pending,
        SignInRefusal::TooFast,
        SignInRefusal::NoRule,
        SignInRefusal::Unreachable,
    ]
}

fn claims() -> Claims {
    Claims {
        provider: "sso.example.org".into(),
        values: [("sub".into(), vec!["ada".into()])].into(),
        person: None,
    }
}

fn signed_in() -> SignedIn {
    let credential = Credential {
        key: AccessKeyInfo {
            id: "ASIA".into(),
            user: "reader".into(),
            label: label(),
            state: AccessKeyState::Active,
            created: TIME,
        },
        user: User {
            name: "reader".into(),
            id: "ab".repeat(32),
            tenant: TenantId::new(5),
            created: TIME,
        },
        secret: secret(),
        policies: Vec::new(),
    };
    let session = SessionCredential {
        credential,
        role_session: Some("ada".into()),
        source_key: None,
        via: Some("campus:ada".into()),
        claims: Some(claims()),
        directory: Some("campus".into()),
        policy: None,
        issued: TIME,
        expires: WallTime(TIME.0 + 900_000),
    };
    SignedIn {
        issued: IssuedSession {
            session,
            token: secret(),
        },
        label: "SECRET".into(),
        renewal: Some(Renewal {
            ticket: secret(),
            expires: TIME,
        }),
    }
}

/// Directories are also stored in this form, and the digests of what operators have approved are made of it.
#[test]
fn messages_about_directories_stay_the_same() {
    let approved = [openid_directory(), ldap_directory()].map(|directory| ApprovedDirectory {
        directory,
        approved_by: [1, 2],
        changed: TIME,
        unusable_roles: UnusableRoles {
            missing: vec!["reader".into()],
            untrusting: vec!["writer".into()],
        },
    });
    golden("approved-directories", &approved);
    let address = KeySetPlace::Address("https://sso.example.org/keys".into());
    golden("key-set-places", &[KeySetPlace::Discovered, address]);
    let flavours = [LdapFlavour::Standard, LdapFlavour::ActiveDirectory];
    golden("ldap-flavours", &flavours);
    let waiting = DirectoryChange::Waiting { request: 7 };
    golden("directory-changes", &[DirectoryChange::Done, waiting]);
    let checks = [
        DirectoryCheck::Answers,
        DirectoryCheck::UnknownGroups(vec![2]),
        DirectoryCheck::Unreachable("why".into()),
        DirectoryCheck::NoSuchPerson,
        DirectoryCheck::Person {
            name: "ada".into(),
            groups: vec!["analysts".into()],
            rules: vec![1],
        },
    ];
    golden("directory-checks", &checks);
    let subject = ApprovalSubject::Directory {
        name: "campus".into(),
        labels: vec![label()],
        digest: [6; 32],
    };
    golden("approval-of-a-directory", &subject);
    let refusals = [
        PolicyRefusal::NoSuchDirectory,
        PolicyRefusal::TooManyDirectories,
        PolicyRefusal::IssuerTaken,
        PolicyRefusal::TooManySignOuts,
    ];
    golden("refusals-of-directories", &refusals);
}

#[test]
fn messages_about_signing_in_stay_the_same() {
    let offers = [openid_directory().offer(), ldap_directory().offer()];
    golden("directory-offers", &offers);
    golden("proofs", &other_proofs());
    golden("signed-in", &signed_in());
    let login = DeviceLogin {
        device_code: secret(),
        user_code: "WDJB-MJHT".into(),
        address: "https://sso.example.org/device".into(),
        complete_address: Some("https://sso.example.org/device?code=WDJB-MJHT".into()),
        interval_seconds: 5,
        expires_in_seconds: 600,
    };
    golden("device-login", &login);
}

/// A request without claims still reads.
#[test]
fn claims_of_a_web_identity_are_optional() {
    #[derive(serde::Serialize)]
    enum EarlierOrigin {
        WebIdentity { tenant: TenantId, identity: String },
    }
    let (tenant, identity) = (TenantId::new(5), "sso.example.org:ada");
    let origin = |claims| SessionOrigin::WebIdentity {
        tenant,
        identity: identity.into(),
        claims,
    };
    golden("web-identity-with-claims", &origin(Some(claims())));
    let identity = identity.into();
    let earlier = codec::encode(&EarlierOrigin::WebIdentity { tenant, identity });
    assert_eq!(codec::encode(&origin(None)), earlier);
    let read: SessionOrigin = codec::decode(&earlier).unwrap();
    assert_eq!(read, origin(None));
}

/// The audit records arguments as they print, so no secret and no value of a claim may print.
#[test]
fn secrets_and_claims_do_not_print() {
    let printed = format!("{:?}", (secrets(), sign_in(), other_proofs(), signed_in()));
    assert!(!printed.contains(WHISPERED), "{printed}");
    assert!(!format!("{:?}", claims()).contains("ada"));
}

/// A directory that cannot mean what its operators want is refused, with the reason.
/// Method: a table of directories that differ from a right one in one point.
#[test]
fn directories_are_checked() {
    type Change = fn(&mut Directory);
    let cases: [(Change, &str); 13] = [
        (|it| it.name = "Campus".into(), "name"),
        (|it| it.name = "aws".into(), "name"),
        (|it| it.session_seconds = 43_201, "a session lasts"),
        (|it| it.login_seconds = 899, "a login lasts"),
        (|it| it.login_seconds = MAX_LOGIN_SECONDS + 1, "31 days"),
        (|it| it.rules = vec![it.rules[0].clone(); 257], "256 rules"),
        (|it| it.rules[0].group = Some("x".repeat(100_000)), "KiB"),
        (|it| it.rules[0].group = Some(String::new()), "empty"),
        (|it| it.rules[0].role = "a b".into(), "role's name"),
        (|it| it.rules[0].label.level += 1, "highest label"),
        (|it| it.rules[0].label.compartments.extend([1]), "highest"),
        (|it| it.highest_labels.clear(), "highest label"),
        (|it| it.source = ldap_directory().source, "no other claim"),
    ];
    for right in [openid_directory(), ldap_directory()] {
        assert_eq!(right.check(&secrets()), Ok(()));
    }
    for (change, reason) in cases {
        let mut directory = openid_directory();
        change(&mut directory);
        let refusal = directory.check(&secrets()).expect_err(reason);
        assert!(refusal.contains(reason), "{refusal}");
    }
    let mut for_everybody = openid_directory();
    for_everybody.rules[0].group = None;
    for_everybody.rules[0].claims.clear();
    let refusal = for_everybody.check(&secrets()).unwrap_err();
    assert!(refusal.starts_with("rule 1: it needs a group"), "{refusal}");
}
