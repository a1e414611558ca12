//! Answers the kernel's requests. What is in memory is answered on the thread that has read the request. Anything
//! else becomes a task, so no request waits behind another.

use super::open_files::OpenFiles;
use super::pages::MAX_READS_AHEAD;
use super::patience::{Asker, GiveUp, Patience};
use crate::failure::Failure;
use crate::ids::Inode;
use crate::names::{Names, Node, Tree};
use crate::notices::notice;
use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, OpenFlags, ReplyAttr, ReplyData, ReplyDirectoryPlus, ReplyEmpty,
    ReplyEntry, ReplyOpen, ReplyStatfs, ReplyXattr, Request, RequestId,
};
use rustix::process::{getgid, getuid};
use std::ffi::OsStr;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::{Duration, SystemTime};
use tokio::runtime::Handle;
use types::background::{essential, run_essential};

/// How long the kernel keeps names and sizes. They never change.
const KEPT: Duration = Duration::from_secs(365 * 24 * 3600);
/// Sets the longest read, too.
const MAX_REQUEST_BYTES: u32 = 1 << 20;
/// The C library and Python size their buffers by it.
const PREFERRED_READ_BYTES: u32 = 64 << 10;
const KEY_ATTRIBUTE: &str = "user.strongroom.key";
/// The Python package notes it among the inputs of a run.
const IDENTITY_ATTRIBUTE: &str = "user.strongroom.identity";
/// The patience with a read that the kernel repeats.
const BRIEFLY: Duration = Duration::from_millis(200);

pub(super) struct Requests {
    runtime: Handle,
    server: Arc<Server>,
}

struct Server {
    names: Arc<Names>,
    files: Arc<OpenFiles>,
    patience: Patience,
    file_mode: u16,
    /// What all files and folders have in common.
    common: FileAttr,
}

impl Requests {
    pub(super) fn new(
        names: Arc<Names>,
        files: Arc<OpenFiles>,
        patience: Patience,
        file_mode: u16,
    ) -> Self {
        let now = SystemTime::now();
        let common = FileAttr {
            ino: INodeNo(0),
            size: 0,
            blocks: 0,
            atime: now,
            mtime: now,
            ctime: now,
            crtime: now,
            kind: FileType::Directory,
            perm: 0o555,
            // For a folder, 1 tells `find` that the number of subfolders is not known.
            nlink: 1,
            uid: getuid().as_raw(),
            gid: getgid().as_raw(),
            rdev: 0,
            blksize: PREFERRED_READ_BYTES,
            flags: 0,
        };
        let server = Server {
            names,
            files,
            patience,
            file_mode,
            common,
        };
        Self {
            runtime: Handle::current(),
            server: Arc::new(server),
        }
    }

    fn serve<F: Future<Output = ()> + Send + 'static>(
        &self,
        answer: impl FnOnce(Arc<Server>) -> F,
    ) {
        let _runtime = self.runtime.enter();
        let mut answer = Box::pin(essential("FUSE", answer(Arc::clone(&self.server))));
        let first = answer
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()));
        if first.is_pending() {
            self.runtime.spawn(answer);
        }
    }
}

