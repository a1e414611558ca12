//! Trains a small language model with `examples/training/` on a cluster of its own, twice: undisturbed, and while the
//! run is killed and resumed on two ranks, a disk is lost and the leader of the metadata servers stops
//! ([`faults`](crate::faults)).
//!
//! `compare.py` fails unless every sample was exact and both runs had the same samples and the same loss in each step.

use crate::faults::{Disturbed, Log};
use crate::python::Python;
use crate::workspace::Workspace;
use crate::{corpus, pytorch, run};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use strongroom_tests::{Cluster, Shape};

const BUCKET: &str = "s3://training";
/// The folders of the corpus.
const PARTS: [&str; 3] = ["code", "prose", "other"];
/// The options of Python that start two ranks on this machine.
const TORCHRUN: [&str; 5] = [
    "-m",
    "torch.distributed.run",
    "--standalone",
    "--local-addr=127.0.0.1",
    "--nproc-per-node=2",
];
/// The longest wait for samples, after the loss of a leader: two election timeouts, as docs/design/metadata.md#raft promises.
const LONGEST_WAIT_SECONDS: &str = "4";
/// A new cluster counts its buckets before it makes versions of them.
const COUNTS_WITHIN: Duration = Duration::from_secs(60);

/// Packs the corpus if it is missing, uploads it, and trains.
pub(crate) fn run(workspace: &Workspace) -> Result<()> {
    let corpus = corpus::folder(workspace);
    if !corpus.join(PARTS[0]).exists() {
        corpus::pack(&corpus)?;
    }
    let (aws, python) = (Python::ready(workspace)?, pytorch::installed(workspace)?);
    let folder = workspace.target().join("training");
    if folder.exists() {
        fs::remove_dir_all(&folder).context("removing what an earlier run left")?;
    }
    fs::create_dir_all(&folder).context("making target/training")?;
    let mut cluster = Cluster::start_with("training", Shape::default(), &["--metadata", "3"])?;
    upload(&corpus, &aws, &python, &cluster)?;

    let example = workspace.root().join("examples/training");
    let log = |name: &str| folder.join(name).with_extension("jsonl");
    let train = |name: &str, launcher: &[&str]| {
        let mut command = on_cluster(&python, "python", &cluster);
        command
            .env("GLOO_SOCKET_IFNAME", "lo")
            .args(launcher)
            .arg(example.join("train.py"))
            .arg(format!("{BUCKET}--v1"))
            .arg(format!("s3://runs/{name}"))
            .arg("--steps-log")
            .arg(log(name));
        command
    };
    run::run(&mut train("undisturbed", &[]))?;
    let steps = Log(log("undisturbed")).last_step()?;
    // The version keeps what its bucket loses.
    run::run(on_cluster(&aws, "aws", &cluster).args(["s3", "rm", "--recursive", BUCKET]))?;
    let events = folder.join("events.txt");
    let (first, resumed) = (train("disturbed", &[]), train("disturbed", &TORCHRUN));
    Disturbed::start(first, resumed, Log(log("disturbed")), &cluster)?.finish(steps, &events)?;
    run::run(
        on_cluster(&python, "python", &cluster)
            .arg(example.join("compare.py"))
            .args([log("undisturbed"), log("disturbed")])
            .arg("--corpus")
            .arg(&corpus)
            .args(["--longest-wait", LONGEST_WAIT_SECONDS])
            .arg("--events")
            .arg(&events)
            .arg("--chart")
            .arg(folder.join("run.svg")),
    )?;
    ensure!(
        cluster.stop()?.success(),
        "the cluster did not stop cleanly"
    );
    Ok(())
}

/// Uploads the corpus, and makes a version of it.
fn upload(corpus: &Path, aws: &Python, python: &Python, cluster: &Cluster) -> Result<()> {
    for bucket in [BUCKET, "s3://runs"] {
        run::run(on_cluster(aws, "aws", cluster).args(["s3", "mb", bucket]))?;
    }
    run::run(
        on_cluster(aws, "aws", cluster)
            .args(["s3", "cp", "--recursive", "--no-progress"])
            .arg(corpus)
            .arg(BUCKET),
    )?;
    for part in PARTS {
        run::run(
            on_cluster(python, "python", cluster)
                .args(["-m", "strongroom", "index", &format!("{BUCKET}/{part}/")])
                .args(["--kind", "tokens", "--dtype", "uint8"]),
        )?;
    }
    let program = strongroom_tests::program()?;
    let program = program.to_str().context("the path of strongroom")?;
    let started = Instant::now();
    loop {
        // A program with a full path need not be in the environment.
        let mut tag = on_cluster(python, program, cluster);
        let tagged = run::run(tag.args(["dataset", "tag", BUCKET, "v1"]));
        if tagged.is_ok() || started.elapsed() > COUNTS_WITHIN {
            return tagged;
        }
        std::thread::sleep(Duration::from_secs(1));
    }
}

/// A program that reaches the cluster over https.
fn on_cluster(python: &Python, name: &str, cluster: &Cluster) -> Command {
    let mut command = python.program_on(name, cluster);
    let endpoint = format!("https://{}", cluster.endpoints().s3_tls);
    command.env("AWS_ENDPOINT_URL", endpoint);
    command
}
