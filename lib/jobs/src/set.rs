//! The jobs of one server.

use crate::beat::Beat;
use crate::budget::Budget;
use crate::earlier_panic::EarlierPanic;
use crate::history::History;
use crate::job::{Job, Leader};
use crate::runner::{BoundJob, Duty, Handle, Runner, Steps};
use crate::schedule::Schedule;
use futures::future::BoxFuture;
use messages::jobs::JobRecord;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use types::background::essential;

/// Owns the tasks of a server's jobs. They end at [`Self::shutdown`], or when this is dropped.
#[derive(Default)]
pub struct Jobs {
    handles: Mutex<Vec<Handle>>,
    earlier_panic: Mutex<Option<EarlierPanic>>,
    budget: Arc<Mutex<Budget>>,
    beat: Beat,
    stop: watch::Sender<bool>,
    tasks: Mutex<JoinSet<()>>,
    /// The server of jobs that need none.
    nobody: Arc<()>,
}

impl Jobs {
    /// Starts a job. Operators, metrics and [`Self::wake`] know it by its name.
    pub fn start<S, J>(&self, name: &'static str, schedule: Schedule, server: &Arc<S>, job: J)
    where
        S: Send + Sync + 'static,
        J: Job<S>,
    {
        let (server, duty) = (Arc::downgrade(server), |_: &S, _: &mut J| Duty::Always);
        self.add(name, schedule, Box::new(BoundJob { server, job, duty }));
    }

    /// Starts a job that has all it needs.
    pub fn start_alone(&self, name: &'static str, schedule: Schedule, job: impl Job<()>) {
        self.start(name, schedule, &self.nobody, job);
    }

    /// Starts a job that takes steps only while `leader` leads. Each term begins with a `new` one, because another
    /// leader may have made its memory wrong.
    pub fn start_on_leader<S, J>(
        &self,
        name: &'static str,
        schedule: Schedule,
        leader: &Arc<impl Leader + Send + Sync + 'static>,
        server: &Arc<S>,
        new: fn() -> J,
    ) where
        S: Send + Sync + 'static,
        J: Job<S>,
    {
        let (leader, mut known) = (Arc::downgrade(leader), None);
        let duty = move |server: &S, job: &mut J| {
            let term = leader.upgrade().and_then(|leader| leader.term());
            let before = std::mem::replace(&mut known, term);
            if term.is_none() || before.is_some() && before != term {
                *job = new();
                J::forget(server);
            }
            term.map_or(Duty::NotLeading, Duty::InTerm)
        };
        let (server, job) = (Arc::downgrade(server), new());
        self.add(name, schedule, Box::new(BoundJob { server, job, duty }));
    }

    /// Runs work that has no steps, such as a stream, until the shutdown. It has no record.
    pub fn run_beside(&self, name: &'static str, work: BoxFuture<'static, ()>) {
        let mut stopped = self.stop.subscribe();
        self.tasks.lock().spawn(essential(name, async move {
            tokio::select! {
                biased;
                _ = stopped.wait_for(|stop| *stop) => {}
                () = work => {}
            }
        }));
    }

    /// Ends the pause of a job. If a step is under way, another one follows it.
    pub fn wake(&self, name: &str) {
        let handles = self.handles.lock();
        handles
            .iter()
            .filter(|job| job.name == name)
            .for_each(|job| job.wake.notify_one());
    }

    pub fn wake_all(&self) {
        self.handles
            .lock()
            .iter()
            .for_each(|job| job.wake.notify_one());
    }

    /// A panic in this work ended the server's previous process so long ago. It has a record until it is an hour old.
    pub fn note_earlier_panic(&self, work: String, age: Duration) {
        *self.earlier_panic.lock() = Some(EarlierPanic::new(work, age, Instant::now()));
    }

    /// A recent panic, and then the jobs that the server has now, in the order of their start.
    pub fn records(&self) -> Vec<JobRecord> {
        let now = Instant::now();
        let (panic, handles) = (self.earlier_panic.lock(), self.handles.lock());
        let panic = panic.iter().filter_map(|panic| panic.record(now));
        let record = |job: &Handle| job.history.lock().record(job.name, now);
        panic.chain(handles.iter().filter_map(record)).collect()
    }

    /// Returns once no step is under way.
    pub async fn shutdown(&self) {
        self.stop.send_replace(true);
        // A step may still start work beside it.
        loop {
            let mut tasks = std::mem::take(&mut *self.tasks.lock());
            if tasks.is_empty() {
                return;
            }
            while let Some(ended) = tasks.join_next().await {
                if let Err(error) = ended {
                    tracing::error!(%error, "a background job has ended unexpectedly");
                }
            }
        }
    }

    fn add(&self, name: &'static str, schedule: Schedule, steps: Box<dyn Steps>) {
        let handle = Handle {
            name,
            history: Arc::new(Mutex::new(History::new())),
            wake: Arc::default(),
        };
        self.handles.lock().push(handle.clone());
        let runner = Runner::new(handle, steps, schedule, Arc::clone(&self.budget), self.beat);
        let work = runner.run(self.stop.subscribe());
        self.tasks.lock().spawn(essential(name, work));
    }
}
