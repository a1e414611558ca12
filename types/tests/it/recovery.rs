//! Compares messages about backups and kept keys with their golden files.

use super::{golden, types};
use types::NodeId;
use types::wire::approvals::ApprovalSubject;
use types::wire::destruction::DestructionStage;
use types::wire::metadata::WallTime;
use types::wire::recovery::*;

pub(crate) fn key() -> RecoveryPublicKey {
    RecoveryPublicKey(vec![4; 97])
}

pub(crate) fn proof() -> KeyFilesProof {
    let (ring, proof) = (2, [5; 32]);
    KeyFilesProof { ring, proof }
}

/// The id of a key is part of these messages, so it stays the same, too.
#[test]
fn messages_about_recovery_stay_the_same() {
    let (recovery_key, ring) = (Some(key().id()), 2);
    let status = RecoveryStatus {
        deletions_held: true,
        owner_only_buckets: 0,
        keys: KeptKeys {
            recovery_key,
            key_files: KeyFilesState::NotNeeded,
            ring,
        },
        backups: ServerBackups {
            server: NodeId::new(2),
            newest: Some(BackupSummary {
                name: "monday".into(),
                written: WallTime(2000),
                ring,
                recovery_key,
            }),
            failure: Some("the disk is full".into()),
            copies: Some(BackupCopyStatus {
                newest: Some(WallTime(1000)),
                waiting: 1,
                failure: Some("no answer".into()),
            }),
        },
    };
    golden("recovery-status", &status);
    let others = [
        KeyFilesState::Unconfirmed,
        KeyFilesState::Current,
        KeyFilesState::Outdated,
    ];
    golden("key-files-states", &others);
    golden(
        "approval-of-a-recovery-key",
        &ApprovalSubject::RecoveryKey { key: key() },
    );
    golden(
        "destruction-waits-for-key",
        &DestructionStage::WaitingForRecoveryKey,
    );
}
