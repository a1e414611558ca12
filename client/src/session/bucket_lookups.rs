//! Requests that ask for the same bucket share a call.
//!
//! Every S3 request begins by finding its bucket, and most requests of a training job name the same one. So at most
//! [`MAX_CALLS`] are in flight for a name, and all requests that wait meanwhile share the next call.
//!
//! What always holds: a call is sent after all of its requests have asked, so its answer is as linearizable as that of
//! a call of their own. No answer is kept. If the request that sends a call is given up, another one sends it again.

use messages::metadata::{Bucket, MetadataError};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{OnceCell, Semaphore};
use types::BucketName;

/// Calls in flight for one name.
const MAX_CALLS: usize = 2;

type Answer = Result<Vec<Bucket>, MetadataError>;

/// The names that requests are asking for.
#[derive(Default)]
pub(crate) struct BucketLookups(Mutex<HashMap<BucketName, AskedName>>);

struct AskedName {
    requests: usize,
    calls: Arc<Semaphore>,
    /// The answer of the call that is not sent yet.
    next: Option<Arc<OnceCell<Answer>>>,
}

/// One request for a name. The name is forgotten with the last one.
struct Request<'a> {
    lookups: &'a BucketLookups,
    name: &'a BucketName,
}

impl BucketLookups {
    /// The answer of `call`, or that of another request's call for the same name.
    pub(crate) async fn look_up<A: Future<Output = Answer>>(
        &self,
        name: &BucketName,
        call: impl FnOnce() -> A,
    ) -> Answer {
        let (request, calls, answer) = self.join(name);
        let send = async || {
            let _in_flight = calls.acquire().await;
            request.close(&answer);
            call().await
        };
        answer.get_or_init(send).await.clone()
    }

    /// Adds a request to the next call for its name.
    fn join<'a>(
        &'a self,
        name: &'a BucketName,
    ) -> (Request<'a>, Arc<Semaphore>, Arc<OnceCell<Answer>>) {
        let mut names = self.0.lock();
        let asked = names.entry(name.clone()).or_insert_with(|| AskedName {
            requests: 0,
            calls: Arc::new(Semaphore::new(MAX_CALLS)),
            next: None,
        });
        asked.requests += 1;
        let answer = Arc::clone(asked.next.get_or_insert_default());
        let lookups = self;
        (Request { lookups, name }, Arc::clone(&asked.calls), answer)
    }
}

impl Request<'_> {
    /// Lets no further request join the call for this answer.
    fn close(&self, answer: &Arc<OnceCell<Answer>>) {
        if let Some(asked) = self.lookups.0.lock().get_mut(self.name) {
            asked.next.take_if(|next| Arc::ptr_eq(next, answer));
        }
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        let mut names = self.lookups.0.lock();
        let asked = names.get_mut(self.name).expect("it counts this request");
        asked.requests -= 1;
        if asked.requests == 0 {
            names.remove(self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::{LocalBoxFuture, join_all};
    use futures::poll;
    use std::cell::Cell;

    /// Answers each call with its number, when it is let through.
    struct Service {
        lookups: BucketLookups,
        calls: Cell<usize>,
        answers: Semaphore,
    }

    impl Service {
        fn new() -> Self {
            Self {
                lookups: BucketLookups::default(),
                calls: Cell::new(0),
                answers: Semaphore::new(0),
            }
        }

        /// Begins a request, which ends with the number of the call that answered it.
        async fn ask(&self, name: &str) -> LocalBoxFuture<'_, usize> {
            let name = BucketName::try_from(name.to_owned()).unwrap();
            let call = async || {
                let number = self.calls.replace(self.calls.get() + 1);
                self.answers.acquire().await.unwrap().forget();
                Err(MetadataError::Malformed(number.to_string()))
            };
            let request = async move {
                match self.lookups.look_up(&name, call).await {
                    Err(MetadataError::Malformed(number)) => number.parse().unwrap(),
                    other => panic!("{other:?}"),
                }
            };
            let mut request = request.boxed_local();
            assert!(poll!(&mut request).is_pending());
            request
        }
    }

    /// Waiting requests share the next call. None gets the answer of a call that was sent before it asked, or waits
    /// for another name.
    #[tokio::test]
    async fn waiting_requests_share_the_next_call() {
        let service = Service::new();
        let mut requests = Vec::new();
        for name in ["one", "one", "one", "one", "other"] {
            requests.push(service.ask(name).await);
        }
        assert_eq!(service.calls.get(), 3);
        service.answers.add_permits(1);
        assert_eq!(requests.remove(0).await, 0);
        assert!(poll!(&mut requests[1]).is_pending());
        requests.push(service.ask("one").await);
        service.answers.add_permits(10);
        assert_eq!(join_all(requests).await, [1, 3, 3, 2, 4]);
        assert!(service.lookups.0.lock().is_empty());
    }

    /// A request is answered, though the one that sent its call was given up.
    #[tokio::test]
    async fn a_call_that_is_given_up_is_sent_again() {
        let service = Service::new();
        let in_flight = (service.ask("one").await, service.ask("one").await);
        let (mut sender, follower) = (service.ask("one").await, service.ask("one").await);
        drop(in_flight);
        assert!(poll!(&mut sender).is_pending());
        assert_eq!(service.calls.get(), 3);
        drop(sender);
        service.answers.add_permits(1);
        assert_eq!(follower.await, 3);
        assert!(service.lookups.0.lock().is_empty());
    }
}
