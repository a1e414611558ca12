//! Samples for the hold of the newest scheduled backup.

use super::Samples;
use crate::backup_hold::{begin, complete};
use crate::fixture::profile;
use messages::metadata::WallTime;
use messages::recoding::BlobTally;
use messages::recovery::{EarlyRelease, RecoveryKeyId};
use strongroom_metadata::command::{HoldCommand, NamespaceCommand};
use strongroom_metadata::tables::*;
use types::id::{BlobId, DiskId, NodeId};
use types::size::ByteCount;

const BLOB: BlobId = BlobId::new(61);
const DISK: DiskId = DiskId::new(4);
const LENGTH: ByteCount = ByteCount::new(5 << 20);

pub(super) fn commands() -> [(&'static str, NamespaceCommand); 7] {
    let (name, began_before_ms) = ("monday".to_owned(), 2001);
    [
        ("hold begin", begin("monday")),
        ("hold complete", complete("monday")),
        ("hold abandon", HoldCommand::Abandon { name }),
        (
            "hold expire",
            HoldCommand::Expire {
                began_before_ms,
                earlier_before_ms: 3001,
            },
        ),
        ("hold destroy", HoldCommand::Destroy),
        ("hold release unnamed", HoldCommand::ReleaseUnnamed),
        (
            "hold release early",
            HoldCommand::ReleaseEarly { disk: DISK },
        ),
    ]
    .map(|(name, command)| (name, NamespaceCommand::Hold(command)))
}

pub(super) fn rows(g: &mut Samples) {
    let writing = HoldingBackup {
        name: "monday".to_owned(),
        server: NodeId::new(2),
        began: 9,
        began_ms: 2001,
        completed: None,
        released_early: None,
    };
    let hold = BackupHoldRow {
        newest: Some(HoldingBackup {
            completed: Some(11),
            released_early: Some(EarlyRelease {
                disk: DISK,
                at: WallTime(1_798_000_000_000),
            }),
            ..writing.clone()
        }),
        earlier: vec![writing.clone()],
        keys: (2, Some(RecoveryKeyId([3; 8]))),
        writing: Some(writing),
        held: BlobTally {
            blobs: 1,
            bytes: LENGTH,
        },
        unchecked_from: Some(BLOB),
        destruction: Some((1001, 5)),
    };
    g.check_row("backup hold", &BACKUP_HOLD, &(), &hold);
    let held = HeldBlobRow {
        born: 7,
        died: 12,
        died_ms: 3001,
        bytes: LENGTH,
    };
    g.check_row("held blob", &HELD_BLOBS, &BLOB, &held);
    let (profile, runs) = (profile(), Vec::new());
    let blob = BlobRow {
        length: LENGTH,
        references: 1,
        generation: 1,
        place: BlobRowLocation::Runs { profile, runs },
        condemned: None,
        born: 7,
    };
    g.check_row("blob with its birth", &BLOBS, &BLOB, &blob);
}
