//! People in one role, from their requests to the reports and back. Time is simulated.

use super::*;
use crate::auth::caller::{Caller, Requester, tests::credential};
use crate::fair::Meter;
use client::Share;
use messages::accounts::AccessKeyState;
use messages::metadata::WallTime;
use messages::roles::{Claims, SessionCredential};
use messages::shares::{MAX_PERSON_NAME, Measure, PersonReport};
use std::cell::Cell;
use std::task::{Context, Poll, Waker};
use tokio::time::advance;

/// Whose ceiling the leader answers with. It is 20 a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ceiling {
    /// The leader says nothing about people.
    Role,
    /// Of this gateway's part, the leader gives ann a quarter, since she also uses other gateways.
    DividedRole,
    Tenant,
}

/// A session of a role. Without a name, it has no person.
fn session(role: &str, name: &str) -> Requester {
    let mut credential = credential("key", AccessKeyState::Active);
    credential.user.id = role.to_owned();
    let found = SessionCredential {
        credential,
        role_session: Some("session".to_owned()),
        source_key: None,
        via: Some(name.to_owned()),
        claims: (!name.is_empty()).then(Claims::default),
        directory: None,
        policy: None,
        issued: WallTime(0),
        expires: WallTime(0),
    };
    Requester::User(Arc::new(Caller::from_session(&found).expect("active")))
}

fn request(users: &Arc<ActiveUsers>, requester: &Requester) -> Arc<Meter> {
    Meter::new(users, requester, "HeadObject", false, "")
}

/// Makes a report, and applies the leader's answer. Returns the people of the report.
fn report(all: &ActiveUsers, ceiling: Ceiling, measure: Measure) -> Vec<PersonReport> {
    let allotment = |part: Option<u64>| Allotment {
        weight: 1,
        waits_at: 1,
        parts: Measures::from_fn(|it| part.filter(|_| it == measure)),
    };
    let is_divided = ceiling == Ceiling::DividedRole;
    let answer = |report: &UserReport| {
        let people = report.people.iter().filter(|_| is_divided);
        let parts = people.map(|it| if it.name == "ann" { 5000 } else { 15_000 });
        UserAllotment {
            user: allotment((ceiling != Ceiling::Tenant).then_some(20_000)),
            tenant: allotment((ceiling == Ceiling::Tenant).then_some(20_000)),
            people: parts.map(|part| allotment(Some(part))).collect(),
            weight_here: None,
        }
    };
    let (users, reports) = collect(all, Occasion::Interval, Instant::now());
    apply_all(all, &users, &reports.iter().map(answer).collect::<Vec<_>>());
    reports.into_iter().flat_map(|it| it.people).collect()
}

/// For a minute, each requester asks after its pause, in hundredths of a second. Returns how often each was admitted.
async fn admitted(ceiling: Ceiling, asking: &[(Requester, u32)]) -> Vec<u32> {
    let (users, mut admitted) = (Arc::<ActiveUsers>::default(), vec![0; asking.len()]);
    for now in 0..6000u32 {
        for ((requester, pause), admitted) in asking.iter().zip(&mut admitted) {
            let asks = now.is_multiple_of(*pause);
            *admitted += u32::from(asks && request(&users, requester).check().is_ok());
        }
        if now.is_multiple_of(100) {
            report(&users, ceiling, Measure::Requests);
        }
        advance(Duration::from_millis(10)).await;
    }
    admitted
}

fn is_near(found: &[u32], expected: &[u32]) -> bool {
    let mut pairs = found.iter().zip(expected);
    pairs.all(|(found, expected)| found.abs_diff(*expected) <= expected / 7)
}

