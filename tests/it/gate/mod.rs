//! The gate: every way to learn or change something × every way to close it × stray parameters.
//!
//! ```text
//! ways.rs       the table: a row for each way, with the closings that refuse it
//! closing.rs    the columns
//! way.rs        what a row can say; the stray parameters
//! cell.rs       what the response and the records of one request must be
//! scene.rs      the buckets of one column
//! site.rs       the cluster and its users
//! directory.rs  the people who sign in with a token
//! events.rs     events, which no request asks for
//! repetitions.rs  the writing rows, repeated and overlapped
//! ```

mod cell;
mod closing;
mod directory;
mod events;
mod repetitions;
mod scene;
mod site;
mod way;
mod ways;

use cell::{Cell, Record, Verdict};
use closing::Closing;
use directory::CLEARED;
use events::Webhook;
use futures::future::join_all;
use scene::Scene;
use site::Site;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use way::{STRAYS, Stray, Way, step};

const SOON: Duration = Duration::from_secs(60);
/// A gateway records some 20 requests without a valid signature a second one by one, and counts the others.
const UNSIGNED_PAUSE: Duration = Duration::from_millis(60);
/// That is slow. So once a session from the directory has ended, only one row in so many is checked for its record.
const PACED_STEP: usize = 20;
/// Refusals are recorded within about a second.
const RECORD_DELAY: Duration = Duration::from_secs(10);
/// More items than a batch decides before its response begins.
const LONG_BATCH: usize = 1500;

/// Every operation of the gateway has a row, and every row is about one of them.
#[test]
fn every_operation_has_a_row() {
    let operations: BTreeSet<&str> = gateway::operation_names().collect();
    let rows: BTreeSet<&str> = ways::all().map(|way| way.operation).collect();
    let unmatched: Vec<_> = operations.symmetric_difference(&rows).collect();
    assert!(
        unmatched.is_empty(),
        "only the gateway or only gate/ways.rs has {unmatched:?}"
    );
}

/// Each way works while it is open, and is refused by everything that closes it. A stray parameter opens nothing, and a
/// refusal changes nothing. The audit has exactly one record of each request for each object, with the person.
/// Method: each column has buckets of its own. Records are found by the id of the request.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_way_is_closed_and_recorded() {
    let webhook = Webhook::start().await;
    let site = Site::start("gate", webhook.address).await;
    let mut findings = Findings::default();
    let closed = join_all(Closing::ALL.map(|closing| closed_scene(&site, closing))).await;
    let (scenes, before): (Vec<Scene>, Vec<Findings>) = closed.into_iter().unzip();
    let (unsigned, signed): (Vec<&Scene>, Vec<&Scene>) = scenes
        .iter()
        .partition(|scene| scene.closing.ends_signature());

    let strays = [None].into_iter().chain(STRAYS.map(Some));
    let (open, closed, paced, leaks, batch) = tokio::join!(
        join_all(strays.map(|stray| open_column(&site, stray))),
        join_all(signed.iter().map(|scene| closed_column(&site, scene))),
        paced_columns(&unsigned),
        events::leaks(&site, &webhook),
        long_batch(&site),
    );
    for part in before.into_iter().chain(open).chain(closed).chain([paced]) {
        findings.cells.extend(part.cells);
        findings.others.extend(part.others);
    }
    findings.others.extend(leaks);

    let records = records_of(&site, &findings.cells).await;
    let of_request = |id: &str| records.get(id).map_or(&[][..], Vec::as_slice);
    findings.others.extend(check_long_batch(of_request(&batch)));
    findings
        .others
        .extend(unrecorded_sign_ins(&scenes, &records));
    let mut failures = Failures::default();
    for cell in &findings.cells {
        let checked = cell.check_response();
        let checked = checked.and_then(|()| cell.check_records(of_request(&cell.request)));
        failures.note(cell, checked);
    }
    // These come too fast to be recorded one by one.
    for scene in unsigned {
        for way in ways::all() {
            for stray in scene.closing.strays(way) {
                let cell = Cell::run(scene, way, stray, Verdict::Refused).await;
                failures.note(&cell, cell.check_response());
            }
        }
    }
    let lines = [failures.lines(), findings.others].concat();
    assert!(lines.is_empty(), "\n{}\n", lines.join("\n"));
}

