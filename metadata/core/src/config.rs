//! What a server's file says.

use std::time::Duration;
use types::cluster_settings::{Setting, SettingValue, SettingValues};
use types::profile::Profile;

/// What a server's file says. Settings of the cluster may replace it: the service goes by `KnownSettings`.
#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// The profile of buckets that name none.
    pub default_profile: Profile,
    /// Cluster time after which an unfinished upload expires.
    pub abandoned_after: Duration,
    /// Cluster time for which a new blob's key is accepted in a commit. The slowest upload of 5 GiB has to fit.
    pub wraps_last: Duration,
    /// The reclaim delay: cluster time for which dead blobs, and parts of replaced or deleted objects, are kept for
    /// requests that still read them.
    pub reclaim_after: Duration,
    /// The file's values for the other settings of the cluster, such as those of the audit and of backups.
    pub other_settings: SettingValues,
    /// Number of issued blobs and changed objects after which old bucket keys are replaced. Earlier feature levels
    /// sealed values directly under them, which is safe 2^32 times.
    pub worn_after: u64,
    /// How soon replaced keys go.
    pub pace: Pace,
    /// Gateways spread their reads over all servers once calls at the leader find so many other reads under way. 0:
    /// always.
    pub busy_from: usize,
    /// The feature level of a new cluster. Tests lower it to that of the previous release.
    pub first_level: u32,
}

impl ServerConfig {
    pub(crate) fn setting_values(&self) -> SettingValues {
        let mut file = self.other_settings.clone();
        let seconds = |delay: Duration| SettingValue::Number(delay.as_secs());
        let profile = SettingValue::Profile(self.default_profile);
        file.set(Setting::PROFILE, profile);
        file.set(Setting::RECLAIM_AFTER, seconds(self.reclaim_after));
        file.set(Setting::ABANDONED_AFTER, seconds(self.abandoned_after));
        file
    }

    /// The defaults: seven days, six hours, ten minutes, and a sixteenth of the safe number of seals.
    pub fn new(default_profile: Profile) -> Self {
        let first_level =
            cfg!(debug_assertions).then(|| std::env::var("STRONGROOM_TEST_FIRST_LEVEL"));
        let first_level = first_level.and_then(|it| it.ok()?.parse().ok());
        Self {
            default_profile,
            abandoned_after: Duration::from_secs(7 * 24 * 3600),
            wraps_last: Duration::from_secs(6 * 3600),
            reclaim_after: Duration::from_secs(600),
            other_settings: SettingValues::default(),
            worn_after: 1 << 28,
            pace: Pace::Normal,
            busy_from: 8,
            first_level: first_level.unwrap_or(metadata_state::feature_level::KNOWN),
        }
    }
}

/// How fast the leader replaces and destroys keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pace {
    /// A replaced bucket key is accepted until every upload that may use it has expired.
    #[default]
    Normal,
    /// For trying the product: the leader looks for work every second, and accepts a replaced bucket key only for
    /// [`Self::TRIAL_OLD_KEYS_LAST`]. The commit of a slower upload is refused, and its client sends it again.
    Trial,
}

impl Pace {
    /// In cluster time.
    pub const TRIAL_OLD_KEYS_LAST: Duration = Duration::from_secs(15);

    /// Between two looks for work on keys.
    pub fn look_interval(self) -> Duration {
        Duration::from_secs(match self {
            Self::Normal => 10,
            Self::Trial => 1,
        })
    }
}
