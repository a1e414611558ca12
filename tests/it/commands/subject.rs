//! The cluster that the table runs against, and the steps of the table that are no commands.

use crate::support;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use strongroom_tests::roles::{Server, free_ports};
use strongroom_tests::{Cluster, Content, Joined, Machines, Shape, place};

pub(super) struct Subject {
    /// Servers that rows have started. They are dropped before the cluster removes their folders.
    further: Vec<Server>,
    cluster: Kind,
    /// Another site, for transfers.
    far: Cluster,
    runtime: tokio::runtime::Runtime,
}

enum Kind {
    Dev(Box<Cluster>),
    Processes(Box<Joined>),
}

/// The cluster that a row asks, and the access key with which it does.
struct Caller {
    data: String,
    url: String,
    id: String,
    secret: String,
}

pub(super) struct Outcome {
    pub(super) code: i32,
    pub(super) out: String,
    pub(super) err: String,
}

/// Both clusters have four disks, of which a chunk needs three, and the audit is on.
impl Subject {
    pub(super) fn dev() -> Self {
        let cluster = Box::new(trial("commands-dev"));
        Self::new(Kind::Dev(cluster), trial("commands-dev-far"))
    }

    pub(super) fn processes() -> Self {
        let machines = Machines {
            keys: &["audit = true"],
            ..Machines::default()
        };
        let program = place::program().unwrap();
        let cluster = Joined::start_shaped(program, "commands-processes", machines, 4, "2+1");
        let far = trial("commands-processes-far");
        Self::new(Kind::Processes(Box::new(cluster.unwrap())), far)
    }

    fn new(cluster: Kind, far: Cluster) -> Self {
        let subject = Self {
            further: Vec::new(),
            cluster,
            far,
            runtime: tokio::runtime::Runtime::new().unwrap(),
        };
        // With the disk of a storage server that joins.
        fs::create_dir_all(subject.folder().join("storage/disk")).unwrap();
        subject
    }

    pub(super) fn kind(&self) -> &'static str {
        match self.cluster {
            Kind::Dev(_) => "dev",
            Kind::Processes(_) => "processes",
        }
    }

    /// Where commands run.
    pub(super) fn folder(&self) -> PathBuf {
        match &self.cluster {
            Kind::Dev(cluster) => cluster.data().join("desk"),
            Kind::Processes(cluster) => cluster.folder("desk"),
        }
    }

    /// The values that rows can use from the beginning.
    pub(super) fn values(&self) -> BTreeMap<String, String> {
        let text = |path: &Path| path.display().to_string();
        let (data, second) = match &self.cluster {
            Kind::Dev(cluster) => {
                let data = cluster.data().to_owned();
                (data.clone(), text(&data.join("profile-2.toml")))
            }
            Kind::Processes(cluster) => {
                let data = cluster.folder("metadata-0");
                let second = cluster.operator_made_in(&data).unwrap();
                (data, second)
            }
        };
        let [first_address, second_address] = [(); 2].map(|()| free_ports(1).unwrap().to_string());
        let far_key = self.far.credentials().unwrap();
        let values = [
            ("data", text(&data)),
            (
                "metadata",
                text(&self.folder().with_file_name("metadata-0")),
            ),
            ("desk", text(&self.folder())),
            ("second", second),
            ("address-1", first_address),
            ("address-2", second_address),
            ("far", text(self.far.data())),
            ("far-second", text(&self.far.data().join("profile-2.toml"))),
            ("far-url", format!("http://{}", self.far.endpoints().s3)),
            ("far-id", far_key.access_key),
            ("far-secret", far_key.secret_key),
        ];
        BTreeMap::from(values.map(|(name, value)| (name.to_owned(), value)))
    }

    fn s3_url(&self) -> String {
        let address = match &self.cluster {
            Kind::Dev(cluster) if !cluster.is_started() => return String::new(),
            Kind::Dev(cluster) => cluster.endpoints().s3,
            Kind::Processes(cluster) => cluster.gateway.address("s3").unwrap(),
        };
        format!("http://{address}")
    }

    pub(super) fn run(&mut self, words: &[&str], values: &BTreeMap<String, String>) -> Outcome {
        let value = |name: &str| values.get(name).cloned().unwrap_or_default();
        let (words, url, names) = match words {
            [".far", rest @ ..] => (rest, value("far-url"), ["far", "far-id", "far-secret"]),
            _ => (words, self.s3_url(), ["data", "id", "secret"]),
        };
        let [data, id, secret] = names.map(value);
        let caller = Caller {
            data,
            url,
            id,
            secret,
        };
        if words[0].starts_with('.') {
            let (code, out) = match self.step(words, &caller) {
                Ok(text) => (0, text),
                Err(why) => (1, why),
            };
            let err = String::new();
            return Outcome { code, out, err };
        }
        let mut command = Command::new(place::program().unwrap());
        command.args(words).current_dir(self.folder());
        command.stdin(Stdio::null()).env_clear().envs([
            ("STRONGROOM_CLUSTER", caller.data + "/profile.toml"),
            ("AWS_ENDPOINT_URL", caller.url),
            ("AWS_ACCESS_KEY_ID", caller.id),
            ("AWS_SECRET_ACCESS_KEY", caller.secret),
            ("AWS_SHARED_CREDENTIALS_FILE", "credentials".to_owned()),
        ]);
        // Without it, `login` would use the home of whoever runs the tests.
        command.env("HOME", self.folder());
        let output = command.output().unwrap();
        Outcome {
            code: output.status.code().expect("no signal ends it"),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }

    fn step(&mut self, words: &[&str], caller: &Caller) -> Result<String, String> {
        let folder = self.folder();
        let done = match (words, &mut self.cluster) {
            ([".stop"], Kind::Dev(cluster)) => cluster.stop().map(drop),
            ([".start"], Kind::Dev(cluster)) => cluster.start_again(),
            ([".stop"], Kind::Processes(cluster)) => {
                (cluster.storage[0].stop()).and(cluster.metadata[0].1.stop())
            }
            ([".start"], Kind::Processes(cluster)) => {
                (cluster.metadata[0].1.start()).and_then(|()| cluster.storage[0].start())
            }
            ([".serve", arguments @ ..], _) => {
                let arguments = arguments.iter().map(|&word| word.to_owned()).collect();
                let (program, log) = (place::program().unwrap(), folder.join("servers.log"));
                fs::File::options()
                    .append(true)
                    .create(true)
                    .open(&log)
                    .unwrap();
                self.further
                    .push(Server::new(&program, &folder, &log, arguments));
                self.further.last_mut().unwrap().start()
            }
            ([".end"], _) => self.further.drain(..).try_for_each(|mut one| one.stop()),
            ([".write", file, lines @ ..], _) => {
                fs::write(folder.join(file), lines.join("\r\n")).map_err(Into::into)
            }
            ([".folder", path], _) => fs::create_dir(folder.join(path)).map_err(Into::into),
            ([".remove", path], _) => fs::remove_dir_all(folder.join(path)).map_err(Into::into),
            ([".copy-file", from, to], _) => {
                let copied = fs::copy(folder.join(from), folder.join(to));
                copied.map(drop).map_err(Into::into)
            }
            ([".compare", one, other], _) => {
                let [one, other] = [one, other].map(|file| fs::read(folder.join(file)).unwrap());
                return Ok(if one == other { "same" } else { "differ" }.to_owned());
            }
            ([".search", path, text], _) => return Ok(files_with(Path::new(path), text)),
            _ => return self.runtime.block_on(s3(caller, words)),
        };
        done.map(|()| String::new())
            .map_err(|error| format!("{error:#}"))
    }
}

