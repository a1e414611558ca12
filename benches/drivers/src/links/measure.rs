//! The measurements of each kind of case. A case gives a sample for each of its parties.

use super::Options;
use super::cases::{
    Case, Direction, HOSTS, HallLoad, LARGE, Load, Network, Reader, SHARD, SMALL, STORM, Storm,
};
use super::hall::Readers;
use super::reader;
use super::site::Site;
use super::window::{Counters, Sender, Streams, Work};
use crate::programs::Programs;
use crate::servers::{STRONGROOM, Server, minio};
use anyhow::{Context, Result, ensure};
use bench_report::Sample;
use std::fs;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};
use xtask_tools::run::run_beside;

/// The parties of cases, beside Strongroom. The storms are also users with a bucket of their name.
pub(super) const TCP: &str = "plain TCP";
pub(super) const ALONE: &str = "alone";
pub(super) const BESIDE: &str = "beside";
pub(super) const BESIDE_TCP: &str = "plain TCP, beside two connections";
pub(super) const STORMS: [&str; 2] = ["storm", "second"];
const USER: &str = "bench";

/// Streams read at most so many large objects. With fewer, 500 streams would meet, and share their reads.
const OBJECTS: u64 = 64;
/// With more streams, a window is twice as long: the gateway's memory takes longer to fill and to turn over, and it
/// refuses a request only after 10 s.
const MANY: u64 = 200;
/// Plain TCP and a user who is alone are steady sooner than a cluster under load.
const BRIEF: Duration = Duration::from_millis(1500);
/// Gateways need seconds to agree on the shares of users who are busy on several of them.
const AGREEING: Duration = Duration::from_secs(4);
const SAME_OBJECT_WITHIN: Duration = Duration::from_secs(300);

pub(super) struct Bench<'a> {
    programs: &'a Programs,
    options: &'a Options,
    site: Option<Site>,
    tcp: Baselines,
}

/// What plain TCP got on the networks so far.
type Baselines = Vec<((Network, Direction), Sample)>;

/// A measurement on one site.
struct Trial<'a> {
    site: &'a mut Site,
    programs: &'a Programs,
    tcp: &'a mut Baselines,
    mbit: u64,
    window: Duration,
}

