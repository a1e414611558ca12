//! What even shards would save for the files of an import.

use super::target::Target;
use cli::output::display::size;
use erasure::BlobLayout;
use reqwest::Method;
use types::manifest::INLINE_LIMIT;
use types::profile::Cut;
use types::size::MIB;
use types::{ByteCount, Profile};

/// Less is not worth a request to an operator.
const MIN_SAVED_BYTES: u64 = 10 * MIB;

pub(super) struct Saving {
    profile: Profile,
    /// Bytes on disks, with the bucket's cut and with the even one.
    stored: [u64; 2],
}

impl Saving {
    /// `None` unless the gateway says that the bucket could change its cut.
    pub(super) fn in_bucket(target: &Target<'_>) -> Option<Self> {
        let answer = target
            .client
            .prepare(Method::HEAD, &target.location.bucket)
            .send()
            .ok()?;
        let text = answer.headers.get("x-strongroom-profile")?.to_str().ok()?;
        Some(Self {
            profile: text.strip_suffix(" flash segments")?.parse().ok()?,
            stored: [0; 2],
        })
    }

    pub(super) fn add(&mut self, length: u64) {
        if length <= INLINE_LIMIT {
            return;
        }
        for (stored, cut) in self.stored.iter_mut().zip([Cut::Segments, Cut::Even]) {
            let blob = BlobLayout::new(self.profile.with_cut(cut), ByteCount::new(length));
            *stored += blob.stored_bytes(0..blob.chunks(), self.profile);
        }
    }

    /// `None` if less than a tenth would be saved.
    pub(super) fn advice(&self, bucket: &str) -> Option<String> {
        let [now, even] = self.stored;
        (now.saturating_sub(even) >= MIN_SAVED_BYTES.max(now / 10)).then(|| {
            format!(
                "these files take {} on disks. With even shards they would take {}, and be read more slowly; an operator can run: strongroom recode start {bucket} --cut even",
                size(now),
                size(even)
            )
        })
    }
}
