//! The status of a cluster as lines for people.

use super::capacity::Capacity;
use super::checkup::{self, Finding, Level};
use super::recovery;
use super::status::{ClusterStatus, MetadataStatus, disk_state_text};
use super::verdict::{AwayServer, Verdict};
use host::size::size;
use messages::checkup::GatewayState;
use messages::redundancy::DiskContent;
use messages::shard_store::{DiskReport, DiskState};
use messages::upkeep::RepairBacklog;
use std::collections::BTreeSet;
use std::fmt;
use types::NodeId;
use types::wording::plural;

impl ClusterStatus {
    fn write_safety(&self, f: &mut fmt::Formatter<'_>, verdict: &Verdict) -> fmt::Result {
        let Some(health) = &self.health else {
            return match self.disks.iter().any(DiskReport::is_readable) {
                true => writeln!(f, "data     unknown: the metadata servers do not answer"),
                false => writeln!(f, "data     unknown: no disk can be read"),
            };
        };
        match health.tolerates {
            None if health.only_small_objects => writeln!(
                f,
                "data     whole; all objects are small, and lie on the metadata servers"
            )?,
            None => writeln!(f, "data     none stored")?,
            Some(0..) => match self.tolerance().unwrap_or_default() {
                (0, text) => writeln!(f, "data     whole, but {text}")?,
                (_, text) => writeln!(f, "data     whole; {text}")?,
            },
            Some(_) if self.away().is_empty() => writeln!(
                f,
                "data     NOT WHOLE: the shards of some objects are lost; see `strongroom unreadable ls`"
            )?,
            Some(n) => writeln!(
                f,
                "data     NOT WHOLE: {} too few for some objects; bring disks back",
                plural(n.unsigned_abs().into(), "disk", "disks")
            )?,
        }
        let uncompared = self.disks.iter().filter(|disk| disk.uncompared).count();
        if uncompared > 0 {
            writeln!(
                f,
                "         provisional: {} still being compared with the metadata",
                plural(uncompared as u64, "disk is", "disks are")
            )?;
        }
        let needed = self.away().into_iter().filter(|disk| health.needs(*disk));
        if let needed @ 1.. = needed.count() as u64 {
            let disks = plural(needed, "disk that is", "disks that are");
            writeln!(
                f,
                "missing  {} on {disks} offline",
                content_text(verdict.out_of_reach)
            )?;
        }
        let shards = health.repair_shards();
        let healing = health.healing.as_ref();
        if shards > 0 && healing.is_none_or(|it| it.repairs.left == 0) {
            let runs: u64 = health.repairs.iter().map(|backlog| backlog.runs).sum();
            let rate = self.upkeep.shards_a_second;
            let left = if rate > 0.0 {
                let speed = self.upkeep.bytes_a_second / types::size::MIB as f64;
                format!("{speed:.0} MiB/s, {:.0} s left", shards as f64 / rate)
            } else {
                "waiting for disks".to_owned()
            };
            let shards = plural(shards, "shard", "shards");
            let runs = plural(runs, "run", "runs");
            writeln!(f, "repair   up to {shards} in {runs}: {left}")?;
            for RepairBacklog { disk, shards, .. } in &health.repairs {
                writeln!(f, "         {shards} on {disk}")?;
            }
        }
        for line in healing.into_iter().flat_map(super::healing::lines) {
            writeln!(f, "{}", self.server_names.in_text(&line))?;
        }
        if health.deletes + health.waiting > 0 {
            writeln!(
                f,
                "deleted  {} for the reclaim delay, {}",
                plural(health.waiting, "object waits", "objects wait"),
                plural(health.deletes, "slot for its disk", "slots for their disks")
            )?;
            if let Some(progress) = health.reclaiming {
                writeln!(f, "         reclaiming is catching up: {progress}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for ClusterStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cluster  {}  profile {}", self.cluster, self.profile)?;
        let (verdict, names) = (Verdict::of(self), &self.server_names);
        let level = match verdict.level {
            Level::Good => "good",
            Level::Warn => "WARNING",
            Level::Bad => "CRITICAL",
        };
        writeln!(f, "health   {level}: {}", verdict.title)?;
        if self.trial {
            writeln!(
                f,
                "trial    only for trying: both operators are in its folder, and waiting times are short"
            )?;
        }
        if let Some(library) = &self.encryption {
            writeln!(f, "crypto   AES-256-GCM by {library}")?;
        }
        if self.disks.is_empty() {
            let why = self.refused.as_deref();
            let why = why.unwrap_or("no storage server or gateway reports any");
            writeln!(f, "disks    unknown: {why}")?;
        } else {
            writeln!(
                f,
                "disks    {} of {} serving",
                self.serving(),
                self.disks.len()
            )?;
            self.write_safety(f, &verdict)?;
            if let Some(space) = self.capacity {
                writeln!(f, "space    {}", space_text(space, self.disks.iter()))?;
            }
            for of in &self.classes {
                let (class, disks) = (of.class, plural(of.disks.len() as u64, "disk", "disks"));
                let reports = self.disks.iter().filter(|it| of.disks.contains(&it.disk));
                match of.profile {
                    Some(profile) => writeln!(
                        f,
                        "{class:<8} {disks} at {profile}: {}",
                        space_text(of.capacity, reports)
                    ),
                    None => writeln!(
                        f,
                        "{class:<8} {disks} without groups; to use them: strongroom group create"
                    ),
                }?;
            }
            if let Some(why) = &self.refused {
                writeln!(f, "uploads  REFUSED: {why}")?;
            }
        }
        self.write_checkup(f)?;
        if let Some(shared) = &self.shared_servers {
            writeln!(f, "layout   {}", names.in_text(&shared.to_string()))?;
        }
        for finding in self.setup_findings() {
            writeln!(f, "{}", finding.line())?;
        }
        for line in self.recovery().iter().flat_map(recovery::lines) {
            writeln!(f, "{}", names.in_text(&line))?;
        }
        for line in self
            .health
            .iter()
            .flat_map(|health| super::sites::lines(&health.sites))
        {
            writeln!(f, "{line}")?;
        }
        for warning in self.row_cache_warnings() {
            writeln!(f, "WARNING  {warning}")?;
        }
        // Their own lines have the details.
        let titles = BTreeSet::from_iter(self.other_warnings().map(|it| it.title));
        for title in titles.into_iter().filter(|it| *it != verdict.title) {
            writeln!(f, "WARNING  {title}")?;
        }
        self.write_servers(f, &verdict.servers_away)
    }
}

impl ClusterStatus {
    /// Shared devices, and withheld events. Servers have their names here.
    pub(crate) fn setup_findings(&self) -> Vec<Finding> {
        let level = match self.depends_on_one_of_its_devices() {
            true => Level::Warn,
            false => Level::Good,
        };
        let shared = self.shared_devices().into_iter();
        let shared = shared.map(|text| Finding::new(level, "A device is shared", "devices", text));
        let withheld = self.withheld_events.iter().map(|it| {
            let text = it.text(&self.server_names);
            Finding::new(Level::Warn, "Notifications are withheld", "events", text)
        });
        shared.chain(withheld).collect()
    }

    fn write_checkup(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(found) = &self.checkup {
            let working = found
                .gateways
                .iter()
                .filter(|it| it.state == GatewayState::Works);
            writeln!(
                f,
                "gateways {} of {} write and read",
                working.count(),
                found.gateways.len()
            )?;
        }
        for finding in checkup::findings(self) {
            writeln!(
                f,
                "{:<8} {}",
                finding.topic,
                self.server_names.in_text(&finding.text)
            )?;
        }
        Ok(())
    }

    /// A line for each metadata server, for each storage server that is away, and for each disk of the others.
    fn write_servers(&self, f: &mut fmt::Formatter<'_>, away: &[AwayServer]) -> fmt::Result {
        let names = &self.server_names;
        let label = |node: NodeId| {
            names
                .name(node)
                .map_or_else(|| node.number(), str::to_owned)
        };
        for server in &self.metadata {
            writeln!(f, "metadata {}  {server}", label(NodeId::new(server.node)))?;
        }
        for node in self.health.iter().flat_map(|health| &health.silent_members) {
            // The checkup has a line for it, which is more recent.
            if self.checkup.is_none()
                && self.metadata.iter().all(|listed| listed.node != node.get())
            {
                writeln!(f, "metadata {}  does not answer", label(*node))?;
            }
        }
        for server in away {
            let (name, trouble) = (names.shown(server.node), server.trouble);
            let disks = plural(server.disks.len() as u64, "disk", "disks");
            writeln!(
                f,
                "server   {name} {trouble}; it has {disks} with {}",
                content_text(server.out_of_reach)
            )?;
        }
        let is_shown =
            |disk: &&DiskReport| away.iter().all(|server| disk.node != Some(server.node));
        let names_of_disks = self.disks.iter().map(|disk| disk.disk.to_string());
        let width = names_of_disks
            .map(|name| name.len())
            .max()
            .unwrap_or_default();
        for disk in self.disks.iter().filter(is_shown) {
            let (state, mut why) = disk_state_text(disk);
            // The number in the name of a folder need not be the id of its disk.
            if let Some(folder) = &disk.folder
                && disk.state != DiskState::Serving
                && !why.contains(folder)
            {
                why = format!("{folder}: {why}");
            }
            let [shards, used, free] = disk_figures(disk);
            let name = disk.node.and_then(|node| names.name(node));
            writeln!(
                f,
                "{:<width$}  {shards:>8} shards  {used:>8} MiB used  {free:>8} MiB free  {state:<8} {}{}",
                disk.disk.to_string(),
                name.map(|name| format!("in {name}: ")).unwrap_or_default(),
                names.in_text(if why.is_empty() { &disk.engine } else { &why })
            )?;
        }
        Ok(())
    }
}

fn space_text<'a>(space: Capacity, disks: impl Iterator<Item = &'a DiskReport>) -> String {
    let [free, usable, used, raw] = [
        space.usable_free,
        space.usable,
        space.raw_used,
        space.raw_used + space.raw_free,
    ]
    .map(size);
    let (serving, others): (Vec<_>, Vec<_>) = disks.partition(|it| it.state == DiskState::Serving);
    let lacks_only_disks =
        space.usable_free == 0 && !others.is_empty() && serving.iter().all(|it| !it.full);
    let room = match lacks_only_disks {
        true => "too few disks serve to use the free space".to_owned(),
        false => format!("{free} of {usable} free for objects"),
    };
    format!("{room}; on the disks {used} of {raw} are used")
}

/// Its shards, and the MiB that are used and free. A disk that cannot be asked reports zeros.
fn disk_figures(disk: &DiskReport) -> [String; 3] {
    let figures = [disk.shards, mebibytes(disk.used), mebibytes(disk.free)];
    match disk.is_readable() || figures != [0; 3] {
        true => figures.map(|figure| figure.to_string()),
        false => ["-"; 3].map(str::to_owned),
    }
}

fn content_text(content: Option<DiskContent>) -> String {
    match content {
        Some(DiskContent { shards: 0, .. }) => "no shards".to_owned(),
        Some(DiskContent { shards, bytes }) => format!(
            "about {} ({})",
            plural(shards, "shard", "shards"),
            size(bytes.get())
        ),
        None => "an unknown number of shards".to_owned(),
    }
}

impl fmt::Display for MetadataStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { term, applied, .. } = self;
        if let Some(why) = &self.stopped {
            return write!(f, "stopped   {why}");
        }
        let role = if self.leader { "leader" } else { "follower" };
        write!(f, "{role}, term {term}, applied {applied}")?;
        match self.lag {
            0 => Ok(()),
            lag => write!(f, ", {lag} behind"),
        }
    }
}