#[derive(Default)]
struct Findings {
    cells: Vec<Cell>,
    /// Failures that belong to no cell.
    others: Vec<String>,
}

/// Sets a scene up, reads in every way, so that all caches are filled, and closes the scene.
async fn closed_scene(site: &Site, closing: Closing) -> (Scene, Findings) {
    let bucket = format!("{closing:?}").to_lowercase();
    let mut scene = Scene::open(site, closing, &bucket).await;
    let mut findings = Findings::default();
    for way in ways::READS.iter().filter(|way| way.is_closed_by(closing)) {
        let mut cell = Cell::run(&scene, way, None, Verdict::Done).await;
        cell.closing = Closing::Open;
        findings.cells.push(cell);
    }
    scene.prepare_as(&scene.owner, step("HEAD /{b}")).await;
    closing.apply(site, &mut scene).await;
    // Gateways notice a disabled access key or named key after a moment.
    let is_delayed = closing.ends_signature() || closing == Closing::NamedKey;
    let (get, deadline) = (step("GET /{b}/shut/a"), Instant::now() + SOON);
    for person in [&scene.guest, &scene.owner] {
        while is_delayed && scene.send(person, &get, None).await.status == 200 {
            assert!(Instant::now() < deadline, "{closing:?} closes nothing");
            sleep(Duration::from_millis(200)).await;
        }
    }
    if closing == Closing::Clearance {
        findings.cells.extend(cleared_reads(site, &mut scene).await);
    }
    (scene, findings)
}

/// A person in the same role, whose rule gives the higher label, still reads. Transfers and their proofs are left out:
/// the other site takes no such label.
async fn cleared_reads(site: &Site, scene: &mut Scene) -> Vec<Cell> {
    let cleared = site.directory.sign_in("cleared", CLEARED).await;
    let guest = std::mem::replace(&mut scene.guest, cleared);
    let is_transfer =
        |way: &Way| way.operation.contains("Transfer") || way.operation == "GetDatasetProof";
    // The new label has ended the scene's open uploads.
    let lists_uploads = |way: &Way| ["ListMultipartUploads", "ListParts"].contains(&way.operation);
    let mut cells = Vec::new();
    for way in ways::READS
        .iter()
        .filter(|way| !is_transfer(way) && !lists_uploads(way))
    {
        let mut cell = Cell::run(scene, way, None, Verdict::Done).await;
        cell.closing = Closing::SignedIn;
        cells.push(cell);
    }
    scene.guest = guest;
    cells
}

/// Every row in a scene where nothing is closed. Rows use things up, so each stray parameter has its own scene.
async fn open_column(site: &Site, stray: Option<Stray>) -> Findings {
    let bucket = format!("open-{}", stray.map_or("plain", |(name, _)| name)).to_lowercase();
    let scene = Scene::open(site, Closing::Open, &bucket).await;
    let mut findings = Findings::default();
    for way in ways::all() {
        let stray = stray.filter(|stray| way.strays().any(|its| its == *stray));
        let cell = Cell::run(&scene, way, stray, Verdict::Done).await;
        if cell.is_malformed() {
            // Later rows need its effect.
            scene.send(scene.sender(way), way, None).await;
        }
        findings.cells.push(cell);
    }
    findings
}

/// The rows that a closing refuses, with each stray parameter; then the rows that it leaves open.
async fn closed_column(site: &Site, scene: &Scene) -> Findings {
    let mut findings = Findings::default();
    let (closed, open): (Vec<&Way>, _) = ways::all().partition(|it| it.is_closed_by(scene.closing));
    let before = scene.state(site).await;
    for way in closed {
        for stray in scene.closing.strays(way) {
            let cell = Cell::run(scene, way, stray, Verdict::Refused).await;
            findings.cells.push(cell);
        }
    }
    let after = scene.state(site).await;
    for ((request, before), (_, after)) in before.iter().zip(&after) {
        if before != after {
            let closing = scene.closing;
            let failure = format!("{closing:?}: closed rows have changed the answer to {request}");
            findings.others.push(failure);
        }
    }
    for way in open {
        let cell = Cell::run(scene, way, None, Verdict::Done).await;
        findings.cells.push(cell);
    }
    findings
}

