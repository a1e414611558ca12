//! The cases: a network, and a load on it.

use crate::s3::rows::MIB;
use std::ops::Range;

/// Bytes of the objects that streams read and write.
pub(super) const LARGE: u64 = 64 * MIB;
/// Bytes of the objects of a storm, and of the object that all hosts read.
pub(super) const SHARD: u64 = 8 * MIB;
/// Bytes of a modest user's objects.
pub(super) const SMALL: u64 = 100_000;
/// Connections of a storm.
pub(super) const STORM: u64 = 128;
/// Hosts that read the same object.
pub(super) const HOSTS: u64 = 100;
/// In each direction.
pub(super) const DELAY_MS: u64 = 2;

pub(super) struct Case {
    pub(super) name: String,
    pub(super) title: String,
    pub(super) network: Network,
    pub(super) load: Load,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Network {
    pub(super) storage: usize,
    pub(super) gateways: usize,
    /// The rate of a storage server's link, in per cent of `--mbit`. `None`: no limit.
    pub(super) storage_rate: Option<u64>,
    pub(super) gateway_rate: Option<u64>,
    pub(super) fault: Option<Fault>,
    /// Whether gateways have their default read cache, or none.
    pub(super) read_cache: bool,
    /// Each gateway shares the machine and the link of a storage server, and serves https.
    pub(super) is_hall: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// The last storage server is killed, and in a hall its gateway too.
    Lost,
    /// Its wire is pulled, so its connections hang.
    Silent,
    /// Its link has a tenth of the rate.
    Slow,
    /// The links of all storage servers delay each packet.
    Delay,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Get,
    Put,
}

#[derive(Clone, Copy)]
pub(super) enum Load {
    Streams(Direction, u64),
    /// One process reads a data set through all gateways.
    OneClient(Reader),
    /// All hosts read one object at the same moment.
    SameObject,
    /// A modest user, alone and beside a storm.
    Modest(Direction),
    /// Two users read as fast as they can.
    Storms([Storm; 2]),
    /// A few uploads, alone and beside a storm of readers.
    Checkpoint,
    Hall(HallLoad),
}

/// Processes that are given all gateways of a hall.
#[derive(Clone, Copy)]
pub(super) struct HallLoad {
    /// What they read, and how. `benches/links/hall.py` explains it.
    pub(super) job: &'static str,
    pub(super) readers: u64,
    pub(super) beside_minio: bool,
    /// Whether they should fill the links.
    pub(super) has_goals: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Reader {
    Command,
    Python,
}

/// One of two users who read.
#[derive(Clone, Copy)]
pub(super) struct Storm {
    pub(super) weight: u64,
    pub(super) streams: u64,
    pub(super) gateways: &'static [usize],
}

const SIX: Network = Network {
    storage: 6,
    gateways: 1,
    storage_rate: Some(100),
    gateway_rate: None,
    fault: None,
    read_cache: false,
    is_hall: false,
};

/// All cases. Neighbours can often use the same cluster.
pub(super) fn all() -> Vec<Case> {
    use Direction::{Get, Put};
    let mut cases = Vec::new();
    let mut add = |name: &str, title: &str, network: Network, load: Load| {
        cases.push(Case {
            name: name.into(),
            title: title.into(),
            network,
            load,
        });
    };
    let mut streams = |prefix: &str, suffix: &str, network, direction: Direction, count: u64| {
        let verb = direction.verb();
        let name = format!("{prefix}{verb}-{count}");
        let title = format!("{} × {count}{suffix}", verb.to_uppercase());
        add(&name, &title, network, Load::Streams(direction, count));
    };
    for direction in [Get, Put] {
        for count in [1, 4, 24, 96, 500] {
            streams("", "", SIX, direction, count);
        }
    }
    // A gateway's link carries as much as those of four storage servers. So the gateways are the narrowest side in two
    // of these networks.
    for (storage, gateways) in [(3, 1), (6, 2), (12, 1), (12, 2), (12, 4)] {
        let network = Network {
            storage,
            gateways,
            storage_rate: Some(50),
            gateway_rate: Some(200),
            ..SIX
        };
        let plural = if gateways == 1 { "" } else { "s" };
        let suffix = format!(", {storage} servers, {gateways} gateway{plural}");
        for direction in [Get, Put] {
            streams(
                &format!("scale-{storage}x{gateways}-"),
                &suffix,
                network,
                direction,
                24,
            );
        }
    }
    let both = &[(Get, 24), (Put, 24)][..];
    for (prefix, suffix, fault, loads) in [
        (
            "delay-",
            ", 2 ms of delay",
            Fault::Delay,
            &[(Get, 1), (Get, 4), (Get, 24), (Put, 4)][..],
        ),
        ("lost-", ", one server killed", Fault::Lost, both),
        ("silent-", ", one server silent", Fault::Silent, &both[..1]),
        ("slow-", ", one link at a tenth", Fault::Slow, both),
    ] {
        let fault = Some(fault);
        for (direction, count) in loads {
            streams(prefix, suffix, Network { fault, ..SIX }, *direction, *count);
        }
    }

    let four_gateways = Network {
        gateways: 4,
        gateway_rate: Some(50),
        ..SIX
    };
    for (name, who, reader) in [
        ("one-client-command", "one command", Reader::Command),
        ("one-client-python", "one Python client", Reader::Python),
    ] {
        let title = format!("{who} reads through 4 gateways");
        add(name, &title, four_gateways, Load::OneClient(reader));
    }
    add(
        "same-object",
        "100 hosts read one object",
        Network {
            read_cache: true,
            ..SIX
        },
        Load::SameObject,
    );
    let storm = |weight, streams, gateways| Storm {
        weight,
        streams,
        gateways,
    };
    let storms = Load::Storms([storm(1, 112, &[0]), storm(1, 16, &[0])]);
    add(
        "equal",
        "equal weights, 112 and 16 connections",
        SIX,
        storms,
    );
    let two = Network { gateways: 2, ..SIX };
    for (name, place, network, first, second) in [
        ("one", "on one gateway", SIX, &[0][..], &[0][..]),
        ("two", "both on two gateways", two, &[0, 1], &[0, 1]),
        ("apart", "each on a gateway of its own", two, &[0], &[1]),
    ] {
        let storms = Load::Storms([storm(3, 64, first), storm(1, 64, second)]);
        add(
            &format!("weights-{name}"),
            &format!("weights 3 and 1, {place}"),
            network,
            storms,
        );
    }
    add(
        "checkpoint",
        "PUT × 4 beside 128 readers",
        SIX,
        Load::Checkpoint,
    );
    let unlimited = Network {
        storage_rate: None,
        ..SIX
    };
    for (limit, network) in [("links", SIX), ("cores", unlimited)] {
        for (direction, others) in [(Get, "readers"), (Put, "writers")] {
            let title = format!("GET and PUT of 100 KB beside 128 {others}, {limit} are the limit");
            add(
                &format!("modest-{limit}-{others}"),
                &title,
                network,
                Load::Modest(direction),
            );
        }
    }
    cases.extend(halls());
    cases
}

fn halls() -> impl Iterator<Item = Case> {
    let lost = Some(Fault::Lost);
    let rows = [
        (6, "large", "large objects", "large", 24, None),
        (
            6,
            "members",
            "shuffled members of tar shards",
            "members",
            24,
            None,
        ),
        (6, "mount", "large files of a mount", "mount", 24, None),
        (6, "checkpoint", "a checkpoint", "checkpoint", 24, None),
        (12, "large", "large objects", "large", 24, None),
        (
            12,
            "members",
            "shuffled members of tar shards",
            "members",
            24,
            None,
        ),
        (12, "mount", "large files of a mount", "mount", 24, None),
        (6, "get", "large objects by plain GETs", "get", 24, None),
        (6, "small", "objects of 100 KB", "small", 24, None),
        (6, "lone", "large objects, one reader", "large", 1, None),
        (6, "lost", "large objects, one host dead", "large", 24, lost),
        (6, "same", "100 readers of one object", "same", HOSTS, None),
    ];
    rows.into_iter()
        .map(|(hosts, name, title, job, readers, fault)| Case {
            name: format!("hall-{hosts}-{name}"),
            title: format!("{hosts} hosts: {title}"),
            network: Network {
                storage: hosts,
                gateways: hosts,
                storage_rate: Some(300 / hosts as u64),
                gateway_rate: None,
                fault,
                read_cache: true,
                is_hall: true,
            },
            load: Load::Hall(HallLoad {
                job,
                readers,
                beside_minio: name == "large",
                has_goals: ["large", "members", "mount", "checkpoint"].contains(&name),
            }),
        })
}

impl Direction {
    pub(super) fn verb(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
        }
    }
}

impl Network {
    /// Those that have nothing but a gateway.
    pub(super) fn gateway_machines(self) -> Range<usize> {
        match self.is_hall {
            true => self.storage..self.storage,
            false => self.storage..self.storage + self.gateways,
        }
    }

