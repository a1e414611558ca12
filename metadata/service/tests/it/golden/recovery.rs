//! Samples for what operators keep for a restore.

use super::Samples;
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{ClusterCommand, RecoveryCommand};
use strongroom_metadata::tables::{RECOVERY, RecoveryRow};
use types::wire::recovery::{RecoveryKeyId, RecoveryPublicKey};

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