impl Filesystem for Requests {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // With it, no signal would interrupt a direct read.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        let wanted = InitFlags::FUSE_DO_READDIRPLUS | InitFlags::FUSE_PARALLEL_DIROPS;
        let is_set = config.add_capabilities(wanted).is_ok()
            && config.set_max_background(*MAX_READS_AHEAD).is_ok()
            && config.set_max_write(MAX_REQUEST_BYTES).is_ok();
        match is_set {
            true => Ok(()),
            false => Err(io::Error::other("this kernel's FUSE is too old")),
        }
    }

    fn interrupt(&self, _: &Request, request: RequestId) -> Result<(), Errno> {
        Asker::note_signal(request);
        Ok(())
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        self.serve(|server| async move {
            let (bytes, files) = server.names.size().await;
            // `df` leaves out a file system without blocks.
            reply.statfs(bytes.div_ceil(512).max(1), 0, 0, files, 0, 512, 255, 512);
        });
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let Some(name) = name.to_str().map(str::to_owned) else {
            return reply.error(Errno::ENOENT);
        };
        let asker = Asker::of(request);
        self.serve(|server| async move {
            let found = server.names.look_up(inode(parent), &name);
            let attributes = match server.wait(asker, found).await {
                Ok(Some(found)) => server.attributes(found, server.names.tree().node(found)),
                // With inode 0, the kernel remembers that the name is missing.
                Ok(None) => server.common,
                Err(error) => return reply.error(error),
            };
            reply.entry(&KEPT, &attributes, Generation(0));
        });
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let (server, inode) = (&self.server, inode(number));
        let attributes = server.attributes(inode, server.names.tree().node(inode));
        reply.attr(&KEPT, &attributes);
    }

    fn getxattr(&self, _: &Request, number: INodeNo, name: &OsStr, room: u32, reply: ReplyXattr) {
        let value = if name == KEY_ATTRIBUTE {
            self.server.names.tree().key(inode(number))
        } else if name == IDENTITY_ATTRIBUTE {
            self.server.names.identity().to_owned()
        } else {
            return reply.error(Errno::ENODATA);
        };
        match u32::try_from(value.len()) {
            Ok(length) if room == 0 => reply.size(length),
            Ok(length) if length <= room => reply.data(value.as_bytes()),
            _ => reply.error(Errno::ERANGE),
        }
    }

    /// No attribute is listed, so that `cp -a` copies none.
    fn listxattr(&self, _: &Request, _: INodeNo, room: u32, reply: ReplyXattr) {
        match room {
            0 => reply.size(0),
            _ => reply.data(&[]),
        }
    }

    fn opendir(&self, request: &Request, folder: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let asker = Asker::of(request);
        self.serve(|server| async move {
            let flags = FopenFlags::FOPEN_CACHE_DIR | FopenFlags::FOPEN_KEEP_CACHE;
            match server.wait(asker, server.names.permit(inode(folder))).await {
                Ok(()) => reply.opened(FileHandle(0), flags),
                Err(error) => reply.error(error),
            }
        });
    }

    fn readdirplus(
        &self,
        request: &Request,
        folder: INodeNo,
        _: FileHandle,
        offset: u64,
        mut reply: ReplyDirectoryPlus,
    ) {
        let (asker, folder) = (Asker::of(request), inode(folder));
        let offset = u32::try_from(offset).unwrap_or(u32::MAX) as usize;
        self.serve(|server| async move {
            let listed = server.names.list_to(folder, offset.saturating_sub(2));
            if let Err(error) = server.wait(asker, listed).await {
                return reply.error(error);
            }
            server.add_entries(&server.names.tree(), folder, offset, &mut reply);
            reply.ok();
        });
    }

    fn open(&self, request: &Request, number: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let asker = Asker::of(request);
        self.serve(|server| async move {
            let file = Arc::new(server.names.tree().file(inode(number)));
            let was_opened_before = server.files.content.prepare(&file);
            match server
                .wait(asker, server.files.open(file, was_opened_before))
                .await
            {
                Ok(()) => reply.opened(FileHandle(0), FopenFlags::FOPEN_KEEP_CACHE),
                Err(error) => reply.error(error),
            }
        });
    }

    fn read(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let (asker, wanted) = (
            Asker::of(request),
            offset..offset.saturating_add(size.into()),
        );
        // Only a read that bypasses the kernel's pages has an owner.
        let read = self
            .server
            .files
            .begin_read(inode(number), &wanted, owner.is_none());
        let Some(read) = read else {
            return reply.error(Errno::EBADF);
        };
        let range = wanted.start..wanted.end.min(read.file.size);
        if range.is_empty() {
            drop(read);
            return reply.data(&[]);
        }
        self.serve(|server| async move {
            let bytes = async {
                let pieces = server.files.content.read(&read.file, range.clone()).await?;
                read.admit().await.map(|()| pieces)
            };
            let mut patience = server.patience.clone();
            if read.is_repeated {
                patience.time = BRIEFLY;
            }
            let is_cancelled = || read.is_in_the_way() || server.files.is_ending();
            let pieces = patience.within(asker, is_cancelled, bytes).await;
            if matches!(pieces, Err(GiveUp::Timeout)) && !read.is_repeated {
                read.note_timeout();
            }
            drop(read);
            match errno_of(pieces) {
                Ok(pieces) => {
                    // The kernel would take a short read for the end of the file.
                    let length: usize = pieces.iter().map(|it| it.len()).sum();
                    assert_eq!(length as u64, range.end - range.start);
                    reply.data_vectored(&Vec::from_iter(pieces.iter().map(|it| IoSlice::new(it))));
                }
                Err(error) => reply.error(error),
            }
        });
    }

    fn release(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        run_essential("FUSE", || self.server.files.release(inode(number)));
        reply.ok();
    }
}

impl Server {
    async fn wait<T>(
        &self,
        asker: Asker,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Errno> {
        errno_of(
            self.patience
                .within(asker, || self.files.is_ending(), work)
                .await,
        )
    }

    /// The entries are `.`, `..` and the children. Each comes with the offset of the next one.
    fn add_entries(
        &self,
        tree: &Tree,
        folder: Inode,
        offset: usize,
        reply: &mut ReplyDirectoryPlus,
    ) {
        let children = tree.listing(folder).map_or(&[][..], |it| &it.children);
        for offset in offset..children.len() + 2 {
            let (inode, name) = match offset.checked_sub(2).map(|it| children[it]) {
                Some(child) => (child, tree.node(child).name()),
                None if offset == 0 => (folder, ".".into()),
                None => (tree.node(folder).parent, "..".into()),
            };
            let (attributes, next) = (self.attributes(inode, tree.node(inode)), offset as u64 + 1);
            let is_full = reply.add(next, &*name, &KEPT, &attributes, Generation(0));
            if is_full {
                return;
            }
        }
    }

    fn attributes(&self, inode: Inode, node: &Node) -> FileAttr {
        let ino = INodeNo(inode.0.into());
        if node.is_folder {
            return FileAttr { ino, ..self.common };
        }
        let modified = SystemTime::UNIX_EPOCH + Duration::from_millis(node.modified.0);
        FileAttr {
            ino,
            size: node.size,
            blocks: node.size.div_ceil(512),
            atime: modified,
            mtime: modified,
            ctime: modified,
            kind: FileType::RegularFile,
            perm: self.file_mode,
            ..self.common
        }
    }
}

fn inode(number: INodeNo) -> Inode {
    Inode(u32::try_from(number.0).expect("the kernel knows only our inodes"))
}

/// A program gets only the number, so the reason is printed. Failures of read-ahead do not come here.
fn errno_of<T>(waited: Result<Result<T, Failure>, GiveUp>) -> Result<T, Errno> {
    waited
        .inspect_err(|reason| notice(reason))?
        .map_err(|failure| {
            notice(&failure);
            match failure {
                Failure::Refused(_) => Errno::EACCES,
                Failure::Erased | Failure::Rewritten => Errno::ESTALE,
                Failure::Unavailable(_) | Failure::Ended => Errno::EIO,
            }
        })
}
