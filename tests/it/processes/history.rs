//! Clients that use a few keys, and record a history for the judge.

use super::face::{Expected, Face, Written, md5};
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;
use strongroom_register::namespace::{Act, Event};
use strongroom_tests::Dice;
use tokio::task::JoinHandle;

pub(super) const BUCKET: &str = "judged";
const WORKERS: u64 = 6;
const KEYS: u64 = 5;
/// After so many writes with an unknown outcome, clients only read. Each such write may have happened at any later
/// time, and doubles the work of the judge.
const UNKNOWN: u64 = 6;

/// What all clients share: a clock, values, and the history.
pub(super) struct Shared {
    began: Instant,
    pub(super) next: AtomicU64,
    values: Mutex<HashMap<String, u64>>,
    pub(super) seen: Mutex<Vec<Event>>,
    /// Number of writes with an unknown outcome.
    unknown: AtomicU64,
    pub(super) stop: AtomicBool,
}

impl Shared {
    /// An empty history. Its values begin with `next`.
    pub(super) fn new(next: u64) -> Arc<Self> {
        Arc::new(Self {
            began: Instant::now(),
            next: AtomicU64::new(next),
            values: Mutex::default(),
            seen: Mutex::default(),
            unknown: AtomicU64::new(0),
            stop: AtomicBool::new(false),
        })
    }

    /// Starts clients for the keys with a prefix. They work until `stop` is set.
    pub(super) fn send(
        self: &Arc<Self>,
        faces: &[Face; 2],
        prefix: &str,
        dice: &mut Dice,
    ) -> Vec<JoinHandle<()>> {
        let workers = (0..WORKERS).map(|worker| {
            let face = &faces[usize::from(worker % 2 == 1)];
            tokio::spawn(self.alone(face, prefix, dice).run())
        });
        workers.collect()
    }

    /// Starts a client that only reads.
    pub(super) fn send_reader(
        self: &Arc<Self>,
        face: &Face,
        prefix: &str,
        dice: &mut Dice,
    ) -> JoinHandle<()> {
        let mut reader = self.alone(face, prefix, dice);
        reader.only_reads = true;
        tokio::spawn(reader.run())
    }

    /// A client that does only what the test tells it.
    pub(super) fn alone(self: &Arc<Self>, face: &Face, prefix: &str, dice: &mut Dice) -> Worker {
        Worker {
            face: face.clone(),
            shared: Arc::clone(self),
            prefix: prefix.to_owned(),
            dice: dice.split(),
            only_reads: false,
            last: BTreeMap::new(),
        }
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).expect("a short test")
    }

    /// A value that is written only once, with its bytes and their ETag.
    fn value(&self) -> (u64, Vec<u8>, String) {
        let value = self.next.fetch_add(1, Ordering::Relaxed);
        let (bytes, tag) = (value.to_string().into_bytes(), tag_of(value));
        self.values.lock().unwrap().insert(tag.clone(), value);
        (value, bytes, tag)
    }

    fn of(&self, tag: &str) -> u64 {
        let values = self.values.lock().unwrap();
        *values
            .get(tag)
            .unwrap_or_else(|| panic!("{tag} is no value's"))
    }
}

/// The ETag of a value.
pub(super) fn tag_of(value: u64) -> String {
    md5(value.to_string().as_bytes())
}

/// A client, which makes one operation at a time.
pub(super) struct Worker {
    face: Face,
    shared: Arc<Shared>,
    prefix: String,
    dice: Dice,
    only_reads: bool,
    /// The last known value of each key, for conditions.
    last: BTreeMap<u64, Option<u64>>,
}

impl Worker {
    async fn run(mut self) {
        while !self.shared.stop.load(Ordering::Relaxed) {
            let called = self.shared.now();
            let done = self.act().await;
            self.note(called, done);
        }
    }

    /// Writes a key, and records it. Whether the write was acknowledged.
    pub(super) async fn writes(&mut self, key: u64) -> bool {
        let called = self.shared.now();
        let done = self.put(key).await;
        let known = done.1;
        self.note(called, done);
        known
    }

    /// Reads a key, and records the result. Whether there was an answer.
    pub(super) async fn reads(&mut self, key: u64) -> bool {
        let called = self.shared.now();
        let done = self.get(key).await;
        let known = done.1;
        self.note(called, done);
        known
    }

    fn note(&self, called: u64, (act, known): (Act, bool)) {
        let answered = known.then(|| self.shared.now());
        // A read without an answer says nothing.
        let reads = matches!(act, Act::Get(..) | Act::List(_));
        if known || !reads {
            let unknown = u64::from(!known);
            self.shared.unknown.fetch_add(unknown, Ordering::Relaxed);
            self.shared.seen.lock().unwrap().push(Event {
                act,
                called,
                answered,
            });
        }
    }

    /// Makes a random operation. Whether its outcome is known.
    async fn act(&mut self) -> (Act, bool) {
        let key = self.dice.below(KEYS);
        let reads = self.only_reads || self.shared.unknown.load(Ordering::Relaxed) >= UNKNOWN;
        let first = if reads { 5 } else { 0 };
        match first + self.dice.below(10 - first) {
            0..2 => self.put(key).await,
            2..4 => self.put_if(key).await,
            4 => self.delete(key).await,
            5..8 => self.get(key).await,
            _ => self.list().await,
        }
    }

    fn name(&self, key: u64) -> String {
        format!("{}{key}", self.prefix)
    }

    async fn put(&mut self, key: u64) -> (Act, bool) {
        let (value, bytes, tag) = self.shared.value();
        let (name, expected) = (self.name(key), Expected::Anything);
        let written = self.face.put(&name, bytes, &tag, expected).await;
        (Act::Put(key, value), written == Written::Done)
    }

    async fn put_if(&mut self, key: u64) -> (Act, bool) {
        let expects = self.last.get(&key).copied().flatten();
        let (value, bytes, tag) = self.shared.value();
        let expected = match expects {
            Some(expected) => Expected::Tagged(tag_of(expected)),
            None => Expected::Nothing,
        };
        let written = self.face.put(&self.name(key), bytes, &tag, expected).await;
        let done = written == Written::Done;
        let known = written != Written::Unknown;
        (Act::PutIf(key, expects, value, done), known)
    }

    async fn delete(&mut self, key: u64) -> (Act, bool) {
        let known = self.face.delete(&self.name(key)).await;
        (Act::Delete(key), known)
    }

    async fn get(&mut self, key: u64) -> (Act, bool) {
        let Some(tag) = self.face.get(&self.name(key)).await else {
            return (Act::Get(key, None), false);
        };
        let found = tag.map(|tag| self.shared.of(&tag));
        self.last.insert(key, found);
        (Act::Get(key, found), true)
    }

    async fn list(&mut self) -> (Act, bool) {
        let Some(listed) = self.face.list(&self.prefix).await else {
            return (Act::List(BTreeMap::new()), false);
        };
        let found = listed.iter().map(|(name, tag)| {
            let key = name.strip_prefix(&self.prefix).expect("the prefix");
            (key.parse().expect("a number"), self.shared.of(tag))
        });
        let found: BTreeMap<u64, u64> = found.collect();
        for key in 0..KEYS {
            self.last.insert(key, found.get(&key).copied());
        }
        (Act::List(found), true)
    }
}
