use super::*;
use messages::shares::{PersonReport, ReportedRow, TrafficCounts};

const SECOND: Duration = Duration::from_secs(1);

fn report(user: &str, requests: u64) -> RuledReport {
    let counts = TrafficCounts {
        requests,
        ..TrafficCounts::default()
    };
    RuledReport {
        report: UserReport {
            user: ShareHolder::User(user.to_owned()),
            tenant: TenantId::new(1),
            elapsed_ms: 1000,
            waited: false,
            held_back: Measures::default(),
            tenant_held_back: Measures::default(),
            rows: vec![ReportedRow {
                bucket: None,
                job: String::new(),
                counts,
            }],
            people: Vec::new(),
        },
        user: ShareRule::default(),
        tenant: ShareRule::default(),
    }
}

fn waiting(user: &str, weight: u32) -> RuledReport {
    let mut ruled = report(user, 1);
    ruled.report.waited = true;
    ruled.user.weight = weight;
    ruled
}

/// A wait counts for three seconds. A gateway that falls silent is forgotten as soon.
#[test]
fn weights_follow_who_waits_where() {
    let (mut ledger, start) = (Ledger::default(), Instant::now());
    let mut answer = |gateway, ruled, seconds: u32| {
        let answer = ledger.answer(NodeId::new(gateway), &[ruled], start + SECOND * seconds);
        let UserAllotment { user, tenant, .. } = answer.users[0];
        (user.waits_at, tenant.waits_at, answer.gateway_weight)
    };
    assert_eq!(answer(1, waiting("ada", 3), 0), (1, 1, 1_000_000));
    assert_eq!(answer(2, waiting("bob", 1), 0), (1, 2, 500_000));
    assert_eq!(answer(1, waiting("ada", 3), 1), (1, 2, 1_500_000));
    assert_eq!(answer(3, waiting("ada", 3), 1), (2, 3, 1_125_000));
    assert_eq!(answer(2, report("bob", 1), 2), (1, 3, 750_000));
    assert_eq!(answer(2, report("bob", 1), 3), (0, 2, 1_000_000));
    assert_eq!(answer(2, waiting("bob", 1), 4), (1, 1, 1_000_000));
    assert_eq!(ledger.tenants[&TenantId::new(1)].users.len(), 1);
}

/// Method: a link that divides its bytes by the windows, but gives the smaller one a third too little.
#[test]
fn a_gateway_that_gets_too_little_catches_up() {
    let (mut ledger, start) = (Ledger::default(), Instant::now());
    let mut windows = [1_000_000; 2];
    let pulls = |[ada, bob]: [u64; 2]| [ada, bob * 2 / 3];
    for second in 0..12 {
        let pull = pulls(windows);
        for (at, mut ruled) in [waiting("ada", 3), waiting("bob", 1)]
            .into_iter()
            .enumerate()
        {
            ruled.report.rows[0].counts.read_bytes = 1_000_000 * pull[at] / (pull[0] + pull[1]);
            let answer = ledger.answer(NodeId::new(at as u64), &[ruled], start + SECOND * second);
            windows[at] = answer.gateway_weight;
        }
    }
    let [ada, bob] = pulls(windows);
    assert!(
        (2.7..3.3).contains(&(ada as f64 / bob as f64)),
        "{windows:?}"
    );
    assert_eq!(windows[0], 1_500_000, "nobody's window shrinks");
}

/// The ceiling of a tenant is used up and not exceeded, wherever its users are. A storm before it is not held
/// against them.
/// Method: two gateways whose users take all that they get, and one whose user wants 20 requests a second.
#[test]
fn a_ceiling_holds_across_gateways() {
    let (mut ledger, start) = (Ledger::default(), Instant::now());
    let wanted = [("ada", 5000), ("bob", 5000), ("eve", 20)];
    let mut parts = [u64::MAX; 3];
    let mut used = [0; 3];
    for second in 0..23 {
        for (at, (user, wanted)) in wanted.into_iter().enumerate() {
            let taken = parts[at].min(wanted);
            let mut ruled = report(user, taken);
            ruled.tenant.ceilings.requests = Some(300);
            ruled.report.tenant_held_back.requests = taken < wanted;
            let gateway = NodeId::new(at as u64);
            let answer = ledger.answer(gateway, &[ruled], start + SECOND * second);
            assert_eq!(answer.users[0].user.parts, Measures::default());
            parts[at] = answer.users[0].tenant.parts.requests.expect("a part") / 1000;
            used[at] += if second < 3 { 0 } else { taken };
        }
    }
    assert_eq!(used[2], 20 * 20);
    assert!(used[0].abs_diff(used[1]) < 50, "{used:?}");
    assert!(
        (5700..=6000).contains(&used.iter().sum::<u64>()),
        "{used:?}"
    );
}

