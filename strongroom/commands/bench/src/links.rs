//! The links between gateways and storage servers.
//!
//! One server against all of the other role shows its own link. All against all show the network between them.

use crate::servers::{Server, Servers, all_at_once};
use gateway::{LinkBench, MeasuredLink};
use serde::Serialize;
use std::collections::BTreeSet;
use types::NodeId;

/// There is a step for each server, so these are kept short.
const MAX_SECONDS_ALONE: u64 = 2;

#[derive(Serialize)]
pub(crate) struct Links {
    pub(crate) gateways: Vec<Link>,
    pub(crate) storage: Vec<Link>,
    pub(crate) together: Rates,
    #[serde(skip)]
    pub(crate) failures: BTreeSet<String>,
}

#[derive(Serialize)]
pub(crate) struct Link {
    pub(crate) server: NodeId,
    #[serde(skip)]
    pub(crate) disks: usize,
    #[serde(flatten)]
    pub(crate) rates: Rates,
}

/// Bytes a second.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct Rates {
    pub(crate) to_storage: f64,
    pub(crate) to_gateways: f64,
}

impl Rates {
    pub(crate) fn for_requests(self, are_uploads: bool) -> f64 {
        if are_uploads {
            self.to_storage
        } else {
            self.to_gateways
        }
    }
}

/// `None` if the cluster has no such links.
pub(crate) fn measure(servers: &Servers, seconds: u64) -> Option<Links> {
    let storage = Vec::from_iter(servers.storage.iter().filter_map(|server| server.node));
    if servers.gateways.is_empty() || storage.is_empty() {
        return None;
    }
    let (steps, mut step) = (servers.gateways.len() + storage.len() + 1, 0);
    let mut failures = BTreeSet::new();
    let mut between = |name: &str, gateways: &[Server], storage: &[NodeId], seconds| {
        step += 1;
        eprintln!("links {step} of {steps}: {name}");
        let [to_storage, to_gateways] = [true, false].map(|sending| {
            let request = LinkBench {
                seconds,
                servers: storage.to_vec(),
                sending,
            };
            load(gateways, &request, &mut failures)
        });
        Rates {
            to_storage,
            to_gateways,
        }
    };
    let alone = seconds.min(MAX_SECONDS_ALONE);
    let of_gateways = servers.gateways.chunks(1).filter_map(|one| {
        let server = one[0].node?;
        Some(Link {
            server,
            disks: 0,
            rates: between(&one[0].name, one, &storage, alone),
        })
    });
    let of_gateways = of_gateways.collect();
    let of_storage = servers.storage.iter().filter_map(|one| {
        let server = one.node?;
        Some(Link {
            server,
            disks: one.disks,
            rates: between(&one.name, &servers.gateways, &[server], alone),
        })
    });
    Some(Links {
        gateways: of_gateways,
        storage: of_storage.collect(),
        together: between("all together", &servers.gateways, &storage, seconds),
        failures,
    })
}

/// What these gateways carry together in a second.
fn load(gateways: &[Server], request: &LinkBench, failures: &mut BTreeSet<String>) -> f64 {
    let answers = all_at_once(gateways, |gateway| {
        gateway
            .api
            .post::<Vec<MeasuredLink>>("/bench/links", request)
    });
    let mut bytes = 0.0;
    for (gateway, answer) in gateways.iter().zip(answers) {
        let name = &gateway.name;
        let failed = |error| failures.insert(format!("the links of {name}: {error:#}"));
        for link in answer.map_err(failed).unwrap_or_default() {
            bytes += link.bytes;
            let failure = link
                .failure
                .map(|why| format!("the link from {name} to {}: {why}", link.server));
            failures.extend(failure);
        }
    }
    bytes
}
