//! Spreads requests over the gateways of a store: all its endpoints, and all addresses of their names.
//!
//! ```text
//! health.rs      what is known about one gateway        no I/O
//! nearness.rs    its id in hints, and its pace          no I/O
//! roster.rs      whom to ask, and when to give up       no I/O
//! connector.rs   the connections to each gateway, and its probe
//! ```
//!
//! Waiting requests start the lookups and probes that are due, so an idle client sends nothing. A request goes to a
//! second gateway only if it got no connection to the first. Whether anything else is repeated is up to the caller.

mod connector;
mod health;
mod nearness;
mod roster;
#[cfg(test)]
mod tests;

pub(crate) use connector::{Connector, Tunnel};

use super::endpoints::Endpoints;
use super::signature::{AwsCredentials, Signable};
use anyhow::{Result, anyhow};
use bytes::Bytes;
use connector::{CONNECT_TIMEOUT, Gateway, ends_connection, id_of};
use health::{Event, Probe};
use messages::near::GatewayId;
use nearness::Timed;
use parking_lot::Mutex;
use reqwest::header::HeaderMap;
use reqwest::{Request, Response, StatusCode};
use roster::{Choice, LOOKUP_TIMEOUT, Roster, Route};
use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use types::background::essential;

/// A waiting request looks at the roster so often.
const TICK: Duration = Duration::from_millis(100);

/// The gateways of one store. Clones share them.
#[derive(Clone)]
pub(crate) struct Balancer(Arc<Shared>);

struct Shared {
    endpoints: Endpoints,
    connector: Connector,
    /// Locked before `gateways`, if both are.
    roster: Mutex<Roster>,
    gateways: Mutex<HashMap<Route, Arc<Gateway>>>,
    /// A lookup or a probe has ended.
    has_news: Notify,
}

/// A response whose body is not read yet. It counts as load on its gateway until it is dropped.
pub struct S3Response {
    response: Response,
    lease: Lease,
    received: u64,
}

/// A request was given up. It may have taken effect, or do so when the gateway continues.
#[derive(Debug, thiserror::Error)]
#[error("the gateway has stopped answering, while another one answers")]
struct GatewayHung;

/// The place of one request on a gateway.
struct Lease {
    balancer: Balancer,
    route: Route,
    gateway: Arc<Gateway>,
    /// Whether a hint has chosen the gateway.
    is_near: bool,
    /// When it was chosen, and how many bytes had come from it until then. `None` once the response has ended.
    since: Option<(Instant, u64)>,
}

/// Whether a request has failed for want of a response: its connection has failed, or its gateway is hung.
pub fn is_unanswered(error: &anyhow::Error) -> bool {
    error.is::<reqwest::Error>() || error.is::<GatewayHung>()
}

/// Whether a request has failed because the certificate of its gateway was not accepted.
pub fn is_bad_certificate(error: &anyhow::Error) -> bool {
    // Nested I/O errors hide the type of rustls's error.
    let mut causes = error.chain();
    causes.any(|cause| cause.to_string().contains("invalid peer certificate"))
}

impl Balancer {
    pub(crate) fn new(endpoints: Endpoints, connector: Connector) -> Self {
        let are_names = Vec::from_iter(endpoints.all().iter().map(|url| connector.looks_up(url)));
        Self(Arc::new(Shared {
            endpoints,
            connector,
            roster: Mutex::new(Roster::new(&are_names, Instant::now())),
            gateways: Mutex::default(),
            has_news: Notify::new(),
        }))
    }

    pub(crate) fn endpoints(&self) -> &Endpoints {
        &self.0.endpoints
    }

    /// This balancer, or one for other endpoints with the same authorities and proxy.
    pub(crate) fn at(&self, endpoints: Endpoints) -> Self {
        match endpoints == self.0.endpoints {
            true => self.clone(),
            false => Self::new(endpoints, self.0.connector.clone()),
        }
    }

