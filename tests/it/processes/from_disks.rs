//! All system disks are lost, and one command restores the cluster from its data disks and its recovery key.

mod million;
mod without_ssh;

use super::SOON;
use super::hall::Hall;
use crate::support::{self, MIB, make_bucket};
use aws_sdk_s3::Client;
use aws_smithy_http_client::Builder;
use messages::disk_copy::{CURRENT_WITHIN_MS, CopyFileKind, CopyFileName};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use strongroom_tests::{Content, wait_until};
use tokio::task::JoinHandle;

const HOSTS: [(&str, &str); 3] = [("a", "127.1.0.1"), ("b", "127.1.0.2"), ("c", "127.1.0.3")];
const GATEWAY: &str = "127.1.0.1:9000";
/// 4+2 needs two in each machine. Only the long test has the one that is drained.
const DISKS: [&str; 9] = ["a0", "a1", "a2", "b0", "b1", "b2", "c0", "c1", "c2"];
const DRAINED: &str = "a2";
/// What was acknowledged this long before the loss must come back.
const PROMISED: Duration = Duration::from_millis(CURRENT_WITHIN_MS);
/// An idle cluster is watched for so long: four turns of the loop that writes tips.
const IDLE: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// In the metadata, in one segment, and in several.
const LENGTHS: [u64; 3] = [700, 20_000, 300_000];
/// The objects that are there before the load.
const STOCK: [u64; 3] = [900, 100_000, 5 * MIB];
const FIRST_KEY: &str = "first.key";
const AS_THE_FILE_SAYS: &str = "the cluster is as the file says\n";

/// The test that runs inside the hall, also for the long test.
const TEST: &str = "processes::from_disks::the_data_disks_and_the_recovery_key_restore_everything";
/// Set inside the hall of the long test.
const DESTROYS: &str = "STRONGROOM_TEST_DESTROYS";

/// After the loss of all system disks and two data disks, with the other disks in other machines, one command brings back
/// every object that was acknowledged 10 s before. New disks and servers have short names. The
/// restore takes neither an older state nor an unknown authority by itself. Before that, an idle cluster copies nothing,
/// the copy is rehearsed under load, and `deploy apply` takes back a reinstalled machine, once an operator has revoked its servers.
/// Method: three machines at 4+2 with the commands of the manual, under load, after a recoding.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_disks_and_the_recovery_key_restore_everything() {
    let destroys = std::env::var_os(DESTROYS).is_some();
    let Some(hall) = Hall::enter(hall_name(destroys), TEST, |_| variables()) else {
        return;
    };
    let mut site = Site::deploy(&hall, destroys);
    let s3 = Site::client(&site.access_key());
    for bucket in ["load", "recoded", "doomed"] {
        make_bucket(&s3, bucket).await;
        for length in STOCK {
            let (key, content) = (length.to_string(), super::content(length));
            support::put(&s3, bucket, &key, content).await.unwrap();
        }
    }
    site.await_current_copy();
    if !destroys {
        site.assert_idle_copies_nothing();
    }

    let load = Load::start(s3.clone());
    hall.run(&["recode", "start", "recoded", "--profile", "3+2", "--wait"]);
    if destroys {
        site.begin_destruction("doomed");
        site.drain();
        site.finish_destruction();
    } else {
        site.assert_reinstalled_machine_is_taken_back();
    }
    site.await_current_copy();
    site.assert_copy_is_rehearsed();
    let older = site.copy_files();
    load.go_on_for(PROMISED + Duration::from_secs(1));
    assert!(site.has_current_copy(), "{}", hall.status(&[]));
    let (authority, before) = (site.recovery()["authority"].clone(), site.names());
    let disks_before = site.serving();
    let lost_at = Instant::now();
    hall.lose_system_disks(&["a", "b", "c"]);
    let written = load.stop().await;

    if destroys {
        let first = site.path(FIRST_KEY);
        let refused = hall.refused(&["deploy", "restore", &site.file, "--recovery-key", &first]);
        assert!(refused.contains("do not open it"), "{refused}");
    } else {
        site.assert_restore_wants_newest_disks(&older);
        site.assert_restore_wants_authority(authority.as_str().unwrap());
    }
    site.lose_two_disks_and_move_the_others();
    let printed = hall.run(&site.restore(&[]));
    assert!(
        printed.contains("state    of the copy on 6 disks") && printed.contains("\nmissing  "),
        "{printed}"
    );
    let after = site.names();
    let new: Vec<_> = after.difference(&before).collect();
    for kind in ["disk", "server"] {
        assert!(new.iter().any(|name| name.starts_with(kind)), "{new:?}");
    }
    let is_short = |name: &&String| name.len() <= "server999r1".len();
    assert!(new.iter().all(is_short), "{new:?}");
    if destroys {
        hall.run(&["metadata", "release"]);
        hall.run(&["settings", "set", "heal_after_seconds", "1"]);
    }
    assert_restored(&s3, &written, lost_at, destroys).await;
    if destroys {
        site.await_healing(&disks_before);
        assert_restored(&s3, &written, lost_at, destroys).await;
    }
}

