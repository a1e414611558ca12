//! Jobs that follow a script, in simulated time.

use crate::{Failure, Job, Jobs, Leader, Outcome, Schedule, Turn};
use messages::jobs::{JobRecord, JobState, MAX_TEXT_BYTES};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

#[derive(Clone)]
enum Act {
    Return(Outcome),
    Fail,
    FailInPart,
    Hang,
    UseShare,
}

struct Server {
    began: Instant,
    act: Mutex<Act>,
    term: Mutex<Option<u64>>,
    /// The second of each step, and how many earlier steps the job remembered.
    steps: Mutex<Vec<(u64, u32)>>,
    last_share: Mutex<Duration>,
}

#[derive(Default)]
struct Scripted(u32);

impl Job<Server> for Scripted {
    async fn step(&mut self, server: &Arc<Server>, turn: &Turn) -> Result<Outcome, Failure> {
        server
            .steps
            .lock()
            .push((server.began.elapsed().as_secs(), self.0));
        self.0 += 1;
        let act = server.act.lock().clone();
        match act {
            Act::Return(outcome) => return Ok(outcome),
            Act::Fail => return Err("€".repeat(MAX_TEXT_BYTES).into()),
            Act::FailInPart => turn.fail("one disk"),
            Act::Hang => {
                turn.report("half");
                std::future::pending().await
            }
            Act::UseShare => {
                *server.last_share.lock() = turn.deadline() - Instant::now();
                sleep_until(turn.deadline()).await;
            }
        }
        Ok(Outcome::More)
    }
}

impl Leader for Server {
    fn term(&self) -> Option<u64> {
        *self.term.lock()
    }
}

impl Server {
    fn new(act: Act) -> Arc<Self> {
        Arc::new(Self {
            began: Instant::now(),
            act: Mutex::new(act),
            term: Mutex::default(),
            steps: Mutex::default(),
            last_share: Mutex::default(),
        })
    }

    /// Ends just after a second, so that the steps of that second are done.
    async fn act_until(&self, second: u32, act: Act) {
        *self.act.lock() = act;
        sleep_until(self.began + second * SECOND + 10 * MILLISECOND).await;
    }

    fn seconds(&self) -> Vec<u64> {
        self.steps.lock().iter().map(|(at, _)| *at).collect()
    }
}

fn started(schedule: Schedule) -> (Jobs, Arc<Server>) {
    let (jobs, server) = (Jobs::default(), Server::new(Act::Return(Outcome::Idle)));
    jobs.start("job", schedule, &server, Scripted(0));
    (jobs, server)
}

fn state(jobs: &Jobs) -> (JobState, u64, Option<String>) {
    let JobRecord {
        state,
        seconds,
        note,
        ..
    } = jobs.records().remove(0);
    (state, seconds, note)
}

#[tokio::test(start_paused = true)]
async fn each_outcome_has_its_pause() {
    let schedule = Schedule::every(10 * SECOND)
        .first_after(3 * SECOND)
        .while_busy(SECOND);
    let (jobs, server) = started(schedule.retry_after(2 * SECOND, 5 * SECOND));
    server.act_until(3, Act::Return(Outcome::Idle)).await;
    server.act_until(14, Act::Return(Outcome::More)).await;
    server.act_until(26, Act::Fail).await;
    server.act_until(32, Act::FailInPart).await;
    assert_eq!(state(&jobs), (JobState::Retrying, 17, None));
    server
        .act_until(45, Act::Return(Outcome::waiting("why")))
        .await;
    assert_eq!(state(&jobs), (JobState::Waiting, 12, Some("why".into())));
    jobs.wake("job");
    sleep(SECOND).await;
    assert_eq!(
        server.seconds(),
        [3, 13, 14, 15, 17, 21, 26, 31, 32, 33, 43, 45]
    );
}

/// Jobs that have begun at different moments look together, and never later than their pause allows.
#[tokio::test(start_paused = true)]
async fn idle_jobs_look_at_the_same_moments() {
    let (jobs, server) = started(Schedule::every(2 * SECOND));
    sleep(700 * MILLISECOND).await;
    jobs.start("later", Schedule::every(SECOND), &server, Scripted(0));
    server.act_until(2, Act::Return(Outcome::Idle)).await;
    assert_eq!(server.seconds(), [0, 0, 1, 2, 2]);
}

