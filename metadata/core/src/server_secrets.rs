//! A metadata server's key file: the keys that are never in the log, the store or a snapshot.
//!
//! ```text
//! secrets file      magic (8) ‖ format version (4) ‖ cluster (16) ‖ node (8) ‖ wrap length (4)
//!                   ‖ wrap under the root key (`seal::wrap`) ‖ CRC-64/NVME of everything before (8)
//! wrapped           storage key (32) ‖ ring keys: count (2) ‖ (version (4) ‖ key (32))*
//!                   ‖ the cluster authority's key: length (2) ‖ PKCS#8; length 0 if it is kept elsewhere
//! root key file     the root key (32), nothing else
//! ```
//!
//! Integers are big-endian. Both files have mode 0600. Format 1 ends after the ring keys. Invariant: both files and
//! their names are durable before Raft first starts. A server with a log but without its key file never starts over. It
//! has lost the log's keys, and must not rejoin as if it had never voted.

mod secrets_file;

use metadata_state::checksum::{CHECKSUM, checksum};
use seal::wrap::{UnwrapError, unwrap_server_secrets, wrap_server_secrets};
use seal::{Provider, RingKey, RootKey, StorageKey};
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use types::{ClusterId, NodeId};
use zeroize::Zeroizing;

pub use secrets_file::FIRST;
pub use secrets_file::SecretsFile;

const MAGIC: &[u8; 8] = b"SRoomSlt";
const FORMAT: u32 = 2;
/// The format without the authority's key.
const WITHOUT_AUTHORITY: u32 = 1;
const HEAD: usize = 8 + 4 + 16 + 8 + 4;
const KEY: usize = 32;
const PRIVATE: u32 = 0o600;
/// The root key is never rotated in place yet.
const ROOT_VERSION: u32 = 1;

/// Why a server's keys cannot be read. None of these errors passes by itself.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecretsError {
    /// A file cannot be read or written.
    #[error("using {path}")]
    Io {
        /// The file.
        path: PathBuf,
        /// What went wrong.
        #[source]
        source: io::Error,
    },
    /// Other users may read or write the file.
    #[error("{path} has mode {mode:o}: only its owner may use it (chmod 600)")]
    Exposed {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The file does not contain a root key.
    #[error("{path} does not hold a root key of 32 bytes")]
    NotARootKey {
        /// The file.
        path: PathBuf,
    },
    /// The key file exists, but not the root key that opens it.
    #[error(
        "{path} is missing, and the secrets file `slot` beside it was made with it: restore it"
    )]
    RootMissing {
        /// Where it must be.
        path: PathBuf,
    },
    /// There is a log, but no key file.
    #[error("{path} is missing, and there is a log that was sealed with its keys: restore it")]
    SecretsMissing {
        /// Where it must be.
        path: PathBuf,
    },
    /// The file is damaged, or is no key file.
    #[error(
        "{path} is damaged, or is not a secrets file: restore it, or take this server out (metadata remove) and join a new one"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
    },
    /// A later build has written the file.
    #[error(
        "the secrets file `slot` has format version {0}, which this build does not know (it knows {FORMAT})"
    )]
    Version(u32),
    /// The key file belongs to another server.
    #[error("the secrets file `slot` belongs to {node} of cluster {cluster}")]
    Foreign {
        cluster: ClusterId,
        /// Its server.
        node: NodeId,
    },
    /// Two different ring keys have the same version.
    #[error("the secrets file `slot` holds another master key of version {0}")]
    OtherRing(u32),
    /// The root key does not open the key file.
    #[error("the secrets file `slot` does not open under the root key")]
    Refused(#[from] UnwrapError),
}

/// Whether this server has run before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogHistory {
    /// Its log is empty, so a key file may be created.
    Empty,
    /// It has a log, so its key file must exist.
    Exists,
}

/// The paths of a server's key files.
#[derive(Clone, Debug)]
pub struct KeyFiles {
    pub root: PathBuf,
    /// The secrets file. It is called `slot` on the disk.
    pub secrets: PathBuf,
    /// The root key, if it is not in its file.
    given: Option<RootKey>,
}

impl KeyFiles {
    /// The files at these paths.
    pub fn new(root: PathBuf, secrets: PathBuf) -> Self {
        let given = None;
        Self {
            root,
            secrets,
            given,
        }
    }

    /// The same key file with a root key that is kept elsewhere.
    #[must_use]
    pub fn with_root(self, root: RootKey) -> Self {
        let given = Some(root);
        Self { given, ..self }
    }

