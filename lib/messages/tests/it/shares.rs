//! Compares messages about fair shares with their golden files.

use super::{golden, name};
use messages::shares::{
    Allotment, Allotments, Measures, PersonReport, PersonTraffic, ReportedRow, ShareChange,
    ShareHolder, ShareOverview, ShareRule, TrafficCounts, TrafficRow, UserAllotment, UserReport,
};
use messages::usage::LimitChange;
use types::{BucketId, TenantId};

const TENANT: TenantId = TenantId::new(2);
const COUNTS: TrafficCounts = TrafficCounts {
    read_bytes: 5 << 30,
    written_bytes: 7,
    requests: 300,
    refused: 2,
};

pub(crate) fn change() -> (ShareHolder, ShareChange) {
    let change = ShareChange {
        weight: Some(3),
        ceilings: Measures {
            bytes: LimitChange::Keep,
            requests: LimitChange::AtMost(500),
        },
    };
    (ShareHolder::User("ada".to_owned()), change)
}

pub(crate) fn report() -> UserReport {
    UserReport {
        user: ShareHolder::Role("trainer".to_owned()),
        tenant: TENANT,
        elapsed_ms: 1001,
        waited: true,
        held_back: Measures {
            bytes: true,
            requests: false,
        },
        tenant_held_back: Measures::default(),
        rows: vec![ReportedRow {
            bucket: Some(BucketId::new(9)),
            job: "tune".to_owned(),
            counts: COUNTS,
        }],
        people: Vec::new(),
    }
}

#[test]
fn answers_stay_the_same() {
    let allotment = Allotment {
        weight: 3,
        waits_at: 2,
        parts: Measures {
            bytes: None,
            requests: Some(250_000),
        },
    };
    let mut allotments = Allotments {
        users: vec![UserAllotment {
            user: allotment,
            tenant: allotment,
            people: Vec::new(),
            weight_here: None,
        }],
        gateway_weight: 1_500_000,
    };
    golden("allotments", &allotments);
    allotments.users[0].people.push(allotment);
    allotments.users[0].weight_here = Some(750_000);
    golden("allotments-with-people", &allotments);
    let rule = change().1.apply_to(ShareRule::default()).unwrap();
    let mut overview = ShareOverview {
        rules: vec![(ShareHolder::Tenant(TENANT), rule)],
        rows: vec![TrafficRow {
            user: ShareHolder::Anonymous(TENANT),
            tenant: TENANT,
            user_id: None,
            bucket: Some(BucketId::new(9)),
            bucket_name: Some(name()),
            job: "tune".to_owned(),
            job_number: 17,
            total: COUNTS,
            recent: COUNTS,
            waits: true,
            is_held_back: false,
        }],
        left_out: 4,
        people: Vec::new(),
        people_left_out: 0,
    };
    golden("share-overview", &overview);
    overview.people.push(PersonTraffic {
        role: report().user,
        tenant: TENANT,
        name: "staff:ann".to_owned(),
        recent: COUNTS,
        waits: true,
        is_held_back: false,
    });
    overview.people_left_out = 2;
    golden("share-overview-with-people", &overview);
}

#[test]
fn reports_about_people_stay_the_same() {
    let mut report = report();
    report.people.push(PersonReport {
        name: "staff:ann".to_owned(),
        counts: COUNTS,
        waited: true,
        held_back: report.held_back,
        tenant_held_back: Measures::default(),
    });
    golden("user-report-with-people", &report);
}
