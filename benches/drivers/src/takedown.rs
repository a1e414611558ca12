//! Takedown lists in a data set version of small objects, from the first operator's command to the receipt.

use crate::delivery::Delivery;
use crate::hall::Hall;
use crate::programs::Given;
use anyhow::{Context, Result, ensure};
use bench_report::Report;
use serde_json::Value;
use std::time::{Duration, Instant};
use xtask_tools::workspace::Workspace;

const OBJECT_BYTES: u64 = 200;

#[derive(clap::Args)]
pub struct Options {
    #[arg(long, default_value_t = 1_000_000)]
    objects: u64,
    /// How many keys each list has
    #[arg(long, value_delimiter = ',', default_value = "10000,100000", value_parser = clap::value_parser!(u64).range(1..))]
    records: Vec<u64>,
    #[command(flatten)]
    programs: Given,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let lists = options.records.len() as u64;
    ensure!(
        options
            .records
            .iter()
            .all(|it| *it <= options.objects / lists),
        "the lists need more objects"
    );
    let hall = Hall::start("hall", &options.programs.build()?.strongroom)?;
    // Added time does not shorten this waiting time.
    hall.both(&["settings", "set", "reclaim_after_seconds", "2"])?;
    let delivery = Delivery::write(
        &workspace.target().join("bench/takedown"),
        options.objects,
        OBJECT_BYTES,
    )?;
    hall.run(
        delivery
            .import(&hall.program, "s3://bench")
            .args(["--tag", "v1"]),
    )?;
    let (mut report, file) = (Report::default(), hall.cluster.folder("order.txt"));
    for (list, &records) in (0..).zip(&options.records) {
        let apart = options.objects / lists / records * lists;
        std::fs::write(
            &file,
            String::from_iter((0..records).map(|it| Delivery::name(it * apart + list) + "\n")),
        )?;
        report.note(format!(
            "{records} records among {} objects",
            options.objects
        ));
        take_down(&mut report, &hall, &file.to_string_lossy(), records)?;
    }
    Ok(())
}

fn take_down(report: &mut Report, hall: &Hall, file: &str, records: u64) -> Result<()> {
    let began = Instant::now();
    let mut reach = |what: &str| {
        report.value(
            &format!("  until {what}"),
            "s",
            began.elapsed().as_secs_f64(),
        )
    };
    let ask = |line: &str| -> Result<Value> {
        let printed = hall
            .cluster
            .command(&Vec::from_iter(line.split(' ')))?
            .stdout;
        Ok(serde_json::Deserializer::from_slice(printed.as_ref())
            .into_iter()
            .next()
            .context("no answer")??)
    };
    let newest = || -> Result<Value> {
        std::thread::sleep(Duration::from_secs(2));
        ask("destroy status --json")?
            .as_array()
            .and_then(|all| all.last().cloned())
            .context("no destruction")
    };
    hall.both(&[
        "destroy",
        "begin",
        "--reason",
        "order",
        "--after",
        "0m",
        "--in",
        "bench",
        "--erase-list",
        file,
    ])?;
    reach("both have approved");
    while newest()?["stage"]["Deleting"]["gone"]
        .as_u64()
        .is_some_and(|gone| gone < records)
    {}
    reach("all is erased");
    while newest()?["begun"].is_null() {}
    reach("equal objects are searched");
    while let stage = newest()?
        && stage["ended"].is_null()
    {
        if stage["stage"] == "WaitingForRecoveryKey" {
            let file = hall
                .cluster
                .folder(&format!("recovery-{}.key", stage["number"]));
            let file = file.display().to_string();
            hall.cluster
                .command(&["recovery", "new-key", "--out", &file])?;
        }
        // An old key lasts six hours.
        if stage["stage"]["Replacing"].is_object() && stage["progress"].is_null() {
            let number = ask("metadata time add 7h --reason wait --json")?["number"].to_string();
            hall.second(&["metadata", "time", "approve", &number, "7h"])?;
            std::thread::sleep(Duration::from_secs(8));
        }
    }
    let receipt = ask(&format!("destroy receipt {}", newest()?["number"]))?;
    reach("keys are replaced, and the receipt is there");
    let erased = receipt["findings"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|it| it["outcome"] == "erased")
        .count();
    ensure!(erased as u64 == records, "only {erased} are erased");
    Ok(())
}
