//! The servers that are measured: child processes, which end with this process, or an endpoint that the user names.

use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use strongroom_tests::{Cluster, Credentials, Joined, Keeper, Shape};

pub(crate) const STRONGROOM: &str = "strongroom";
pub(crate) const REFERENCE: &str = "reference";
const BUCKET: &str = "bench";
/// From the start of a server to its first answer.
pub(super) const READY_WITHIN: Duration = Duration::from_secs(90);

/// A server and its endpoints.
pub(crate) struct Server {
    pub(crate) name: String,
    pub(super) http: Option<String>,
    https: Option<String>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) access_key: String,
    pub(crate) secret_key: String,
    pub(super) bucket: String,
    behind: Behind,
}

enum Behind {
    Cluster(Cluster),
    Child(Guarded),
    Somebody,
}

impl Server {
    /// `strongroom dev` with six disks in one folder, the profile 4+2, and a read cache.
    pub(crate) fn strongroom(program: &Path, cache_mib: u64) -> Result<Self> {
        let further = ["--read-cache-mib", &cache_mib.to_string()];
        Self::dev(program, "bench", &further)
    }

    /// The same with other options, in a folder with this name.
    pub(crate) fn dev(program: &Path, name: &str, further: &[&str]) -> Result<Self> {
        let cluster = Cluster::start_program(program, name, Shape::default(), further)?;
        let credentials = cluster.credentials()?;
        let mut server = Self {
            name: STRONGROOM.into(),
            http: None,
            https: None,
            ca: Some(cluster.data().join("ca.pem")),
            access_key: credentials.access_key,
            secret_key: credentials.secret_key,
            bucket: BUCKET.into(),
            behind: Behind::Cluster(cluster),
        };
        server.look_up();
        Ok(server)
    }

    /// The gateway of a cluster of processes, which serves both schemes.
    pub(crate) fn gateway(cluster: &Joined, key: Credentials) -> Result<Self> {
        let (gateway, home) = (&cluster.gateway, cluster.folder("metadata-0"));
        Ok(Self {
            name: STRONGROOM.into(),
            http: Some(format!("http://{}", gateway.address("s3")?)),
            https: Some(format!("https://{}", gateway.address("s3-tls")?)),
            ca: Some(home.join("ca.pem")),
            access_key: key.access_key,
            secret_key: key.secret_key,
            bucket: BUCKET.into(),
            behind: Behind::Somebody,
        })
    }

    /// The load program's own server.
    pub(crate) fn reference(load: &Path, certificate: &Path) -> Result<Self> {
        Self::reference_by(
            Command::new(load).arg("reference").arg(certificate),
            certificate,
        )
    }

    /// The same, started by this command.
    pub(super) fn reference_by(command: &mut Command, certificate: &Path) -> Result<Self> {
        let (child, printed) = Guarded::until_ready(command)?;
        let find = |name: &str| {
            let line = printed.iter().find_map(|line| line.strip_prefix(name));
            line.map(|url| url.trim().to_owned())
        };
        Ok(Self {
            name: REFERENCE.into(),
            http: Some(find("s3 ").context("the reference names no address")?),
            https: find("s3-tls "),
            ca: Some(certificate.join("cert.pem")),
            access_key: "reference".into(),
            secret_key: "reference".into(),
            bucket: BUCKET.into(),
            behind: Behind::Child(child),
        })
    }

    /// A program that serves S3 on this port once it is ready. `https`: another port, and who signed its certificate.
    pub(crate) fn child(
        name: &str,
        child: Guarded,
        http: u16,
        https: Option<(u16, PathBuf)>,
        (access_key, secret_key): (&str, &str),
    ) -> Self {
        Self {
            name: name.into(),
            http: Some(format!("http://127.0.0.1:{http}")),
            https: https
                .as_ref()
                .map(|(port, _)| format!("https://127.0.0.1:{port}")),
            ca: https.map(|(_, ca)| ca),
            access_key: access_key.into(),
            secret_key: secret_key.into(),
            bucket: BUCKET.into(),
            behind: Behind::Child(child),
        }
    }

    /// `NAME=ENDPOINT,KEY,SECRET[,CA]`.
    pub(crate) fn peer(peer: &str) -> Result<Self> {
        let (name, rest) = peer.split_once('=').context("a peer is NAME=ENDPOINT,…")?;
        let fields: Vec<&str> = rest.split(',').collect();
        let (endpoint, access_key, secret_key, ca) = match fields[..] {
            [endpoint, access_key, secret_key] => (endpoint, access_key, secret_key, None),
            [endpoint, access_key, secret_key, ca] => (endpoint, access_key, secret_key, Some(ca)),
            _ => bail!("{peer}: a peer is NAME=ENDPOINT,KEY,SECRET or NAME=ENDPOINT,KEY,SECRET,CA"),
        };
        let tls = endpoint.starts_with("https://");
        let url = Some(endpoint.to_owned());
        let (http, https) = if tls { (None, url) } else { (url, None) };
        Ok(Self {
            name: name.into(),
            http,
            https,
            ca: ca.map(PathBuf::from),
            access_key: access_key.into(),
            secret_key: secret_key.into(),
            bucket: BUCKET.into(),
            behind: Behind::Somebody,
        })
    }

    pub(crate) fn endpoint(&self, scheme: &str) -> Option<&str> {
        match scheme {
            "http" => self.http.as_deref(),
            _ => self.https.as_deref(),
        }
    }

    /// The server's processes, if this process has started them.
    pub(crate) fn processes(&self) -> Vec<u32> {
        match &self.behind {
            Behind::Cluster(cluster) => vec![cluster.pid()],
            Behind::Child(guarded) => vec![guarded.child.id()],
            Behind::Somebody => Vec::new(),
        }
    }