    /// Where the next root key is until the key file is sealed under it. Whichever of the two opens the key file counts.
    pub fn next_root(&self) -> PathBuf {
        self.root.with_file_name("next.key")
    }

    fn root_key(&self) -> Result<Option<RootKey>, SecretsError> {
        match &self.given {
            Some(given) => Ok(Some(given.clone())),
            None => open_root(&self.root),
        }
    }

    /// The root key, which must exist.
    fn existing_root_key(&self) -> Result<RootKey, SecretsError> {
        self.root_key()?.ok_or_else(|| SecretsError::RootMissing {
            path: self.root.clone(),
        })
    }
}

/// The owner of a key file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecretsOwner {
    pub cluster: ClusterId,
    /// The server.
    pub node: NodeId,
}

/// A metadata server's keys.
#[derive(Clone, Debug)]
pub struct ServerSecrets {
    /// Seals this server's log and snapshot files.
    pub storage: StorageKey,
    /// They wrap the buckets' keys. The last one is the newest. Never empty.
    pub rings: Vec<RingKey>,
    /// Signs certificates, if the metadata servers do that.
    pub authority: Option<AuthorityKey>,
}

/// The cluster authority's private key, in PKCS#8. It is wiped when it is dropped, and never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct AuthorityKey(Zeroizing<Vec<u8>>);

impl AuthorityKey {
    /// From its encoding.
    pub fn new(key: Zeroizing<Vec<u8>>) -> Self {
        Self(key)
    }

    /// The encoded key.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for AuthorityKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AuthorityKey(..)")
    }
}

impl ServerSecrets {
    /// New keys for a new cluster. A server that joins gets the cluster's ring keys instead.
    pub fn random() -> Self {
        Self {
            storage: StorageKey::random(),
            rings: vec![RingKey::random(1)],
            authority: None,
        }
    }

    /// The newest of its ring keys.
    ///
    /// # Panics
    /// Never, because there is at least one.
    pub fn ring(&self) -> &RingKey {
        self.rings.last().expect("a secrets file holds a ring key")
    }

    /// Reads a server's keys. The very first start creates root key and key file, which are durable when this returns.
    ///
    /// # Errors
    /// When a file is missing that must exist, belongs to another server, is accessible to others, or does not open.
    pub fn open_or_create(
        files: &KeyFiles,
        provider: &dyn Provider,
        cluster: ClusterId,
        node: NodeId,
        before: LogHistory,
    ) -> Result<Self, SecretsError> {
        Self::open_or_make(files, provider, cluster, node, before, Self::random)
    }

    /// The same for one server of several. A new key file gets the ring keys of the others.
    ///
    /// # Errors
    /// As above.
    pub fn open_or_join(
        files: &KeyFiles,
        provider: &dyn Provider,
        cluster: ClusterId,
        node: NodeId,
        before: LogHistory,
        rings: &[RingKey],
    ) -> Result<Self, SecretsError> {
        Self::open_or_make(files, provider, cluster, node, before, || Self {
            storage: StorageKey::random(),
            rings: rings.to_vec(),
            authority: None,
        })
    }

    /// The owner of a key file, which is readable without a key.
    ///
    /// # Errors
    /// When it cannot be read, is readable by others, or is damaged.
    pub fn owner(path: &Path) -> Result<SecretsOwner, SecretsError> {
        let bytes = read_private(path)?;
        let damaged = || SecretsError::Damaged {
            path: path.to_owned(),
        };
        let found = ParsedSecretsFile::new(&bytes).ok_or_else(damaged)?;
        Ok(SecretsOwner {
            cluster: found.cluster,
            node: found.node,
        })
    }

    /// Reads the keys of a server that already has them.
    ///
    /// # Errors
    /// As above.
    pub fn open(
        files: &KeyFiles,
        provider: &dyn Provider,
        cluster: ClusterId,
        node: NodeId,
    ) -> Result<Self, SecretsError> {
        Self::open_or_create(files, provider, cluster, node, LogHistory::Exists)
    }

