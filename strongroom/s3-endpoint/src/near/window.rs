//! The hint for one window of an object. This module does no I/O.

use super::Span;
use messages::near::{GatewayId, Hint, WINDOW_BYTES};
use std::ops::Range;
use std::time::{Duration, Instant};

/// A hint is kept for so many seconds, whatever it says. One that could not be had is kept for the least.
const KEPT: [u64; 2] = [10, 3600];

pub(super) struct Window {
    pub(super) until: Instant,
    /// Where each span ends in the window, and its place in `gateways`.
    ends: Vec<(u32, u32)>,
    gateways: Vec<Vec<GatewayId>>,
}

impl Window {
    pub(super) fn new(hint: Hint, now: Instant) -> Self {
        let mut end = 0_u64;
        let ends = hint.spans.into_iter().map_while(|(length, place)| {
            end = end.checked_add(length).filter(|it| *it <= WINDOW_BYTES)?;
            Some((end.try_into().ok()?, place.try_into().ok()?))
        });
        Self {
            until: now + Duration::from_secs(hint.seconds.clamp(KEPT[0], KEPT[1])),
            ends: ends.collect(),
            gateways: hint.gateways,
        }
    }

    /// Covers a range in this window. Only the `usable` gateways are named.
    pub(super) fn spans(&self, range: Range<u64>, usable: &[GatewayId]) -> Vec<Span> {
        let begins = range.start - range.start % WINDOW_BYTES;
        let end_of = |(end, _): &(u32, u32)| begins + u64::from(*end);
        let first = self.ends.partition_point(|it| end_of(it) <= range.start);
        let hinted = self.ends[first..].iter();
        let hinted = hinted.map(|it| (end_of(it), self.choose(it.1, usable)));
        let (mut spans, mut reached) = (Vec::<Span>::new(), range.start);
        for (end, gateway) in hinted.chain([(range.end, None)]) {
            let end = end.min(range.end);
            match spans.last_mut() {
                Some((earlier, its)) if *its == gateway => earlier.end = end,
                _ if end > reached => spans.push((reached..end, gateway)),
                _ => {}
            }
            reached = end;
            if reached == range.end {
                break;
            }
        }
        spans
    }

    /// Processes choose differently among the gateways of one host.
    fn choose(&self, place: u32, usable: &[GatewayId]) -> Option<GatewayId> {
        let near = self.gateways.get(place as usize)?.iter();
        let mut near = near.filter(|it| usable.contains(it));
        let count = near.clone().count();
        near.nth((std::process::id() as usize).checked_rem(count)?)
            .copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn window(spans: Vec<(u64, usize)>) -> Window {
        let gateways = [&[1][..], &[], &[7, 2], &[7]];
        let hint = Hint {
            spans,
            gateways: Vec::from(gateways.map(|it| it.iter().copied().map(GatewayId).collect())),
            ..Hint::default()
        };
        Window::new(hint, Instant::now())
    }

    const USABLE: [GatewayId; 2] = [GatewayId(1), GatewayId(2)];

    #[test]
    fn bytes_go_to_their_gateways_if_those_are_in_use() {
        let window = window(vec![(10, 0), (10, 2), (10, 3), (10, 1), (10, 0)]);
        let at = |byte| WINDOW_BYTES + byte;
        let spans = window.spans(at(5)..at(60), &USABLE).into_iter();
        let spans = spans.map(|(bytes, id)| (bytes.end - WINDOW_BYTES, id.map_or(0, |it| it.0)));
        assert_eq!(
            Vec::from_iter(spans),
            [(10, 1), (20, 2), (40, 0), (50, 1), (60, 0)]
        );
    }

    proptest! {
        #[test]
        fn any_hint_covers_exactly_the_range(
            spans in prop::collection::vec((prop_oneof![9 => 0..30u64, 1 => any::<u64>()], 0..6usize), 0..9),
            first in 0..200u64,
            length in 1..200u64,
        ) {
            let mut reached = first;
            for (bytes, _) in window(spans).spans(first..first + length, &USABLE) {
                prop_assert!(bytes.start == reached && !bytes.is_empty());
                reached = bytes.end;
            }
            prop_assert_eq!(reached, first + length);
        }
    }
}
