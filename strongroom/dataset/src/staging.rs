//! `strongroom dataset stage`, `status` and `unstage`.

use anyhow::{Context, Result, ensure};
use cli::client::location::Location;
use cli::client::s3_client::S3Client;
use cli::output::display::size;
use cli::output::json_text::write_json;
use host::stdout::write_line;
use messages::metadata::{DatasetStaging, StagingState};
use reqwest::Method;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Between two lines of progress.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// One version of a data set, at its gateway.
pub(super) struct Staging<'a> {
    client: &'a S3Client,
    bucket: &'a str,
    version: &'a str,
    json: bool,
}

impl<'a> Staging<'a> {
    pub(super) fn new(
        client: &'a S3Client,
        source: &'a Location,
        version: &'a str,
        json: bool,
    ) -> Result<Self> {
        Ok(Self {
            client,
            bucket: source.whole_bucket()?,
            version,
            json,
        })
    }

    pub(super) fn stage(&self, wait: bool) -> Result<()> {
        let mut now = self.ask(&Method::POST, "stage", "staging")?;
        let (began, first) = (Instant::now(), now.bytes_moved);
        let mut shown = began;
        while wait && now.state == StagingState::Moving {
            if shown.elapsed() >= LINE_INTERVAL {
                shown = Instant::now();
                let rate = now.bytes_moved.saturating_sub(first) / began.elapsed().as_secs();
                eprintln!("{}{}", self.text(now), pace_text(rate, now.bytes_left));
            }
            std::thread::sleep(POLL_INTERVAL);
            now = self.ask(&Method::GET, "stage", "asking about")?;
        }
        self.write(now)?;
        let (bucket, version) = (self.bucket, self.version);
        ensure!(
            !wait || now.state == StagingState::Staged,
            "{version} of {bucket} is not wholly on flash"
        );
        Ok(())
    }

    pub(super) fn status(&self) -> Result<()> {
        self.write(self.ask(&Method::GET, "stage", "asking about")?)
    }

    pub(super) fn unstage(&self) -> Result<()> {
        self.write(self.ask(&Method::POST, "unstage", "unstaging")?)
    }

    fn ask(&self, method: &Method, what: &str, doing: &str) -> Result<DatasetStaging> {
        let (bucket, version) = (self.bucket, self.version);
        let answer = self
            .client
            .request(method, bucket, &[("dataset", version), (what, "")]);
        let answer = answer.with_context(|| format!("{doing} {version} of {bucket}"))?;
        serde_json::from_slice(&answer).context("reading the gateway's answer")
    }

    fn write(&self, staging: DatasetStaging) -> Result<()> {
        match self.json {
            true => write_json(&staging),
            false => write_line(&self.text(staging)),
        }
    }

    fn text(&self, staging: DatasetStaging) -> String {
        let [moved, left, failed] = [
            staging.bytes_moved,
            staging.bytes_left,
            staging.bytes_failed,
        ]
        .map(size);
        let state = match staging.state {
            StagingState::NotStaged => "is not staged: its data is where its bucket and storage classes say, or goes there".to_owned(),
            StagingState::Moving => format!("is moving to flash: {moved} moved, up to {left} left"),
            StagingState::Staged => format!("is on flash until it is unstaged; {moved} were moved"),
            StagingState::Incomplete if staging.bytes_failed == 0 => {
                "may not be wholly on flash: an operator has stopped or changed its move. Stage it again".to_owned()
            }
            StagingState::Incomplete => format!(
                "is on flash except for {failed} that could not be moved. An operator sees why with: strongroom recode status"
            ),
        };
        format!("{} of {} {state}", self.version, self.bucket)
    }
}

fn pace_text(rate: u64, left: u64) -> String {
    match left.checked_div(rate) {
        Some(seconds) => format!(
            "; {}/s, about {} min to go",
            size(rate),
            seconds.div_ceil(60)
        ),
        None => {
            "; if nothing moves, an operator sees why with: strongroom recode status".to_owned()
        }
    }
}
