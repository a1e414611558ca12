//! Weights and ceilings in the log, and the reports of gateways.

use crate::fixture::{Machine, World};
use crate::rotation::{SHORT, gateway};
use bytes::Bytes;
use messages::metadata::MetadataError;
use messages::policies::PolicyRefusal;
use messages::shares::{
    MAX_PERSON_NAME, MAX_REPORTED_PEOPLE, MAX_REPORTED_ROWS, MAX_REPORTED_USERS, Measures,
    PersonReport, ReportedRow, ShareChange, ShareHolder, ShareRule, TrafficCounts, UserReport,
};
use messages::usage::LimitChange::{self, AtMost, Keep, Unlimited};
use messages::{AccountService, UsageService};
use strongroom_metadata::command::{ClusterCommand, PolicyCommand, RoleCommand};
use strongroom_metadata::tables::SHARE_RULES;
use strongroom_metadata::{Refusal, Reply};
use types::{NodeId, TenantId};

const TENANT: TenantId = TenantId::new(77);

fn change(weight: Option<u32>, bytes: LimitChange, requests: LimitChange) -> ShareChange {
    let ceilings = Measures { bytes, requests };
    ShareChange { weight, ceilings }
}

fn set(machine: &Machine, holder: &ShareHolder, change: ShareChange) -> Reply {
    let holder = holder.clone();
    machine.cluster(ClusterCommand::SetShare { holder, change })
}

fn rule(machine: &Machine, holder: &ShareHolder) -> Option<ShareRule> {
    SHARE_RULES.get(&machine.store, holder).unwrap()
}

#[test]
fn a_change_keeps_what_it_does_not_name() {
    let (machine, holder) = (Machine::raised(), ShareHolder::Tenant(TENANT));
    for step in [change(Some(3), Keep, Keep), change(None, Keep, AtMost(9))] {
        assert_eq!(set(&machine, &holder, step), Reply::Done);
    }
    for wrong in [
        change(Some(0), Keep, Keep),
        change(Some(1001), Keep, Keep),
        change(None, AtMost(65_535), Keep),
        change(None, Keep, AtMost(0)),
    ] {
        let refused = set(&machine, &holder, wrong);
        assert_eq!(refused, Reply::Refused(Refusal::BadShare));
    }
    let found = rule(&machine, &holder).unwrap();
    assert_eq!((found.weight, found.ceilings.requests), (3, Some(9)));
    set(&machine, &holder, change(Some(1), Keep, Unlimited));
    assert_eq!(rule(&machine, &holder), None);

    let older = World::of_level(7).machine;
    let refused = set(&older, &holder, change(Some(3), Keep, Keep));
    assert_eq!(refused, Reply::Refused(Refusal::LevelTooLow));
}

/// A later user or role of the same name does not inherit a rule.
#[test]
fn a_rule_ends_with_its_user_or_role() {
    let machine = Machine::raised();
    let (name, id) = (|| "ada".to_owned(), || "1".to_owned());
    let of_role = |command| ClusterCommand::Policy(PolicyCommand::Role(command));
    let user = (
        ShareHolder::User(name()),
        Refusal::NoSuchUser,
        ClusterCommand::AddUser {
            name: name(),
            id: id(),
            tenant: TENANT,
        },
        ClusterCommand::RemoveUser {
            unchecked_from: None,
            name: name(),
            id: id(),
        },
    );
    let role = (
        ShareHolder::Role(name()),
        Refusal::Policy(PolicyRefusal::NoSuchRole),
        of_role(RoleCommand::Add {
            name: name(),
            id: id(),
            tenant: TENANT,
            trust: Bytes::new(),
            description: Bytes::new(),
            max_seconds: 3600,
        }),
        of_role(RoleCommand::Remove {
            unchecked_from: None,
            name: name(),
            id: id(),
        }),
    );
    let heavy = change(Some(3), Keep, Keep);
    for (holder, missing, add, remove) in [user, role] {
        assert_eq!(set(&machine, &holder, heavy), Reply::Refused(missing));
        machine.cluster(add);
        assert_eq!(set(&machine, &holder, heavy), Reply::Done);
        assert!(rule(&machine, &holder).is_some());
        assert_eq!(machine.cluster(remove), Reply::Done);
        assert_eq!(rule(&machine, &holder), None);
    }
}

#[tokio::test]
async fn a_tenant_has_to_exist_unless_it_has_a_rule() {
    let server = gateway(SHORT).await.server;
    let set = |weight| server.set_share(ShareHolder::Tenant(TENANT), change(weight, Keep, Keep));
    assert_eq!(set(Some(2)).await, Err(MetadataError::NoSuchTenant));
    server.add_user("ada".into(), TENANT).await.unwrap();
    assert_eq!(set(Some(2)).await.unwrap().weight, 2);
    server.remove_user("ada".into()).await.unwrap();
    assert_eq!(set(Some(1)).await, Ok(ShareRule::default()));
    assert_eq!(server.shares(0).await.unwrap().rules, []);
}

#[tokio::test]
async fn reports_are_bounded_and_have_plain_names() {
    let server = gateway(SHORT).await.server;
    let report = |user: &str, job: &str, rows| UserReport {
        user: ShareHolder::User(user.to_owned()),
        tenant: TENANT,
        elapsed_ms: 0,
        waited: true,
        held_back: Measures::default(),
        tenant_held_back: Measures::default(),
        rows: vec![
            ReportedRow {
                bucket: None,
                job: job.to_owned(),
                counts: TrafficCounts {
                    read_bytes: u64::MAX,
                    ..TrafficCounts::default()
                },
            };
            rows
        ],
        people: Vec::new(),
    };
    let of_people = |name: &str, people: usize| {
        let mut report = report("ada", "job", 1);
        let person = PersonReport {
            name: name.to_owned(),
            counts: report.counts(),
            ..PersonReport::default()
        };
        report.people = vec![person; people];
        vec![report]
    };
    for wrong in [
        vec![report("ada", "job", 0); MAX_REPORTED_USERS + 1],
        vec![report("ada", "job", MAX_REPORTED_ROWS + 1)],
        vec![report("ada", "\x1b[2J", 1)],
        vec![report("ada", &"x".repeat(65), 1)],
        vec![report("a\nb", "job", 1)],
        of_people("staff:ann", MAX_REPORTED_PEOPLE + 1),
        of_people("staff:\x1b[2J", 1),
        of_people(&"x".repeat(MAX_PERSON_NAME + 1), 1),
    ] {
        let refused = server.report_traffic(NodeId::new(1), wrong).await;
        assert!(matches!(refused, Err(MetadataError::Malformed(_))));
    }
    assert_eq!(server.shares(9).await.unwrap().rows, []);
    let largest = vec![report("ada", "job", MAX_REPORTED_ROWS)];
    server
        .report_traffic(NodeId::new(1), largest)
        .await
        .unwrap();
    assert_eq!(server.shares(9).await.unwrap().rows.len(), 1);
    let most = of_people("staff:änn", MAX_REPORTED_PEOPLE);
    let answer = server.report_traffic(NodeId::new(1), most).await.unwrap();
    assert_eq!(answer.users[0].people.len(), MAX_REPORTED_PEOPLE);
    let overview = server.shares(9).await.unwrap();
    assert_eq!(
        (overview.rows.len(), &*overview.people[0].name),
        (1, "staff:änn")
    );
}
