//! The cases that are measured. Each row is measured over several schemes and with a cold or warm cache; each
//! combination is a case.

use crate::sample::{self, put};
use serde_json::{Value, json};

pub(crate) const MIB: u64 = 1 << 20;
/// Size of the parts that parallel clients transfer: the default of boto3.
const PART: u64 = 8 * MIB;
/// The largest object that travels in its commit.
const TINY: u64 = 4096;
/// Requests on new connections, for the time to the first byte.
const FIRSTS: u64 = 40;
/// Parallel GETs, for the memory that one needs.
pub(crate) const STREAMS: u64 = 4;

/// How much data a run uses.
#[derive(Clone, Copy)]
pub(crate) struct Sizes {
    /// Bytes of the large object.
    pub(crate) large: u64,
    pub(crate) small: u64,
    /// Number of small objects.
    pub(crate) objects: u64,
}

pub(crate) const FULL: Sizes = Sizes {
    large: 1 << 30,
    small: 100_000,
    objects: 4000,
};
/// For a run of two minutes.
pub(crate) const SHORT: Sizes = Sizes {
    large: 256 * MIB,
    small: 100_000,
    objects: 1000,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Get,
    Ranges,
    /// Several parallel GETs of whole objects, from a server that was just started.
    Streams,
    /// Two of six disks are missing.
    Degraded,
    GetSmall,
    /// Each request opens a connection.
    Connect,
    HeadSmall,
    FirstLarge,
    FirstSmall,
    Put,
    Parts,
    PutSmall,
    PutTiny,
    /// One byte more, so that each object has shards of its own.
    PutUnpacked,
}

pub(crate) struct Row {
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) kind: Kind,
    clients: u64,
    /// Uploads use the framing of boto3.
    boto: bool,
    schemes: &'static [&'static str],
    caches: &'static [&'static str],
}

/// In place of a scheme: https, with MinIO's encryption on.
pub(crate) const SECURE: &str = "secure";

const BOTH: &[&str] = &["http", "https"];
const HTTP: &[&str] = &["http"];
const CACHES: &[&str] = &["cold", "warm"];
const COLD: &[&str] = &["cold"];
const WARM: &[&str] = &["warm"];
const NONE: &[&str] = &[""];

#[rustfmt::skip]
pub(crate) const ROWS: [Row; 19] = [
    row("get-large", "GET of 1 GiB, one stream", Kind::Get, 1, false, BOTH, CACHES),
    row("get-large-ranges", "GET of 1 GiB, 8 MiB ranges × 4", Kind::Ranges, 4, false, BOTH, CACHES),
    row("get-small", "GET of 100 KB × 8", Kind::GetSmall, 8, false, BOTH, CACHES),
    row("put-large", "PUT of 1 GiB, one stream", Kind::Put, 1, false, BOTH, NONE),
    row("put-large-parts", "PUT of 1 GiB, 8 MiB parts × 4", Kind::Parts, 4, false, BOTH, NONE),
    row("put-large-parts-16", "PUT of 1 GiB, 8 MiB parts × 16", Kind::Parts, 16, false, HTTP, NONE),
    row("put-large-boto", "PUT of 1 GiB, 8 MiB parts × 4, framed as boto3 does", Kind::Parts, 4, true, BOTH, NONE),
    row("put-small", "PUT of 100 KB × 8", Kind::PutSmall, 8, false, BOTH, NONE),
    row("put-small-64", "PUT of 100 KB × 64", Kind::PutSmall, 64, false, HTTP, NONE),
    row("put-tiny", "PUT of 4 KiB × 8", Kind::PutTiny, 8, false, HTTP, NONE),
    row("put-unpacked", "PUT of 4 KiB and a byte × 8", Kind::PutUnpacked, 8, false, HTTP, NONE),
    row("degraded-large", "GET of 1 GiB, 2 of 6 disks lost", Kind::Degraded, 1, false, HTTP, COLD),
    row("degraded-small", "GET of 100 KB × 8, 2 of 6 disks lost", Kind::Degraded, 8, false, HTTP, COLD),
    row("lookup", "HEAD of 100 KB × 1", Kind::HeadSmall, 1, false, HTTP, WARM),
    row("get-single", "GET of 100 KB × 1", Kind::GetSmall, 1, false, HTTP, WARM),
    row("connect", "GET of 100 KB × 8, each on a new connection", Kind::Connect, 8, false, HTTP, WARM),
    row("first-large", "first byte of 1 GiB", Kind::FirstLarge, 1, false, HTTP, COLD),
    row("first-small", "first byte of 100 KB", Kind::FirstSmall, 1, false, HTTP, COLD),
    row("streams", "GET of 1 GiB × 4, after a start without a read cache", Kind::Streams, STREAMS, false, HTTP, WARM),
];

