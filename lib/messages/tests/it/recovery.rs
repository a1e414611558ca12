//! Compares messages about backups and kept keys with their golden files.

use super::golden;
use messages::approvals::ApprovalSubject;
use messages::destruction::DestructionStage;
use messages::disk_copy::*;
use messages::metadata::WallTime;
use messages::recovery::*;
use types::{ByteCount, DiskId, NodeId};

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
        replacements_left: None,
        lacks_key: false,
        waiting_destruction: None,
        versions_left: None,
        open_copies: Vec::new(),
        disk_copy: None,
        backup_hold: None,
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
            unlisted: None,
            copies: Some(BackupCopyStatus {
                newest: Some(WallTime(1000)),
                waiting: 1,
                failure: Some("no answer".into()),
            }),
        },
    };
    golden("recovery-status", &status);
    let backup = Some(HeldFor {
        name: "scheduled-monday".into(),
        server: NodeId::new(2),
        released_early: Some(EarlyRelease {
            disk: DiskId::new(4),
            at: WallTime(3000),
        }),
    });
    let bytes = ByteCount::new(5 << 20);
    let earlier = Vec::from_iter(backup.clone());
    golden(
        "backup-hold",
        &BackupHold {
            bytes,
            backup,
            earlier,
        },
    );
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

/// The names of the copy's files are part of these messages, and stay on the disks.
#[test]
fn messages_about_the_copy_on_the_disks_stay_the_same() {
    let (incarnation, entry) = (1, 20);
    let epoch = CopyEpoch { incarnation, entry };
    let name = CopyFileName::of(epoch, 3, CopyFileKind::Tip, b"abc");
    let calls = [
        CopyCall::List,
        CopyCall::Write(name, "abc".into()),
        CopyCall::Read(name),
        CopyCall::Verify(name),
        CopyCall::Remove(epoch, vec![name]),
    ];
    golden("disk-copy-calls", &calls);
    let answers = [
        Ok(CopyAnswer::Done),
        Ok(CopyAnswer::Files(vec![name])),
        Ok(CopyAnswer::Content("abc".into())),
        Err(CopyError::Unavailable("it is absent".into())),
        Err(CopyError::Superseded),
    ];
    golden("disk-copy-answers", &answers);
    let part = TrailPartName::of("server-1/trail-00000002", 3, "header".into(), 4, b"abc");
    let calls = [
        CopyCall::ListTrails {
            prefix: "server-1/".into(),
            after: "server-1/trail-00000001".into(),
            most: 5,
        },
        CopyCall::WriteTrail(part.clone(), "abc".into()),
        CopyCall::ReadTrail(part.clone(), Some((1, 2))),
        CopyCall::VerifyTrail(part.clone()),
        CopyCall::RemoveTrails(vec![part.clone()]),
    ];
    golden("disk-trail-calls", &calls);
    golden(
        "disk-trail-parts",
        &CopyAnswer::TrailParts(vec![part], true),
    );
    let progress = DiskCopyProgress {
        complete_at: Some(WallTime(2000)),
        behind_ms: 1500,
        recovery_key: Some(key().id()),
        replicas: 3,
        files_lacking_replicas: 1,
        obstacle: Some("the ring key is being replaced".into()),
    };
    let states = [
        DiskCopyStatus::Off,
        DiskCopyStatus::NoRecoveryKey,
        DiskCopyStatus::On(progress),
    ];
    golden("disk-copy-states", &states);
    let (deleted, next) = (Vec::new(), None);
    let steps = [
        GiveUpStep::Waiting { request: 4 },
        GiveUpStep::Deleted { deleted, next },
    ];
    golden("give-up-steps", &steps);
    golden(
        "approval-to-give-up",
        &ApprovalSubject::GiveUp { objects: 3 },
    );
}
