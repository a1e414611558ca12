//! Samples for what operators keep for a restore.

use super::Samples;
use messages::recovery::{RecoveryKeyId, RecoveryPublicKey};
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{
    ApprovalCommand, ClusterCommand, DestructionCommand, NamespaceCommand, RecoveryCommand,
};
use strongroom_metadata::tables::{RECOVERY, RecoveryRow};
use types::ObjectKey;
use types::id::{BucketId, DiskId, VersionId};

pub(super) fn key() -> RecoveryPublicKey {
    RecoveryPublicKey(vec![4; 97])
}

pub(super) fn commands() -> [(&'static str, ClusterCommand); 2] {
    [
        (
            "confirm recovery key",
            RecoveryCommand::ConfirmKey { by: 1, key: key() },
        ),
        (
            "confirm key files",
            RecoveryCommand::ConfirmKeyFiles { ring: 2 },
        ),
    ]
    .map(|(name, command)| (name, ClusterCommand::Recovery(command)))
}

pub(super) fn later_commands() -> [(&'static str, ClusterCommand); 3] {
    let (number, uncleared) = (7, vec![DiskId::new(4)]);
    let approval = ClusterCommand::Approval;
    [
        (
            "ask to give up",
            approval(ApprovalCommand::GiveUp { by: 1, objects: 3 }),
        ),
        ("end giving up", approval(ApprovalCommand::EndGiveUp)),
        (
            "end destruction with uncleared disks",
            ClusterCommand::Destruction(DestructionCommand::End { number, uncleared }),
        ),
    ]
}

pub(super) fn namespace_commands() -> [(&'static str, NamespaceCommand); 1] {
    let (bucket, key, version) = (
        BucketId::new(2),
        ObjectKey::try_from("a/b".to_owned()).unwrap(),
        VersionId::new([6; 16]),
    );
    [(
        "give up",
        NamespaceCommand::GiveUp {
            bucket,
            key,
            version,
            upload: None,
        },
    )]
}

pub(super) fn refusals() -> [(&'static str, Refusal); 1] {
    [("recovery key retired", Refusal::RecoveryKeyRetired)]
}

pub(super) fn rows(g: &mut Samples) {
    let row = RecoveryRow {
        key: Some(key()),
        retired: vec![RecoveryKeyId([9; 8])],
        renewed_for: Some(7),
        oldest_ring: 2,
        key_files: Some(3),
    };
    g.check_row("recovery", &RECOVERY, &(), &row);
}
