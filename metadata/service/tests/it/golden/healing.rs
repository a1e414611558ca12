//! Samples for healing.

use super::Samples;
use messages::checkup::Part;
use messages::healing::{MaintenanceScope, RepairPace};
use strongroom_metadata::command::{ClusterCommand, HealingCommand};
use strongroom_metadata::tables::{
    ABSENCES, AbsenceRow, INTERRUPTIONS, Interruption, MAINTENANCE, MaintenanceRow, REPAIR_PACE,
};
use types::{ByteCount, DiskId, NodeId};

const DISK: DiskId = DiskId::new(3);
const AWAY: Interruption = Interruption {
    from_ms: 1001,
    until_ms: 2001,
};
const LIMIT: Option<ByteCount> = Some(ByteCount::new(200 << 20));

pub(super) fn commands() -> [(&'static str, ClusterCommand); 6] {
    let (disks, now_ms) = (vec![DISK], 2001);
    let maintenance = HealingCommand::Maintenance {
        scope: MaintenanceScope::Rack("a".into()),
        now_ms,
        until_ms: 62_001,
    };
    [
        (
            "disks back",
            HealingCommand::Back {
                disks: disks.clone(),
            },
        ),
        ("disks away", HealingCommand::Away { disks, now_ms }),
        ("maintenance", maintenance),
        ("pause repairs", HealingCommand::Pause { paused: true }),
        ("limit repairs", HealingCommand::Limit { limit: LIMIT }),
        (
            "interruptions",
            HealingCommand::Interruptions {
                forgotten: vec![Part::Server(NodeId::new(2))],
                ended: vec![(Part::Disk(DISK), AWAY)],
            },
        ),
    ]
    .map(|(name, command)| (name, ClusterCommand::Healing(command)))
}

pub(super) fn rows(g: &mut Samples) {
    g.check_row("absence", &ABSENCES, &DISK, &AbsenceRow { since_ms: 2001 });
    g.check_row(
        "interruptions",
        &INTERRUPTIONS,
        &Part::Disk(DISK),
        &vec![AWAY],
    );
    let scopes = [
        MaintenanceScope::Cluster,
        MaintenanceScope::Rack("a".into()),
        MaintenanceScope::Server(NodeId::new(2)),
    ];
    let until_ms = 62_001;
    let rows = scopes.map(|scope| MaintenanceRow { scope, until_ms });
    g.check_row("maintenance", &MAINTENANCE, &(), &rows.to_vec());
    let (paused, limit) = (true, LIMIT);
    g.check_row(
        "repair pace",
        &REPAIR_PACE,
        &(),
        &RepairPace { paused, limit },
    );
}
