//! The choice of a provider by measurement. Each provider opens what any other has sealed, so servers may choose
//! differently.

use super::{Opener, Provider, SEAL_OVERHEAD, Sealer, aws_lc, is_fips, ring};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use types::block::SEGMENT_BYTES;

/// Of as many attempts the fastest counts, because others were interrupted.
const ATTEMPTS: usize = 20;

pub(super) fn choose() -> Arc<dyn Provider> {
    static CHOSEN: OnceLock<Arc<dyn Provider>> = OnceLock::new();
    let choose = || {
        if is_fips() {
            return aws_lc();
        }
        let candidates = [aws_lc(), ring()];
        let fastest = candidates
            .into_iter()
            .min_by_key(|provider| time(&**provider));
        fastest.expect("there are candidates")
    };
    Arc::clone(CHOSEN.get_or_init(choose))
}

/// How long it takes to seal and open a segment.
fn time(provider: &dyn Provider) -> Duration {
    let (sealer, opener) = (provider.sealer(&[7; 32]), provider.opener(&[7; 32]));
    let mut sealed = vec![0; SEGMENT_BYTES + SEAL_OVERHEAD];
    let mut plain = vec![0; SEGMENT_BYTES];
    let times = (0..ATTEMPTS).map(|_| time_once(&*sealer, &*opener, &mut sealed, &mut plain));
    times.min().expect("there are attempts")
}

fn time_once(
    sealer: &dyn Sealer,
    opener: &dyn Opener,
    sealed: &mut [u8],
    plain: &mut [u8],
) -> Duration {
    let begun = Instant::now();
    sealer.seal_in_place(&[], sealed);
    opener
        .open_into(&[], sealed, plain)
        .expect("it was sealed under this key");
    begun.elapsed()
}
