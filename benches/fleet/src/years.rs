//! Years in which disks die, racks lose power, leaders change and the cluster grows. A seed decides when.
//!
//! People only handle hardware: they add servers, and put a new disk in a dead one's place within a week.

use crate::fleet::{Fleet, Healing, SETTLES_WITHIN};
use crate::size::{DAY, FleetSize, HOUR, MINUTE, YEAR, profile};
use crate::trials::Span;
use anyhow::Result;
use std::collections::BTreeSet;
use types::DiskId;

/// While slots move, the leader hears of finished ones up to this much later than it would.
const STRIDE: u64 = 30 * MINUTE;
/// A dead disk that has slots after this time needs an operator.
const HEALS_WITHIN: u64 = 2 * DAY;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    /// At the end.
    pub(crate) size: FleetSize,
    pub(crate) first_servers: usize,
    pub(crate) years: u64,
    /// The share of the disks that die in a year.
    pub(crate) failure_rate: f64,
    /// Beside those that hit a server that is being filled.
    pub(crate) rack_outages_a_year: u64,
    /// If it is off, no disk is replaced either, because that would rebuild it.
    pub(crate) healing: Healing,
    pub(crate) seed: u64,
    pub(crate) is_verbose: bool,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Outcome {
    pub(crate) deaths: u64,
    pub(crate) rack_outages: u64,
    pub(crate) leaders: u64,
    /// The day on which data was lost, and in how many groups. The run ends there.
    pub(crate) loss: Option<(u64, usize)>,
    /// What the cluster did not mend by itself.
    pub(crate) stalls: Vec<String>,
    /// The worst [`Hardware::imbalance`](crate::hardware::Hardware::imbalance) at rest, and the disks at that time.
    pub(crate) imbalance: (f64, usize),
    /// For each added server that nothing else has disturbed: bytes moved ÷ its share, and the servers with it.
    pub(crate) growth: Vec<(f64, usize)>,
    /// The same for each new disk in a dead one's place.
    pub(crate) refills: Vec<(f64, usize)>,
    /// Seconds from a death until no absent disk had a slot.
    pub(crate) longest_healing: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Death(DiskId),
    NewDisk(DiskId),
    NewServer,
    Uploads,
    RackOff(usize),
    RackOn(usize),
    NewLeader,
}

/// New disks that are getting their share.
struct Arrival {
    start: Span,
    disks: Vec<DiskId>,
    is_server: bool,
}

struct Years {
    plan: Plan,
    fleet: Fleet,
    random: u64,
    events: BTreeSet<(u64, Event)>,
    outcome: Outcome,
    arrival: Option<Arrival>,
    /// When the cluster was last at rest.
    rested: u64,
}

/// Also returns the cluster as it is at the end.
pub(crate) async fn live(plan: Plan) -> Result<(Outcome, Fleet)> {
    let first = plan.size.with_servers(plan.first_servers);
    let mut years = Years {
        plan,
        fleet: Fleet::start(first, plan.healing, STRIDE).await?,
        random: plan.seed,
        events: BTreeSet::new(),
        outcome: Outcome::default(),
        arrival: None,
        rested: 0,
    };
    years.schedule();
    while let Some((at, event)) = years.events.pop_first() {
        years.pass(at).await?;
        if plan.is_verbose {
            years.print(event);
        }
        years.happen(event).await?;
        let (day, lost) = (at / DAY, years.fleet.hardware.account.lost.len());
        years.outcome.loss = (lost > 0).then_some((day, lost));
        if lost > 0 || plan.healing == Healing::On && !years.outcome.stalls.is_empty() {
            return Ok((years.outcome, years.fleet));
        }
    }
    let end = years.fleet.clock.now.max(plan.years * YEAR);
    years.pass(end + SETTLES_WITHIN).await?;
    let short = years.fleet.ensure_whole().err();
    years.outcome.stalls.extend(short.map(|it| it.to_string()));
    Ok((years.outcome, years.fleet))
}

impl Years {
    fn schedule(&mut self) {
        let (plan, all) = (self.plan, self.plan.years * YEAR);
        let added = (plan.size.servers - plan.first_servers) as u64;
        for number in 0..added {
            let at = all / added * number + DAY;
            self.events.insert((at, Event::NewServer));
            self.events.insert((at + all / added / 2, Event::Uploads));
            // Some of the servers are still being filled when the leader changes, or a rack goes.
            match number % 10 {
                1 => drop(self.events.insert((at + 2 * HOUR, Event::NewLeader))),
                2 => self.schedule_outage(at + 2 * HOUR),
                _ => {}
            }
        }
        for _ in 0..plan.years * plan.rack_outages_a_year {
            let at = self.between(DAY, all);
            self.schedule_outage(at);
        }
        for disk in Vec::from_iter(self.fleet.hardware.living().map(|disk| disk.id)) {
            self.schedule_death(disk);
        }
    }

    fn schedule_outage(&mut self, at: u64) {
        let rack = self.between(0, self.plan.size.racks as u64) as usize;
        let back = at + self.between(5 * MINUTE, 12 * HOUR);
        let outage = [(at, Event::RackOff(rack)), (back, Event::RackOn(rack))];
        self.events.extend(outage);
    }

