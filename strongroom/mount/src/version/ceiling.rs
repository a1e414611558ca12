//! A refusal at a ceiling is no failure. All requests keep the pause that it asks for, and the request is then sent again.

use crate::lease::Moment;
use crate::notices::notice;
use anyhow::Result;
use cli::client::s3_client::requested_wait;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The longest that a gateway asks for.
const MAX_PAUSE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct Ceiling {
    paused_until: Mutex<Option<Instant>>,
}

impl Ceiling {
    pub(crate) fn is_pausing(&self) -> bool {
        self.pause_end().is_some()
    }

    /// Returns the answer, and when the request was sent for the last time.
    pub(super) async fn send<T, F: Future<Output = Result<T>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<(T, Moment)> {
        loop {
            while let Some(end) = self.pause_end() {
                sleep_until(end).await;
            }
            let sent = Moment::now();
            let error = match request().await {
                Ok(answer) => return Ok((answer, sent)),
                Err(error) => error,
            };
            let Some(pause) = requested_wait(&error) else {
                return Err(error);
            };
            notice(format!("reads are slowed down: {error}"));
            let mut until = self.paused_until.lock();
            *until = Some(Instant::now() + pause.min(MAX_PAUSE)).max(*until);
        }
    }

    fn pause_end(&self) -> Option<Instant> {
        self.paused_until.lock().filter(|end| Instant::now() < *end)
    }
}
