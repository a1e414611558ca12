//! Calls to the metadata service, repeated while it is unavailable. Nothing else in this crate repeats them.
//!
//! ```text
//! attempt --answered---------> done
//!    |----- not executed ----> pause, next attempt
//!    `----- outcome unknown -> pause, next attempt if the call may be repeated; else `Unavailable`
//! ```
//!
//! `MetadataRouter` repeats its calls here, because it alone knows whether an attempt reached a server. A client
//! therefore sends it each call once, and repeats only calls to a service that does not repeat them itself, such as one
//! in the same process ([`CallRepetition`](messages::metadata::CallRepetition)).
//!
//! What always holds: nobody hears that a command was refused if an earlier attempt may have executed it. The service
//! remembers the answers to a session's requests, so that a repeated one gets the first answer again; but it forgets
//! them with the session. So `SessionExpired` after an attempt of unknown outcome proves nothing, and
//! [`CallOutcome::certain`] makes it `Unavailable`. The same goes for `BucketChanged`, which the service may answer
//! without looking for an earlier answer.

use messages::MetadataService;
use messages::calls::RetrySafety;
use messages::metadata::MetadataError;
use std::future::Future;
use std::ops::Deref;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use types::Backoff;

/// Pauses between attempts at a service that does not repeat calls itself.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(500));

/// When a call is attempted again.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetryPolicy {
    /// For all attempts together.
    pub(crate) timeout: Duration,
    pub(crate) backoff: Backoff,
    /// Whether an attempt may follow one whose outcome is unknown.
    pub(crate) safety: RetrySafety,
}

/// Why an attempt brought no answer.
#[derive(Debug)]
pub(crate) enum AttemptError {
    /// The call was not executed.
    NotExecuted(String),
    /// The call may have been executed.
    OutcomeUnknown(String),
}

/// How a call ended.
#[derive(Debug)]
pub(crate) struct CallOutcome<T> {
    /// The last answer, or `Unavailable`.
    pub(crate) answer: Result<T, MetadataError>,
    /// Whether an attempt before the one that was answered may have been executed.
    pub(crate) maybe_executed_before: bool,
}

impl<T> CallOutcome<T> {
    /// The answer, where it says what became of the call; else `Unavailable`.
    pub(crate) fn certain(self) -> Result<T, MetadataError> {
        match self.answer {
            Err(MetadataError::SessionExpired) if self.maybe_executed_before => {
                let text = "the session expired before the outcome was known".to_owned();
                Err(MetadataError::Unavailable(text))
            }
            Err(MetadataError::BucketChanged) if self.maybe_executed_before => {
                let text = "the bucket changed before the outcome was known".to_owned();
                Err(MetadataError::Unavailable(text))
            }
            answer => answer,
        }
    }
}

/// Attempts a call until it is answered, may not be repeated, or the time is over. `attempt` gets the number of
/// attempts before it; `no_answer` says why nothing is known if the time is over before the first attempt has ended.
pub(crate) async fn retry<T, A>(
    policy: RetryPolicy,
    no_answer: impl FnOnce() -> String,
    attempt: impl FnMut(usize) -> A,
) -> CallOutcome<T>
where
    A: Future<Output = Result<Result<T, MetadataError>, AttemptError>>,
{
    retry_with_overtime(policy, std::future::ready(()), no_answer, attempt).await
}

