//! Which gateways are near disks, as each has told the leader. No I/O.

use messages::near::NearGateway;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use types::NodeId;

/// A gateway reports every second.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(5);
/// More than a host has. Every gateway gets every report, so one gateway must not make them long.
const MAX_SERVERS: usize = 256;

#[derive(Default)]
pub(crate) struct NearGateways(BTreeMap<NodeId, (NearGateway, Instant)>);

impl NearGateways {
    /// Notes a gateway's report, and returns all that are current.
    pub(super) fn hear(
        &mut self,
        gateway: NodeId,
        near: Option<NearGateway>,
        now: Instant,
    ) -> Vec<NearGateway> {
        self.0
            .retain(|it, (_, heard)| *it != gateway && now < *heard + FORGOTTEN_AFTER);
        if let Some(mut near) = near {
            near.servers.truncate(MAX_SERVERS);
            self.0.insert(gateway, (near, now));
        }
        self.0.values().map(|(near, _)| near.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::near::GatewayId;

    #[test]
    fn a_gateway_counts_while_it_reports_that_it_is_near() {
        let (mut all, start) = (NearGateways::default(), Instant::now());
        for (second, gateway, is_near, expected) in [
            (0, 1, true, &[1][..]),
            (1, 2, true, &[1, 2]),
            (2, 3, false, &[1, 2]),
            (5, 3, true, &[2, 3]),
            (5, 2, false, &[3]),
        ] {
            let near = is_near.then(|| NearGateway {
                id: GatewayId(gateway),
                ..NearGateway::default()
            });
            let now = start + Duration::from_secs(second);
            let told = all.hear(NodeId::new(gateway), near, now);
            assert_eq!(Vec::from_iter(told.iter().map(|it| it.id.0)), expected);
        }
    }
}
