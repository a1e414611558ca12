//! Samples for named keys.

use super::{Samples, label};
use bytes::Bytes;
use messages::metadata::WallTime;
use messages::named_keys::{NamedKeyChange, NamedKeyInfo, NamedKeyState, NewNamedKey};
use strongroom_metadata::Refusal;
use strongroom_metadata::command::{ClusterCommand, NamedKeyCommand};
use strongroom_metadata::tables::*;
use types::id::TenantId;

const NAME: &str = "payroll";

pub(super) fn commands() -> Vec<(&'static str, ClusterCommand)> {
    let new = NewNamedKey {
        name: NAME.to_owned(),
        tenant: TenantId::new(5),
        label: label(),
    };
    let secret = Bytes::from_static(b"sealed key");
    let name = || NAME.to_owned();
    let change = |change| NamedKeyCommand::Change {
        name: name(),
        change,
    };
    let reseal = NamedKeyCommand::Reseal {
        name: name(),
        from: secret.clone(),
        to: Bytes::from_static(b"sealed again"),
    };
    let commands = vec![
        ("add named key", NamedKeyCommand::Add { new, secret }),
        ("enable named key", change(NamedKeyChange::Enable)),
        ("disable named key", change(NamedKeyChange::Disable)),
        (
            "remove named key",
            change(NamedKeyChange::Remove { days: 30 }),
        ),
        ("reseal named key", reseal),
        (
            "destroy named key",
            NamedKeyCommand::Destroy { name: name() },
        ),
    ];
    let of_cluster = |(name, command)| (name, ClusterCommand::NamedKey(command));
    commands.into_iter().map(of_cluster).collect()
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![
        ("named key exists", Refusal::NamedKeyExists),
        ("no such named key", Refusal::NoSuchNamedKey),
        ("named key not due", Refusal::NamedKeyNotDue),
    ]
}

pub(super) fn rows(g: &mut Samples) {
    let at = WallTime(1_700_000_000_000);
    let held = |state| NamedKeyRow::Held {
        key: NamedKeyInfo {
            name: NAME.to_owned(),
            tenant: TenantId::new(5),
            label: label(),
            state,
            created: at,
        },
        secret: Bytes::from_static(b"sealed key"),
    };
    let due = NamedKeyState::PendingRemoval { due_ms: 7, due: at };
    for (name, row) in [
        ("named key", held(NamedKeyState::Active)),
        ("named key disabled", held(NamedKeyState::Disabled)),
        ("named key pending removal", held(due)),
        ("named key removed", NamedKeyRow::Removed { at }),
    ] {
        g.check_row(name, &NAMED_KEYS, &NAME.to_owned(), &row);
    }
}
