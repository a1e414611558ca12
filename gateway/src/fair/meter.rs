//! One request, from the check of its signature to the end of its response.

use super::body::MeteredBody;
use super::users::{ActiveUser, ActiveUsers};
use crate::auth::caller::Requester;
use s3s::{Body, HttpResponse};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use types::wire::metadata::Bucket;

pub(crate) struct Meter {
    users: Arc<ActiveUsers>,
    /// A request without a signature has none until its bucket is found.
    user: OnceLock<Arc<ActiveUser>>,
}

impl Meter {
    pub(crate) fn new(users: &Arc<ActiveUsers>, requester: &Requester) -> Arc<Self> {
        Arc::new(Self {
            users: Arc::clone(users),
            user: match requester {
                Requester::User(caller) => users.signed(caller).into(),
                Requester::Anonymous => OnceLock::new(),
            },
        })
    }

    /// Answers the request on its user's share. The body of the response is read on that share too.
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
    pub(crate) async fn enter(&self, bucket: &Bucket) {
        if self.user.get().is_none() {
            self.user
                .get_or_init(|| self.users.anonymous(bucket.tenant));
            // The scope of the share opens with the next poll.
            tokio::task::yield_now().await;
        }
    }

    pub(super) fn poll_on_share<T>(
        &self,
        cx: &mut Context<'_>,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        match self.user.get() {
            Some(user) => pin!(Arc::clone(&user.share).scope(poll_fn(poll))).poll(cx),
            None => poll(cx),
        }
    }
}
