//! Near reads: which gateway stands beside which disks, and what readers learn of that (`docs/design/near-reads.md`).
//!
//! ```text
//! gateway --NearGateway: itself--> leader --all of them--> each gateway --Hint--> reader
//! ```

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use types::{Label, NodeId};

/// From this level on, every metadata server knows the [purpose](crate::metadata::LookupPurpose) of a lookup.
pub const NEAR_LEVEL: u32 = 11;
/// In each response of a gateway that is near some disk: its [`GatewayId`].
pub const GATEWAY_HEADER: &str = "x-strongroom-gateway";
/// A hint is about one such part of an object. The first begins at byte 0.
pub const WINDOW_BYTES: u64 = 256 << 20;
/// A shorter object has no hint: its pieces would cost more lookups than they save.
pub const MIN_HINTED_BYTES: u64 = 1 << 20;
/// The most ranges in one item of a batch.
pub const MAX_RANGES: usize = 256;

/// What readers call a gateway: 16 hexadecimal digits.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(into = "String", try_from = "String")]
pub struct GatewayId(pub u64);

/// A gateway that reaches storage servers by their local sockets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NearGateway {
    pub id: GatewayId,
    pub servers: Vec<NodeId>,
    /// The leader takes it from the gateway's certificate. `None`: it serves all whom the receiver serves.
    pub clearance: Option<Label>,
}

/// Which gateways are near the bytes of one window.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hint {
    /// How long a reader should keep it.
    pub seconds: u64,
    /// Of the whole object. 0 if there is none that the reader may read.
    pub size: u64,
    /// An item of a batch with this pin is answered only from the content that the hint is about.
    pub pin: String,
    /// Consecutive bytes from the beginning of the window: how many, and a place in `gateways`. They may end early.
    pub spans: Vec<(u64, usize)>,
    /// Each gateway of a list is as good as the others. A list may be empty.
    pub gateways: Vec<Vec<GatewayId>>,
}

impl NearGateway {
    pub fn serves(&self, reader: &Label) -> bool {
        self.clearance
            .as_ref()
            .is_none_or(|it| it.dominates(reader))
    }

    /// As a gateway with this clearance may know it: no label above that clearance shows.
    pub fn as_seen_by(self, receiver: &Label) -> Option<Self> {
        if self.serves(receiver) {
            let clearance = None;
            return Some(Self { clearance, ..self });
        }
        receiver.dominates(self.clearance.as_ref()?).then_some(self)
    }
}

impl fmt::Display for GatewayId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for GatewayId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u64::from_str_radix(text, 16).map(Self)
    }
}

impl From<GatewayId> for String {
    fn from(id: GatewayId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for GatewayId {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_learns_no_clearance_above_its_own() {
        let label = |text: &str| text.parse::<Label>().unwrap();
        for (clearance, expected) in [
            (None, Some(None)),
            (Some("level 3 compartments 1,2"), Some(None)),
            (Some("level 1"), Some(Some("level 1"))),
            (Some("level 1 compartments 2"), None),
        ] {
            let gateway = NearGateway {
                clearance: clearance.map(label),
                ..NearGateway::default()
            };
            let seen = gateway.as_seen_by(&label("level 2 compartments 1"));
            let expected = expected.map(|it| it.map(label));
            assert_eq!(seen.map(|it| it.clearance), expected, "{clearance:?}");
        }
    }
}
