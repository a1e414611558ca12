//! The files of the trail, of three kinds.
//!
//! ```text
//! as written   a frame of the trail in each frame of the file, which takes 4 KiB at least
//! packed       as many as fit into 1 MiB in each frame of the file; only early releases wrote these
//! compact      the same, compressed and with an index (`compact/`)
//! ```

use super::chain::TrailFrame;
use super::compact::{self, CompactFile};
use disk::DiskIo;
use messages::trail::TrailHead;
use metadata_raft::frame_file::{FrameError, FrameFile, FrameFileKind, FrameSealer};
use seal::{Provider, StorageKey};
use std::io;
use std::sync::Arc;

/// The most frequent one first.
const KINDS: [FrameFileKind; 3] = [
    FrameFileKind::CompactTrail,
    FrameFileKind::PackedTrail,
    FrameFileKind::Trail,
];

/// The keys of a server's files.
#[derive(Clone)]
pub(super) struct TrailSealing {
    pub(super) provider: Arc<dyn Provider>,
    storage: FrameSealer,
    /// Compact files may leave the server, so they have a key of their own.
    pub(super) key: StorageKey,
}

impl TrailSealing {
    pub(super) fn new(provider: Arc<dyn Provider>, storage: StorageKey) -> Self {
        Self {
            key: storage.for_trail(),
            storage: FrameSealer::new(Arc::clone(&provider), storage),
            provider,
        }
    }

    pub(super) fn of(&self, kind: FrameFileKind) -> FrameSealer {
        match kind {
            FrameFileKind::CompactTrail => {
                FrameSealer::new(Arc::clone(&self.provider), self.key.clone())
            }
            _ => self.storage.clone(),
        }
    }
}

pub(super) struct TrailFile {
    pub(super) file: Arc<FrameFile>,
    pub(super) kind: FrameFileKind,
}

impl TrailFile {
    pub(super) async fn open(
        disk: &dyn DiskIo,
        number: u32,
        sealing: &TrailSealing,
    ) -> Result<Self, FrameError> {
        let file = disk.open(&file_name(number)).await?;
        for kind in KINDS {
            match FrameFile::of(Arc::clone(&file), kind, &sealing.of(kind)).await {
                // A copy of another file under this name is as good as damage.
                Ok(file) if file.number != number => break,
                Ok(file) => {
                    let file = Arc::new(file);
                    return Ok(Self { file, kind });
                }
                Err(FrameError::Header) => {}
                Err(error) => return Err(error),
            }
        }
        Err(FrameError::Header)
    }

    pub(super) fn is_packed(&self) -> bool {
        self.kind != FrameFileKind::Trail
    }

    /// Reads its summary. `None`: it is not compact, or the summary is damaged.
    pub(super) async fn compact(&self) -> io::Result<Option<CompactFile>> {
        match self.kind {
            FrameFileKind::CompactTrail => {
                Ok(intact(CompactFile::open(Arc::clone(&self.file)).await)?.ok())
            }
            _ => Ok(None),
        }
    }

    /// The end of the trail before this file. `None`: the file has no frame, or is damaged.
    pub(super) async fn begins(&self) -> io::Result<Option<TrailHead>> {
        if let Some(file) = self.compact().await? {
            return Ok(file.segments().next().map(|first| first.span.before));
        }
        let Ok(Some(frame)) = self.file.frames().await?.next().await else {
            return Ok(None);
        };
        let frames = self.unpack(frame.plain).await?.unwrap_or_default();
        let first = frames.first().and_then(|plain| TrailFrame::parse(plain));
        Ok(first.map(|frame| frame.before))
    }

    /// The frames of the trail in a frame of the file. `None`: it belongs to the index, which follows all of them.
    pub(super) async fn unpack(&self, plain: Vec<u8>) -> io::Result<Option<Vec<Vec<u8>>>> {
        match self.kind {
            FrameFileKind::CompactTrail => compact::frames_in(plain).await,
            FrameFileKind::PackedTrail => Ok(Some(split(&plain))),
            _ => Ok(Some(vec![plain])),
        }
    }
}

/// Tells a disk that fails from bytes that are damaged, which it describes.
pub(super) fn intact<T>(read: Result<T, FrameError>) -> io::Result<Result<T, String>> {
    match read {
        Err(FrameError::Io(error)) => Err(error),
        read => Ok(read.map_err(|error| error.to_string())),
    }
}

/// Adds a frame of the trail to a piece. A frame of a packed file has the same form.
pub(super) fn push_frame(pack: &mut Vec<u8>, plain: &[u8]) {
    let length = u32::try_from(plain.len()).expect("frames are far below 4 GiB");
    pack.extend_from_slice(&length.to_be_bytes());
    pack.extend_from_slice(plain);
}

/// The frames that [`push_frame`] has added.
pub(super) fn split(mut rest: &[u8]) -> Vec<Vec<u8>> {
    let mut frames = Vec::new();
    while let Some((length, tail)) = rest.split_first_chunk::<4>() {
        let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        let Some((frame, tail)) = tail.split_at_checked(length) else {
            break;
        };
        frames.push(frame.to_vec());
        rest = tail;
    }
    frames
}

/// The numbers of the files, in order.
pub(super) async fn file_numbers(disk: &dyn DiskIo) -> io::Result<Vec<u32>> {
    let files = disk.list().await?;
    let mut numbers: Vec<u32> = files
        .iter()
        .filter_map(|entry| file_number(&entry.name))
        .collect();
    numbers.sort_unstable();
    Ok(numbers)
}

pub(super) fn file_name(number: u32) -> String {
    format!("trail-{number:08x}")
}

pub(super) fn file_number(name: &str) -> Option<u32> {
    let number = u32::from_str_radix(name.strip_prefix("trail-")?, 16).ok()?;
    (file_name(number) == name).then_some(number)
}