type Parties = Vec<(&'static str, Sample)>;

impl<'a> Bench<'a> {
    pub(super) fn new(programs: &'a Programs, options: &'a Options) -> Self {
        Self {
            programs,
            options,
            site: None,
            tcp: Vec::new(),
        }
    }

    pub(super) fn measure(&mut self, case: &Case) -> Result<Parties> {
        let mut site = self.site_for(case)?;
        let mut trial = Trial {
            site: &mut site,
            programs: self.programs,
            tcp: &mut self.tcp,
            mbit: self.options.mbit,
            window: Duration::from_secs(self.options.seconds),
        };
        let parties = match case.load {
            Load::Streams(direction, streams) => trial.streams(direction, streams)?,
            Load::OneClient(who) => trial.one_client(who)?,
            Load::SameObject => trial.same_object()?,
            Load::Modest(direction) => trial.modest(direction)?,
            Load::Storms(storms) => trial.storms(storms)?,
            Load::Checkpoint => trial.checkpoint()?,
            Load::Hall(load) => trial.hall(load)?,
        };
        if let Some(logs) = &self.options.logs {
            site.keep_metrics(&logs.join(format!("{}.metrics", case.name)))?;
        }
        self.site = Some(site);
        Ok(parties)
    }

    fn site_for(&mut self, case: &Case) -> Result<Site> {
        if let Some(mut site) = self.site.take()
            && site.reuse(case.network)?
        {
            return Ok(site);
        }
        let logs = self.options.logs.as_ref();
        logs.map(fs::create_dir_all)
            .transpose()
            .context("making the folder for logs")?;
        let log = logs.map(|logs| logs.join(format!("{}.log", case.name)));
        Site::start(self.programs, case.network, log)
    }
}

impl Trial<'_> {
    fn streams(&mut self, direction: Direction, streams: u64) -> Result<Parties> {
        let work = self.prepare(USER, direction, LARGE, streams, streams.min(OBJECTS))?;
        self.site.limit(self.mbit)?;
        let tcp = self.plain_tcp(direction)?;
        let gateways: Vec<usize> = (0..self.site.network().gateways).collect();
        let network = self.site.network();
        let mut window = self.window * if streams > MANY { 2 } else { 1 };
        if network.gateway_rate.is_some() {
            // What a gateway holds in its memory varies by as much on slow links, so the window needs as many bytes.
            let six_links = 6.0 * self.mbit as f64 / 8e3;
            window = window.mul_f64((six_links / tcp.throughput()).clamp(1.5, 4.0));
        }
        let mut running = [self.start(USER, &gateways, work)?];
        // Through a limited link, a gateway's memory would still be filling when the window ends.
        match (direction, network.gateway_rate) {
            (_, None) => {}
            (Direction::Put, Some(_)) => {
                self.site.limit_gateways(None)?;
                sleep(BRIEF);
                self.site.limit_gateways(Some(self.mbit))?;
            }
            // Downloads read far ahead only while the link is slow.
            (Direction::Get, Some(_)) => sleep(window),
        }
        let [mut sample] = self.window(&mut running, direction, window)?;
        if direction == Direction::Put {
            sample.bytes = sample.bytes / 4 * network.usable_shards();
        }
        Ok(vec![(STRONGROOM, sample), (TCP, tcp)])
    }

    /// Lets the client settle, and measures it like streams. It reports nothing, so its bytes are those on the links, less
    /// the share of headers and repetitions that the whole run has.
    fn one_client(&mut self, who: Reader) -> Result<Parties> {
        let network = self.site.network();
        let mbit = self.mbit * network.gateway_rate.unwrap_or(100) / 100 * network.gateways as u64;
        // One window to settle, four to measure, and two for the requests in flight.
        let objects = (mbit * 125_000 * 7 * self.window.as_secs()).div_ceil(reader::LENGTH);
        self.site.store(reader::USER, reader::LENGTH, objects)?;
        let mut client = reader::command(who, self.site, &self.programs.strongroom)?;
        self.site.limit(self.mbit)?;
        let tcp = self.plain_tcp(Direction::Get)?;
        let after = |pause: Duration| -> Result<_> {
            sleep(pause);
            Ok((Instant::now(), Counters::read(self.site, Sender::Machine)?))
        };
        let (_, first) = after(Duration::ZERO)?;
        let ((began, begin), (ended, end)) = thread::scope(|scope| -> Result<_> {
            let run = scope.spawn(|| run_beside(&mut client));
            let window = (after(self.window)?, after(self.window * 4)?);
            run.join().expect("running a program does not panic")?;
            Ok(window)
        })?;
        let (_, last) = after(Duration::ZERO)?;
        let (wire, all_wire) = (end.wire - begin.wire, last.wire - first.wire);
        let bytes = u128::from(objects * reader::LENGTH) * u128::from(wire) / u128::from(all_wire);
        let bytes = u64::try_from(bytes)?;
        let sample = Sample {
            seconds: (ended - began).as_secs_f64(),
            bytes,
            requests: bytes / reader::LENGTH,
            wire: Some(wire),
            busy: Some(end.busy_since(&begin)),
            ..Sample::default()
        };
        Ok(vec![(STRONGROOM, sample), (TCP, tcp)])
    }

    fn hall(&mut self, load: HallLoad) -> Result<Parties> {
        let (network, programs) = (self.site.network(), self.programs);
        let mbit = self.mbit * network.storage_rate.unwrap_or(100) / 100 * network.storage as u64;
        self.site.store(reader::USER, 0, 0)?;
        let readers = Readers {
            load,
            endpoints: &self.site.secure_endpoints(reader::USER)?,
            program: &programs.strongroom,
            window: self.window,
            bytes_a_second: mbit * 125_000,
        };
        readers.store()?;
        self.site.limit(self.mbit)?;
        let tcp = self.plain_tcp(Direction::Get)?;
        let own = readers.measure(self.site, &self.site.processes())?;
        let mut parties = vec![(STRONGROOM, own), (TCP, tcp)];
        if load.beside_minio {
            let (wires, folder) = (self.site.wires(), self.site.folder("minio"));
            (0..network.storage).try_for_each(|host| wires.limit(host, None))?;
            let servers = minio::start_on(wires, network.storage, &folder, &programs.load)?;
            let readers = Readers {
                endpoints: &servers,
                ..readers
            };
            readers.store()?;
            self.site.limit(self.mbit)?;
            let processes = Vec::from_iter(servers.iter().flat_map(Server::processes));
            parties.push((minio::NAME, readers.measure(self.site, &processes)?));
        }
        Ok(parties)
    }

    fn same_object(&mut self) -> Result<Parties> {
        let work = Work {
            round: "get-once",
            ..self.prepare(USER, Direction::Get, SHARD, HOSTS, 1)?
        };
        self.site.limit(self.mbit)?;
        let tcp = self.plain_tcp(Direction::Get)?;
        let before = Counters::read(self.site, Sender::Machine)?;
        let (begun, mut hosts) = (Instant::now(), self.start(USER, &[0], work)?);
        let mut sum = Sample::default();
        while sum.requests + sum.failed < HOSTS {
            ensure!(
                begun.elapsed() < SAME_OBJECT_WITHIN,
                "the hosts did not finish"
            );
            sleep(Duration::from_millis(50));
            let report = hosts.report()?;
            sum.bytes += report.bytes;
            sum.requests += report.requests;
            sum.failed += report.failed;
        }
        sum.seconds = begun.elapsed().as_secs_f64();
        let after = Counters::read(self.site, Sender::Machine)?;
        (sum.wire, sum.busy) = (
            Some(after.wire - before.wire),
            Some(after.busy_since(&before)),
        );
        Ok(vec![(STRONGROOM, sum), (TCP, tcp)])
    }

    fn modest(&mut self, direction: Direction) -> Result<Parties> {
        let work = Work {
            round: "get-and-put",
            ..self.prepare(USER, Direction::Get, SMALL, 1, 100)?
        };
        let storm = self.prepare(STORMS[0], direction, SHARD, STORM, STORM)?;
        self.site.limit(self.mbit)?;
        let [alone] = self.window(&mut [self.start(USER, &[0], work)?], Direction::Get, BRIEF)?;
        let mut both = [
            self.start(STORMS[0], &[0], storm)?,
            self.start(USER, &[0], work)?,
        ];
        let [storm, beside] = self.window(&mut both, direction, self.window)?;
        drop(both);
        let mut parties = vec![(ALONE, alone), (BESIDE, beside), (STORMS[0], storm)];
        if self.site.network().storage_rate.is_some() {
            parties.push((BESIDE_TCP, self.modest_on_plain_tcp(work, direction)?));
        }
        Ok(parties)
    }

    /// The same requests to the reference server, on one link that two plain connections fill.
    fn modest_on_plain_tcp(&mut self, work: Work, direction: Direction) -> Result<Sample> {
        self.site.is_idle()?;
        let filling = Work {
            round: direction.verb(),
            length: LARGE,
            objects: 2,
            streams: 2,
        };
        let references = self.site.references()?;
        let start = |work| Streams::start(&self.programs.load, &references[..1], work, &[]);
        let mut both = [start(filling)?, start(work)?];
        let [_, beside] = self.window_at(&mut both, Sender::Machine, false, 2 * BRIEF)?;
        Ok(beside)
    }

    fn checkpoint(&mut self) -> Result<Parties> {
        let work = self.prepare(USER, Direction::Put, LARGE, 4, 1)?;
        let storm = self.prepare(STORMS[0], Direction::Get, SHARD, STORM, STORM)?;
        self.site.limit(self.mbit)?;
        let mut uploads = [self.start(USER, &[0], work)?];
        let [alone] = self.window(&mut uploads, Direction::Put, self.window / 2)?;
        let [uploads] = uploads;
        let mut both = [uploads, self.start(STORMS[0], &[0], storm)?];
        let [beside, storm] = self.window(&mut both, Direction::Put, self.window)?;
        Ok(vec![(ALONE, alone), (BESIDE, beside), (STORMS[0], storm)])
    }

    fn storms(&mut self, storms: [Storm; 2]) -> Result<Parties> {
        let mut works = Vec::new();
        for (user, storm) in STORMS.into_iter().zip(storms) {
            works.push(self.prepare(user, Direction::Get, SHARD, storm.streams, storm.streams)?);
        }
        let weighted = || {
            STORMS
                .into_iter()
                .zip(storms)
                .filter(|(_, storm)| storm.weight != 1)
        };
        for (user, storm) in weighted() {
            if let Err(error) = self.site.set_weight(user, storm.weight) {
                eprintln!("  not measured, because the weight cannot be set: {error:#}");
                return Ok(Vec::new());
            }
        }
        self.site.limit(self.mbit)?;
        let start = |at: usize| self.start(STORMS[at], storms[at].gateways, works[at]);
        let mut both = [start(0)?, start(1)?];
        if self.site.network().gateways > 1 {
            sleep(AGREEING);
        }
        let samples = self.window(&mut both, Direction::Get, self.window)?;
        weighted().try_for_each(|(user, _)| self.site.set_weight(user, 1))?;
        Ok(STORMS.into_iter().zip(samples).collect())
    }

    /// Two connections on each usable link, to a server that has the objects in memory.
    fn plain_tcp(&mut self, direction: Direction) -> Result<Sample> {
        let links = (self.site.network(), direction);
        if let Some((_, sample)) = self.tcp.iter().find(|(known, _)| *known == links) {
            return Ok(*sample);
        }
        // What the cluster still sends would count as the cost of TCP.
        ensure!(
            self.site.is_idle()?,
            "the cluster uses its links although it has no clients"
        );
        let references = self.site.references()?;
        let streams = 2 * references.len() as u64;
        let work = Work {
            round: direction.verb(),
            length: LARGE,
            objects: streams,
            streams,
        };
        let mut running = [Streams::start(&self.programs.load, &references, work, &[])?];
        let sender = match direction {
            Direction::Get => Sender::Machine,
            Direction::Put => Sender::Bridge,
        };
        let [mut sample] = self.window_at(&mut running, sender, false, BRIEF)?;
        drop(running);
        // The clients count what they have put into their sockets, and that varies by more than a brief window allows.
        if direction == Direction::Put {
            let read = self.plain_tcp(Direction::Get)?;
            let wire = u128::from(sample.wire.unwrap_or(0)) * u128::from(read.bytes);
            sample.bytes = u64::try_from(wire / u128::from(read.wire.unwrap_or(0).max(1)))?;
        }
        self.site.is_idle()?;
        self.tcp.push((links, sample));
        Ok(sample)
    }

    /// Makes the user, and the objects that the streams read.
    fn prepare(
        &mut self,
        user: &'static str,
        direction: Direction,
        length: u64,
        streams: u64,
        objects: u64,
    ) -> Result<Work> {
        let stored = if direction == Direction::Get {
            objects
        } else {
            0
        };
        self.site.store(user, length, stored)?;
        Ok(Work {
            round: direction.verb(),
            length,
            objects,
            streams,
        })
    }

    fn start(&self, user: &str, gateways: &[usize], work: Work) -> Result<Streams> {
        let endpoints = gateways
            .iter()
            .map(|gateway| self.site.endpoint(user, *gateway));
        let endpoints: Vec<Server> = endpoints.collect::<Result<_>>()?;
        let endpoints: Vec<&Server> = endpoints.iter().collect();
        Streams::start(
            &self.programs.load,
            &endpoints,
            work,
            &self.site.processes(),
        )
    }

    /// Measures users of the cluster. `direction` is that of the first user.
    fn window<const N: usize>(
        &self,
        users: &mut [Streams; N],
        direction: Direction,
        length: Duration,
    ) -> Result<[Sample; N]> {
        let sender = Sender::of_shards(self.site, direction);
        self.window_at(users, sender, direction == Direction::Put, length)
    }

    /// Lets the streams settle, and measures them. Failures count from their start. If the first user uploads, its bytes
    /// count when a gateway reads them: the sockets of hundreds of streams hold as much as a window moves.
    fn window_at<const N: usize>(
        &self,
        users: &mut [Streams; N],
        sender: Sender,
        uploads: bool,
        length: Duration,
    ) -> Result<[Sample; N]> {
        let mut after = |pause: Duration| -> Result<_> {
            sleep(pause);
            let reports = users.iter_mut().map(Streams::report);
            let reports: Vec<Sample> = reports.collect::<Result<_>>()?;
            Ok((reports, Counters::read(self.site, sender)?))
        };
        let (settling, begin) = after(length / 2)?;
        let (steady, end) = after(length)?;
        let mut samples: [Sample; N] = std::array::from_fn(|user| Sample {
            failed: settling[user].failed + steady[user].failed,
            busy: Some(end.busy_since(&begin)),
            ..steady[user]
        });
        let first = &mut samples[0];
        first.wire = Some(end.wire - begin.wire);
        if uploads {
            first.bytes = (first.bytes + begin.unread).saturating_sub(end.unread);
        }
        Ok(samples)
    }
}
