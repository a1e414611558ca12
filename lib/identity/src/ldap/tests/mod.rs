//! Questions to scripted servers. `tests/sign_in/` has real ones.

pub(super) mod server;

use super::*;
use messages::accounts::AccessKeySecret;
use messages::directories::PublicDocument;
use server::{CERTIFICATE, Reply, Request, Server, element, encoded_entry, result};
use std::sync::Arc;

const BOB: &str = "uid=Bob,ou=people,dc=test";

pub(super) fn settings(addresses: Vec<String>) -> LdapSettings {
    LdapSettings {
        addresses,
        authority: Some(PublicDocument(CERTIFICATE.cert.pem())),
        flavour: LdapFlavour::Standard,
        bind_dn: "cn=reader,dc=test".into(),
        people_base: "ou=people,dc=test".into(),
        people_filter: None,
        name_attribute: None,
        groups_base: "dc=test".into(),
    }
}

pub(super) fn secrets() -> DirectorySecrets {
    DirectorySecrets {
        bind_password: Some(AccessKeySecret::new("reader".into())),
        ..DirectorySecrets::default()
    }
}

fn directory(servers: &[&Arc<Server>]) -> LdapDirectory {
    let addresses = servers.iter().map(|it| it.address.clone()).collect();
    LdapDirectory::new(&settings(addresses), &secrets()).unwrap()
}

fn reply(request: &Request, mut operations: Vec<Vec<u8>>, code: u8) -> Reply {
    operations.push(result(request, code));
    Reply::Operations(operations)
}

fn group(name: impl std::fmt::Display) -> Vec<u8> {
    encoded_entry(&format!("CN={name},DC=test"), "")
}

/// Every name is Bob's, and his password is `right`. His groups `a` and `b` contain each other.
fn healthy(request: &Request) -> Reply {
    let entries = match request {
        Request::Bind(password) if password == "wrong" => return reply(request, vec![], 49),
        Request::Bind(_) | Request::StartTls => vec![],
        Request::People(_) => vec![encoded_entry(BOB, "uid=alias uid=Bob entryUUID=1")],
        Request::Groups(members) if members[1] == "CN=a,DC=test" => vec![group("b")],
        Request::Groups(_) => vec![group("a")],
        Request::Entry(dn) => vec![encoded_entry(dn, "")],
    };
    reply(request, entries, 0)
}

/// A healthy server, except where the script has a reply.
async fn server(script: impl Fn(&Request) -> Option<Reply> + Send + Sync + 'static) -> Arc<Server> {
    Server::start("ldaps", move |it| script(it).unwrap_or_else(|| healthy(it))).await
}

fn is_bind(request: &Request, password: &str) -> bool {
    *request == Request::Bind(password.to_owned())
}

#[track_caller]
fn assert_unknown<T: std::fmt::Debug>(answer: Result<T, IdentityError>, expected: &str) {
    let Err(IdentityError::Unreachable(reason)) = answer else {
        panic!("{expected}: {answer:?}");
    };
    let is_right = reason.contains(expected) && !reason.to_lowercase().contains("bob");
    assert!(is_right, "{expected}: {reason}");
}

