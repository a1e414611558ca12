//! The metadata's rows in memory, and a log of one server over them. Tests and the fleet rig run the real service on it,
//! and wait for no election and no disk.

use futures::future::BoxFuture;
use messages::metadata::WallTime;
use metadata_raft::replicated_log::{LogError, ReplicatedLog, RowRead};
use metadata_raft::time::wall_now;
use metadata_state::command::{
    ClusterCommand, Command, MAX_COMMAND_BYTES, NamespaceCommand, Proposal, RaiseLevel, Tick,
};
use metadata_state::reply::{Refusal, Reply};
use metadata_state::store::txn::Txn;
use metadata_state::store::{InMemory, Store};
use metadata_state::{apply, feature_level};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tempfile::TempDir;

/// Rows, and code that applies proposals to them.
pub struct Machine {
    pub store: Store,
    applied: Mutex<u64>,
    _folder: TempDir,
}

impl Default for Machine {
    fn default() -> Self {
        Self::new()
    }
}

impl Machine {
    pub fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        // Others test how rows are stored.
        let (store, _) = Store::open_with(&InMemory, folder.path()).unwrap();
        Self {
            store,
            applied: Mutex::new(0),
            _folder: folder,
        }
    }

    /// A machine at this build's feature level.
    pub fn raised() -> Self {
        Self::raised_to(feature_level::KNOWN)
    }

    pub fn raised_to(level: u32) -> Self {
        let machine = Self::new();
        let raised = machine.apply(Command::Raise(RaiseLevel { level }));
        assert_eq!(raised, Reply::Done);
        machine
    }

    pub fn apply(&self, command: Command) -> Reply {
        self.apply_all([command]).remove(0)
    }

    /// Applies commands as one batch.
    pub fn apply_all(&self, commands: impl IntoIterator<Item = Command>) -> Vec<Reply> {
        let mut applied = self.applied.lock().unwrap();
        let mut txn = self.store.begin();
        let mut replies = Vec::new();
        for command in commands {
            *applied += 1;
            let wall = WallTime(*applied);
            replies.push(apply(&mut txn, &Proposal { wall, command }).unwrap());
        }
        let changes = txn.into_changes();
        self.store.commit(changes, &applied.to_be_bytes()).unwrap();
        replies
    }

    /// Applies a command from a proposer whose clock shows `wall`.
    pub fn apply_at(&self, wall: WallTime, command: NamespaceCommand) -> Reply {
        let command = Command::Namespace(command);
        self.apply_proposal(&Proposal { wall, command })
    }

    /// A tick of a leader whose clock shows `wall`.
    pub fn tick_at(&self, wall: WallTime, elapsed_ms: u64) {
        let from_ms = self.tick(0);
        let command = Command::Tick(Tick {
            from_ms,
            elapsed_ms,
        });
        self.apply_proposal(&Proposal { wall, command });
    }

    fn apply_proposal(&self, proposal: &Proposal) -> Reply {
        let mut applied = self.applied.lock().unwrap();
        let mut txn = self.store.begin();
        let reply = apply(&mut txn, proposal).unwrap();
        self.commit(txn, &mut applied);
        reply
    }

    /// Changes rows without a command.
    pub fn write(&self, change: impl FnOnce(&mut Txn<'_>)) {
        let mut txn = self.store.begin();
        change(&mut txn);
        self.commit(txn, &mut self.applied.lock().unwrap());
    }

    fn commit(&self, txn: Txn<'_>, applied: &mut u64) {
        *applied += 1;
        let changes = txn.into_changes();
        self.store.commit(changes, &applied.to_be_bytes()).unwrap();
    }

    pub fn cluster(&self, command: ClusterCommand) -> Reply {
        self.apply(Command::Cluster(command))
    }

    pub fn namespace(&self, command: NamespaceCommand) -> Reply {
        self.apply(Command::Namespace(command))
    }

    pub fn tick(&self, elapsed_ms: u64) -> u64 {
        let mut from_ms = 0;
        loop {
            match self.apply(Command::Tick(Tick {
                from_ms,
                elapsed_ms,
            })) {
                Reply::Time { now_ms } => return now_ms,
                Reply::Refused(Refusal::TimeMoved { now_ms }) => {
                    from_ms = now_ms;
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

/// A log of one server in memory. It applies proposals one by one.
pub struct MemoryLog(pub Machine, pub Outage);

/// When the log stops answering: after this many more proposals. It does not apply what it does not answer.
#[derive(Default)]
pub struct Outage(
    Mutex<Option<usize>>,
    AtomicBool,
    SetClock,
    AtomicBool,
    AtomicU64,
);

/// By how much the wall clock is wrong, and by how much it will be once the other servers' clocks have confirmed it.
#[derive(Default)]
struct SetClock {
    wrong_ms: AtomicU64,
    later_ms: AtomicU64,
}

impl Outage {
    pub fn after(&self, proposals: usize) {
        *self.0.lock().unwrap() = Some(proposals);
    }

    pub fn ends(&self) {
        *self.0.lock().unwrap() = None;
    }

    /// Lets every proposal take this long.
    pub fn slow_down(&self, by_ms: u64) {
        self.4.store(by_ms, Ordering::Relaxed);
    }

    /// Whether this server believes that another one leads.
    pub fn follow(&self, follows: bool) {
        self.3.store(follows, Ordering::Relaxed);
    }

    /// Whether the clocks of other servers contradict this one's.
    pub fn contradict_clock(&self, contradicted: bool) {
        self.1.store(contradicted, Ordering::Relaxed);
    }

    pub fn set_clock_ahead(&self, by_ms: u64) {
        self.2.wrong_ms.store(by_ms, Ordering::Relaxed);
    }

    /// Sets the wall clock forward as soon as the other servers' clocks have confirmed it.
    pub fn set_clock_once_confirmed(&self, by_ms: u64) {
        self.2.later_ms.store(by_ms, Ordering::Relaxed);
    }

    /// Counts a proposal. Returns whether it is answered.
    fn answers(&self) -> bool {
        match &mut *self.0.lock().unwrap() {
            None => true,
            Some(0) => false,
            Some(left) => {
                *left -= 1;
                true
            }
        }
    }
}

impl ReplicatedLog for MemoryLog {
    fn propose(&self, proposal: Proposal) -> BoxFuture<'_, Result<Reply, LogError>> {
        // As in a real log, the proposal is encoded and decoded again.
        let stored = types::codec::encode(&proposal);
        assert!(stored.len() <= MAX_COMMAND_BYTES);
        let proposal: Proposal = types::codec::decode(&stored).unwrap();
        Box::pin(async move {
            // Lets simultaneous proposals go first.
            match self.1.4.load(Ordering::Relaxed) {
                0 => tokio::task::yield_now().await,
                ms => tokio::time::sleep(std::time::Duration::from_millis(ms)).await,
            }
            if self.1.answers() {
                Ok(match proposal.command {
                    Command::Tick(_) => self.0.apply_proposal(&proposal),
                    command => self.0.apply(command),
                })
            } else {
                Err(LogError::Unavailable("an outage".to_owned()))
            }
        })
    }

    fn linearizable(&self, read: RowRead) -> BoxFuture<'_, Result<(), LogError>> {
        Box::pin(async move {
            let _no_batch = self.0.applied.lock().unwrap();
            read(&self.0.store);
            Ok(())
        })
    }

    fn leads(&self) -> bool {
        !self.1.3.load(Ordering::Relaxed)
    }

    fn wall_is_confirmed(&self) -> BoxFuture<'_, bool> {
        let contradicted = self.1.1.load(Ordering::Relaxed);
        let clock = &self.1.2;
        let set = clock.later_ms.swap(0, Ordering::Relaxed);
        clock.wrong_ms.fetch_add(set, Ordering::Relaxed);
        Box::pin(std::future::ready(!contradicted))
    }

    fn wall_now(&self) -> WallTime {
        let wrong_ms = self.1.2.wrong_ms.load(Ordering::Relaxed);
        WallTime(wall_now().0 + wrong_ms)
    }
}