/// The same, but an attempt that is under way when the time is over goes on until `overtime` ends.
pub(crate) async fn retry_with_overtime<T, A>(
    policy: RetryPolicy,
    overtime: impl Future<Output = ()>,
    no_answer: impl FnOnce() -> String,
    mut attempt: impl FnMut(usize) -> A,
) -> CallOutcome<T>
where
    A: Future<Output = Result<Result<T, MetadataError>, AttemptError>>,
{
    let deadline = Instant::now() + policy.timeout;
    let mut backoff = policy.backoff;
    let mut maybe_executed = false;
    let mut why = None;
    let mut time_is_over = pin!(async {
        sleep_until(deadline).await;
        overtime.await;
    });
    for earlier_attempts in 0.. {
        let attempted = tokio::select! {
            biased;
            attempted = attempt(earlier_attempts) => attempted,
            () = &mut time_is_over => break,
        };
        match attempted {
            Err(AttemptError::NotExecuted(text)) => why = Some(text),
            Ok(Err(MetadataError::Unavailable(text))) | Err(AttemptError::OutcomeUnknown(text)) => {
                maybe_executed = true;
                why = Some(text);
            }
            Ok(answer) => {
                return CallOutcome {
                    answer,
                    maybe_executed_before: maybe_executed,
                };
            }
        }
        let repeatable = !maybe_executed || policy.safety != RetrySafety::NotRepeatable;
        let pause = backoff.next_pause();
        if !repeatable || Instant::now() + pause >= deadline {
            break;
        }
        sleep(pause).await;
    }
    CallOutcome {
        answer: Err(MetadataError::Unavailable(why.unwrap_or_else(no_answer))),
        maybe_executed_before: maybe_executed,
    }
}

/// The metadata service, and how long this gateway waits for its answers. Cheap to clone.
#[derive(Clone)]
pub(crate) struct MetadataCaller {
    service: Arc<dyn MetadataService>,
    timeout: Duration,
}

/// For the calls themselves, which [`MetadataCaller::call`] then waits for.
impl Deref for MetadataCaller {
    type Target = dyn MetadataService;

    fn deref(&self) -> &Self::Target {
        &*self.service
    }
}

impl MetadataCaller {
    pub(crate) fn new(service: Arc<dyn MetadataService>, timeout: Duration) -> Self {
        Self { service, timeout }
    }

    /// Makes a call that may be repeated, and waits for its answer.
    pub(crate) async fn call<T, A>(&self, call: impl FnMut() -> A) -> Result<T, MetadataError>
    where
        A: Future<Output = Result<T, MetadataError>>,
    {
        self.call_with_outcome(call).await.answer
    }

    /// The same, for calls whose effect matters.
    pub(crate) async fn call_with_outcome<T, A>(
        &self,
        mut call: impl FnMut() -> A,
    ) -> CallOutcome<T>
    where
        A: Future<Output = Result<T, MetadataError>>,
    {
        let policy = RetryPolicy {
            timeout: self.timeout,
            backoff: BACKOFF,
            safety: match self.service.repeats_calls() {
                // Its `Unavailable` is final.
                true => RetrySafety::NotRepeatable,
                false => RetrySafety::Idempotent,
            },
        };
        let no_answer = || no_answer_within(self.timeout);
        retry(policy, no_answer, |_| {
            let answer = call();
            async move { Ok(answer.await) }
        })
        .await
    }

    /// Waits for the turn to fetch what others need as well. Each caller before may wait for the whole timeout, so that
    /// a caller without a turn by then gives up.
    pub(crate) async fn wait_for_turn<'t>(
        &self,
        turns: &'t tokio::sync::Mutex<()>,
    ) -> Result<tokio::sync::MutexGuard<'t, ()>, MetadataError> {
        with_timeout(self.timeout, async { Ok(turns.lock().await) }).await
    }
}

/// The answer of a single attempt, if it comes in time.
pub(crate) async fn with_timeout<T>(
    limit: Duration,
    answer: impl Future<Output = Result<T, MetadataError>>,
) -> Result<T, MetadataError> {
    timeout(limit, answer)
        .await
        .unwrap_or_else(|_| Err(MetadataError::Unavailable(no_answer_within(limit))))
}