/// Rows without a valid signature, so slowly that each gets a record.
async fn paced_columns(scenes: &[&Scene]) -> Findings {
    let mut findings = Findings::default();
    for scene in scenes {
        let every = scene.closing.rule().map_or(1, |_| PACED_STEP);
        for way in ways::all().step_by(every) {
            let cell = Cell::run(scene, way, None, Verdict::Refused);
            let (cell, ()) = tokio::join!(cell, sleep(UNSIGNED_PAUSE));
            findings.cells.push(cell);
        }
    }
    findings
}

/// Asks for many different objects in one batch. Returns the id of the request.
async fn long_batch(site: &Site) -> String {
    let mut scene = Scene::bare(site, Closing::Open, "long-batch");
    let items = (0..LONG_BATCH).map(|key| format!("{{\"key\":\"{key}\"}}\n"));
    scene.name("items", &items.collect::<String>());
    scene.prepare(step("PUT /{b}")).await;
    let batch = step("POST /{b}?batch&missing=mark").body("{items}");
    let reply = scene.prepare(batch).await;
    reply.header("x-amz-request-id").expect("an id").to_owned()
}

fn check_long_batch(records: &[Record]) -> Option<String> {
    let of_reader = records.iter().filter(|record| record.user == "steward");
    let objects: BTreeSet<&str> = of_reader.map(|record| record.object.as_str()).collect();
    let (records, objects) = (records.len(), objects.len());
    (records != LONG_BATCH || objects != LONG_BATCH).then(|| {
        format!(
            "a batch of {LONG_BATCH} items has {records} records; {objects} items have the reader"
        )
    })
}

fn unrecorded_sign_ins(scenes: &[Scene], records: &HashMap<String, Vec<Record>>) -> Vec<String> {
    let records = records.values().flatten();
    let sign_ins = records.filter(|record| record.operation == "AssumeRoleWithWebIdentity");
    let named: BTreeSet<&str> = sign_ins.map(|record| record.via.as_str()).collect();
    let people = scenes.iter().map(|scene| scene.guest.via.as_str());
    people
        .filter(|via| !via.is_empty() && !named.contains(via))
        .map(|via| format!("the sign-in of {via} has no record with the person"))
        .collect()
}

/// The records by the id of their request, once the last refusal is among them.
async fn records_of(site: &Site, cells: &[Cell]) -> HashMap<String, Vec<Record>> {
    let deadline = Instant::now() + RECORD_DELAY;
    loop {
        sleep(Duration::from_millis(1500)).await;
        let mut records: HashMap<String, Vec<Record>> = HashMap::new();
        for row in site.report() {
            let request = row["request"].as_str().unwrap_or_default().to_owned();
            records.entry(request).or_default().push(Record::of(&row));
        }
        let mut refused = cells.iter().filter(|cell| cell.is_refused());
        if refused.all(|cell| records.contains_key(&cell.request)) || Instant::now() > deadline {
            return records;
        }
    }
}

/// The failing cells: by row and by what is wrong, their columns with the stray parameters.
#[derive(Default)]
struct Failures(BTreeMap<(String, String), BTreeMap<Closing, BTreeSet<&'static str>>>);

impl Failures {
    fn note(&mut self, cell: &Cell, checked: Result<(), String>) {
        if let Err(wrong) = checked {
            let columns = self.0.entry((cell.way.title(), wrong)).or_default();
            let stray = cell.stray.map_or("plain", |(name, _)| name);
            columns.entry(cell.closing).or_default().insert(stray);
        }
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut last = "";
        for ((row, wrong), columns) in &self.0 {
            if row != last {
                lines.push(row.clone());
                last = row;
            }
            let column = |(closing, strays): (&Closing, &BTreeSet<&str>)| {
                let strays: Vec<&str> = strays.iter().copied().collect();
                format!("{closing:?} ({})", strays.join(" "))
            };
            let columns: Vec<String> = columns.iter().map(column).collect();
            lines.push(format!("    {wrong}: {}", columns.join(", ")));
        }
        lines
    }
}
