//! The open files, and their leases.
//!
//! The kernel asks at every open, so a file that is not open needs no care. An open or mapped file is read from the
//! kernel's pages without a question. So its lease is renewed, and its pages are dropped if the lease ends.

use super::pages::{PageLock, Pages};
use crate::content::Content;
use crate::failure::Failure;
use crate::ids::{File, Inode};
use crate::lease::Moment;
use crate::notices::notice;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use types::background::essential;

/// The kernel repeats a failed read at once. That attempt must not wait all over again.
const REPEATED_WITHIN: Duration = Duration::from_secs(1);
/// A loader has no file open between two samples.
const IDLE_AFTER: Duration = Duration::from_secs(3);

pub(super) struct OpenFiles {
    pub(super) content: Arc<Content>,
    pub(super) pages: Arc<Pages>,
    /// Locked before the states of `content` and `pages`.
    files: Mutex<HashMap<Inode, OpenFile>>,
    /// The mount ends. From now on, no file has a lease.
    is_ending: AtomicBool,
    last_closed: Mutex<Moment>,
}

struct OpenFile {
    file: Arc<File>,
    opens: usize,
    /// Whether the kernel may have pages that nobody is dropping.
    has_pages: bool,
    was_opened_before: bool,
    was_read: bool,
    impatient_until: Moment,
}

/// A read, from its arrival until it is dropped just before its reply.
pub(super) struct Read {
    files: Arc<OpenFiles>,
    pub(super) file: Arc<File>,
    /// `None`: it bypasses the kernel's pages.
    lock: Option<PageLock>,
    /// A read of this file has just waited in vain.
    pub(super) is_repeated: bool,
}

impl OpenFiles {
    pub(super) fn new(content: Arc<Content>) -> Arc<Self> {
        Arc::new(Self {
            content,
            pages: Arc::default(),
            files: Mutex::default(),
            is_ending: AtomicBool::new(false),
            last_closed: Mutex::default(),
        })
    }

    pub(super) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::SeqCst)
    }

    pub(super) fn is_in_use(&self) -> bool {
        !self.files.lock().is_empty() || Moment::now() < *self.last_closed.lock() + IDLE_AFTER
    }

    /// Waits for a lease, and counts the file as open.
    pub(super) async fn open(
        &self,
        file: Arc<File>,
        was_opened_before: bool,
    ) -> Result<(), Failure> {
        self.with_lease(&file, |files| {
            let open = files.entry(file.inode).or_insert_with(|| OpenFile {
                file: Arc::clone(&file),
                opens: 0,
                has_pages: true,
                was_opened_before,
                was_read: false,
                impatient_until: Moment::default(),
            });
            open.opens += 1;
            open.has_pages = true;
        })
        .await
    }

    pub(super) fn release(&self, inode: Inode) {
        let mut files = self.files.lock();
        let Some(open) = files.get_mut(&inode) else {
            return;
        };
        open.opens -= 1;
        if open.opens == 0 {
            if open.was_opened_before {
                self.content.note_reuse(open.was_read);
            }
            files.remove(&inode);
            *self.last_closed.lock() = Moment::now();
        }
    }

    /// `locks_pages`: the read fills the kernel's pages, unlike one with `O_DIRECT`. `None`: the file is not open.
    pub(super) fn begin_read(
        self: &Arc<Self>,
        inode: Inode,
        range: &Range<u64>,
        locks_pages: bool,
    ) -> Option<Read> {
        let mut files = self.files.lock();
        let open = files.get_mut(&inode)?;
        open.was_read = true;
        Some(Read {
            files: Arc::clone(self),
            file: Arc::clone(&open.file),
            lock: locks_pages.then(|| self.pages.note_read(inode, range)),
            is_repeated: Moment::now() < open.impatient_until,
        })
    }

    /// Renews the leases of open files, and drops the pages of those that have none.
    pub(super) async fn watch(self: Arc<Self>, tick: Duration) {
        loop {
            tokio::time::sleep(tick).await;
            for file in self.take_unleased() {
                tokio::spawn(essential(
                    "dropping pages",
                    Arc::clone(&self).drop_pages(file),
                ));
            }
            let open = Vec::from_iter(self.files.lock().values().map(|it| Arc::clone(&it.file)));
            self.content.renew(&open);
        }
    }

    /// Ends all leases, and drops the pages of all open files. Nobody could do that after the mount has ended.
    pub(super) async fn close_all(self: &Arc<Self>) {
        self.is_ending.store(true, Ordering::SeqCst);
        let open = Vec::from_iter(self.files.lock().values().map(|it| Arc::clone(&it.file)));
        let dropping = open
            .into_iter()
            .map(|file| Arc::clone(self).drop_pages(file));
        futures::future::join_all(dropping).await;
        self.pages.end().await;
    }

    /// Runs `then` at a moment at which the file has a lease. The watcher looks either before or afterwards.
    async fn with_lease(
        &self,
        file: &Arc<File>,
        then: impl FnOnce(&mut HashMap<Inode, OpenFile>),
    ) -> Result<(), Failure> {
        loop {
            {
                let mut files = self.files.lock();
                if self.is_ending() {
                    return Err(Failure::Ended);
                }
                if self.content.is_leased(file.inode) {
                    then(&mut files);
                    return Ok(());
                }
            }
            self.content.permit(file).await?;
        }
    }

    fn take_unleased(&self) -> Vec<Arc<File>> {
        let mut unleased = Vec::new();
        for (inode, open) in self.files.lock().iter_mut() {
            if open.has_pages && !self.content.is_leased(*inode) {
                open.has_pages = false;
                unleased.push(Arc::clone(&open.file));
            }
        }
        unleased
    }

    async fn drop_pages(self: Arc<Self>, file: Arc<File>) {
        if let Err(error) = self.pages.drop_all(&file).await {
            notice(format!(
                "the kernel has not dropped the pages of a file: {error}"
            ));
            self.change(file.inode, |open| open.has_pages = true);
        }
    }

    fn change(&self, inode: Inode, change: impl FnOnce(&mut OpenFile)) {
        self.files.lock().get_mut(&inode).map(change);
    }
}

impl Read {
    /// Waits for a lease. The kernel may then get the bytes: if the lease ends meanwhile, they are dropped again.
    pub(super) async fn admit(&self) -> Result<(), Failure> {
        let admit = |files: &mut HashMap<Inode, OpenFile>| {
            if let Some(open) = files.get_mut(&self.file.inode) {
                open.has_pages = true;
                self.lock.iter().for_each(PageLock::release);
            }
        };
        self.files.with_lease(&self.file, admit).await
    }

    pub(super) fn is_in_the_way(&self) -> bool {
        self.lock.as_ref().is_some_and(PageLock::is_in_the_way)
    }

    pub(super) fn note_timeout(&self) {
        let until = Moment::now() + REPEATED_WITHIN;
        self.files
            .change(self.file.inode, |open| open.impatient_until = until);
    }
}
