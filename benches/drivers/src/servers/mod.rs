//! The servers that are measured: child processes, which end with this process, or an endpoint that the user names.

pub(crate) mod garage;
pub(crate) mod guarded;
pub(crate) mod lost;
pub(crate) mod minio;
pub(crate) mod seaweedfs;

use anyhow::{Context, Result, bail, ensure};
use bench_report::memory_mib;
use guarded::Guarded;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use strongroom_tests::{Cluster, Credentials, Joined, Layout, Shape};
use xtask_tools::run;

pub(crate) const STRONGROOM: &str = "strongroom";
/// The same program as `strongroom dev`.
pub(crate) const ONE_PROCESS: &str = "one-process";
/// Another program as processes. Further ones have a number after this name.
pub(crate) const EARLIER: &str = "earlier";
pub(crate) const REFERENCE: &str = "reference";
/// The least work that large objects need.
pub(crate) const FLOOR: &str = "floor";
const BUCKET: &str = "bench";
/// From the start of a server to its first answer.
pub(crate) const READY_WITHIN: Duration = Duration::from_secs(90);

/// A server and its endpoints.
pub(crate) struct Server {
    pub(crate) name: String,
    pub(crate) http: Option<String>,
    https: Option<String>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) access_key: String,
    pub(crate) secret_key: String,
    pub(crate) bucket: String,
    behind: Behind,
}

enum Behind {
    Cluster(Cluster),
    Processes(Box<Joined>),
    Child(Guarded),
    /// Children in a network namespace, which the last of them keeps open.
    Namespace(Vec<Guarded>),
    Somebody,
}

impl Server {
    /// `strongroom dev` with six disks in one folder, the profile 4+2, and a read cache.
    pub(crate) fn strongroom(program: &Path, cache_mib: u64) -> Result<Self> {
        Self::dev(
            program,
            "bench",
            &["--read-cache-mib", &cache_mib.to_string()],
        )
    }

    /// Three metadata servers, three storage servers with two disks each, and a gateway, all with their defaults.
    pub(crate) fn deployed(program: &Path) -> Result<Self> {
        Self::deployed_with(STRONGROOM, program, &[], &[])
    }