async fn wait_until(condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !condition() {
        assert!(Instant::now() < deadline);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn every_spelling_gives_the_same_person_with_nested_groups() {
    for scheme in ["ldaps", "ldap"] {
        let server = Server::start(scheme, healthy).await;
        let directory = directory(&[&server]);
        let bob = directory.look_up("bob").await.unwrap();
        assert_eq!((&*bob.name, bob.claim("sub")), ("bob", vec!["bob".into()]));
        assert_eq!(bob.groups, ["cn=a,dc=test", "cn=b,dc=test"]);
        for name in ["BOB", " bob", "alias", "*)(uid=\\"] {
            assert_eq!(directory.authenticate(name, "right").await.unwrap(), bob);
            let search = Request::People(vec!["uid".into(), name.into()]);
            assert!(server.requests().contains(&search), "{name}");
        }
        assert_eq!(directory.authenticate("bob", "wrong").await, Err(REFUSED));
        wait_until(|| server.open_connections() == 0).await;
    }
}

#[tokio::test]
async fn empty_and_overlong_input_is_never_sent() {
    let server = server(|_| None).await;
    let directory = directory(&[&server]);
    let long = "x".repeat(MAX_PASSWORD_BYTES + 1);
    for password in ["", "\0", &long] {
        assert_eq!(directory.authenticate("bob", password).await, Err(REFUSED));
    }
    for name in ["", " ", "bob\n", "bob\0", &long[..256]] {
        assert_eq!(directory.authenticate(name, "right").await, Err(REFUSED));
        assert_eq!(directory.look_up(name).await, Err(REFUSED));
    }
    assert_eq!(server.requests(), []);
}

#[tokio::test]
async fn nobody_gets_a_name_that_is_not_theirs_alone() {
    let (bob, other) = ((BOB, "uid=bob"), "cn=x,ou=people,dc=test");
    // The entries for `bob`, and for the name that is typed.
    for (of_bob, of_typed) in [
        (vec![bob], vec![]),
        (vec![bob], vec![bob, (other, "uid=typed")]),
        (vec![bob, (other, "uid=bob")], vec![bob]),
        (vec![bob], vec![(other, "uid=BOB")]),
        (vec![], vec![(other, "uid=typed uid=second")]),
    ] {
        let server = server(move |request| {
            let Request::People(filter) = request else {
                return None;
            };
            let entries = [&of_typed, &of_bob][usize::from(filter[1] == "bob")].iter();
            let entries = entries.map(|(dn, it)| encoded_entry(dn, &format!("{it} entryUUID=1")));
            Some(reply(request, entries.collect(), 0))
        });
        let server = server.await;
        let answer = directory(&[&server]).authenticate("typed", "right").await;
        assert_eq!((answer, server.binds_with("right")), (Err(REFUSED), 0));
    }
}

#[tokio::test]
async fn no_password_is_sent_without_tls() {
    let refusing = Server::start("ldap", |request| reply(request, vec![], 2)).await;
    assert_unknown(directory(&[&refusing]).probe(&[]).await, "StartTLS");
    assert_eq!(refusing.requests(), [Request::StartTls]);

    let stranger = server(|_| None).await;
    let mut settings = settings(vec![stranger.address.clone()]);
    let other = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    settings.authority = Some(PublicDocument(other.cert.pem()));
    let directory = LdapDirectory::new(&settings, &secrets()).unwrap();
    assert_unknown(directory.probe(&[]).await, "certificate");
    assert_eq!(stranger.requests(), []);
}

#[tokio::test]
async fn an_incomplete_list_of_groups_is_no_answer() {
    type Script = fn(&Request) -> Reply;
    static LEVEL: AtomicUsize = AtomicUsize::new(0);
    let cases: [(&str, Script); 8] = [
        ("limit on entries", |it| reply(it, vec![group("a")], 4)),
        ("time limit", |it| reply(it, vec![group("a")], 3)),
        ("does not exist", |it| reply(it, vec![], 32)),
        ("refers", |it| {
            reply(it, vec![element(0x73, &element(4, b"ldap://other"))], 0)
        }),
        ("closed the connection", |_| Reply::Close),
        ("too long", |it| {
            reply(it, vec![group("a".repeat(60_000)); 150], 0)
        }),
        ("more than 1000 groups", |it| {
            reply(it, (0..=groups::MAX_GROUPS).map(group).collect(), 0)
        }),
        ("nested more than", |it| {
            reply(it, vec![group(LEVEL.fetch_add(1, Ordering::Relaxed))], 0)
        }),
    ];
    for (expected, script) in cases {
        let server = server(move |it| matches!(it, Request::Groups(_)).then(|| script(it))).await;
        assert_unknown(directory(&[&server]).look_up("bob").await, expected);
    }
    assert_eq!(LEVEL.load(Ordering::Relaxed), groups::MAX_DEPTH + 1);
}

/// Method: each kind of request in turn gets each malformed answer, the one before TLS too.
#[tokio::test]
async fn a_malformed_answer_fails_only_its_question() {
    let nested = (0..10_000).fold(Vec::new(), |inner, _| element(0x30, &inner));
    let messages = [
        nested,
        b"\x30\x84\x7f\xff\xff\xff".to_vec(),
        b"\x30\x80".to_vec(),
        b"\x30\x00".to_vec(),
        b"\x04\x00".to_vec(),
        b"\x30\x02\x04\x05".to_vec(),
    ];
    let operations = [
        element(0x64, b""),
        element(0x65, b""),
        element(0x42, b""),
        encoded_entry("", "uid=bob entryUUID=1"),
    ];
    let messages = messages.into_iter().map(|bytes| (bytes, true));
    for (bytes, is_message) in messages.chain(operations.map(|bytes| (bytes, false))) {
        for step in 0..5 {
            let (bytes, count) = (bytes.clone(), AtomicUsize::new(0));
            let script = move |request: &Request| match count.fetch_add(1, Ordering::Relaxed) {
                now if now != step => healthy(request),
                _ if is_message => Reply::Bytes(bytes.clone()),
                _ => Reply::Operations(vec![bytes.clone()]),
            };
            let directory = directory(&[&Server::start("ldap", script).await]);
            let answer = directory.authenticate("bob", "right").await;
            assert_unknown(answer, "the server's answer is");
            assert!(directory.authenticate("bob", "right").await.is_ok());
        }
    }
}

#[tokio::test]
async fn the_replica_that_answered_is_asked_first() {
    let closing = server(|_| Some(Reply::Close)).await;
    let hanging = server(|it| matches!(it, Request::People(_)).then_some(Reply::Silence)).await;
    let busy = server(|it| is_bind(it, "right").then(|| reply(it, vec![], 51))).await;
    let good = server(|_| None).await;
    let directory = directory(&[&closing, &hanging, &busy, &good]);
    for _ in 0..3 {
        assert!(directory.authenticate("bob", "right").await.is_ok());
    }
    let tries = [&closing, &hanging, &busy].map(|it| it.binds_with("reader"));
    assert_eq!((tries, good.binds_with("right")), ([1; 3], 3));
    wait_until(|| hanging.open_connections() == 0).await;
}

#[tokio::test]
async fn a_password_that_may_be_wrong_reaches_one_replica() {
    let second = server(|_| None).await;
    let refusing = directory(&[&server(|_| None).await, &second]);
    assert_eq!(refusing.authenticate("bob", "wrong").await, Err(REFUSED));

    let closing = server(|it| is_bind(it, "wrong").then_some(Reply::Close)).await;
    let closing = directory(&[&closing, &second]);
    assert_unknown(closing.authenticate("bob", "wrong").await, "a password");

    let no_reader = server(|it| Some(reply(it, vec![], 49))).await;
    let no_reader = directory(&[&no_reader, &second]);
    assert_unknown(no_reader.look_up("bob").await, "bind_dn");
    assert_eq!(second.requests(), []);
    // The next question does not depend on the broken replica.
    assert!(no_reader.look_up("bob").await.is_ok());
}

/// Method: the server answers no password. Then the clock is paused, so that it jumps to each timeout.
#[tokio::test]
async fn a_flood_of_passwords_leaves_room_for_renewals_and_ends_in_time() {
    let server = server(|it| is_bind(it, "guess").then_some(Reply::Silence)).await;
    let directory = Arc::new(directory(&[&server]));
    let mut flood = tokio::task::JoinSet::new();
    for _ in 0..100 {
        let directory = Arc::clone(&directory);
        flood.spawn(async move {
            let began = Instant::now();
            let answer = directory.authenticate("bob", "guess").await;
            (answer, began.elapsed())
        });
    }
    wait_until(|| server.binds_with("guess") >= MAX_PASSWORD_QUESTIONS).await;
    let renewals = (0..10).map(|_| directory.look_up("bob"));
    futures::future::try_join_all(renewals).await.unwrap();
    assert_eq!(server.binds_with("guess"), MAX_PASSWORD_QUESTIONS);

    tokio::time::pause();
    for (answer, took) in flood.join_all().await {
        assert_unknown(answer, "");
        assert!(took < DEADLINE + Duration::from_millis(10), "{took:?}");
    }
    tokio::time::resume();
    wait_until(|| server.open_connections() == 0).await;
}

#[tokio::test]
async fn at_most_16_questions_are_open_and_they_end_with_their_caller() {
    let server = server(|_| Some(Reply::Silence)).await;
    let directory = directory(&[&server]);
    tokio::select! {
        _ = futures::future::join_all((0..40).map(|_| directory.probe(&[]))) => unreachable!(),
        () = wait_until(|| server.requests().len() >= MAX_QUESTIONS) => {
            assert_eq!(server.open_connections(), MAX_QUESTIONS);
        }
    }
    wait_until(|| server.open_connections() == 0).await;
}

/// Method: each answer about a group, behind more good groups than are asked for at once.
#[tokio::test]
async fn a_probe_names_the_groups_that_nobody_can_have() {
    let server = server(|request| {
        let Request::Entry(dn) = request else {
            return None;
        };
        match dn.strip_suffix(",dc=test")? {
            "cn=absent" => Some(reply(request, vec![], 32)),
            "cm=a" => Some(reply(request, vec![], 34)),
            "cn=other kind" => Some(reply(request, vec![], 0)),
            "cn=a  b" => Some(reply(request, vec![group("a b")], 0)),
            "cn=busy" => Some(reply(request, vec![], 51)),
            _ => None,
        }
    });
    let directory = directory(&[&server.await]);
    let unknown = ["cn=absent", "cm=a", "cn=other kind", "cn=a  b"];
    let unknown = unknown.map(|group| format!("{group},dc=test"));
    let mut groups = Vec::from_iter((0..30).map(|number| format!("cn={number},dc=test")));
    groups.extend_from_slice(&unknown);
    assert_eq!(directory.probe(&groups).await.unwrap(), unknown);
    groups.push("cn=busy,dc=test".to_owned());
    assert_unknown(directory.probe(&groups).await, "the groups of the rules");
}

#[test]
fn only_groups_of_the_base_and_its_domain_can_be_found() {
    let mut settings = settings(vec!["ldaps://dc.test".into()]);
    for (flavour, finds_child) in [
        (LdapFlavour::Standard, true),
        (LdapFlavour::ActiveDirectory, false),
    ] {
        settings.flavour = flavour;
        let directory = LdapDirectory::new(&settings, &secrets()).unwrap();
        let groups = ["cn=a,ou=b,dc=test", "cn=a,dc=org", "cn=a,dc=child,dc=test"];
        let found = groups.map(|group| directory.can_find_group(group));
        assert_eq!(found, [true, false, finds_child]);
    }
}

#[tokio::test]
async fn an_expired_password_begins_no_login_and_ends_none() {
    let entry = encoded_entry(
        BOB,
        "uid=bob entryUUID=1 krbPasswordExpiration=20200101000000Z",
    );
    let server = server(move |it| {
        matches!(it, Request::People(_)).then(|| reply(it, vec![entry.clone()], 0))
    })
    .await;
    let directory = directory(&[&server]);
    assert_eq!(directory.authenticate("bob", "right").await, Err(REFUSED));
    directory.look_up("bob").await.unwrap();
}

#[tokio::test]
async fn a_name_may_have_the_domain_of_the_directory() {
    let server = server(|it| {
        matches!(it, Request::People(filter) if filter[1] != "bob").then(|| reply(it, vec![], 0))
    })
    .await;
    let directory = directory(&[&server]);
    assert_eq!(directory.look_up("bob@TEST").await.unwrap().name, "bob");
    assert_eq!(directory.look_up("bob@other").await, Err(REFUSED));
}