    /// Sends a request to one of the gateways. Of its URL, only the path and the query count.
    pub(crate) async fn send(
        &self,
        request: Request,
        signature: Option<(&Signable<'_>, &AwsCredentials)>,
    ) -> Result<S3Response> {
        self.send_near(None, request, signature).await
    }

    /// The gateways that [`Self::send_near`] can ask now, in order.
    pub(crate) fn near_gateways(&self) -> Vec<GatewayId> {
        let all = self.0.roster.lock().near_gateways(Instant::now());
        all.into_iter().map(|(id, _)| id).collect()
    }

    /// Tries this gateway first, unless it was left.
    pub(crate) async fn send_near(
        &self,
        mut near: Option<GatewayId>,
        mut request: Request,
        signature: Option<(&Signable<'_>, &AwsCredentials)>,
    ) -> Result<S3Response> {
        let (began, mut tried) = (Instant::now(), Vec::new());
        let mut failure = None;
        while let Some(lease) = self.choose(near.take(), &tried).await {
            // A stream has no copy.
            let copy = request.try_clone();
            let mut url = lease.gateway.url.clone();
            url.set_path(request.url().path());
            url.set_query(request.url().query());
            *request.url_mut() = url;
            if let Some((signable, credentials)) = signature {
                signable.sign(&mut request, credentials)?;
            }
            let sending = lease.gateway.client()?.execute(request);
            let sent = lease.watch(sending).await;
            let error = match sent {
                Ok(response) => return Ok(S3Response::new(response, lease)),
                Err(error) => error,
            };
            let is_unsent = error.downcast_ref().is_some_and(reqwest::Error::is_connect);
            failure = Some(error);
            tried.push(lease.route);
            match copy {
                Some(copy) if is_unsent && began.elapsed() < CONNECT_TIMEOUT => request = copy,
                _ => break,
            }
        }
        Err(failure.unwrap_or_else(|| anyhow!("{} has no address", self.0.endpoints)))
    }

    /// Waits at most for a lookup and a probe. `None`: all gateways were tried.
    async fn choose(&self, near: Option<GatewayId>, tried: &[Route]) -> Option<Lease> {
        let lease = |route, is_near| {
            let gateway = self.gateway(route);
            Lease {
                balancer: self.clone(),
                route,
                is_near,
                since: Some((Instant::now(), gateway.received.load(Relaxed))),
                gateway,
            }
        };
        loop {
            let news = self.0.has_news.notified();
            self.begin_errands();
            let now = Instant::now();
            if let Some(route) = near.and_then(|id| self.0.roster.lock().choose_near(id, now)) {
                return Some(lease(route, true));
            }
            let choice = self.0.roster.lock().choose(tried, now);
            match choice {
                Choice::Use(route) => return Some(lease(route, false)),
                Choice::AllTried => return None,
                Choice::Wait => {
                    let _ = timeout(TICK, news).await;
                }
            }
        }
    }

    /// Each task ends by its own timeout.
    fn begin_errands(&self) {
        let errands = self.0.roster.lock().errands(Instant::now());
        for endpoint in errands.lookups {
            tokio::spawn(essential("S3 lookup", self.clone().look_up(endpoint)));
        }
        for route in errands.probes {
            tokio::spawn(essential("S3 probe", self.clone().probe(route)));
        }
    }

    async fn look_up(self, endpoint: usize) {
        let url = self.0.endpoints.all()[endpoint].clone();
        let lookup = Arc::clone(&self.0.connector.lookup);
        let found = match timeout(LOOKUP_TIMEOUT, spawn_blocking(move || lookup(&url))).await {
            Ok(Ok(Ok(found))) => found,
            _ => Vec::new(),
        };
        let mut roster = self.0.roster.lock();
        roster.note_lookup(endpoint, &found, Instant::now());
        self.0.gateways.lock().retain(|route, _| roster.has(*route));
        self.0.has_news.notify_waiters();
    }

    async fn probe(self, route: Route) {
        let gateway = self.gateway(route);
        let (result, id) = gateway.probe().await;
        if result == Probe::Answered {
            self.0.roster.lock().note_id(route, id, Instant::now());
        }
        tracing::debug!(%gateway, ?result, "a gateway was probed");
        self.note(route, Event::Probed(result));
        self.0.has_news.notify_waiters();
    }

    fn note(&self, route: Route, event: Event) {
        self.0.roster.lock().note(route, event, Instant::now());
    }

    fn gateway(&self, route: Route) -> Arc<Gateway> {
        let url = &self.0.endpoints.all()[route.endpoint];
        let new = || Arc::new(self.0.connector.gateway(url, route.address));
        Arc::clone(self.0.gateways.lock().entry(route).or_insert_with(new))
    }
}

impl S3Response {
    fn new(response: Response, lease: Lease) -> Self {
        lease.note(match response.status().as_u16() {
            500 | 502..=504 => Event::Failed,
            _ if ends_connection(&response) => Event::Closing,
            _ => Event::Served,
        });
        let (roster, id) = (&lease.balancer.0.roster, id_of(&response));
        roster.lock().note_id(lease.route, id, Instant::now());
        Self {
            response,
            lease,
            received: 0,
        }
    }

    pub fn status(&self) -> StatusCode {
        self.response.status()
    }

    pub fn headers(&self) -> &HeaderMap {
        self.response.headers()
    }

    /// The next piece of the body. An error also if the body ends before its length, or if its gateway is hung.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>> {
        let chunk = self.lease.watch(self.response.chunk()).await?;
        self.lease.note(Event::Moved);
        let length = chunk.as_ref().map_or(0, |it| it.len() as u64);
        self.received += length;
        let all_bytes = self.lease.gateway.received.fetch_add(length, Relaxed);
        if let Some((since, before)) = self.lease.since.take_if(|_| chunk.is_none()) {
            let (mut roster, now) = (self.lease.balancer.0.roster.lock(), Instant::now());
            let response = Timed {
                took: now - since,
                bytes: self.received,
                all_bytes: all_bytes - before,
            };
            match self.lease.is_near {
                true => roster.note_pace(self.lease.route, response, now),
                false => roster.note_detour(response, now),
            }
        }
        Ok(chunk)
    }

    pub(crate) fn content_length(&self) -> Option<u64> {
        self.response.content_length()
    }

    /// Who has answered, for messages.
    pub(crate) fn gateway(&self) -> String {
        self.lease.gateway.to_string()
    }
}

impl Lease {
    /// Waits for a step of the request, unless the gateway is given up.
    async fn watch<T>(&self, step: impl Future<Output = reqwest::Result<T>>) -> Result<T> {
        let mut step = pin!(step);
        let result: Result<T> = loop {
            match timeout(TICK, step.as_mut()).await {
                Ok(Ok(done)) => break Ok(done),
                Ok(Err(error)) => {
                    self.note(match error.is_connect() {
                        true => Event::Refused,
                        false => Event::Failed,
                    });
                    break Err(error.into());
                }
                Err(_) if self.is_given_up() => break Err(GatewayHung.into()),
                Err(_) => self.balancer.begin_errands(),
            }
        };
        result.map_err(|error| match is_bad_certificate(&error) {
            true => error.context(format!("checking the certificate of {}", self.gateway)),
            false => error.context(format!("asking {}; is a gateway there?", self.gateway)),
        })
    }

    fn is_given_up(&self) -> bool {
        let roster = self.balancer.0.roster.lock();
        roster.gives_up(self.route, Instant::now())
    }

    fn note(&self, event: Event) {
        self.balancer.note(self.route, event);
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.balancer.0.roster.lock().release(self.route);
    }
}