/// The restore brings back as much after a drain and a destruction, and the status is good after healing. The destroyed
/// bucket does not come back, and the recovery key from before opens no copy.
/// Method: two operators destroy a bucket under the load, and confirm a new recovery key.
#[test]
#[ignore = "it takes minutes; the part `faults` of `cargo xtask test --all` runs it"]
fn what_was_destroyed_stays_destroyed_after_a_restore_from_the_disks() {
    let variables = |_: &Hall| [variables(), vec![(DESTROYS, "1".to_owned())]].concat();
    assert!(Hall::enter(hall_name(true), TEST, variables).is_none());
}

fn hall_name(destroys: bool) -> &'static str {
    match destroys {
        true => "from-disks-destroyed",
        false => "from-disks",
    }
}

fn variables() -> Vec<(&'static str, String)> {
    vec![
        ("STRONGROOM_DRAIN_SECONDS", "0".to_owned()),
        // A disk lists two files at a time, and the catalogue has several parts.
        ("STRONGROOM_TEST_LIMITS_DIVISOR", "90000".to_owned()),
        ("STRONGROOM_S3", GATEWAY.to_owned()),
    ]
}

/// Reads everything. An object from the last seconds may be missing, but not in part.
async fn assert_restored(s3: &Client, written: &[Written], lost_at: Instant, destroys: bool) {
    for (number, acknowledged) in written {
        let key = format!("load-{number}");
        let is_missing = async || {
            let head = support::head(s3, "load", &key).await;
            head.is_err_and(|refusal| refusal.status == Some(404))
        };
        if *acknowledged + PROMISED <= lost_at || !is_missing().await {
            let read = support::check(s3, "load", &key, load_content(*number)).await;
            read.unwrap();
        }
    }
    for bucket in ["load", "recoded", "doomed"] {
        for length in STOCK {
            let key = length.to_string();
            if destroys && bucket == "doomed" {
                let refusal = support::get(s3, bucket, &key).await.unwrap_err();
                assert!(refusal.is(404, "NoSuchBucket"), "{refusal:?}");
            } else {
                let read = support::check(s3, bucket, &key, super::content(length)).await;
                read.unwrap();
            }
        }
    }
}

/// The number of an object, and when it was acknowledged.
type Written = (u64, Instant);

/// A client that writes new objects, one after the other.
struct Load {
    task: JoinHandle<()>,
    written: Arc<Mutex<Vec<Written>>>,
}

impl Load {
    fn start(s3: Client) -> Self {
        let written = Arc::<Mutex<Vec<Written>>>::default();
        let noted = Arc::clone(&written);
        let task = tokio::spawn(async move {
            let mut pace = tokio::time::interval(Duration::from_millis(250));
            pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            for number in 0..u64::MAX {
                pace.tick().await;
                let key = format!("load-{number}");
                // A write may fail while a machine is away.
                let put = support::put(&s3, "load", &key, load_content(number)).await;
                (noted.lock().unwrap()).extend(put.ok().map(|()| (number, Instant::now())));
            }
        });
        Self { task, written }
    }

    /// Waits until the writes from now on span this time.
    fn go_on_for(&self, span: Duration) {
        let from = self.written.lock().unwrap().len();
        wait_until("the load has gone on", SOON, || {
            let written = self.written.lock().unwrap();
            matches!(written[from..], [(_, first), .., (_, last)] if last - first >= span)
        });
    }