/// The rows that stand for a deployed cluster. Each has the least speed that is wanted, as a multiple of MinIO's: over http,
/// and in the secure case.
pub(crate) const HEADLINES: [(&str, [f64; 2]); 7] = [
    ("get-large", [1.4, 1.6]),
    ("get-large-ranges", [1.1, 1.5]),
    ("get-small", [5.0, 4.5]),
    ("put-large-boto", [1.3, 1.4]),
    ("put-large", [1.0, 1.1]),
    ("put-small", [4.0, 3.5]),
    ("put-tiny", [7.0, 6.0]),
];

/// How many times less processor time than MinIO's is wanted in the secure case.
pub(crate) const CHEAPER: [(&str, f64); 4] = [
    ("get-large", 1.8),
    ("get-large-ranges", 1.8),
    ("put-large-boto", 1.5),
    ("put-large", 1.25),
];

/// The cases of a short run: one of each kind that a change is likely to slow down.
pub(crate) const IN_SHORT: [&str; 5] = [
    "get-large.http.warm",
    "get-large.https.warm",
    "get-small.http.warm",
    "put-large.http",
    "put-small.http",
];

const fn row(
    name: &'static str,
    title: &'static str,
    kind: Kind,
    clients: u64,
    boto: bool,
    schemes: &'static [&'static str],
    caches: &'static [&'static str],
) -> Row {
    Row {
        name,
        title,
        kind,
        clients,
        boto,
        schemes,
        caches,
    }
}

/// A row with one scheme and one state of the cache.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) row: &'static Row,
    pub(crate) scheme: &'static str,
    /// `cold`, `warm`, or empty if it does not matter.
    pub(crate) cache: &'static str,
}