fn trial(name: &str) -> Cluster {
    let shape = Shape {
        disks: 4,
        data: 2,
        parity: 1,
    };
    let listen = free_ports(1).unwrap().to_string();
    let flags = ["--trial", "--metadata-listen", &listen];
    Cluster::start_with(name, shape, &flags).unwrap()
}

async fn s3(caller: &Caller, words: &[&str]) -> Result<String, String> {
    let connector = aws_smithy_http_client::Builder::new().build_http();
    let client = support::client_at(caller.url.clone(), connector, &caller.id, &caller.secret);
    let content = |length: &str| Content::new(7, length.parse().unwrap());
    let done = match *words {
        [".bucket", name] => {
            let made = client.create_bucket().bucket(name).send().await;
            made.map(drop).map_err(support::refusal)
        }
        [".put", bucket, key, length] => support::put(&client, bucket, key, content(length)).await,
        [".shard", bucket, key, member] => {
            let bytes = support::tar(member, "a sample").into_bytes();
            let put = client.put_object().bucket(bucket).key(key);
            let stored = put.body(bytes.into()).send().await;
            stored.map(drop).map_err(support::refusal)
        }
        [".copy", source, bucket, key] => {
            let copy = client.copy_object().copy_source(source);
            let copied = copy.bucket(bucket).key(key).send().await;
            copied.map(drop).map_err(support::refusal)
        }
        [".get", bucket, key, length] => {
            let read = support::check(&client, bucket, key, content(length)).await;
            return read.map(|()| "whole".to_owned());
        }
        _ => panic!("there is no step {words:?}"),
    };
    done.map(|()| String::new())
        .map_err(|refusal| format!("{refusal:?}"))
}

/// A line `found in FILE` for each file below a folder that has this text.
fn files_with(folder: &Path, text: &str) -> String {
    // The server runs, and may remove files.
    let files = walkdir::WalkDir::new(folder).into_iter().flatten();
    let has_text = |file: &walkdir::DirEntry| {
        let bytes = fs::read(file.path()).unwrap_or_default();
        memchr::memmem::find(&bytes, text.as_bytes()).is_some()
    };
    let line = |file: walkdir::DirEntry| format!("found in {}\n", file.path().display());
    files.filter(has_text).map(line).collect()
}
