//! Which certificates count, as the log decides it.

use crate::fixture::Machine;
use messages::admin::ServerRole;
use messages::certificates::{CertificateRole as Role, KeyDigest};
use messages::metadata::WallTime;
use strongroom_metadata::apply::MAX_RENEWED_CERTIFICATES;
use strongroom_metadata::command::{
    CertificateCommand, CertificateEvidence, ClusterCommand as C, Command, RaiseLevel,
};
use strongroom_metadata::tables::CERTIFICATES;
use strongroom_metadata::{Refusal, Reply};

const REFUSED: Reply = Reply::Refused(Refusal::NotAdmitted);

fn key(number: u8) -> KeyDigest {
    KeyDigest([number; 32])
}

pub(crate) fn note(
    machine: &Machine,
    role: Role,
    number: u64,
    own: u8,
    evidence: CertificateEvidence,
) -> Reply {
    machine.cluster(C::Certificate(CertificateCommand::Note {
        role,
        number,
        key: key(own),
        expires: WallTime(own.into()),
        evidence,
    }))
}

pub(crate) fn withdraw(machine: &Machine, number: u64) -> Reply {
    let role = Role::Operator;
    machine.cluster(C::Certificate(CertificateCommand::Withdraw {
        role,
        number,
    }))
}

/// A server of an earlier build could not read the row of an auditor.
#[test]
fn auditors_need_their_feature_level() {
    for (level, expected) in [(7, Reply::Refused(Refusal::LevelTooLow)), (8, Reply::Done)] {
        let machine = Machine::new();
        machine.apply(Command::Raise(RaiseLevel { level }));
        assert_eq!(
            note(&machine, Role::Auditor, 1, 1, CertificateEvidence::Made),
            expected
        );
    }
}

/// Lets a server join, and removes it.
pub(crate) fn come_and_go(machine: &Machine, role: ServerRole, own: u8) {
    let made = machine.cluster(C::AddToken {
        role,
        lifetime_ms: 1000,
        label: None,
    });
    let Reply::Token(token) = made else {
        panic!("{made:?}");
    };
    let joined = machine.cluster(C::UseToken {
        token,
        key: key(own).0,
        address: None,
    });
    let Reply::Enrolled { node, .. } = joined else {
        panic!("{joined:?}");
    };
    let removed = machine.cluster(C::RemoveNode {
        node,
        revoked: false,
    });
    assert_eq!(removed, Reply::Done);
}

/// A used operator certificate is registered until a metadata server is removed, since that server could make more.
/// From then on a certificate counts only if it was registered before, or if a remaining metadata server makes it.
#[test]
fn operators_are_closed_with_a_metadata_server() {
    let machine = Machine::raised();
    let operator = |number, own, evidence| note(&machine, Role::Operator, number, own, evidence);
    assert_eq!(operator(1, 1, CertificateEvidence::Used), Reply::Done);
    come_and_go(&machine, ServerRole::Gateway, 90);
    assert_eq!(operator(2, 2, CertificateEvidence::Used), Reply::Done);
    come_and_go(&machine, ServerRole::Metadata, 91);
    assert_eq!(
        operator(1, 1, CertificateEvidence::Used),
        Reply::Done,
        "it is noted"
    );
    assert_eq!(operator(1, 3, CertificateEvidence::Used), REFUSED);
    assert_eq!(operator(3, 3, CertificateEvidence::Used), REFUSED);
    assert_eq!(operator(3, 3, CertificateEvidence::Made), Reply::Done);
    let shown = key(4);
    assert_eq!(
        operator(3, 5, CertificateEvidence::Renewed { shown }),
        REFUSED
    );
    let shown = key(3);
    assert_eq!(
        operator(3, 5, CertificateEvidence::Renewed { shown }),
        Reply::Done
    );
}

/// Withdrawing an operator's certificate withdraws all of that operator's certificates. A new one can be made, and no
/// old one counts again.
#[test]
fn an_operator_is_withdrawn() {
    let machine = Machine::raised();
    let operator = |number, own, evidence| note(&machine, Role::Operator, number, own, evidence);
    assert_eq!(operator(2, 1, CertificateEvidence::Made), Reply::Done);
    for number in [2, 3] {
        assert_eq!(withdraw(&machine, number), Reply::Done);
        for own in [1, 2] {
            assert_eq!(
                operator(number, own, CertificateEvidence::Used),
                REFUSED,
                "{own}"
            );
        }
    }
    assert_eq!(operator(2, 1, CertificateEvidence::Made), REFUSED);
    assert_eq!(operator(2, 3, CertificateEvidence::Made), Reply::Done);
    assert_eq!(
        operator(1, 4, CertificateEvidence::Used),
        Reply::Done,
        "it is another"
    );
}

/// A server's first key is its own. If it renews again and again, the key that it shows and the latest ones count.
#[test]
fn a_servers_keys_are_few() {
    let machine = Machine::raised();
    let server = |own, evidence| note(&machine, Role::Storage, 7, own, evidence);
    assert_eq!(server(1, CertificateEvidence::Used), Reply::Done);
    assert_eq!(server(2, CertificateEvidence::Used), REFUSED);
    let shown = key(1);
    for next in 10..20 {
        assert_eq!(
            server(next, CertificateEvidence::Renewed { shown }),
            Reply::Done
        );
    }
    let rows = CERTIFICATES.scan(&machine.store, &[]);
    let left: Vec<u64> = rows.map(|row| row.unwrap().1.expires.0).collect();
    assert_eq!(
        (left.len(), &left[..]),
        (MAX_RENEWED_CERTIFICATES, &[1, 17, 18, 19][..])
    );
    let shown = key(12);
    assert_eq!(server(20, CertificateEvidence::Renewed { shown }), REFUSED);
}

/// Below the feature level nothing is registered, and the rows stay as earlier builds have them.
#[test]
fn nothing_is_noted_before_its_level() {
    let machine = Machine::new();
    let early = note(&machine, Role::Operator, 1, 1, CertificateEvidence::Made);
    assert_eq!(early, Reply::Refused(Refusal::LevelTooLow));
    come_and_go(&machine, ServerRole::Metadata, 91);
    assert_eq!(CERTIFICATES.scan(&machine.store, &[]).count(), 0);
    assert!(
        !strongroom_metadata::tables::CERTIFICATE_TRUST
            .contains(&machine.store, &())
            .unwrap()
    );
}
