//! Access keys that two operators approve.

use crate::certificates::{note, withdraw};
use crate::destruction::ask_for;
use crate::fixture::{Machine, MemoryLog, Outage, OverMemoryLog, profile};
use bytes::Bytes;
use messages::AccountService;
use messages::accounts::{AccessKeyState, NewAccessKey};
use messages::approvals::ApprovalSubject;
use messages::certificates::CertificateRole;
use messages::metadata::MetadataError;
use strongroom_metadata::apply::APPROVAL_MS;
use strongroom_metadata::command::{
    ApprovalCommand, CertificateEvidence, ClusterCommand, Command, DowntimeCommand, RaiseLevel,
};
use strongroom_metadata::{Keyring, MetadataServer, Refusal, Reply, ServerConfig};
use types::Label;
use types::id::TenantId;

fn at(level: u16) -> Label {
    Label {
        level,
        ..Label::default()
    }
}

fn key_of(user: &str, label: Label) -> ApprovalSubject {
    let user = user.to_owned();
    ApprovalSubject::AddKey { user, label }
}

fn decide(machine: &Machine, command: ApprovalCommand) -> Reply {
    machine.cluster(ClusterCommand::Approval(command))
}

fn request(machine: &Machine, by: u64, subject: ApprovalSubject) -> u64 {
    match decide(machine, ApprovalCommand::Request { by, subject }) {
        Reply::Ids { first, count: 1 } => first,
        other => panic!("{other:?}"),
    }
}

/// Approves as an operator's command does. Returns whether two operators have approved.
fn approve(machine: &Machine, by: u64, subject: ApprovalSubject) -> bool {
    let number = request(machine, by, subject);
    match decide(machine, ApprovalCommand::Approve { by, number }) {
        Reply::Done => true,
        Reply::Ids { first, .. } if first == number => false,
        other => panic!("{other:?}"),
    }
}

fn approve_as_two(machine: &Machine, subject: &ApprovalSubject) {
    assert!(!approve(machine, 1, subject.clone()));
    assert!(approve(machine, 2, subject.clone()));
}

fn add_user(machine: &Machine, name: &str, id: &str) {
    let added = machine.cluster(ClusterCommand::AddUser {
        name: name.to_owned(),
        id: id.to_owned(),
        tenant: TenantId::new(0),
    });
    assert!(matches!(added, Reply::User(_)), "{added:?}");
}

/// Whether a key is created. If not, the reason must be a missing approval.
fn add_key(machine: &Machine, id: &str, (user, user_id): (&str, &str), label: Label) -> bool {
    let user = user.to_owned();
    let added = machine.cluster(ClusterCommand::AddKey {
        id: id.to_owned(),
        user: user.clone(),
        user_id: user_id.to_owned(),
        label: label.clone(),
        secret: Bytes::from_static(b"sealed"),
    });
    if matches!(added, Reply::Key(_)) {
        return true;
    }
    assert_eq!(added, Reply::Refused(Refusal::NotApproved { user, label }));
    false
}

fn remove_key(machine: &Machine, id: &str) {
    let id = id.to_owned();
    assert_eq!(
        machine.cluster(ClusterCommand::RemoveKey { id }),
        Reply::Done
    );
}

/// Lets cluster time move on.
fn pass(machine: &Machine, length_ms: u64) {
    let propose = DowntimeCommand::Propose {
        by: 1,
        length_ms,
        reason: "a test".to_owned(),
    };
    let Reply::Ids { first: number, .. } = machine.apply(Command::Downtime(propose)) else {
        panic!("it is proposed");
    };
    let approve = DowntimeCommand::Approve { by: 2, number };
    let added = machine.apply(Command::Downtime(approve));
    assert!(matches!(added, Reply::Time { .. }), "{added:?}");
}

const ADA: (&str, &str) = ("ada", "1");
const BOB: (&str, &str) = ("bob", "2");

/// A cluster in which two operators approve keys, with two users.
fn machine() -> Machine {
    machine_at(strongroom_metadata::feature_level::KNOWN)
}

fn machine_at(level: u32) -> Machine {
    let machine = Machine::new();
    machine.apply(Command::Raise(RaiseLevel { level }));
    for (name, id) in [ADA, BOB] {
        add_user(&machine, name, id);
    }
    assert_eq!(decide(&machine, ApprovalCommand::RequireTwo), Reply::Done);
    machine
}

/// A key at a label is created once two operators have approved exactly that key, and only once, however often anything
/// is repeated. A key at the default label needs no approval.
#[test]
fn a_key_takes_two_operators() {
    let machine = machine();
    assert!(add_key(&machine, "PLAIN", ADA, Label::default()));
    assert!(!add_key(&machine, "K1", ADA, at(2)));
    let subject = key_of("ada", at(2));
    for _ in 0..2 {
        assert!(!approve(&machine, 1, subject.clone()), "it is one operator");
        assert!(!add_key(&machine, "K1", ADA, at(2)));
    }
    let number = request(&machine, 2, subject.clone());
    for _ in 0..2 {
        assert!(approve(&machine, 2, subject.clone()));
    }
    let released = Label {
        releasability: [7].into(),
        ..Label::default()
    };
    for other in [at(1), at(3), released] {
        assert!(!add_key(&machine, "K1", ADA, other));
    }
    assert!(!add_key(&machine, "K1", BOB, at(2)));
    assert!(add_key(&machine, "K1", ADA, at(2)));

    remove_key(&machine, "K1");
    let again = ApprovalCommand::Approve { by: 2, number };
    assert_eq!(decide(&machine, again), Reply::Done);
    assert!(!add_key(&machine, "K2", ADA, at(2)), "it was used");
    approve_as_two(&machine, &subject);
    assert!(add_key(&machine, "K2", ADA, at(2)));
}