    fn schedule_death(&mut self, disk: DiskId) {
        let survival = self.between(1, 1 << 53) as f64 / (1_u64 << 53) as f64;
        let years = survival.ln() / (1.0 - self.plan.failure_rate).ln();
        let at = self.fleet.clock.now + (years * YEAR as f64) as u64;
        if at < self.plan.years * YEAR {
            self.events.insert((at, Event::Death(disk)));
        }
    }

    /// By SplitMix64.
    fn between(&mut self, least: u64, below: u64) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.random;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        least + (z ^ (z >> 31)) % (below - least)
    }

    /// Runs until the time `end`, and judges the cluster on the way.
    async fn pass(&mut self, end: u64) -> Result<()> {
        let (fleet, outcome) = (&mut self.fleet, &mut self.outcome);
        let first_death = |fleet: &Fleet| fleet.hardware.missed().filter_map(|it| it.died_at).min();
        if let Some(died_at) = first_death(fleet) {
            let until = end.min(died_at + HEALS_WITHIN);
            fleet.run(until, |it| first_death(it).is_none()).await?;
            let waited = fleet.clock.now - died_at;
            outcome.longest_healing = outcome.longest_healing.max(waited);
            if waited >= HEALS_WITHIN && self.plan.healing == Healing::On {
                let away = fleet.service.0.service.health.healing_status().await?.away;
                let away = away.iter().filter(|it| it.slots > 0);
                let stalls = away.map(|it| format!("{}: {}", it.disk, it.state));
                outcome.stalls.extend(stalls);
            }
        }
        let until = end.min(self.rested + SETTLES_WITHIN);
        if fleet.run(until, Fleet::is_at_rest).await? {
            self.judge_rest();
            self.fleet.run_until(end).await?;
            self.rested = end;
        } else if until < end {
            let stall = format!("no rest for a week from day {}", self.rested / DAY);
            outcome.stalls.push(stall);
            fleet.run_until(end).await?;
            self.rested = end;
        }
        Ok(())
    }

    fn judge_rest(&mut self) {
        let (hardware, outcome) = (&self.fleet.hardware, &mut self.outcome);
        if hardware.servers.iter().any(|server| !server.is_on) {
            return;
        }
        // With exactly k+m servers, each has a slot of every group, however many of its disks live.
        let is_forced = hardware.servers.len() == profile().total_shards()
            && hardware.living().count() < hardware.servers.len() * self.plan.size.disks_per_server;
        if !is_forced && hardware.imbalance() > outcome.imbalance.0 {
            outcome.imbalance = (hardware.imbalance(), hardware.living().count());
        }
        if let Some(arrival) = self.arrival.take() {
            let written = self.fleet.span_since(arrival.start).written;
            let ratio = written as f64 / self.fleet.share_of(&arrival.disks) as f64;
            match arrival.is_server {
                true => outcome.growth.push((ratio, hardware.servers.len())),
                false => outcome.refills.push((ratio, hardware.servers.len())),
            }
        }
    }

    async fn happen(&mut self, event: Event) -> Result<()> {
        let (now, start) = (self.fleet.clock.now, self.fleet.span());
        let is_calm = self.fleet.is_at_rest() && self.fleet.hardware.missed().next().is_none();
        let mut new = Vec::new();
        match event {
            Event::Death(disk) => {
                self.fleet.kill(disk).await?;
                self.outcome.deaths += 1;
                let at = now + self.between(HOUR / 2, 7 * DAY);
                if self.plan.healing == Healing::On {
                    self.events.insert((at, Event::NewDisk(disk)));
                }
            }
            Event::NewDisk(dead) => match self.fleet.replace(dead).await? {
                Some(disk) => new.push(disk),
                None => self.postpone(event),
            },
            Event::NewServer => new = self.fleet.add_server().await?,
            Event::Uploads if is_calm => self.fleet.fill().await?,
            Event::Uploads => {
                self.postpone(event);
                return Ok(());
            }
            Event::RackOff(rack) => {
                self.fleet.switch_rack(rack, false);
                self.outcome.rack_outages += 1;
            }
            Event::RackOn(rack) => self.fleet.switch_rack(rack, true),
            Event::NewLeader => {
                self.fleet.change_leader().await;
                self.outcome.leaders += 1;
                return Ok(());
            }
        }
        new.iter().for_each(|disk| self.schedule_death(*disk));
        self.arrival = (is_calm && !new.is_empty()).then_some(Arrival {
            start,
            disks: new,
            is_server: event == Event::NewServer,
        });
        Ok(())
    }

    fn print(&self, next: Event) {
        let (span, hardware) = (self.fleet.span(), &self.fleet.hardware);
        eprintln!(
            "day {:.2}: {} disks, {} groups, {:.1} % apart, {:.0} TB moved, {} s run; now {next:?}",
            span.seconds as f64 / DAY as f64,
            hardware.living().count(),
            hardware.table.groups.len(),
            100.0 * hardware.imbalance(),
            span.written as f64 / 1e12,
            span.lived
        );
    }

    fn postpone(&mut self, event: Event) {
        let at = self.fleet.clock.now + DAY;
        if at < self.plan.years * YEAR + SETTLES_WITHIN {
            self.events.insert((at, event));
        }
    }
}
