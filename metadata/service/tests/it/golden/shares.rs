//! Samples for weights and ceilings.

use super::Samples;
use messages::shares::{Measures, ShareChange, ShareHolder, ShareRule};
use messages::usage::LimitChange;
use strongroom_metadata::command::ClusterCommand;
use strongroom_metadata::tables::SHARE_RULES;
use types::TenantId;

const CHANGE: ShareChange = ShareChange {
    weight: Some(3),
    ceilings: Measures {
        bytes: LimitChange::AtMost(1 << 20),
        requests: LimitChange::Unlimited,
    },
};

pub(super) fn commands() -> [(&'static str, ClusterCommand); 1] {
    let set = ClusterCommand::SetShare {
        holder: ShareHolder::User("ada".into()),
        change: CHANGE,
    };
    [("set share", set)]
}

pub(super) fn rows(g: &mut Samples) {
    let rule = CHANGE.apply_to(ShareRule::default()).unwrap();
    let tenant = TenantId::new(2);
    for (name, holder) in [
        ("share of a tenant", ShareHolder::Tenant(tenant)),
        ("share of a user", ShareHolder::User("ada".into())),
        ("share of a role", ShareHolder::Role("trainer".into())),
        ("share of anonymous", ShareHolder::Anonymous(tenant)),
    ] {
        g.check_row(name, &SHARE_RULES, &holder, &rule);
    }
}
