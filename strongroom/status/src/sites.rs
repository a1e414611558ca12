//! What other sites lack and ask for, in words. The status and the console say the same.

use super::recovery::RecoveryWarning;
use host::size::size;
use messages::sites::SitesHealth;

/// Replication that lags longer needs somebody. The alert in `deploy/prometheus/` has the same limit.
const LONG_LAG_SECONDS: u64 = 900;

/// The bytes that a site lacks. Of a long backlog, only the beginning is counted.
pub fn lag_size(bytes: u64, lacks_more: bool) -> String {
    let more = if lacks_more { "at least " } else { "" };
    format!("{more}{}", size(bytes))
}

pub(crate) fn lines(health: &SitesHealth) -> Vec<String> {
    let lags = health.lags.iter().map(|lag| {
        format!(
            "site     {} lacks {} and {} s of {}{}",
            lag.site,
            lag_size(lag.bytes, lag.lacks_more),
            lag.seconds,
            lag.bucket,
            contact_text(lag.contact_seconds, lag.is_lost)
        )
    });
    lags.chain(
        warnings(health)
            .iter()
            .map(|warning| format!("WARNING  {warning}")),
    )
    .collect()
}

/// What follows a lag. The sender knows nothing about a mirror but what carriers and receipts have told it.
pub fn contact_text(seconds: Option<u64>, is_lost: bool) -> String {
    let Some(seconds) = seconds else {
        return "; no contact is on record".to_owned();
    };
    let found = match is_lost {
        true => ", when the bucket there was missing, writable, or showed nothing from here",
        false => "",
    };
    format!("; last contact {seconds} s ago{found}")
}

pub(crate) fn warnings(health: &SitesHealth) -> Vec<RecoveryWarning> {
    let warning = |title, detail: &str| RecoveryWarning {
        title,
        detail: detail.to_owned(),
        command: Some("strongroom site ls"),
    };
    let late = health
        .lags
        .iter()
        .filter(|lag| lag.seconds > LONG_LAG_SECONDS);
    let late = late.map(|lag| {
        warning(
            format!(
                "{} lacks the last {} minutes of {}",
                lag.site,
                lag.seconds / 60,
                lag.bucket
            ),
            "Check that `strongroom dataset replicate` runs, and what it prints. Details:",
        )
    });
    let count = health.requested_erasures;
    let asked = (count > 0).then(|| {
        warning(
            format!("Records that other sites have erased, and ask you to erase: {count}"),
            "The commands:",
        )
    });
    late.chain(asked).collect()
}