    /// The same for a server that may be new. Its key file is then created with these keys.
    ///
    /// # Errors
    /// As above.
    pub fn open_or_make(
        files: &KeyFiles,
        provider: &dyn Provider,
        cluster: ClusterId,
        node: NodeId,
        before: LogHistory,
        make: impl FnOnce() -> Self,
    ) -> Result<Self, SecretsError> {
        let exists = files
            .secrets
            .try_exists()
            .map_err(in_file(&files.secrets))?;
        match (exists, before) {
            (false, LogHistory::Exists) => Err(SecretsError::SecretsMissing {
                path: files.secrets.clone(),
            }),
            (false, LogHistory::Empty) => {
                let root = match files.root_key()? {
                    Some(root) => root,
                    None => create_root(&files.root)?,
                };
                let secrets = make();
                let bytes = secrets.encode(provider, &root, cluster, node);
                write_private(&files.secrets, &bytes)?;
                Ok(secrets)
            }
            (true, _) => {
                let root = files.existing_root_key()?;
                let bytes = read_private(&files.secrets)?;
                Self::decode(&files.secrets, &bytes, provider, &root, cluster, node)
            }
        }
    }

    /// Writes the key file again, under another root key. The file is the old or the new one at any time.
    ///
    /// # Errors
    /// When the root key or the file cannot be used.
    pub fn reseal(
        &self,
        files: &KeyFiles,
        provider: &dyn Provider,
        SecretsOwner { cluster, node }: SecretsOwner,
    ) -> Result<(), SecretsError> {
        let root = files.existing_root_key()?;
        let bytes = self.encode(provider, &root, cluster, node);
        // An unreadable file must not replace a readable one.
        Self::decode(&files.secrets, &bytes, provider, &root, cluster, node)?;
        write_private(&files.secrets, &bytes)
    }

    /// Writes the key file again, under a new root key if that is in its file. Whoever finds the old bytes of the key file
    /// on a disk then needs the old root key as well, which is overwritten.
    pub(crate) fn reseal_anew(
        &self,
        files: &KeyFiles,
        provider: &dyn Provider,
        owner: SecretsOwner,
    ) -> Result<(), SecretsError> {
        if files.given.is_some() {
            return self.reseal(files, provider, owner);
        }
        let (root, next) = (RootKey::random(ROOT_VERSION), files.next_root());
        write_private(&next, root.expose())?;
        self.reseal(&files.clone().with_root(root), provider, owner)?;
        let replaced = (|| {
            let mut old = OpenOptions::new().write(true).open(&files.root)?;
            old.write_all(&[0; KEY])?;
            old.sync_all()?;
            fs::rename(&next, &files.root)?;
            sync_folder_of(&files.root)
        })();
        replaced.map_err(in_file(&files.root))
    }

    fn encode(
        &self,
        provider: &dyn Provider,
        root: &RootKey,
        cluster: ClusterId,
        node: NodeId,
    ) -> Vec<u8> {
        let authority = self.authority.as_ref();
        let authority = authority.map_or(&[][..], AuthorityKey::expose);
        let length = KEY + 2 + self.rings.len() * (4 + KEY) + 2 + authority.len();
        let mut secret = Zeroizing::new(Vec::with_capacity(length));
        secret.extend_from_slice(self.storage.expose());
        let count = u16::try_from(self.rings.len()).expect("ring keys are few");
        secret.extend_from_slice(&count.to_be_bytes());
        for ring in &self.rings {
            secret.extend_from_slice(&ring.version().to_be_bytes());
            secret.extend_from_slice(ring.expose());
        }
        let length = u16::try_from(authority.len()).expect("a key is short");
        secret.extend_from_slice(&length.to_be_bytes());
        secret.extend_from_slice(authority);
        let wrap = wrap_server_secrets(provider, root, cluster, node, &secret);
        let length = u32::try_from(wrap.len()).expect("a secrets file is small");
        let mut bytes = Vec::with_capacity(HEAD + wrap.len() + CHECKSUM);
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&FORMAT.to_be_bytes());
        bytes.extend_from_slice(cluster.as_bytes());
        bytes.extend_from_slice(&node.to_be_bytes());
        bytes.extend_from_slice(&length.to_be_bytes());
        bytes.extend_from_slice(&wrap);
        let crc = checksum(&bytes);
        bytes.extend_from_slice(&crc);
        bytes
    }

    fn decode(
        path: &Path,
        bytes: &[u8],
        provider: &dyn Provider,
        root: &RootKey,
        cluster: ClusterId,
        node: NodeId,
    ) -> Result<Self, SecretsError> {
        let damaged = || SecretsError::Damaged {
            path: path.to_owned(),
        };
        let found = ParsedSecretsFile::new(bytes).ok_or_else(damaged)?;
        if ![WITHOUT_AUTHORITY, FORMAT].contains(&found.version) {
            return Err(SecretsError::Version(found.version));
        }
        if (found.cluster, found.node) != (cluster, node) {
            return Err(SecretsError::Foreign {
                cluster: found.cluster,
                node: found.node,
            });
        }
        let secret = unwrap_server_secrets(provider, root, found.wrap, cluster, node)?;
        decode_secrets(found.version, &secret).ok_or_else(damaged)
    }
}