/// Method: ann asks all the time, and always first. The other one is a person, or the role's sessions without one.
#[tokio::test(start_paused = true)]
async fn a_greedy_person_leaves_others_their_portions() {
    for (ceiling, other, pause, expected) in [
        (Ceiling::Role, "bob", 2, [600, 600]),
        (Ceiling::Role, "bob", 25, [960, 240]),
        (Ceiling::Role, "bob", 1000, [1200, 6]),
        (Ceiling::Role, "", 2, [600, 600]),
        (Ceiling::DividedRole, "bob", 2, [300, 900]),
        (Ceiling::Tenant, "bob", 2, [600, 600]),
    ] {
        let asking = [(session("role", "ann"), 1), (session("role", other), pause)];
        let found = admitted(ceiling, &asking).await;
        assert!(
            is_near(&found, &expected),
            "{ceiling:?} {other} {pause}: {found:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn people_gain_their_role_nothing_of_the_ceiling_of_its_tenant() {
    let sessions = [("role", "ann"), ("role", "bob"), ("other", "")];
    let asking = sessions.map(|(role, name)| (session(role, name), 2));
    let found = admitted(Ceiling::Tenant, &asking).await;
    assert!(is_near(&found, &[300, 300, 600]), "{found:?}");
}

/// Method: for 100 s, ann has eight bodies, and bob has one.
#[tokio::test(start_paused = true)]
async fn bodies_pause_by_their_people() {
    let users = Arc::<ActiveUsers>::default();
    let meters = ["ann", "bob"].map(|name| request(&users, &session("role", name)));
    meters.iter().for_each(|meter| meter.count_items(0));
    report(&users, Ceiling::Role, Measure::Bytes);
    let moved = [0u32, 0].map(Cell::new);
    let body = async |at: usize| loop {
        moved[at].set(moved[at].get() + 1);
        sleep(meters[at].count_read(1).unwrap_or_default()).await;
    };
    let bodies = futures::future::join_all([0, 0, 0, 0, 0, 0, 0, 0, 1].map(body));
    let _: Result<Vec<()>, _> = timeout(Duration::from_secs(100), bodies).await;
    let moved = moved.map(Cell::into_inner);
    assert!(is_near(&moved, &[1000, 1000]), "{moved:?}");
}

/// A crowd neither passes the ceiling of its role, nor fills the gateway's memory, and none of its requests is lost.
/// Method: 1500 people take turns for 20 s. The leader does not lower the part, as it would after an excess.
#[tokio::test(start_paused = true)]
async fn a_crowd_is_bounded() {
    let (users, mut admitted, mut counted) = (Arc::<ActiveUsers>::default(), 0, 0);
    for now in 0..=10_000u32 {
        let requester = session("role", &(now % 1500).to_string());
        admitted += u32::from(request(&users, &requester).check().is_ok());
        if now.is_multiple_of(500) {
            let people = report(&users, Ceiling::Role, Measure::Requests);
            assert!(people.len() <= MAX_PEOPLE);
            let counts = people
                .iter()
                .map(|it| it.counts.requests + it.counts.refused);
            counted += counts.sum::<u64>();
        }
        advance(Duration::from_millis(2)).await;
    }
    assert!((400..=560).contains(&admitted), "{admitted}");
    assert_eq!(counted, 10_001);
}

/// Method: three full roles, of which a report takes two.
#[tokio::test(start_paused = true)]
async fn reports_have_a_bounded_number_of_people_and_leave_no_role_out() {
    let users = Arc::<ActiveUsers>::default();
    for role in ["a", "b", "c"] {
        for name in 0..MAX_PEOPLE {
            request(&users, &session(role, &name.to_string()));
        }
    }
    for expected in [MAX_REPORTED_PEOPLE, MAX_PEOPLE, 0] {
        let people = report(&users, Ceiling::Role, Measure::Bytes);
        assert_eq!(people.len(), expected);
        advance(REPORT_INTERVAL).await;
    }
}

/// All sessions of a person work on one share, until the person is idle. A name that a report must not have counts
/// among the other sessions.
#[tokio::test(start_paused = true)]
async fn each_person_has_one_share() {
    let users = Arc::<ActiveUsers>::default();
    let share = |name: &str| {
        let (meter, mut cx) = (
            request(&users, &session("role", name)),
            Context::from_waker(Waker::noop()),
        );
        match meter.poll_on_share(&mut cx, |_| Poll::Ready(Share::current())) {
            Poll::Ready(share) => share,
            Poll::Pending => unreachable!("it is ready at once"),
        }
    };
    let ann = share("ann");
    assert!(Arc::ptr_eq(&ann, &share("ann")) && !Arc::ptr_eq(&ann, &share("bob")));
    for name in ["a\nb", &"x".repeat(MAX_PERSON_NAME + 1)] {
        assert!(Arc::ptr_eq(&share(name), &share("")));
    }
    for expected in [3, 0] {
        let people = report(&users, Ceiling::Role, Measure::Bytes);
        assert_eq!(people.len(), expected);
    }
    assert!(!Arc::ptr_eq(&ann, &share("ann")));
}