    /// Restarts Strongroom on its data, so that its memory holds nothing of earlier measurements.
    pub(crate) fn refresh(&mut self) -> Result<()> {
        if let Behind::Cluster(cluster) = &mut self.behind {
            cluster.stop()?;
            cluster.start_again()?;
            self.look_up();
        }
        Ok(())
    }

    /// The cluster, if this is Strongroom.
    pub(crate) fn cluster(&self) -> Option<&Cluster> {
        match &self.behind {
            Behind::Cluster(cluster) => Some(cluster),
            _ => None,
        }
    }

    fn look_up(&mut self) {
        if let Behind::Cluster(cluster) = &self.behind {
            let endpoints = cluster.endpoints();
            self.http = Some(format!("http://{}", endpoints.s3));
            self.https = Some(format!("https://{}", endpoints.s3_tls));
        }
    }
}

/// The read cache that a gateway has unless it is configured.
pub(crate) fn default_cache_mib() -> u64 {
    memory_mib() / 8
}

/// The memory of this machine.
pub(crate) fn memory_mib() -> u64 {
    let info = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = total.and_then(|text| text.trim().trim_end_matches(" kB").parse().ok());
    kib.unwrap_or(0u64) >> 10
}

/// Two disks that are missing until this is dropped.
pub(crate) struct Lost<'a> {
    cluster: &'a Cluster,
    moved: Vec<(PathBuf, PathBuf)>,
}

impl<'a> Lost<'a> {
    /// Moves the folders of two disks away, and waits until the cluster has noticed.
    pub(crate) fn two(cluster: &'a Cluster) -> Result<Self> {
        let mut lost = Self {
            cluster,
            moved: Vec::new(),
        };
        for disk in [1, 4] {
            let folder = cluster.disk(disk);
            let aside = folder.with_extension("aside");
            fs::rename(&folder, &aside).context("moving a disk away")?;
            lost.moved.push((aside, folder));
        }
        serving(cluster, 4)?;
        Ok(lost)
    }

    /// Moves the folders back, and waits until the disks serve.
    pub(crate) fn back(mut self) -> Result<()> {
        for (aside, folder) in std::mem::take(&mut self.moved) {
            fs::rename(aside, folder).context("putting a disk back")?;
        }
        serving(self.cluster, 6)
    }
}

impl Drop for Lost<'_> {
    fn drop(&mut self) {
        for (aside, folder) in &self.moved {
            // An error does not matter: the cluster's folder is removed as a whole.
            let _ = fs::rename(aside, folder);
        }
    }
}

fn serving(cluster: &Cluster, wanted: usize) -> Result<()> {
    let begun = Instant::now();
    loop {
        let output = cluster.run(&["status", "--json"])?;
        let status: serde_json::Value = serde_json::from_slice(&output.stdout)?;
        let disks = status["disks"].as_array().context("no disks in a status")?;
        let serving = disks.iter().filter(|disk| disk["state"] == "Serving");
        if serving.count() == wanted {
            return Ok(());
        }
        ensure!(
            begun.elapsed() < READY_WITHIN,
            "{wanted} disks did not serve within {READY_WITHIN:?}"
        );
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// A child process that is killed when this is dropped or when this process ends.
pub(crate) struct Guarded {
    child: Child,
    keeper: Option<Keeper>,
    folder: Option<PathBuf>,
}

impl Guarded {
    /// `folder` belongs to the child, and is removed with it.
    pub(crate) fn start(command: &mut Command, folder: Option<PathBuf>) -> Result<Self> {
        let child = command.stdin(Stdio::null()).spawn();
        let child = child.with_context(|| format!("starting {command:?}"))?;
        let nothing = PathBuf::from("/nonexistent");
        let keeper = Keeper::watch(child.id(), folder.as_ref().unwrap_or(&nothing))?;
        Ok(Self {
            child,
            keeper: Some(keeper),
            folder,
        })
    }

    /// Starts a program, and waits until it prints `ready`. Returns the lines before that.
    pub(super) fn until_ready(command: &mut Command) -> Result<(Self, Vec<String>)> {
        let mut guarded = Self::start(command.stdout(Stdio::piped()), None)?;
        let out = guarded.child.stdout.take().context("no standard output")?;
        let mut printed = Vec::new();
        for line in BufReader::new(out).lines() {
            match line? {
                line if line == "ready" => return Ok((guarded, printed)),
                line => printed.push(line),
            }
        }
        bail!("{command:?} ended before it was ready")
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        // A destructor cannot report errors. The keeper cleans up what is left.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if let Some(keeper) = self.keeper.take() {
            let _ = keeper.dismiss();
        }
        if let Some(folder) = &self.folder {
            let _ = fs::remove_dir_all(folder);
        }
    }
}

/// Finds free ports, and returns none twice: servers take theirs some time later. The port 10 000 above each is free,
/// too, because SeaweedFS uses it for gRPC.
pub(crate) fn ports(count: usize) -> Result<Vec<u16>> {
    static NEXT: Mutex<Option<u16>> = Mutex::new(None);
    let mut next = NEXT.lock().unwrap_or_else(PoisonError::into_inner);
    let begin = 20_000 + u16::try_from(std::process::id() % 2_000).expect("below 2 000");
    let free = |port: &u16| {
        let both = [*port, port + 10_000];
        both.iter()
            .all(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
    };
    let candidates = next.unwrap_or(begin)..30_000;
    let found: Vec<u16> = candidates.filter(free).take(count).collect();
    ensure!(found.len() == count, "no {count} free ports");
    *next = found.last().map(|port| port + 1);
    Ok(found)
}