    /// The same under a name, and with further lines in the configurations of the gateway and the metadata servers.
    pub(crate) fn deployed_with(
        name: &str,
        program: &Path,
        gateway_keys: &[&str],
        metadata_keys: &'static [&'static str],
    ) -> Result<Self> {
        let gateway_keys = gateway_keys.iter().chain(&["s3_tls = \"127.0.0.1:0\""]);
        let layout = Layout {
            storage: 3,
            // A process of MinIO has a third of the disks, too.
            has_one_near_storage: true,
            metadata_keys,
            gateway_keys: gateway_keys.map(|&line| line.into()).collect(),
            ..Layout::default()
        };
        let folder = format!("bench-processes-{name}");
        let cluster = Joined::start_laid_out(program.to_owned(), &folder, layout)?;
        let mut server = Self::gateway(&cluster, cluster.credentials()?)?;
        server.name = name.into();
        server.behind = Behind::Processes(Box::new(cluster));
        Ok(server)
    }

    /// `strongroom dev` with other options, in a folder with this name.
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
        server.look_up()?;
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

    /// The load program's floor, with its files in a folder that is removed with it.
    pub(crate) fn floor(load: &Path, folder: &Path) -> Result<Self> {
        let mut command = Command::new(load);
        let started =
            Guarded::until_ready_in(command.arg("floor").arg(folder), Some(folder.to_owned()))?;
        Ok(Self {
            name: FLOOR.into(),
            ..Self::of_load_program(started, None)?
        })
    }

    /// The reference, started by this command.
    pub(crate) fn reference_by(command: &mut Command, certificate: &Path) -> Result<Self> {
        Self::of_load_program(
            Guarded::until_ready(command)?,
            Some(certificate.join("cert.pem")),
        )
    }

    fn of_load_program(
        (child, printed): (Guarded, Vec<String>),
        ca: Option<PathBuf>,
    ) -> Result<Self> {
        let find = |name: &str| {
            let line = printed.iter().find_map(|line| line.strip_prefix(name));
            line.map(|url| url.trim().to_owned())
        };
        Ok(Self {
            name: REFERENCE.into(),
            http: Some(find("s3 ").context("the reference names no address")?),
            https: find("s3-tls "),
            ca,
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

    /// Makes this the server that these children form. They run in the network namespace of the last child.
    pub(crate) fn in_namespace(self, children: Vec<Guarded>) -> Self {
        Self {
            behind: Behind::Namespace(children),
            ..self
        }
    }

    /// A client's command, so that it reaches this server over loopback.
    pub(crate) fn beside(&self, command: Command) -> Command {
        match &self.behind {
            Behind::Namespace(children) => enter(&children[children.len() - 1], &command),
            _ => command,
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

    /// Makes the endpoint and the access key all of a client's environment.
    pub(crate) fn give_key<'c>(&self, client: &'c mut Command) -> Result<&'c mut Command> {
        let endpoint = self.endpoint("http").context("the gateway has no http")?;
        Ok(client.env_clear().envs([
            ("AWS_ENDPOINT_URL", endpoint),
            ("S3_ENDPOINT_URL", endpoint),
            ("AWS_REGION", "us-east-1"),
            ("AWS_ACCESS_KEY_ID", &self.access_key),
            ("AWS_SECRET_ACCESS_KEY", &self.secret_key),
        ]))
    }

    /// Of all its processes, since their start.
    pub(crate) fn processor_seconds(&self) -> Result<f64> {
        self.processes().into_iter().map(processor_seconds).sum()
    }

    /// `None` unless it is Strongroom as processes.
    pub(crate) fn cluster(&self) -> Option<&Joined> {
        match &self.behind {
            Behind::Processes(cluster) => Some(cluster),
            _ => None,
        }
    }

    /// The server's processes, if this process has started them.
    pub(crate) fn processes(&self) -> Vec<u32> {
        match &self.behind {
            Behind::Cluster(cluster) => vec![cluster.pid()],
            Behind::Processes(cluster) => cluster
                .servers()
                .filter_map(|server| server.process())
                .collect(),
            Behind::Child(guarded) => vec![guarded.id()],
            Behind::Namespace(children) => children.iter().map(Guarded::id).collect(),
            Behind::Somebody => Vec::new(),
        }
    }

    /// Restarts Strongroom on its data, so that its memory holds nothing of earlier measurements.
    pub(crate) fn refresh(&mut self) -> Result<()> {
        match &mut self.behind {
            Behind::Cluster(cluster) => {
                cluster.stop()?;
                cluster.start_again()?;
            }
            Behind::Processes(cluster) => {
                cluster.restart_all()?;
                self.serves_with(6)?;
            }
            _ => {}
        }
        self.look_up()
    }

    /// Stops and starts all processes of any server that this process has started.
    pub(crate) fn restart(&mut self) -> Result<()> {
        let children = match &mut self.behind {
            Behind::Child(child) => std::slice::from_mut(child),
            Behind::Namespace(children) => children,
            _ => return self.refresh(),
        };
        children.iter_mut().try_for_each(Guarded::stop)?;
        children.iter_mut().try_for_each(Guarded::start_again)
    }

    pub(crate) fn is_strongroom(&self) -> bool {
        matches!(self.behind, Behind::Cluster(_) | Behind::Processes(_))
    }

    /// A metric of Strongroom's gateway.
    pub(crate) fn metric(&self, name: &str) -> Result<f64> {
        match &self.behind {
            Behind::Cluster(cluster) => cluster.metric(name),
            Behind::Processes(cluster) => cluster.gateway_metric(name),
            _ => bail!("{} has no metrics", self.name),
        }
    }

    /// The folders of two of Strongroom's six disks.
    pub(crate) fn two_disks(&self) -> Result<[PathBuf; 2]> {
        match &self.behind {
            Behind::Cluster(cluster) => Ok([1, 4].map(|disk| cluster.disk(disk))),
            Behind::Processes(cluster) => {
                Ok(["storage-0/disk-1", "storage-2/disk"].map(|disk| cluster.folder(disk)))
            }
            _ => bail!("{} cannot lose disks", self.name),
        }
    }

    /// Waits until so many of Strongroom's disks serve.
    pub(crate) fn serves_with(&self, wanted: usize) -> Result<()> {
        let (begun, ask) = (Instant::now(), ["status", "--json"]);
        loop {
            let output = match &self.behind {
                Behind::Cluster(cluster) => cluster.run(&ask)?,
                Behind::Processes(cluster) => cluster.attempt(&ask)?,
                _ => bail!("{} has no status", self.name),
            };
            // There is no status while the metadata servers elect a leader.
            let status: serde_json::Value =
                serde_json::from_slice(&output.stdout).unwrap_or_default();
            let disks = status["disks"].as_array().into_iter().flatten();
            if disks.filter(|disk| disk["state"] == "Serving").count() == wanted {
                return Ok(());
            }
            ensure!(
                begun.elapsed() < READY_WITHIN,
                "{wanted} disks did not serve within {READY_WITHIN:?}: {output:?}"
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn look_up(&mut self) -> Result<()> {
        let (http, https) = match &self.behind {
            Behind::Cluster(cluster) => (cluster.endpoints().s3, cluster.endpoints().s3_tls),
            Behind::Processes(cluster) => (
                cluster.gateway.address("s3")?,
                cluster.gateway.address("s3-tls")?,
            ),
            _ => return Ok(()),
        };
        self.http = Some(format!("http://{http}"));
        self.https = Some(format!("https://{https}"));
        Ok(())
    }
}

pub(crate) fn processor_seconds(process: u32) -> Result<f64> {
    let stat = procfs::process::Process::new(process.cast_signed())?.stat()?;
    Ok((stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64)
}

/// The same command in the network namespace of a child.
pub(crate) fn enter(child: &Guarded, command: &Command) -> Command {
    run::through(
        "nsenter",
        &["--net", "--target", &child.id().to_string()],
        command,
    )
}

/// The read cache that a gateway has unless it is configured.
pub(crate) fn default_cache_mib() -> u64 {
    memory_mib() / 8
}
