//! One cold epoch of DLIO, the program of MLPerf Storage: from our mount, from rclone's mount of MinIO, and from the disk.
//!
//! The workloads keep their formats, sizes of files and readers, but have few files. So this is no MLPerf result.

use super::clients::{Client, copy_to};
use crate::delivery::Delivery;
use crate::programs::{Given, Programs};
use crate::servers::{EARLIER, STRONGROOM, Server, minio, processor_seconds};
use anyhow::{Context, Result};
use bench_report::{Figure, Table};
use clap::ValueEnum;
use rustix::fs::{Advice, fadvise};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use walkdir::WalkDir;
use xtask_tools::python::Python;
use xtask_tools::workspace::Workspace;
use xtask_tools::{conda, debian, pytorch, run};

#[derive(clap::Args)]
pub struct Options {
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "unet3d,resnet50,cosmoflow"
    )]
    rows: Vec<Workload>,
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    #[command(flatten)]
    programs: Given,
    /// Also measure this `strongroom`, with a cluster of its own
    #[arg(long, value_name = "FILE")]
    earlier: Option<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Workload {
    Unet3d,
    Resnet50,
    Cosmoflow,
}

impl Workload {
    /// DLIO's name, the number of files, and the samples of a batch.
    fn shape(self) -> (&'static str, u32, u32) {
        match self {
            // With batches of seven, one of its four readers would have no batch.
            Self::Unet3d => ("unet3d_h100", 21, 1),
            Self::Resnet50 => ("resnet50_h100", 8, 400),
            Self::Cosmoflow => ("cosmoflow_h100", 400, 1),
        }
    }
}

struct Dlio {
    python: Python,
    rclone: PathBuf,
    folder: PathBuf,
}

/// In seconds: its length, and the processor time of the servers and of the mount.
type Epoch = [f64; 3];

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let programs = options.programs.build()?;
    debian::program("fusermount3", &["fuse3"])?;
    let dlio = Dlio::install(workspace)?;
    let mut rows = options.rows.iter();
    rows.try_for_each(|workload| dlio.compare(workspace, options, &programs, *workload))
}

impl Dlio {
    fn install(workspace: &Workspace) -> Result<Self> {
        let base = conda::environment(workspace.target(), "python-package", &pytorch::EXTRAS)?;
        let environment = workspace.target().join("dlio");
        let venv = ["-m", "venv", "--system-site-packages"];
        run::run(
            Command::new(base.join("bin/python"))
                .args(venv)
                .arg(&environment),
        )?;
        let python = Python::existing(environment, workspace.root().join("benches/dlio"));
        let pip = ["-m", "pip", "install", "--quiet", "--no-deps", "-r"];
        run::run(
            python
                .program("python")
                .args(pip)
                .arg(python.script("requirements.txt")),
        )?;
        // DLIO calls this tool of DALI, for indexes that only DALI reads.
        fs::copy("/bin/true", python.path_of("tfrecord2idx"))?;
        Ok(Self {
            python,
            rclone: Python::ready(workspace)?.path_of("rclone"),
            folder: workspace.target().join("bench/dlio"),
        })
    }

