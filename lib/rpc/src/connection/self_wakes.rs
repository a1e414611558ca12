//! Lets a connection that wakes itself go on where it is.
//!
//! hyper passes each piece of a request's body through a channel whose two ends are in one task. tokio takes a task that wakes
//! itself for one that yields: it wakes an idle thread, which takes the task to another core. That costs more than the piece.

use futures::task::AtomicWaker;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::SeqCst;
use std::task::{Context, Poll, Wake, Waker};

/// After this many polls in a row, other tasks get their turn. They move about as many bytes as a shard has.
const MAX_POLLS: usize = 16;

const WAITING: u8 = 0;
const RUNNING: u8 = 1;
const WOKEN_WHILE_RUNNING: u8 = 2;

#[derive(Default)]
struct Wakes {
    state: AtomicU8,
    task: AtomicWaker,
}

/// A future that is polled again at once, without the scheduler, if it is woken while it is polled.
pub struct AbsorbSelfWakes<F> {
    future: F,
    wakes: Arc<Wakes>,
    /// The same as a waker.
    waker: Waker,
}

impl<F> AbsorbSelfWakes<F> {
    pub fn new(future: F) -> Self {
        let wakes = Arc::new(Wakes::default());
        Self {
            future,
            waker: Waker::from(Arc::clone(&wakes)),
            wakes,
        }
    }
}

impl<F: Future + Unpin> Future for AbsorbSelfWakes<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.get_mut();
        this.wakes.task.register(cx.waker());
        for _ in 0..MAX_POLLS {
            this.wakes.state.store(RUNNING, SeqCst);
            let polled = Pin::new(&mut this.future).poll(&mut Context::from_waker(&this.waker));
            if this.wakes.state.swap(WAITING, SeqCst) == RUNNING || polled.is_ready() {
                return polled;
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let noted = (self.state).compare_exchange(RUNNING, WOKEN_WHILE_RUNNING, SeqCst, SeqCst);
        if noted == Err(WAITING) {
            self.task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::pin::pin;
    use tokio::sync::mpsc;

    /// A future that always wakes itself gets on without the scheduler, but not for ever.
    #[tokio::test]
    async fn own_wakes_reach_the_scheduler_seldom() {
        let mut left = 3 * MAX_POLLS;
        let restless = pin!(poll_fn(|cx| {
            left -= 1;
            cx.waker().wake_by_ref();
            if left == 0 {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        }));
        let (mut absorbed, mut turns) = (pin!(AbsorbSelfWakes::new(restless)), 0);
        poll_fn(|cx| {
            turns += 1;
            absorbed.as_mut().poll(cx)
        })
        .await;
        assert_eq!(turns, 3);
    }

    /// Method: another thread sends many messages, each after the last was taken. So wakes come at any moment.
    #[tokio::test]
    async fn no_wake_of_another_thread_is_lost() {
        let (sender, mut receiver) = mpsc::channel(1);
        std::thread::spawn(move || (0..20_000).try_for_each(|n| sender.blocking_send(n)));
        let counting = pin!(async {
            let mut count = 0;
            while receiver.recv().await.is_some() {
                count += 1;
            }
            count
        });
        assert_eq!(AbsorbSelfWakes::new(counting).await, 20_000);
    }
}