/// Only a step that succeeds ends the failures, and the last error stays after that.
#[tokio::test(start_paused = true)]
async fn a_job_is_failing_after_thirty_seconds_of_failures() {
    let (jobs, server) = started(Schedule::every(SECOND));
    server.act_until(29, Act::Fail).await;
    assert_eq!(state(&jobs).0, JobState::Retrying);
    server.act_until(30, Act::Fail).await;
    server.act_until(40, Act::Return(Outcome::NotDue)).await;
    assert_eq!(state(&jobs), (JobState::Failing, 40, None));
    server.act_until(43, Act::Return(Outcome::Idle)).await;
    assert_eq!(state(&jobs), (JobState::Idle, 2, None));
    let record = jobs.records().remove(0);
    let error = record.last_error.unwrap();
    assert_eq!((record.failures, error.seconds_ago), (31, 13));
    assert_eq!(error.text, "€".repeat(MAX_TEXT_BYTES / 3));
}

/// The shutdown does not wait for such a step.
#[tokio::test(start_paused = true)]
async fn a_long_step_after_failures_counts_as_work() {
    let (jobs, server) = started(Schedule::every(SECOND));
    server.act_until(39, Act::Fail).await;
    server.act_until(69, Act::Hang).await;
    assert_eq!(state(&jobs).0, JobState::Failing);
    server.act_until(70, Act::Hang).await;
    assert_eq!(state(&jobs), (JobState::Working, 30, Some("half".into())));
    jobs.shutdown().await;
    assert_eq!(Arc::strong_count(&server), 1);
}

#[tokio::test(start_paused = true)]
async fn a_leaders_job_remembers_nothing_of_an_earlier_term() {
    let (jobs, server) = (Jobs::default(), Server::new(Act::Fail));
    jobs.start_on_leader(
        "job",
        Schedule::every(5 * SECOND),
        &server,
        &server,
        Scripted::default,
    );
    for (term, until) in [
        (None, 2),
        (Some(1), 9),
        (Some(3), 11),
        (None, 30),
        (Some(3), 31),
    ] {
        *server.term.lock() = term;
        server.act_until(until, Act::Fail).await;
        assert_eq!(jobs.records().len(), term.iter().len());
    }
    assert_eq!(*server.steps.lock(), [(3, 0), (8, 1), (10, 0), (31, 0)]);
    assert_eq!(state(&jobs), (JobState::Retrying, 0, None));
}

/// A job that is idle leaves its share to the others, and one that hangs stops none.
#[tokio::test(start_paused = true)]
async fn bulk_work_shares_one_budget() {
    let jobs = Jobs::default();
    let servers = [("a", 750), ("b", 500), ("c", 250)].map(|(name, share)| {
        let server = Server::new(Act::UseShare);
        jobs.start(
            name,
            Schedule::every(SECOND).bulk(share * MILLISECOND),
            &server,
            Scripted(0),
        );
        server
    });
    let share = |at: usize| servers[at].last_share.lock().as_millis();
    servers[0].act_until(2, Act::UseShare).await;
    assert_eq!([0, 1, 2].map(share), [375, 250, 125]);
    servers[0].act_until(5, Act::Return(Outcome::Idle)).await;
    assert_eq!([1, 2].map(share), [500, 250]);
    servers[1].act_until(9, Act::Hang).await;
    assert_eq!(servers[2].seconds(), Vec::from_iter(0..=9));
}

#[tokio::test(start_paused = true)]
async fn a_job_ends_with_its_server_or_after_a_last_step() {
    let (jobs, server) = started(Schedule::every(10 * SECOND).and_at_shutdown());
    sleep(4 * SECOND).await;
    jobs.shutdown().await;
    assert_eq!(server.seconds(), [0, 4]);

    let (jobs, server) = started(Schedule::every(SECOND));
    sleep(SECOND).await;
    assert_eq!(jobs.records().len(), 1);
    drop(server);
    sleep(2 * SECOND).await;
    assert_eq!(jobs.records(), []);
}

#[tokio::test(start_paused = true)]
async fn an_earlier_panic_has_a_record_until_it_is_an_hour_old() {
    let jobs = Jobs::default();
    jobs.note_earlier_panic("repairs".into(), 3000 * SECOND);
    sleep(599 * SECOND).await;
    let shown = |job: JobRecord| (job.name, job.state, job.seconds);
    assert_eq!(
        Vec::from_iter(jobs.records().into_iter().map(shown)),
        [("repairs".to_owned(), JobState::Panicked, 3599)]
    );
    sleep(SECOND).await;
    assert_eq!(jobs.records(), []);
}