/// A report about people in one role, who all wait and are all held back by its ceiling of 600 requests.
fn of_people(names: &[&str]) -> RuledReport {
    let mut ruled = waiting("trainer", 3);
    ruled.user.ceilings.requests = Some(600);
    ruled.report.user = ShareHolder::Role("trainer".to_owned());
    ruled.report.held_back.requests = true;
    let held_back = ruled.report.held_back;
    let person = |name: &&str| PersonReport {
        name: (*name).to_owned(),
        waited: true,
        held_back,
        ..PersonReport::default()
    };
    ruled.report.people = names.iter().map(person).collect();
    ruled
}

/// A person gains nothing by using more gateways, and a role nothing by having more people.
/// Method: ann is at gateways 0 to 2, bob at gateway 0, and a user with the role's weight at gateway 3.
#[test]
fn people_divide_their_role_across_gateways() {
    let (mut ledger, now) = (Ledger::default(), Instant::now());
    let mut round = || {
        let reports = [
            of_people(&["ann", "bob"]),
            of_people(&["ann"]),
            of_people(&["ann"]),
            waiting("eve", 3),
        ];
        let answer = |(at, ruled)| ledger.answer(NodeId::new(at), &[ruled], now);
        (0..).zip(reports).map(answer).collect::<Vec<_>>()
    };
    round();
    let answers = round();
    let weights: Vec<_> = answers.iter().map(|it| it.gateway_weight).collect();
    assert_eq!(weights, [1_333_333, 333_333, 333_333, 2_000_000]);
    let [both, alone] = [0, 1].map(|at: usize| &answers[at].users[0]);
    assert_eq!(
        [both.weight_here, alone.weight_here],
        [Some(2_000_000), Some(500_000)]
    );
    assert_eq!(
        [both.user.parts.requests, alone.user.parts.requests],
        [Some(400_000), Some(100_000)]
    );
    let brief = |it: &Allotment| (it.waits_at, it.parts.requests);
    let people: Vec<_> = both.people.iter().map(brief).collect();
    assert_eq!(people, [(3, Some(100_000)), (1, Some(300_000))]);
}

/// Sessions that name no person count as one more person. People are forgotten like users.
#[test]
fn a_gateway_that_names_nobody_gets_a_part() {
    let (mut ledger, start) = (Ledger::default(), Instant::now());
    let mut part = |gateway, names: &[&str], seconds: u32| {
        let now = start + SECOND * seconds;
        let answer = ledger.answer(NodeId::new(gateway), &[of_people(names)], now);
        answer.users[0].user.parts.requests
    };
    assert_eq!(part(1, &["ann", "bob"], 0), Some(600_000));
    assert_eq!(part(2, &[], 1), Some(200_000));
    assert_eq!(part(1, &["ann"], 2), Some(400_000));
    assert_eq!(part(2, &[], 3), Some(300_000));
}

#[test]
fn an_excess_lowers_what_is_given_out() {
    let (mut ledger, start) = (Ledger::default(), Instant::now());
    let mut part_after = |requests, ceiling, seconds: u32| {
        let mut ruled = report("ada", requests);
        ruled.user.ceilings.requests = Some(ceiling);
        let answer = ledger.answer(NodeId::new(1), &[ruled], start + SECOND * seconds);
        answer.users[0].user.parts.requests
    };
    assert_eq!(part_after(9000, 100, 0), Some(100_000));
    assert_eq!(part_after(350, 100, 1), Some(50_000));
    assert_eq!(part_after(50, 10, 2), Some(10_000), "a new ceiling");
}