    /// Whether the gateways' links together carry less than those of the storage servers.
    pub(super) fn gateways_are_narrowest(self) -> bool {
        let sum =
            |rate: Option<u64>, count: usize| rate.map_or(u64::MAX, |rate| rate * count as u64);
        sum(self.gateway_rate, self.gateways) < sum(self.storage_rate, self.storage)
    }

    /// The machines on the narrowest side.
    pub(super) fn narrowest(self) -> Range<usize> {
        if self.gateways_are_narrowest() {
            self.gateway_machines()
        } else {
            0..self.storage
        }
    }

    /// How many of a chunk's 4+2 shards have a usable link.
    pub(super) fn usable_shards(self) -> u64 {
        if self.usable() == self.narrowest() {
            6
        } else {
            5
        }
    }

    /// The machines of the narrowest side that have no fault of their own. Their links are what the cluster can use.
    pub(super) fn usable(self) -> Range<usize> {
        match self.fault {
            Some(Fault::Lost | Fault::Silent | Fault::Slow) => 0..self.storage - 1,
            Some(Fault::Delay) | None => self.narrowest(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn case_names_are_unique() {
        let names: BTreeSet<String> = all().into_iter().map(|case| case.name).collect();
        assert_eq!(names.len(), all().len());
    }

    #[test]
    fn either_side_can_be_the_narrowest() {
        for (name, machines) in [
            ("get-4", 0..6),
            ("lost-get-24", 0..5),
            ("scale-12x2-put-24", 12..14),
            ("scale-12x4-put-24", 0..12),
            ("one-client-command", 6..10),
        ] {
            let case = all().into_iter().find(|case| case.name == name).unwrap();
            assert_eq!(case.network.usable(), machines, "{name}");
        }
    }
}