/// A request expires after a day, and so does an approval.
#[test]
fn approvals_end() {
    let machine = machine();
    let subject = key_of("ada", at(2));
    let number = request(&machine, 1, subject.clone());
    pass(&machine, APPROVAL_MS);
    let late = ApprovalCommand::Approve { by: 2, number };
    let over = Reply::Refused(Refusal::NoSuchRequest);
    assert_eq!(decide(&machine, late), over);
    assert!(!approve(&machine, 2, subject.clone()), "it is another one");
    pass(&machine, APPROVAL_MS - 60_000);
    assert!(approve(&machine, 1, subject.clone()));
    pass(&machine, APPROVAL_MS - 60_000);
    assert!(add_key(&machine, "K1", ADA, at(2)));

    remove_key(&machine, "K1");
    approve_as_two(&machine, &subject);
    pass(&machine, APPROVAL_MS);
    assert!(!add_key(&machine, "K2", ADA, at(2)));
}

/// One operator makes no key in the name of a user who has one. Only that key itself gets another, while it is active.
#[test]
fn only_a_key_itself_is_replaced_without_approval() {
    let machine = machine();
    approve_as_two(&machine, &key_of("ada", at(2)));
    assert!(add_key(&machine, "OLD", ADA, at(2)));
    assert!(!add_key(&machine, "NEW", ADA, at(2)));
    assert!(!add_key(&machine, "LOW", ADA, at(1)));
    let add_own = |machine: &Machine, id: &str, of: &str| {
        machine.cluster(ClusterCommand::AddOwnKey {
            id: id.to_owned(),
            of: of.to_owned(),
            secret: Bytes::from_static(b"sealed"),
        })
    };
    let Reply::Key(key) = add_own(&machine, "NEW", "OLD") else {
        panic!("no key was made");
    };
    assert_eq!((&*key.id, &*key.user, key.label), ("NEW", "ada", at(2)));
    let (id, state) = ("OLD".to_owned(), AccessKeyState::Disabled);
    machine.cluster(ClusterCommand::SetKeyState { id, state });
    for (id, of, refusal) in [
        ("LAST", "OLD", Refusal::NoSuchKey),
        ("LAST", "NONE", Refusal::NoSuchKey),
        ("OLD", "NEW", Refusal::KeyExists),
    ] {
        assert_eq!(add_own(&machine, id, of), Reply::Refused(refusal));
    }
    let early = add_own(&machine_at(7), "NEW", "OLD");
    assert_eq!(early, Reply::Refused(Refusal::LevelTooLow));
}

/// At level 7, as in earlier builds, a key at the label of an active key or at a lower label needs no approval.
#[test]
fn a_key_is_replaced_without_approval_at_level_7() {
    let machine = machine_at(7);
    approve_as_two(&machine, &key_of("ada", at(2)));
    assert!(add_key(&machine, "OLD", ADA, at(2)));
    assert!(add_key(&machine, "NEW", ADA, at(2)));
    assert!(add_key(&machine, "LOW", ADA, at(1)));
    assert!(!add_key(&machine, "HIGH", ADA, at(3)));
    assert!(!add_key(&machine, "BOBS", BOB, at(1)));
    remove_key(&machine, "OLD");
    let (id, state) = ("NEW".to_owned(), AccessKeyState::Disabled);
    let disabled = machine.cluster(ClusterCommand::SetKeyState { id, state });
    assert_eq!(disabled, Reply::Done);
    assert!(!add_key(&machine, "LAST", ADA, at(2)));
}

/// An approval for a user does not apply to a later user with the same name. Nothing is approved for users that do not
/// exist.
#[test]
fn an_approval_is_for_one_user() {
    let machine = machine();
    let subject = key_of("ada", at(2));
    approve_as_two(&machine, &subject);
    let (name, id) = (ADA.0.to_owned(), ADA.1.to_owned());
    let removed = machine.cluster(ClusterCommand::RemoveUser {
        name,
        id,
        unchecked_from: None,
    });
    assert_eq!(removed, Reply::Done);
    let nobody = ApprovalCommand::Request {
        by: 1,
        subject: subject.clone(),
    };
    let refused = Reply::Refused(Refusal::NoSuchUser);
    assert_eq!(decide(&machine, nobody), refused);
    let later = ("ada", "3");
    add_user(&machine, later.0, later.1);
    assert!(!add_key(&machine, "K1", later, at(2)));
    approve_as_two(&machine, &subject);
    assert!(add_key(&machine, "K1", later, at(2)));
}

