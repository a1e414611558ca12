//! Samples for servers that join or are removed.

use super::Samples;
use messages::admin::ServerRole;
use messages::certificates::{CertificateRole, KeyDigest};
use messages::metadata::WallTime;
use strongroom_metadata::command::{
    CertificateCommand, CertificateEvidence, ClusterCommand, RingCommand,
};
use strongroom_metadata::tables::*;
use strongroom_metadata::{Refusal, Reply};
use types::Label;
use types::id::{DiskId, NodeId};

const NODE: NodeId = NodeId::new(2);
const KEY: [u8; 32] = [0x5a; 32];

fn secret() -> Label {
    Label {
        level: 2,
        compartments: [3, 5].into(),
        releasability: [7].into(),
    }
}

pub(super) fn commands() -> Vec<(&'static str, ClusterCommand)> {
    vec![
        (
            "add token",
            ClusterCommand::AddToken {
                role: ServerRole::Metadata,
                lifetime_ms: 3_600_000,
                label: None,
            },
        ),
        (
            "add token of a label",
            ClusterCommand::AddToken {
                role: ServerRole::Gateway,
                lifetime_ms: 3_600_000,
                label: Some(secret()),
            },
        ),
        ("remove token", ClusterCommand::RemoveToken { token: 7 }),
        (
            "use token",
            ClusterCommand::UseToken {
                token: 7,
                key: KEY,
                address: Some("10.0.0.2:9011".to_owned()),
            },
        ),
        (
            "remove node",
            ClusterCommand::RemoveNode {
                node: NODE,
                revoked: false,
            },
        ),
        (
            "revoke node",
            ClusterCommand::RemoveNode {
                node: NODE,
                revoked: true,
            },
        ),
        ("let in", ClusterCommand::LetIn { nodes: vec![NODE] }),
        (
            "set rack",
            ClusterCommand::SetRack {
                node: NODE,
                rack: Some("a".to_owned()),
            },
        ),
        (
            "set address",
            ClusterCommand::SetAddress {
                node: NODE,
                address: "10.0.0.4:9100".to_owned(),
            },
        ),
        (
            "keep job label",
            ClusterCommand::KeepJobLabel {
                key: "ab".into(),
                label: types::Label::default(),
                lasts_ms: 7,
            },
        ),
        ("make reader", ClusterCommand::MakeReader { node: NODE }),
        (
            "adopt disk",
            ClusterCommand::AdoptDisk {
                disk: DiskId::new(4),
                node: NODE,
            },
        ),
        (
            "note certificate",
            note(CertificateEvidence::Renewed {
                shown: KeyDigest(KEY),
            }),
        ),
        ("note made certificate", note(CertificateEvidence::Made)),
        ("note used certificate", note(CertificateEvidence::Used)),
        (
            "withdraw certificates",
            ClusterCommand::Certificate(CertificateCommand::Withdraw {
                role: CertificateRole::Monitor,
                number: 2,
            }),
        ),
        (
            "reserve ring key",
            ClusterCommand::Ring(RingCommand::Reserve),
        ),
        (
            "use ring key",
            ClusterCommand::Ring(RingCommand::Use {
                version: 2,
                removed: 1,
            }),
        ),
    ]
}

fn note(evidence: CertificateEvidence) -> ClusterCommand {
    ClusterCommand::Certificate(CertificateCommand::Note {
        role: CertificateRole::Operator,
        number: 2,
        key: KeyDigest([0x5b; 32]),
        expires: WallTime(1_700_000_000_000),
        evidence,
    })
}

pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let enrolled = |role, label| Reply::Enrolled {
        node: NODE,
        role,
        label,
    };
    vec![
        ("token", Reply::Token(7)),
        ("enrolled", enrolled(ServerRole::Storage, None)),
        (
            "enrolled up to a label",
            enrolled(ServerRole::Gateway, Some(secret())),
        ),
        ("refused token", Reply::Refused(Refusal::TokenInvalid)),
        ("refused tokens", Reply::Refused(Refusal::TooManyTokens)),
        ("refused server", Reply::Refused(Refusal::NoSuchServer)),
        (
            "refused server in use",
            Reply::Refused(Refusal::ServerInUse),
        ),
        ("refused certificate", Reply::Refused(Refusal::NotAdmitted)),
    ]
}

pub(super) fn rows(g: &mut Samples) {
    let at = WallTime(1_700_000_000_000);
    let joined = NodeRow {
        admitted: at,
        role: Some(ServerRole::Gateway),
        address: Some("10.0.0.2:9011".to_owned()),
        removed: Some(at),
        held: false,
        label: None,
        rack: None,
        reader: false,
    };
    g.check_row("node that joined", &NODES, &NODE, &joined);
    let held = NodeRow {
        removed: None,
        held: true,
        ..joined.clone()
    };
    g.check_row("node that is kept out", &NODES, &NODE, &held);
    let label = Some(secret());
    let standing = NodeRow {
        rack: Some("a".to_owned()),
        ..joined.clone()
    };
    g.check_row("node in a rack", &NODES, &NODE, &standing);
    let reader = NodeRow {
        reader: true,
        ..joined.clone()
    };
    g.check_row("node that only reads", &NODES, &NODE, &reader);
    let bound = NodeRow { label, ..joined };
    g.check_row("node of a label", &NODES, &NODE, &bound);
    g.check_row("let in", &READMISSION, &(), &NodeId::new(1 << 56));
    g.check_row(
        "cluster counter token",
        &CLUSTER_COUNTERS,
        &ClusterIdKind::Token,
        &8,
    );
    let certificate = CertificateRow {
        noted: at,
        expires: at,
        withdrawn: None,
    };
    for role in [
        CertificateRole::Operator,
        CertificateRole::Monitor,
        CertificateRole::Storage,
        CertificateRole::Gateway,
        CertificateRole::Joiner,
    ] {
        let name = format!("certificate of {role:?}").to_lowercase();
        let row_key = ((role, 2), KeyDigest(KEY));
        g.check_row(&name, &CERTIFICATES, &row_key, &certificate);
    }
    let withdrawn = CertificateRow {
        withdrawn: Some(at),
        ..certificate
    };
    let row_key = ((CertificateRole::Operator, 2), KeyDigest(KEY));
    g.check_row(
        "certificate that was withdrawn",
        &CERTIFICATES,
        &row_key,
        &withdrawn,
    );
    let open = TrustRow {
        version: 7,
        closed: None,
    };
    g.check_row("trust", &CERTIFICATE_TRUST, &(), &open);
    let closed = Some(at);
    g.check_row(
        "trust closed",
        &CERTIFICATE_TRUST,
        &(),
        &TrustRow { closed, ..open },
    );
    let ring = RingRow {
        last: 3,
        used: 2,
        removed: 2,
        renewed: 1,
        ..RingRow::default()
    };
    g.check_row("ring", &RING_KEY, &(), &ring);
    let exposed = RingRow { exposed: 2, ..ring };
    g.check_row("ring with exposed keys", &RING_KEY, &(), &exposed);
    let row = TokenRow {
        role: ServerRole::Metadata,
        expires_ms: 3_602_001,
        used: None,
        label: None,
    };
    g.check_row("token", &TOKENS, &7, &row);
    let bound = TokenRow {
        role: ServerRole::Gateway,
        label: Some(secret()),
        ..row.clone()
    };
    g.check_row("token of a label", &TOKENS, &7, &bound);
    let used = Some(TokenUse {
        key: KEY,
        node: NODE,
    });
    g.check_row(
        "token that was used",
        &TOKENS,
        &7,
        &TokenRow { used, ..row },
    );
}