    async fn stop(self) -> Vec<Written> {
        self.task.abort();
        assert!(self.task.await.unwrap_err().is_cancelled());
        self.written.lock().unwrap().clone()
    }
}

fn load_content(number: u64) -> Content {
    let length = LENGTHS[usize::try_from(number).unwrap() % LENGTHS.len()];
    Content::new(number, length)
}

/// A cluster whose machines have a system disk in `FOLDER/NAME`, and their data disks in `FOLDER/disks`.
struct Site<'h> {
    hall: &'h Hall,
    file: String,
    /// The file of the recovery key in use.
    key: String,
    /// Those that the file names.
    disks: Vec<&'static str>,
    /// Added to the time for work that grows with the objects.
    patience: Duration,
}

impl<'h> Site<'h> {
    fn deploy(hall: &'h Hall, drains: bool) -> Self {
        hall.name_hosts(&HOSTS);
        let mut site = Self {
            hall,
            file: String::new(),
            key: String::new(),
            disks: DISKS.to_vec(),
            patience: Duration::ZERO,
        };
        site.disks.retain(|disk| drains || *disk != DRAINED);
        for disk in &site.disks {
            fs::create_dir_all(site.disk(disk)).unwrap();
        }
        site.describe(None);
        hall.run(&["deploy", "apply", &site.file]);
        site.confirm_new_key(FIRST_KEY);
        // The replaced recovery key knows the first ring key. A bucket under that makes a destruction take six hours.
        wait_until("the second ring key is in use", SOON, || {
            site.recovery()["keys"]["ring"] == 2
        });
        site
    }

    fn disk(&self, name: &str) -> PathBuf {
        self.hall.folder.join("disks").join(name)
    }

    fn path(&self, name: &str) -> String {
        self.hall.folder.join(name).display().to_string()
    }

    fn describe(&mut self, drained: Option<&str>) {
        let tables = HOSTS.map(|(name, address)| {
            let own = |disks: &[&str]| -> Vec<PathBuf> {
                let own = disks.iter().filter(|disk| disk.starts_with(name));
                own.map(|disk| self.disk(disk)).collect()
            };
            let (disks, drain) = (own(&self.disks), own(drained.as_slice()));
            let gateway = if name == "a" { ", \"gateway\"" } else { "" };
            format!(
                "[servers.{name}]\nhost = \"{name}.hall.test\"\nlisten = \"{address}\"\n\
                 roles = [\"metadata\", \"storage\"{gateway}]\ndisks = {disks:?}\ndrain = {drain:?}\n"
            )
        });
        self.file = self.hall.describe(&tables.concat());
        let text = fs::read_to_string(&self.file).unwrap();
        fs::write(&self.file, text.replacen("\"2+1\"", "\"4+2\"", 1)).unwrap();
    }

    fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.hall.run(&[arguments, &["--json"]].concat())).unwrap()
    }

    /// The id and the secret of a new user's key.
    fn access_key(&self) -> [String; 2] {
        self.hall.run(&["user", "add", "ada"]);
        let key = self.json(&["key", "add", "ada"]);
        ["id", "secret"].map(|field| key[field].as_str().unwrap().to_owned())
    }

    fn client([id, secret]: &[String; 2]) -> Client {
        let url = format!("http://{GATEWAY}");
        support::client_at(url, Builder::new().build_http(), id, secret)
    }

    fn confirm_new_key(&mut self, name: &str) {
        self.key = self.path(name);
        (self.hall).run(&["recovery", "new-key", "--out", &self.key]);
        (self.hall).run(&["recovery", "confirm", "--recovery-key", &self.key]);
    }

    fn recovery(&self) -> Value {
        self.json(&["recovery", "status"])
    }

    /// Whether the copy is current, has all its replicas, and is for the recovery key in use.
    fn has_current_copy(&self) -> bool {
        let status = self.recovery();
        let copy = &status["disk_copy"]["on"];
        copy["recovery_key"] == status["keys"]["recovery_key"]
            && !copy["complete_at"].is_null()
            && (copy["behind_ms"].as_u64()).is_some_and(|behind| behind <= CURRENT_WITHIN_MS)
            && copy["files_lacking_replicas"] == 0
    }

    fn await_current_copy(&self) {
        wait_until("the copy is current", SOON + self.patience, || {
            self.has_current_copy()
        });
    }

    /// The files of the copy on a disk.
    fn names_on(&self, disk: &str) -> BTreeSet<CopyFileName> {
        let entries = fs::read_dir(self.disk(disk)).unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name());
        (names.filter_map(|name| name.to_str()?.parse().ok())).collect()
    }

    /// All files of the copy, except those that are removed meanwhile.
    fn copy_files(&self) -> BTreeMap<CopyFileName, Vec<u8>> {
        let mut files = BTreeMap::new();
        for disk in &self.disks {
            for name in self.names_on(disk) {
                let content = fs::read(self.disk(disk).join(name.to_string()));
                files.extend(content.ok().map(|content| (name, content)));
            }
        }
        files
    }

    /// The last changes may still be on their way, so it waits for a time without a new file.
    fn assert_idle_copies_nothing(&self) {
        let (mut seen, mut last_write) = (BTreeSet::new(), Instant::now());
        wait_until("an idle cluster writes no file of the copy", SOON, || {
            self.hall.status(&[]);
            for name in self.disks.iter().flat_map(|disk| self.names_on(disk)) {
                if seen.insert(name) {
                    last_write = Instant::now();
                }
            }
            last_write.elapsed() >= IDLE
        });
        assert!(!seen.is_empty() && self.has_current_copy());
    }

    /// Empties a disk, and takes it out of its machine.
    fn drain(&mut self) {
        self.describe(Some(DRAINED));
        wait_until("the disk is drained and removed", 2 * SOON, || {
            self.hall.run(&["deploy", "apply", &self.file]);
            // The writer's lease may keep shards on the removed disk. This test pulls it all the same.
            let plan = self.json(&["deploy", "plan", &self.file]);
            let mut notes = plan["notes"].as_array().unwrap().iter();
            plan["steps"] == serde_json::json!([])
                && notes.all(|note| note.as_str().unwrap().contains("shows no shards"))
        });
        self.disks.retain(|disk| *disk != DRAINED);
        self.describe(None);
        let (home, program) = (self.path("a/storage"), self.hall.program.display());
        let (config, log) = (format!("{home}/storage.toml"), self.path("log"));
        let text = fs::read_to_string(&config).unwrap();
        let drained = format!(", \"{}\"", self.disk(DRAINED).display());
        fs::write(&config, text.replace(&drained, "")).unwrap();
        self.hall.shell(&format!(
            "read -r pid <{home}/pid; kill $pid; while grep -qs . /proc/$pid/cmdline; do sleep 0.1; done; \
             setsid {program} storage --config {config} </dev/null >>{log} 2>&1 & echo $! >{home}/pid"
        ));
        wait_until("the cluster is whole without it", SOON, || {
            self.hall.is_whole() && self.serving().len() == self.disks.len()
        });
    }

    fn begin_destruction(&self, bucket: &str) {
        let both_run = self.hall.second_operator("a");
        // A destruction waits for the reclaim delay.
        both_run(&["settings", "set", "reclaim_after_seconds", "5"]);
        let begin = ["destroy", "begin", "--reason", "ended", "--after", "0m"];
        both_run(&[&begin[..], &["--bucket", bucket]].concat());
    }

    fn finish_destruction(&mut self) {
        let (hall, patience) = (self.hall, self.patience);
        let reach = |state: &str| {
            wait_until(state, 2 * SOON + patience, || {
                std::thread::sleep(POLL_INTERVAL);
                hall.run(&["destroy", "status"]).contains(state)
            });
        };
        reach("waits for a new recovery key");
        self.confirm_new_key("second.key");
        reach("done");
    }

    /// The ids of the disks that serve.
    fn serving(&self) -> BTreeSet<String> {
        let status = self.hall.attempt(&["status", "--json"]);
        let status: Value = serde_json::from_slice(&status.stdout).unwrap();
        let disks = status["disks"].as_array().unwrap().iter();
        let serving = disks.filter(|disk| disk["state"] == "Serving");
        serving.map(|disk| disk["disk"].to_string()).collect()
    }

    /// What people call the disks and the servers.
    fn names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for kind in ["disk", "server"] {
            let table = self.hall.run(&[kind, "ls"]);
            let firsts = table.lines().filter_map(|line| line.split(' ').next());
            let numbers = firsts.map(|first| first.trim_start_matches(kind));
            let numbers = numbers.filter(|it| it.starts_with(|first: char| first.is_ascii_digit()));
            names.extend(numbers.map(|number| format!("{kind}{number}")));
        }
        names
    }

    fn assert_reinstalled_machine_is_taken_back(&self) {
        let before = self.serving();
        self.hall.lose_system_disks(&["c"]);
        let minutes = (2 + self.patience.as_secs() / 60).to_string();
        let apply = ["deploy", "apply", &self.file, "--minutes", &minutes];
        // Its folders may only be unmounted.
        let refused = self.hall.refused(&apply);
        assert!(!self.hall.run(&["server", "ls"]).contains("removed"));
        let lines = refused.lines();
        let commands = Vec::from_iter(lines.filter_map(|it| it.strip_prefix("  strongroom ")));
        assert_eq!(commands.len(), 2, "{refused}");
        for command in commands {
            self.hall.run(&Vec::from_iter(command.split(' ')));
        }
        let printed = self.hall.run(&apply);
        assert!(printed.contains("the cluster is healthy"), "{printed}");
        assert_eq!(self.serving(), before);
        let plan = self.hall.run(&["deploy", "plan", &self.file]);
        assert_eq!(plan, AS_THE_FILE_SAYS);
    }

    fn restore<'a>(&'a self, more: &[&'a str]) -> Vec<&'a str> {
        let restore = ["deploy", "restore", &self.file, "--recovery-key", &self.key];
        [&restore[..], more].concat()
    }

    /// Only the restore itself needs stopped metadata servers. The first listing of each disk lacks the snapshot, as if the
    /// cluster had replaced that meanwhile.
    fn assert_copy_is_rehearsed(&self) {
        let (script, file) = (self.path("stale.sh"), self.path("stale.toml"));
        let stale = "if [ $1 = ls ] && mkdir \"$0-$(echo $2 | tr / -)\" 2>/dev/null\n\
                     then ls $2 | sed /-block-/d; else exec \"$@\"; fi";
        fs::write(&script, stale).unwrap();
        let text = fs::read_to_string(&self.file).unwrap();
        let user = format!("user = \"sh {script}\"");
        fs::write(&file, text.replace("user = \"\"", &user)).unwrap();
        let mut rehearse = self.restore(&["--dry-run"]);
        rehearse[2] = &file;
        let printed = self.hall.run(&rehearse);
        for part in ["of the copy on", "\nopened ", "every object has enough"] {
            assert!(printed.contains(part), "{printed}");
        }
        let refused = self.hall.refused(&self.restore(&[]));
        assert!(refused.contains("a metadata server runs on"), "{refused}");
    }

    /// Those with the newest tip are the last.
    fn disks_by_newest_tip(&self) -> Vec<&'static str> {
        let mut disks = self.disks.clone();
        disks.sort_by_key(|disk| {
            let mut names = self.names_on(disk).into_iter();
            names.rfind(|name| name.kind == CopyFileKind::Tip)
        });
        disks
    }

    /// Takes out the three disks that get tips. The others first have no tip after the older files, and then those files.
    fn assert_restore_wants_newest_disks(&self, older: &BTreeMap<CopyFileName, Vec<u8>>) {
        let is_newer = |it: &CopyFileName| it.kind == CopyFileKind::Tip && !older.contains_key(it);
        let mut others = self.disks_by_newest_tip();
        let newest = others.split_off(others.len() - 3);
        for disk in &newest {
            assert!(self.names_on(disk).iter().any(is_newer), "{disk}");
        }
        let mut taken = Vec::from_iter(newest.iter().map(|disk| self.disk(disk)));
        // Tips move to the reinstalled machine at some time, and earlier ones may go to another of its disks.
        for disk in &others {
            let tips = self.names_on(disk).into_iter().filter(is_newer);
            taken.extend(tips.map(|tip| self.disk(disk).join(tip.to_string())));
        }
        let aside = |number: usize| self.disk(&format!("aside-{number}"));
        for (number, path) in taken.iter().enumerate() {
            fs::rename(path, aside(number)).unwrap();
        }
        let refused = self.hall.refused(&self.restore(&[]));
        assert!(
            [
                "the end of the copy is on",
                "are on none of the disks",
                "--accept-older"
            ]
            .iter()
            .any(|why| refused.contains(why)),
            "{refused}"
        );

        let (keeper, mut added) = (self.disk(others[0]), Vec::new());
        for (name, content) in older {
            let file = keeper.join(name.to_string());
            if name.kind != CopyFileKind::Anchor && !file.exists() {
                fs::write(&file, content).unwrap();
                added.push(file);
            }
        }
        let refused = self.hall.refused(&self.restore(&[]));
        assert!(
            refused.contains("which are all missing") && refused.contains("--accept-older"),
            "{refused}"
        );
        assert!(!self.hall.folder.join("a").exists());
        let accepted = (self.hall).attempt(&self.restore(&["--accept-older", "--dry-run"]));
        let printed = String::from_utf8_lossy(&accepted.stdout);
        assert!(printed.contains("of the copy on 5 disks"), "{accepted:?}");
        // Whether an object has shards on all three disks is up to chance.
        let lacks_objects = printed.contains("could NOT be read");
        assert_eq!(
            accepted.status.code(),
            Some(if lacks_objects { 3 } else { 0 })
        );

        for file in added {
            fs::remove_file(file).unwrap();
        }
        for (number, path) in taken.iter().enumerate() {
            fs::rename(aside(number), path).unwrap();
        }
    }

    fn assert_restore_wants_authority(&self, authority: &str) {
        let [operator, aside] = ["operator", "operator-aside"].map(|name| self.path(name));
        fs::rename(&operator, &aside).unwrap();
        let refused = self.hall.refused(&self.restore(&[]));
        assert!(refused.contains("with --authority"), "{refused}");
        let other = "0".repeat(64);
        let refused = self.hall.refused(&self.restore(&["--authority", &other]));
        assert!(refused.contains("theirs is signed by"), "{refused}");
        let printed = (self.hall).run(&self.restore(&["--authority", authority, "--dry-run"]));
        assert!(printed.contains("every object has enough"), "{printed}");
        fs::remove_dir_all(&operator).unwrap();
        fs::rename(&aside, &operator).unwrap();
    }

    /// Two of the three disks with the newest tip are lost, and empty ones take their folders. Every other disk goes to
    /// another machine.
    fn lose_two_disks_and_move_the_others(&self) {
        let mut disks = self.disks_by_newest_tip();
        for lost in disks.split_off(disks.len() - 2) {
            fs::remove_dir_all(self.disk(lost)).unwrap();
            fs::create_dir(self.disk(lost)).unwrap();
        }
        let moving = |disk: &str| self.disk(&format!("{disk}-moving"));
        for disk in &self.disks {
            fs::rename(self.disk(disk), moving(disk)).unwrap();
        }
        for (from, to) in self.disks.iter().zip(self.disks.iter().cycle().skip(3)) {
            assert_ne!(from[..1], to[..1]);
            fs::rename(moving(from), self.disk(to)).unwrap();
        }
    }

    /// Waits until the lost disks are rebuilt. Only then can they be removed.
    fn await_healing(&self, before: &BTreeSet<String>) {
        let lost = before - &self.serving();
        assert_eq!(lost.len(), 2, "{lost:?}");
        for disk in &lost {
            self.await_success(&["disk", "remove", disk]);
        }
        self.await_success(&["status"]);
        let status = self.json(&["status"]);
        assert_eq!(status["health"]["tolerates"], 2, "{status}");
        assert_eq!(self.serving().len(), self.disks.len());
        self.await_current_copy();
    }

    fn await_success(&self, arguments: &[&str]) {
        let began = Instant::now();
        loop {
            let output = self.hall.attempt(arguments);
            if output.status.success() {
                return;
            }
            assert!(began.elapsed() < 2 * SOON, "{arguments:?}: {output:?}");
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
