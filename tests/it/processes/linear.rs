//! Metadata servers that are killed, frozen, partitioned and restarted, with wrong clocks and full disks. The history
//! of all clients of two gateways must be linearizable, including lists. Some readers reach only one of the servers,
//! whether it is the leader, a follower, or disconnected from the others.
//!
//! In a soak, a few clients use S3. Most use a gateway's library, which is so much cheaper that the servers are kept
//! busy.
//!
//! ```text
//! round     new keys; a few seconds of load with one or more faults; then the faults end; a soak continues for some seconds
//! judge     checks the history on its own threads while the next round runs
//! end       all keys whose value is certain are read again, to show that no later fault has changed them
//! ```
//!
//! Each round has its own keys, so operations with an unknown outcome do not affect later rounds. In a soak, there are
//! several groups of clients with their own keys, and each group is judged alone. If all groups are linearizable, so is
//! the whole (Herlihy and Wing, "Linearizability", 1990).

use super::face::{Face, Library};
use super::history::{BUCKET, Shared, tag_of};
use super::metadata::client_of;
use super::trouble::{FIRST, Fault, Trouble, fault};
use super::verdict::{Judge, Judged};
use crate::load;
use crate::support::make_bucket;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use strongroom_register::namespace::Value;
use strongroom_tests::{Dice, Joined, Machines, wait_until};
use tokio::task::block_in_place;

/// Duration of the load before the last faults of a round end.
const LOAD: Duration = Duration::from_millis(2_500);
/// In a soak, duration of the load after the faults have ended. Then the servers answer most requests, and there are
/// still several faults a minute.
const WELL: Duration = Duration::from_secs(6);
/// After so many rounds, a soak reads old keys again and prints its progress, so an interrupted soak still has a
/// result.
const TOLD: u64 = 10;
/// For a short run.
const ROUNDS: u64 = 8;
/// Number of client groups in a soak that use the library. So many keep the servers busy, because an operation mostly
/// waits for syncs and messages that others share.
const GROUPS: usize = 160;

/// All kinds of faults are possible. Short log files, so that the log soon needs another one.
const MACHINES: Machines = Machines {
    apart: true,
    clocks: true,
    log_mib: Some(96),
    keys: &["log_file_mib = 1"],
};
/// Disk size of the metadata servers in a soak.
const SOAKED_MIB: u64 = 2048;
/// The only server that some readers reach.
const ONLY: usize = 0;

/// Reads the keys of earlier rounds again. Returns their number.
async fn read_again(face: &Face, rounds: &[BTreeMap<u64, Value>]) -> usize {
    for (round, keys) in rounds.iter().enumerate() {
        for (key, value) in keys {
            let found = face.get(&format!("{round}/0/{key}")).await;
            assert_eq!(found, Some(value.map(tag_of)), "{key} of round {round}");
        }
    }
    rounds.iter().map(BTreeMap::len).sum()
}

/// When a run ends.
#[derive(Clone, Copy)]
enum End {
    /// After a number of rounds.
    Rounds(u64),
    /// A soak ends after a time.
    Time(Duration),
    /// A soak ends after a number of explained operations.
    Operations(usize),
}

impl End {
    /// The end from the environment, or else a short run.
    fn or_rounds(rounds: u64) -> Self {
        let operations = std::env::var("STRONGROOM_SOAK_OPERATIONS").ok();
        let operations = operations.map(|count| count.parse().expect("a number"));
        let time = load::soak_time().map(Self::Time);
        operations
            .map(Self::Operations)
            .or(time)
            .unwrap_or(Self::Rounds(rounds))
    }

    fn is_soak(self) -> bool {
        !matches!(self, Self::Rounds(_))
    }

    fn is_reached(self, round: u64, started: Instant, judge: &Judge) -> bool {
        match self {
            Self::Rounds(rounds) => round >= rounds,
            Self::Time(time) => started.elapsed() >= time,
            Self::Operations(count) => judge.so_far().explained >= count,
        }
    }
}