/// The parts of a key file whose checksum matches.
struct ParsedSecretsFile<'a> {
    version: u32,
    cluster: ClusterId,
    node: NodeId,
    wrap: &'a [u8],
}

impl<'a> ParsedSecretsFile<'a> {
    fn new(bytes: &'a [u8]) -> Option<Self> {
        let (body, crc) = bytes.split_last_chunk::<CHECKSUM>()?;
        if checksum(body) != *crc {
            return None;
        }
        let rest = body.strip_prefix(MAGIC)?;
        let (version, rest) = rest.split_first_chunk()?;
        let (cluster, rest) = rest.split_first_chunk()?;
        let (node, rest) = rest.split_first_chunk()?;
        let (length, wrap) = rest.split_first_chunk()?;
        (usize::try_from(u32::from_be_bytes(*length)).ok()? == wrap.len()).then_some(Self {
            version: u32::from_be_bytes(*version),
            cluster: ClusterId::new(*cluster),
            node: NodeId::new(u64::from_be_bytes(*node)),
            wrap,
        })
    }
}

fn decode_secrets(version: u32, secret: &[u8]) -> Option<ServerSecrets> {
    let (storage, rest) = secret.split_first_chunk::<KEY>()?;
    let (count, mut rest) = rest.split_first_chunk::<2>()?;
    let mut rings = Vec::new();
    for _ in 0..u16::from_be_bytes(*count) {
        let (version, after) = rest.split_first_chunk::<4>()?;
        let (key, after) = after.split_first_chunk::<KEY>()?;
        rings.push(RingKey::new(u32::from_be_bytes(*version), *key));
        rest = after;
    }
    let mut authority = None;
    if version != WITHOUT_AUTHORITY {
        let (length, key) = rest.split_first_chunk::<2>()?;
        if key.len() != usize::from(u16::from_be_bytes(*length)) {
            return None;
        }
        authority = (!key.is_empty()).then(|| AuthorityKey(Zeroizing::new(key.to_vec())));
        rest = &[];
    }
    (rest.is_empty() && !rings.is_empty()).then_some(ServerSecrets {
        storage: StorageKey::new(*storage),
        rings,
        authority,
    })
}

/// Creates a root key of 32 random bytes, which is durable when this returns.
fn create_root(path: &Path) -> Result<RootKey, SecretsError> {
    let root = RootKey::random(ROOT_VERSION);
    write_private(path, root.expose())?;
    Ok(root)
}

fn open_root(path: &Path) -> Result<Option<RootKey>, SecretsError> {
    if !path.try_exists().map_err(in_file(path))? {
        return Ok(None);
    }
    let bytes = read_private(path)?;
    let raw: [u8; KEY] = bytes[..]
        .try_into()
        .map_err(|_| SecretsError::NotARootKey {
            path: path.to_owned(),
        })?;
    Ok(Some(RootKey::new(ROOT_VERSION, raw)))
}

fn read_private(path: &Path) -> Result<Zeroizing<Vec<u8>>, SecretsError> {
    let metadata = fs::metadata(path).map_err(in_file(path))?;
    let mode = metadata.permissions().mode() & 0o777;
    if mode & 0o077 != 0 {
        return Err(SecretsError::Exposed {
            path: path.to_owned(),
            mode,
        });
    }
    fs::read(path).map(Zeroizing::new).map_err(in_file(path))
}

/// Writes a file completely, and durably with its name, or not at all.
fn write_private(path: &Path, bytes: &[u8]) -> Result<(), SecretsError> {
    let unfinished = path.with_extension("new");
    let written = (|| {
        match fs::remove_file(&unfinished) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(PRIVATE)
            .open(&unfinished)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&unfinished, path)?;
        sync_folder_of(path)
    })();
    written.map_err(in_file(path))
}

fn sync_folder_of(path: &Path) -> io::Result<()> {
    let folder = path.parent().unwrap_or(Path::new("."));
    let folder = if folder.as_os_str().is_empty() {
        Path::new(".")
    } else {
        folder
    };
    File::open(folder)?.sync_all()
}

fn in_file(path: &Path) -> impl FnOnce(io::Error) -> SecretsError {
    let path = path.to_owned();
    |source| SecretsError::Io { path, source }
}
