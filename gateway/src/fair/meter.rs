//! One request, from the check of its signature to the end of its response.

use super::allowance::{Portions, Refusal};
use super::body::MeteredBody;
use super::ceilings::{MAX_PAUSE, Moves};
use super::people::Person;
use super::tally::Row;
use super::users::{ActiveUser, ActiveUsers};
use crate::auth::caller::Requester;
use crate::error_details::with_header;
use client::Share;
use http::header::RETRY_AFTER;
use messages::metadata::Bucket;
use messages::shares::Measure;
use s3s::{Body, HttpResponse, S3Result, s3_error};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;
use types::BucketId;

pub(super) const THROTTLED: &str = "strongroom_gateway_throttled_requests_total";
/// A client that comes back after this many seconds notices a raised ceiling.
const MAX_RETRY_AFTER: u64 = 60;

pub(crate) struct Meter {
    users: Arc<ActiveUsers>,
    transfer: Option<Transfer>,
    moves: Moves,
    job: Box<str>,
    /// A request without a signature has none until its bucket is found.
    admission: OnceLock<Admission>,
    /// That of the first bucket that the request finds.
    row: OnceLock<Arc<Row>>,
}

/// How an operation moves bytes of objects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Transfer {
    Download,
    Upload,
    Copy,
}

struct Admission {
    user: Arc<ActiveUser>,
    /// Whose portions count the request as running.
    person: Option<Arc<Person>>,
    refusal: Option<Refusal>,
}

impl Meter {
    /// Admits or refuses a signed request: [`Self::check`] says which.
    pub(crate) fn new(
        users: &Arc<ActiveUsers>,
        requester: &Requester,
        operation: &str,
        has_range: bool,
        job: &str,
    ) -> Arc<Self> {
        let transfer = match operation {
            "GetObject" | "BatchGetObjects" | "GetTransferPack" => Some(Transfer::Download),
            "PutObject" | "PostObject" | "UploadPart" | "BatchPutObjects" | "PutTransferPack" => {
                Some(Transfer::Upload)
            }
            "CopyObject" | "UploadPartCopy" | "CopyDatasetVersion" | "GetDatasetProof"
            | "RedactObject" => Some(Transfer::Copy),
            _ => None,
        };
        let meter = Self {
            users: Arc::clone(users),
            transfer,
            moves: match (operation, has_range) {
                ("UploadPart" | "UploadPartCopy", _) | ("GetObject", true) => Moves::Part,
                _ => transfer.map_or(Moves::NoBytes, |_| Moves::Object),
            },
            job: job.into(),
            admission: OnceLock::new(),
            row: OnceLock::new(),
        };
        if let Requester::User(caller) = requester {
            meter.admit(users.signed(caller), caller.person());
        }
        Arc::new(meter)
    }

    /// # Errors
    /// `SlowDown`, if a ceiling has refused the request. It has touched no object then, so the audit does not record it.
    pub(crate) fn check(&self) -> S3Result<()> {
        let Some((measure, debt)) = self.admission.get().and_then(|it| it.refusal) else {
            return Ok(());
        };
        let unit = match measure {
            Measure::Bytes => "bytes",
            Measure::Requests => "requests",
        };
        let error = s3_error!(
            SlowDown,
            "You or your tenant have reached a rate limit of {unit} per second. Try again later, or ask an operator to raise it."
        );
        let seconds = debt.as_secs().saturating_add(1).min(MAX_RETRY_AFTER);
        Err(with_header(error, RETRY_AFTER, seconds.into()))
    }

    /// Answers the request on the share of its user or person. The body of the response is read on that share too.
    pub(crate) async fn run(
        self: &Arc<Self>,
        answer: impl Future<Output = HttpResponse>,
    ) -> HttpResponse {
        let mut answer = pin!(answer);
        let response = poll_fn(|cx| self.poll_on_share(cx, |cx| answer.as_mut().poll(cx))).await;
        response.map(|body| match body.bytes() {
            Some(_) => body,
            None => Body::http_body_unsync(MeteredBody::new(Arc::clone(self), body)),
        })
    }

