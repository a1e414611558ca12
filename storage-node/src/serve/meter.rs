//! Metrics of the shard service, by call: `put`, `read`, `describe`, `report`, `scrub` and `other`.
//!
//! ```text
//! strongroom_shard_requests_total{call,outcome}    finished requests; see `Outcome`
//! strongroom_shard_bytes_total{call,direction}     in: complete request bodies; out: responses
//! strongroom_shard_seconds{call}                   from the request's head to the response; includes receiving the
//!                                                  body, but not sending the response
//! strongroom_shard_in_flight{call}                 requests in progress
//! ```

use hyper::body::Body;
use messages::shard_http::Resource;
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use rpc::{CallResponse, Method, StatusCode};
use std::time::Instant;

/// The metrics are looked up once: looking one up by its labels costs more than counting.
pub(super) struct ServiceMeters([CallMeter; 6]);

struct CallMeter {
    call: CallKind,
    /// Indexed by [`Outcome`].
    ended: [Counter; 6],
    received: Counter,
    sent: Counter,
    seconds: Histogram,
    in_flight: Gauge,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CallKind {
    Put,
    Read,
    Describe,
    Report,
    Scrub,
    Other,
}

impl CallKind {
    const ALL: [Self; 6] = [
        Self::Put,
        Self::Read,
        Self::Describe,
        Self::Report,
        Self::Scrub,
        Self::Other,
    ];

    fn of(method: &Method, resource: Option<Resource>) -> Self {
        match (method, resource) {
            (&Method::PUT, Some(Resource::Shard(..)))
            | (&Method::POST, Some(Resource::Writes(_))) => Self::Put,
            (&Method::GET, Some(Resource::Shard(..))) => Self::Read,
            (&Method::GET, Some(Resource::Description(..))) => Self::Describe,
            (&Method::GET, Some(Resource::Disks)) => Self::Report,
            (_, Some(Resource::Scrub | Resource::ScrubOf(_))) => Self::Scrub,
            _ => Self::Other,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Read => "read",
            Self::Describe => "describe",
            Self::Report => "report",
            Self::Scrub => "scrub",
            Self::Other => "other",
        }
    }
}

#[derive(Clone, Copy)]
enum Outcome {
    Ok,
    /// There is no such shard.
    Missing,
    /// Too many requests are in progress.
    Busy,
    /// The request is not allowed or not possible: wrong role, outdated epoch, full disk.
    Refused,
    /// A damaged shard, or a disk that failed or is absent.
    Failed,
    /// The client did not wait for the answer.
    GivenUp,
}

impl Outcome {
    const ALL: [Self; 6] = [
        Self::Ok,
        Self::Missing,
        Self::Busy,
        Self::Refused,
        Self::Failed,
        Self::GivenUp,
    ];

    fn of(call: CallKind, status: StatusCode) -> Self {
        match status {
            StatusCode::OK => Self::Ok,
            StatusCode::NOT_FOUND if matches!(call, CallKind::Read | CallKind::Describe) => {
                Self::Missing
            }
            StatusCode::TOO_MANY_REQUESTS => Self::Busy,
            StatusCode::INSUFFICIENT_STORAGE => Self::Refused,
            status if status.is_server_error() => Self::Failed,
            _ => Self::Refused,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Missing => "missing",
            Self::Busy => "busy",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::GivenUp => "given_up",
        }
    }
}

impl ServiceMeters {
    pub(super) fn new() -> Self {
        Self(CallKind::ALL.map(CallMeter::of))
    }

    pub(super) fn begin(&self, method: &Method, resource: Option<Resource>) -> RequestMeter<'_> {
        let meter = &self.0[CallKind::of(method, resource) as usize];
        meter.in_flight.increment(1);
        RequestMeter {
            meter,
            began: Instant::now(),
            outcome: Outcome::GivenUp,
        }
    }
}

impl CallMeter {
    fn of(call: CallKind) -> Self {
        let name = call.name();
        let ended = |outcome: Outcome| {
            let outcome = outcome.name();
            counter!("strongroom_shard_requests_total", "call" => name, "outcome" => outcome)
        };
        let bytes = |direction: &'static str| counter!("strongroom_shard_bytes_total", "call" => name, "direction" => direction);
        Self {
            call,
            ended: Outcome::ALL.map(ended),
            received: bytes("in"),
            sent: bytes("out"),
            seconds: histogram!("strongroom_shard_seconds", "call" => name),
            in_flight: gauge!("strongroom_shard_in_flight", "call" => name),
        }
    }
}

/// A request in progress. If it is dropped without an answer, the client has given up.
pub(super) struct RequestMeter<'a> {
    meter: &'a CallMeter,
    began: Instant,
    outcome: Outcome,
}

impl RequestMeter<'_> {
    /// Counts the bytes of a complete body.
    pub(super) fn received(&self, bytes: usize) {
        self.meter.received.increment(bytes as u64);
    }

    /// Counts the request with its answer.
    pub(super) fn end(self, answer: &CallResponse) {
        let bytes = answer.body().size_hint().exact();
        self.end_with(answer.status(), bytes.unwrap_or(0));
    }

    pub(super) fn end_with(mut self, status: StatusCode, bytes: u64) {
        self.meter.sent.increment(bytes);
        self.outcome = Outcome::of(self.meter.call, status);
    }
}

impl Drop for RequestMeter<'_> {
    fn drop(&mut self) {
        self.meter.ended[self.outcome as usize].increment(1);
        self.meter.seconds.record(self.began.elapsed());
        self.meter.in_flight.decrement(1);
    }
}