fn mebibytes(count: types::ByteCount) -> u64 {
    count.get() / types::size::MIB
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::samples::{lose, sound};
    use types::server_names::NamedServer;

    /// What is lost is counted, and a silent server has one line, with its name.
    #[test]
    fn a_silent_server_has_one_line() {
        let mut status = sound();
        status.server_names.0.push(NamedServer {
            node: NodeId::new(4),
            name: "node1".to_owned(),
            role: None,
            removed: false,
        });
        (0..2).for_each(|at| lose(&mut status, at, "server4 does not answer", 9));
        let text = status.to_string();
        for line in [
            "health   WARNING: Redundancy is reduced\n",
            "missing  about 500 shards (500.0 MiB) on 2 disks that are offline\n",
            "server   node1 does not answer; it has 2 disks with about 500 shards (500.0 MiB)\ndisk3 ",
        ] {
            assert!(text.contains(line), "{line}{text}");
        }
        assert!(
            !text.contains("server4") && !text.contains("disk1"),
            "{text}"
        );
    }

    #[test]
    fn one_of_a_kind_is_singular() {
        let mut status = sound();
        let health = status.health.as_mut().unwrap();
        (health.tolerates, health.waiting, health.deletes) = (Some(1), 1, 1);
        let text = status.to_string();
        for line in [
            "data     whole; 1 more disk may fail\n",
            "deleted  1 object waits for the reclaim delay, 1 slot for its disk\n",
        ] {
            assert!(text.contains(line), "{line}{text}");
        }
    }

    #[test]
    fn missing_disks_do_not_look_like_full_disks() {
        let mut status = sound();
        status.capacity = Some(Capacity {
            raw_free: 4 << 30,
            ..Capacity::default()
        });
        for at in [1, 4] {
            lose(&mut status, at, "it is empty", 9);
        }
        let text = status.to_string();
        let line = "too few disks serve to use the free space; on the disks 0 B of 4.0 GiB";
        assert!(text.contains(line), "{text}");
        assert_eq!(text.matches("- MiB free  absent").count(), 2, "{text}");
        status.disks[0].full = true;
        assert!(status.to_string().contains("space    0 B of"), "{status}");
    }

    #[test]
    fn a_disk_that_does_not_serve_names_its_folder_once() {
        for why in ["it is gone", "/data/disk-1: it is gone"] {
            let mut status = sound();
            status.disks[1].folder = Some("/data/disk-1".to_owned());
            status.disks[1].state = DiskState::Failed(why.to_owned());
            let text = status.to_string();
            assert!(
                text.contains("failed   /data/disk-1: it is gone\n"),
                "{text}"
            );
        }
    }
}