    /// Notes a bucket that the request has found.
    ///
    /// # Errors
    /// As [`Self::check`].
    pub(crate) async fn enter(&self, bucket: &Bucket) -> S3Result<()> {
        if self.admission.get().is_none() {
            self.admit(self.users.anonymous(bucket.tenant), None);
            // The scope of the share opens with the next poll.
            tokio::task::yield_now().await;
        }
        // A version of a data set counts as its bucket.
        let source = bucket.dataset.as_ref().map(|source| source.bucket);
        self.row(source.or(Some(bucket.id)));
        self.check()
    }

    /// Counts the items of a batch as further requests. A debt refuses later requests, and not this one.
    pub(crate) fn count_items(&self, items: usize) {
        self.count(|row| &row.requests, items);
        self.charge(Measure::Requests, items);
    }

    /// Counts bytes that were read. Returns how long the reader has to pause.
    pub(crate) fn count_read(&self, bytes: usize) -> Option<Duration> {
        self.count(|row| &row.read_bytes, bytes);
        self.charge(Measure::Bytes, bytes)
    }

    pub(super) fn count_written(&self, bytes: usize) -> Option<Duration> {
        self.count(|row| &row.written_bytes, bytes);
        self.charge(Measure::Bytes, bytes)
    }

    /// Counts bytes of a copy as read and as written, and pauses at a ceiling.
    pub(crate) async fn pace_copy(&self, bytes: usize) {
        if let Some(pause) = self.count_read(bytes).max(self.count_written(bytes)) {
            tokio::time::sleep(pause).await;
        }
    }

    pub(super) fn is(&self, transfer: Transfer) -> bool {
        self.transfer == Some(transfer)
    }

    pub(super) fn poll_on_share<T>(
        &self,
        cx: &mut Context<'_>,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        match self.admission.get() {
            Some(it) => pin!(Arc::clone(it.share()).scope(poll_fn(poll))).poll(cx),
            None => poll(cx),
        }
    }

    fn admit(&self, user: Arc<ActiveUser>, person: Option<&str>) {
        self.admission.get_or_init(|| {
            let person = match person {
                Some(name) => Some(user.people.find(name, &user.share, &user.allowance)),
                None => user.people.others().cloned(),
            };
            let refusal = user
                .allowance
                .admit(portions(person.as_ref()), self.moves)
                .err();
            if refusal.is_some() {
                metrics::counter!(THROTTLED).increment(1);
            }
            Admission {
                user,
                person,
                refusal,
            }
        });
    }

    /// The row of the request. The first call chooses it, and counts the request there.
    fn row(&self, bucket: Option<BucketId>) -> Option<&Row> {
        let admission = self.admission.get()?;
        Some(self.row.get_or_init(|| {
            let row = admission.user.tally.row(bucket, &self.job);
            match admission.refusal {
                None => admission.count(&row, |row| &row.requests, 1),
                Some(_) => admission.count(&row, |row| &row.refused, 1),
            }
            row
        }))
    }

    fn count(&self, counter: impl Fn(&Row) -> &AtomicU64, amount: usize) {
        if let (Some(admission), Some(row)) = (self.admission.get(), self.row(None)) {
            admission.count(row, counter, amount);
        }
    }

    fn charge(&self, measure: Measure, amount: usize) -> Option<Duration> {
        let admission = self.admission.get()?;
        let (allowance, person) = (&admission.user.allowance, portions(admission.person()));
        let debt = allowance.charge(person, measure, amount as u64)?;
        Some(debt.min(MAX_PAUSE))
    }
}

impl Admission {
    /// A long request may have begun before its role had people. It needs a portion from then on.
    fn person(&self) -> Option<&Arc<Person>> {
        self.person.as_ref().or_else(|| self.user.people.others())
    }