fn no_answer_within(limit: Duration) -> String {
    format!("no answer within {limit:?}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;

    type Attempt = Result<Result<u32, MetadataError>, AttemptError>;

    fn not_executed() -> Attempt {
        Err(AttemptError::NotExecuted("not executed".to_owned()))
    }

    fn unknown() -> Attempt {
        Err(AttemptError::OutcomeUnknown("unknown".to_owned()))
    }

    fn unavailable(why: &str) -> Result<u32, MetadataError> {
        Err(MetadataError::Unavailable(why.to_owned()))
    }

    /// Makes a call whose attempts end like this, and counts them.
    async fn call(safety: RetrySafety, attempts: Vec<Attempt>) -> (CallOutcome<u32>, usize) {
        let policy = RetryPolicy {
            timeout: Duration::from_secs(1),
            backoff: BACKOFF,
            safety,
        };
        let mut attempts = VecDeque::from(attempts);
        let mut made = 0;
        let outcome = retry(
            policy,
            || "nothing is known".to_owned(),
            |earlier| {
                assert_eq!(earlier, made);
                made += 1;
                let attempt = attempts.pop_front();
                async move {
                    match attempt {
                        Some(attempt) => attempt,
                        None => std::future::pending().await,
                    }
                }
            },
        )
        .await;
        (outcome, made)
    }

    /// A command is repeated after an attempt of unknown outcome only if that does no harm, and after one that was not
    /// executed in any case.
    #[tokio::test(start_paused = true)]
    async fn only_what_may_be_repeated_is_repeated() {
        use RetrySafety::{Idempotent, NotRepeatable};
        for (safety, attempts, expected, expected_attempts) in [
            (Idempotent, vec![unknown(), Ok(Ok(1))], Ok(1), 2),
            (Idempotent, vec![Ok(unavailable("")), Ok(Ok(1))], Ok(1), 2),
            (NotRepeatable, vec![not_executed(), Ok(Ok(1))], Ok(1), 2),
            (
                NotRepeatable,
                vec![unknown(), Ok(Ok(1))],
                unavailable("unknown"),
                1,
            ),
            (
                NotRepeatable,
                vec![not_executed(), Ok(unavailable("no leader")), Ok(Ok(1))],
                unavailable("no leader"),
                2,
            ),
        ] {
            let (outcome, made) = call(safety, attempts).await;
            assert_eq!((outcome.certain(), made), (expected, expected_attempts));
        }
    }

    /// An expired session proves that a command was not executed only if no earlier attempt may have executed it.
    #[tokio::test(start_paused = true)]
    async fn an_expired_session_does_not_hide_an_unknown_outcome() {
        let expired = || Ok(Err(MetadataError::SessionExpired));
        for (attempts, certain) in [
            (vec![expired()], true),
            (vec![not_executed(), expired()], true),
            (vec![unknown(), expired()], false),
            (vec![Ok(unavailable("")), not_executed(), expired()], false),
        ] {
            let (outcome, _) = call(RetrySafety::Idempotent, attempts).await;
            assert_eq!(outcome.answer, Err(MetadataError::SessionExpired));
            let reported = outcome.certain().unwrap_err();
            assert_eq!(reported == MetadataError::SessionExpired, certain);
            assert_eq!(matches!(reported, MetadataError::Unavailable(_)), !certain);
        }
    }

    /// A commit is not decided again if an earlier attempt may have stored it.
    #[tokio::test(start_paused = true)]
    async fn a_changed_bucket_does_not_hide_an_unknown_outcome() {
        let changed = || Ok(Err(MetadataError::BucketChanged));
        let (outcome, _) = call(RetrySafety::Idempotent, vec![not_executed(), changed()]).await;
        assert_eq!(outcome.certain(), Err(MetadataError::BucketChanged));
        let (outcome, _) = call(RetrySafety::Idempotent, vec![unknown(), changed()]).await;
        assert!(matches!(
            outcome.certain(),
            Err(MetadataError::Unavailable(_))
        ));
    }

    /// All attempts together end in time, with the latest reason.
    #[tokio::test(start_paused = true)]
    async fn calls_end_in_time() {
        for (attempts, why) in [
            (vec![], "nothing is known"),
            (vec![not_executed()], "not executed"),
            ((0..1000).map(|_| unknown()).collect(), "unknown"),
        ] {
            let began = Instant::now();
            let (outcome, _) = call(RetrySafety::Idempotent, attempts).await;
            assert_eq!(outcome.answer, unavailable(why));
            assert!(began.elapsed() <= Duration::from_millis(1001));
        }
    }
}