/// One operator can require approvals. It takes two to end that, each time again.
#[test]
fn it_takes_two_to_end_the_rule() {
    let machine = machine();
    let end = ApprovalSubject::OneOperator;
    let number = request(&machine, 1, end.clone());
    assert!(!approve(&machine, 1, end.clone()));
    assert!(!add_key(&machine, "K1", ADA, at(2)));
    assert!(approve(&machine, 2, end.clone()));
    assert!(add_key(&machine, "K1", ADA, at(2)));

    assert_eq!(decide(&machine, ApprovalCommand::RequireTwo), Reply::Done);
    let again = ApprovalCommand::Approve { by: 2, number };
    assert_eq!(decide(&machine, again), Reply::Done);
    assert!(!approve(&machine, 1, end));
    assert!(!add_key(&machine, "K2", BOB, at(2)));
}

/// What a revoked operator has asked for or approved does not count, not even after the operator got a new certificate.
/// What another operator has approved stays.
/// Method: a key that waits, a key that is approved, a destruction and downtime; operator 1 is revoked.
#[test]
fn a_revoked_operator_is_not_one_of_two() {
    let machine = machine();
    let (waiting, approved) = (key_of("ada", at(2)), key_of("bob", at(2)));
    let number = request(&machine, 1, waiting.clone());
    approve_as_two(&machine, &approved);
    ask_for(&machine, 1, "ended", 0, &[]);
    let propose = Command::Downtime(DowntimeCommand::Propose {
        by: 1,
        length_ms: APPROVAL_MS,
        reason: "a test".to_owned(),
    });
    machine.apply(propose.clone());
    assert_eq!(withdraw(&machine, 1), Reply::Done);

    let not_admitted = Reply::Refused(Refusal::NotAdmitted);
    assert_eq!(ask_for(&machine, 1, "ended", 0, &[]), not_admitted);
    assert_eq!(machine.apply(propose), not_admitted);
    let made = CertificateEvidence::Made;
    assert_eq!(
        note(&machine, CertificateRole::Operator, 1, 9, made),
        Reply::Done
    );

    let late = decide(&machine, ApprovalCommand::Approve { by: 2, number });
    assert_eq!(late, Reply::Refused(Refusal::NoSuchRequest));
    assert!(!approve(&machine, 2, waiting));
    let asked = ask_for(&machine, 2, "ended", 0, &[]);
    assert!(matches!(asked, Reply::Ids { .. }), "{asked:?}");
    let added = machine.apply(Command::Downtime(DowntimeCommand::Approve {
        by: 2,
        number: 1,
    }));
    assert_eq!(added, Reply::Refused(Refusal::NoSuchDowntime));
    assert!(!add_key(&machine, "K1", BOB, at(2)));
    assert!(!approve(&machine, 2, approved.clone()));
    assert!(approve(&machine, 1, approved));
    assert!(add_key(&machine, "K1", BOB, at(2)));
}

/// At level 7 a request outlives its operator, as in earlier builds. It ends when the level rises.
#[test]
fn raising_the_level_ends_requests_of_revoked_operators() {
    let machine = machine_at(7);
    let [early, late] = ["ada", "bob"].map(|user| key_of(user, at(2)));
    for subject in [&early, &late] {
        request(&machine, 1, subject.clone());
    }
    withdraw(&machine, 1);
    assert!(approve(&machine, 2, early));
    machine.apply(Command::Raise(RaiseLevel { level: 8 }));
    assert!(!approve(&machine, 2, late));
    assert!(!add_key(&machine, "K1", ADA, at(2)));
}

/// Without the rule, and below its feature level, keys are created as before.
#[test]
fn one_operator_is_enough_by_default() {
    for machine in [Machine::new(), Machine::raised()] {
        add_user(&machine, ADA.0, ADA.1);
        assert!(add_key(&machine, "K1", ADA, at(2)));
    }
    let early = decide(&Machine::new(), ApprovalCommand::RequireTwo);
    assert_eq!(early, Reply::Refused(Refusal::LevelTooLow));
}

/// Whoever asks the service for a key learns how to get it approved, and gets it afterwards.
#[tokio::test]
async fn the_service_says_how_a_key_is_approved() {
    let keys = Keyring::new(seal::provider::default(), vec![seal::RingKey::random(1)]);
    let log = MemoryLog(machine(), Outage::default());
    let service = MetadataServer::start(log, keys, ServerConfig::new(profile()));
    let add = || {
        service.add_key(NewAccessKey {
            user: "ada".to_owned(),
            label: at(2),
            given: None,
        })
    };
    let refused = add().await;
    let command = "`strongroom key approve ada --label \"level 2\"`";
    let says_how =
        matches!(&refused, Err(MetadataError::NotApproved(text)) if text.contains(command));
    assert!(says_how, "{refused:?}");
    approve_as_two(&service.memory_log().0, &key_of("ada", at(2)));
    assert_eq!(add().await.unwrap().key.label, at(2));
}