    fn share(&self) -> &Arc<Share> {
        self.person().map_or(&self.user.share, |it| &it.share)
    }

    /// Adds to a counter of the row, and of the person.
    fn count(&self, row: &Row, counter: impl Fn(&Row) -> &AtomicU64, amount: usize) {
        counter(row).fetch_add(amount as u64, Relaxed);
        if let Some(person) = self.person() {
            counter(&person.counts).fetch_add(amount as u64, Relaxed);
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        // A request that has found no bucket counts, too.
        self.row(None);
        if let Some(admission) = self.admission.get()
            && admission.refusal.is_none()
        {
            let person = portions(admission.person.as_ref());
            admission.user.allowance.end(person, self.moves);
        }
    }
}

fn portions(person: Option<&Arc<Person>>) -> Option<&Portions> {
    person.map(|person| &person.portions)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fair::UploadMeter;
    use bytes::Bytes;
    use client::OwnedTask;
    use futures::{StreamExt, stream};
    use http_body::Frame;
    use http_body_util::{BodyExt, StreamBody};
    use messages::shares::Measures;
    use std::convert::Infallible;
    use tokio::time::Instant;
    use types::TenantId;

    static PIECE: [u8; 1 << 16] = [0; 1 << 16];

    /// A request of a user whose tenant may move ten pieces a second.
    fn admitted(operation: &str) -> (Arc<Meter>, Arc<ActiveUser>) {
        let users = Arc::new(ActiveUsers::default());
        let user = users.anonymous(TenantId::new(1));
        user.allowance.of_tenant.set(Measures {
            bytes: Some(10_000 << 16),
            requests: None,
        });
        let meter = Meter::new(&users, &Requester::Anonymous, operation, false, "");
        meter.admit(Arc::clone(&user), None);
        (meter, user)
    }

    /// A response is read on its user's share after its request has ended, also in tasks, and at its ceiling.
    /// Method: 110 pieces in paused time, of which ten are the burst.
    #[tokio::test(start_paused = true)]
    async fn a_response_stays_on_its_share_and_below_its_ceiling() {
        let (meter, user) = admitted("GetObject");
        let share = Arc::clone(&user.share);
        let pieces = stream::repeat(share).take(110).then(|share| async move {
            let in_task = OwnedTask::spawn(async { Share::current() }).join().await;
            assert!(Arc::ptr_eq(&in_task.expect("it has run"), &share));
            Ok::<_, Infallible>(Frame::data(Bytes::from_static(&PIECE)))
        });
        let answer = async {
            assert!(Arc::ptr_eq(&Share::current(), &user.share));
            HttpResponse::new(Body::http_body_unsync(StreamBody::new(pieces)))
        };
        let (response, began) = (meter.run(answer).await, Instant::now());
        drop(meter);
        assert_eq!(user.allowance.of_tenant.transfers.load(Relaxed), 1);
        let whole = BodyExt::collect(response.into_body()).await;
        assert_eq!(whole.expect("a body").to_bytes().len(), 110 << 16);
        assert_eq!(began.elapsed().as_secs_f64().round(), 10.0);
        assert_eq!(user.tally.take()[0].counts.read_bytes, 110 << 16);
        assert_eq!(user.allowance.of_tenant.transfers.load(Relaxed), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn uploads_and_copies_stay_below_their_ceiling() {
        let (mut upload, began) = (UploadMeter::of(&admitted("UploadPart").0), Instant::now());
        for _ in 0..110 {
            upload.count(PIECE.len());
            upload.ready().await;
        }
        assert_eq!(began.elapsed().as_secs_f64().round(), 10.0);
        let (copy, began) = (admitted("CopyObject").0, Instant::now());
        for _ in 0..55 {
            copy.pace_copy(PIECE.len()).await;
        }
        assert_eq!(began.elapsed().as_secs_f64().round(), 10.0);
    }
}