    fn compare(
        &self,
        workspace: &Workspace,
        options: &Options,
        programs: &Programs,
        workload: Workload,
    ) -> Result<()> {
        let delivery = Delivery::empty(&self.folder.join("delivery"))?;
        let data = delivery.files();
        self.run(
            workload,
            &data,
            &["workflow.generate_data=True", "workflow.train=False"],
        )?;
        let gigabytes = evict(&data)? as f64 / 1e9;

        let mut stores = Vec::new();
        let earlier = options.earlier.iter().map(|it| (EARLIER, it));
        for (name, program) in [(STRONGROOM, &programs.strongroom)]
            .into_iter()
            .chain(earlier)
        {
            let server = Server::deployed_with(name, program, &[], &[])?;
            let mut import = Command::new(&programs.strongroom);
            import
                .args(["dataset", "import", "--keep-empty-folders", "--tag=v1"])
                .arg(&data)
                .args(["bench", "--create"]);
            run::run_quietly(server.give_key(&mut import)?)?;
            stores.push((server, Client::Strongroom, program, "bench--v1"));
        }
        let peer = minio::start(workspace, &self.folder.join(minio::NAME), None)?;
        peer.prepare(&programs.load)?;
        copy_to(&self.rclone, &peer, &data)?;
        stores.push((peer, Client::Rclone, &self.rclone, "bench"));

        let mut epochs = vec![Vec::new(); stores.len() + 1];
        for round in 0..usize::from(options.rounds) {
            evict(&self.folder)?;
            // In a virtual machine, the first to fill the page cache pays for its memory. So the disk comes first.
            epochs[stores.len()].push([self.epoch(workload, &data)?, 0.0, 0.0]);
            for turn in (round..).take(stores.len()).map(|it| it % stores.len()) {
                let ((server, client, program, bucket), epochs) =
                    (&stores[turn], &mut epochs[turn]);
                evict(&self.folder)?;
                let mounted = client.mount(program, (server, bucket), &self.folder, &[])?;
                let before = server.processor_seconds()?;
                epochs.push([
                    self.epoch(workload, &mounted.folder)?,
                    server.processor_seconds()? - before,
                    processor_seconds(mounted.process.id())?,
                ]);
            }
        }

        let title = format!("{}, {gigabytes:.1} GB", workload.shape().0);
        let mut table = Table::new(&[
            &title,
            "epoch, s",
            "throughput ÷ rclone on MinIO",
            "processor, s/GB: servers",
            "mount",
        ]);
        let names = stores.iter().map(|it| &*it.0.name).chain(["disk"]);
        for (name, own) in names.zip(&epochs) {
            table.print_row(name, cells(own, &epochs[stores.len() - 1], gigabytes));
        }
        Ok(())
    }

    /// Its length by DLIO's own clock, which leaves out the start of Python.
    fn epoch(&self, workload: Workload, data: &Path) -> Result<f64> {
        self.run(workload, data, &["train.epochs=1"])?;
        let stats = fs::read(self.folder.join("output/per_epoch_stats.json"))?;
        let stats: serde_json::Value = serde_json::from_slice(&stats)?;
        Ok(stats["1"]["duration"]
            .as_str()
            .context("DLIO has ended no epoch")?
            .parse()?)
    }

    fn run(&self, workload: Workload, data: &Path, further: &[&str]) -> Result<()> {
        let (name, files, batch) = workload.shape();
        let settings = [
            &*format!("dataset.data_folder='{}'", data.display()),
            &format!("dataset.num_files_train={files}"),
            &format!("reader.batch_size={batch}"),
            "workflow.checkpoint=False",
        ];
        let mut dlio = self.python.program("python");
        dlio.args([
            "-m",
            "dlio_benchmark.main",
            "hydra.run.dir=output",
            &format!("workload={name}"),
        ])
        .args(
            settings
                .iter()
                .chain(further)
                .map(|it| format!("++workload.{it}")),
        )
        .env("PATH", self.python.path());
        run::run_quietly(dlio.current_dir(&self.folder))
    }
}

fn cells(own: &[Epoch], peer: &[Epoch], gigabytes: f64) -> [String; 4] {
    let costs = |column: usize| Figure::of(own.iter().map(|it| it[column] / gigabytes));
    let ratios = own.iter().zip(peer).map(|(own, peer)| peer[0] / own[0]);
    [
        Figure::of(own.iter().map(|it| it[0])),
        Figure::of(ratios),
        costs(1),
        costs(2),
    ]
    .map(|figure| figure.map(|it| it.text(2)).unwrap_or_default())
}

/// Drops the files below a folder from the page cache, and returns their bytes. Python's libraries stay there.
fn evict(folder: &Path) -> Result<u64> {
    rustix::fs::sync();
    let mut bytes = 0;
    // MinIO removes temporary files meanwhile.
    let entries = WalkDir::new(folder).into_iter().flatten();
    for file in entries.flat_map(|it| File::open(it.path())) {
        fadvise(&file, 0, None, Advice::DontNeed)?;
        bytes += file.metadata()?.len();
    }
    Ok(bytes)
}