async fn judge(name: &str, servers: usize, rounds: u64) {
    let (mut dice, seed) = Dice::announced(name);
    let end = End::or_rounds(rounds);
    let soak = end.is_soak();
    let machines = Machines {
        // The data of a soak is never deleted.
        log_mib: if soak {
            Some(SOAKED_MIB)
        } else {
            MACHINES.log_mib
        },
        ..MACHINES
    };
    let mut cluster = Joined::start_on(name, machines, servers, 1, 1).unwrap();
    let further = cluster.further_gateway().unwrap();
    let clients = [&cluster.gateway, &further].map(|gateway| client_of(&cluster, gateway));
    make_bucket(&clients[0], BUCKET).await;
    let narrow = Face::Library(Library::join(&cluster, "library-narrow", Some(ONLY)).await);
    let mut groups = vec![clients.map(Face::S3)];
    if soak {
        let further = [
            Face::Library(Library::join(&cluster, "library-0", None).await),
            Face::Library(Library::join(&cluster, "library-1", None).await),
        ];
        groups.extend(std::iter::repeat_n(further, GROUPS));
    }
    let (mut judge, mut round, mut next) = (Judge::default(), 0, 1);
    let mut injected: BTreeMap<String, u64> = BTreeMap::new();
    let started = Instant::now();
    while !end.is_reached(round, started, &judge) {
        // Random faults, and in the first rounds also those that every run must contain.
        let drawn = (0..=dice.below(2)).map(|_| fault(&mut dice, servers));
        let mut faults: Vec<Fault> = drawn.collect();
        faults.extend(FIRST.get(usize::try_from(round).expect("few rounds")));
        let context = format!("{name}, seed {seed}, round {round}: {faults:?}");
        let shared: Vec<Arc<Shared>> = groups.iter().map(|_| Shared::new(next)).collect();
        let mut tasks = Vec::new();
        for (group, (faces, shared)) in groups.iter().zip(&shared).enumerate() {
            let prefix = format!("{round}/{group}/");
            tasks.extend(shared.send(faces, &prefix, &mut dice));
            tasks.push(shared.send_reader(&narrow, &prefix, &mut dice));
        }
        block_in_place(|| {
            let mut trouble = Trouble::default();
            for fault in faults {
                std::thread::sleep(Duration::from_millis(dice.below(1_000)));
                let kind = format!("{fault:?}");
                let kind = kind.split('(').next().expect("a name").to_owned();
                *injected.entry(kind).or_default() += 1;
                trouble.make(&mut cluster, fault);
            }
            std::thread::sleep(LOAD);
            trouble.heal(&mut cluster);
            std::thread::sleep(if soak { WELL } else { LOAD / 4 });
            let answered = |shared: &Arc<Shared>| {
                let seen = shared.seen.lock().unwrap();
                seen.iter().filter(|one| one.answered.is_some()).count()
            };
            wait_until("there was enough load", super::SOON, || {
                shared.iter().map(answered).sum::<usize>() > 50
            });
        });
        for shared in &shared {
            shared.stop.store(true, Ordering::Relaxed);
        }
        for task in tasks {
            task.await
                .unwrap_or_else(|error| panic!("{context}: {error}"));
        }
        let values = shared
            .iter()
            .map(|shared| shared.next.load(Ordering::Relaxed));
        next = values.fold(next, u64::max);
        let heard = judge.hear(context, shared).await;
        heard.unwrap_or_else(|anomaly| panic!("{anomaly}"));
        round += 1;
        if soak && round.is_multiple_of(TOLD) {
            let judged = judge.so_far();
            let again = read_again(&groups[0][0], &judged.certain).await;
            let (explained, seconds) = (judged.explained, started.elapsed().as_secs());
            eprintln!(
                "{name}: round {round}, {explained} operations explained, {again} old keys as they were, {seconds} s"
            );
        }
    }
    let judged = judge.end().await;
    let judged = judged.unwrap_or_else(|anomaly| panic!("{anomaly}"));
    let again = read_again(&groups[0][0], &judged.certain).await;
    let Judged {
        explained, unknown, ..
    } = judged;
    let seconds = started.elapsed().as_secs_f64();
    eprintln!(
        "{name}: {servers} servers, {round} rounds, {explained} operations explained, {unknown} of unknown outcome, \
         0 anomalies, {again} old keys as they were, {injected:?}, {seconds:.0} s, {:.0} a second, seed {seed}",
        explained as f64 / seconds
    );
    let least = usize::try_from(round).expect("few rounds") * 50;
    assert!(explained > least, "hardly any load: {explained}");
    assert!(again > 0, "nothing is certain");
}

/// With three servers, of which one may fail. If more fail, nothing is answered.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_servers_are_linearizable() {
    judge("linear-three", 3, ROUNDS).await;
}

/// With five servers, of which two may fail.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_servers_are_linearizable() {
    judge("linear-five", 5, ROUNDS / 2).await;
}