impl Case {
    /// All cases, in the order of the table.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        ROWS.iter().flat_map(|row| {
            let cases = row.schemes.iter().flat_map(move |scheme| {
                let with = move |cache: &&'static str| (*scheme, *cache);
                row.caches.iter().map(with)
            });
            let is_headline = HEADLINES.iter().any(|(name, _)| *name == row.name);
            let cases = cases.chain(is_headline.then_some((SECURE, row.caches[0])));
            cases.map(move |(scheme, cache)| Self { row, scheme, cache })
        })
    }

    /// The cases of [`HEADLINES`] with a scheme, and what is wanted of them. Those that read are cold.
    pub(crate) fn headlines(scheme: &'static str) -> impl Iterator<Item = (Self, f64)> {
        HEADLINES.into_iter().filter_map(move |(name, wanted)| {
            let fits = |case: &Self| {
                case.row.name == name && case.scheme == scheme && case.cache != "warm"
            };
            Some((
                Self::all().find(fits)?,
                wanted[usize::from(scheme == SECURE)],
            ))
        })
    }

    pub(crate) fn is_headline(&self) -> bool {
        self.scheme != "https"
            && Self::headlines(self.scheme).any(|(case, _)| case.id() == self.id())
    }

    /// Whether the floor is measured beside it.
    pub(crate) fn has_floor(&self) -> bool {
        self.scheme == "http" && self.is_headline() && !self.is_small()
    }

    pub(crate) fn is_secure(&self) -> bool {
        self.scheme == SECURE
    }

    /// Such as `get-large.http.cold`.
    pub(crate) fn id(&self) -> String {
        let parts = [self.row.name, self.scheme, self.cache];
        parts.join(".").trim_end_matches('.').to_owned()
    }

    pub(crate) fn clients(&self) -> u64 {
        self.row.clients
    }

    /// Small objects are counted per second, large ones in GB/s.
    pub(crate) fn is_small(&self) -> bool {
        is_small(self.row)
    }

    /// Whether the speed of the disk is the limit.
    pub(crate) fn is_large_and_cold(&self) -> bool {
        self.cache == "cold" && matches!(self.row.kind, Kind::Get | Kind::Ranges)
    }

    /// Whether the case creates objects. They are removed afterwards.
    pub(crate) fn uploads(&self) -> bool {
        matches!(
            self.row.kind,
            Kind::Put | Kind::Parts | Kind::PutSmall | Kind::PutTiny | Kind::PutUnpacked
        )
    }

    /// The job of the load program for one repetition.
    pub(crate) fn work(&self, sizes: Sizes, repetition: u64) -> Value {
        let Sizes {
            large,
            small,
            objects,
        } = sizes;
        let framing = if self.row.boto { "boto" } else { "plain" };
        let get = |requests| sample::get(large, 1, requests);
        let get_small = sample::get(small, objects, objects);
        let first = |length| json!({"first": {"length": length, "requests": FIRSTS}});
        let (from, count) = self.created(sizes, repetition);
        match self.row.kind {
            Kind::Get => get(1),
            Kind::Streams => get(STREAMS),
            Kind::Degraded if self.is_small() => get_small,
            Kind::Degraded => get(1),
            Kind::Ranges => json!({"ranges": {"length": large, "part": PART}}),
            Kind::GetSmall => get_small,
            Kind::Connect => json!({"connect": {"length": small, "objects": objects}}),
            Kind::HeadSmall => {
                json!({"head": {"length": small, "objects": objects, "requests": objects}})
            }
            Kind::FirstLarge => first(large),
            Kind::FirstSmall => first(small),
            Kind::Put => {
                json!({"put": {"length": large, "from": from, "objects": 1, "framing": framing}})
            }
            Kind::Parts => {
                json!({"parts": {"length": large, "from": from, "part": PART, "framing": framing}})
            }
            Kind::PutSmall | Kind::PutTiny | Kind::PutUnpacked => {
                let length = self.length(sizes);
                json!({"put": {"length": length, "from": from, "objects": count, "framing": framing}})
            }
        }
    }

    /// Reads everything that a repetition has uploaded.
    pub(crate) fn proof(&self, sizes: Sizes, repetition: u64) -> Value {
        let (from, count) = self.created(sizes, repetition);
        let length = self.length(sizes);
        json!({"get": {"length": length, "from": from, "objects": count, "requests": count}})
    }

    /// Removes everything that a repetition has uploaded.
    pub(crate) fn removal(&self, sizes: Sizes, repetition: u64) -> Value {
        let (from, count) = self.created(sizes, repetition);
        json!({"delete": {"length": self.length(sizes), "from": from, "objects": count}})
    }

    fn length(&self, sizes: Sizes) -> u64 {
        match self.row.kind {
            Kind::PutTiny => TINY,
            Kind::PutUnpacked => TINY + 1,
            _ if self.is_small() => sizes.small,
            _ => sizes.large,
        }
    }

    /// The first object that a repetition creates, and the number of objects. GETs read the objects before them.
    fn created(&self, sizes: Sizes, repetition: u64) -> (u64, u64) {
        if self.is_small() {
            (sizes.objects * (repetition + 1), sizes.objects / 2)
        } else {
            (repetition + 1, 1)
        }
    }
}

fn is_small(row: &Row) -> bool {
    let small = [
        Kind::HeadSmall,
        Kind::GetSmall,
        Kind::Connect,
        Kind::PutTiny,
        Kind::PutUnpacked,
    ];
    row.name.contains("small") || small.contains(&row.kind)
}

/// Uploads the objects that GETs read: one large object and many small ones.
pub(crate) fn filling(sizes: Sizes) -> [(u64, Value); 2] {
    let Sizes {
        large,
        small,
        objects,
    } = sizes;
    [(1, put(large, 1)), (8, put(small, objects))]
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// Every case has a unique name, and all headlines and all cases of a short run exist.
    #[test]
    fn case_names_are_unique() {
        let ids: Vec<String> = Case::all().map(|case| case.id()).collect();
        let distinct: BTreeSet<&String> = ids.iter().collect();
        assert_eq!(distinct.len(), ids.len());
        for id in IN_SHORT {
            assert!(ids.iter().any(|known| known == id), "{id}");
        }
        let headlines = Case::all().filter(Case::is_headline);
        assert_eq!(headlines.count(), 2 * HEADLINES.len());
    }
}
