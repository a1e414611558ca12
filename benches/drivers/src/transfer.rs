//! Transfers between two clusters of processes: a whole version on media and to a mirror, beside a folder import of the
//! same objects. Then a difference of 1 % on media, and the lag of a mirror under steady small writes.

use crate::delivery::{Delivery, SMALL_BYTES};
use crate::hall::Hall;
use crate::programs::Given;
use crate::servers::guarded::Guarded;
use anyhow::{Context, Result, ensure};
use bench_report::Report;
use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use strongroom_tests::Cable;
use xtask_tools::run;
use xtask_tools::workspace::Workspace;

const BUCKET: &str = "s3://bench";
/// Between the carrier and a distant mirror.
const ROUND_TRIP: Duration = Duration::from_millis(50);

#[derive(clap::Args)]
pub struct Options {
    /// How many objects of 10 KiB the version has
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(100..))]
    objects: u64,
    /// How many such objects are written in a second at most, while the mirror follows
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(10..))]
    writes: u64,
    /// How long that takes at least
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Measure only the rates of a whole version: from a folder, from media, and to a mirror
    #[arg(long)]
    only_rates: bool,
    #[command(flatten)]
    programs: Given,
}

/// A transfer on media.
struct Carried {
    bytes: f64,
    /// Of export and import together.
    seconds: f64,
    import_seconds: f64,
}

pub(crate) fn run(workspace: &Workspace, options: &Options) -> Result<()> {
    let program = options.programs.build()?.strongroom;
    let (a, b) = (
        Hall::start("hall-a", &program)?,
        Hall::start("hall-b", &program)?,
    );
    a.add_site(&b)?;
    b.add_site(&a)?;
    let folder = workspace.target().join("bench/transfer");
    let delivery = Delivery::write(&folder, options.objects, SMALL_BYTES)?;
    a.run(delivery.import(&program, BUCKET).args(["--tag", "v1"]))?;
    let mut report = Report::default();
    report.note(format!("a version of {} objects", options.objects));
    let whole = carry(&mut report, &a, &b, &["v1"])?;
    rates(&mut report, &a, &b, &delivery, options.objects, &whole)?;
    if options.only_rates {
        return Ok(());
    }
    delivery.put((0..options.objects).step_by(100), 1, SMALL_BYTES)?;
    a.run(delivery.import(&program, BUCKET).args(["--tag", "v2"]))?;
    report.note("its difference, after each hundredth object was replaced");
    let part = carry(&mut report, &a, &b, &["v2", "--since", "v1"])?;
    let bytes = 100.0 * part.bytes / whole.bytes;
    let time = 100.0 * part.seconds / whole.seconds;
    report.value("  share of the bytes", "%", bytes);
    report.value("  share of the time", "%", time);
    drop(delivery);
    let later = Delivery::write(&folder, options.writes * options.seconds, SMALL_BYTES)?;
    follow(&mut report, &a, &b, &later, options)
}

/// Exports, imports and confirms a version.
fn carry(report: &mut Report, from: &Hall, to: &Hall, version: &[&str]) -> Result<Carried> {
    let (medium, receipt) = (
        from.cluster.folder(version[0]),
        from.cluster.folder("receipt.json"),
    );
    fs::create_dir(&medium)?;
    let began = Instant::now();
    let written = from.run(
        from.dataset(&["export", BUCKET, "--to", to.name])
            .args(version)
            .arg(&medium),
    )?;
    let exported = began.elapsed().as_secs_f64();
    to.run(
        to.dataset(&["import"])
            .arg(&medium)
            .args([BUCKET, "--create", "--receipt"])
            .arg(&receipt),
    )?;
    let seconds = began.elapsed().as_secs_f64();
    from.run(from.dataset(&["confirm", BUCKET]).arg(&receipt))?;
    let bytes = written["written_bytes"]
        .as_f64()
        .context("the export names no bytes")?;
    report.value("  packs", "MB", bytes / 1e6);
    report.value("  export", "s", exported);
    report.value("  import", "s", seconds - exported);
    Ok(Carried {
        bytes,
        seconds,
        import_seconds: seconds - exported,
    })
}

/// Imports the folder into a new bucket and replicates that bucket: once directly, and once through a long cable.
fn rates(
    report: &mut Report,
    from: &Hall,
    to: &Hall,
    delivery: &Delivery,
    objects: u64,
    on_media: &Carried,
) -> Result<()> {
    let rate_of = |command: &mut Command| -> Result<f64> {
        let began = Instant::now();
        run::run_quietly(command)?;
        Ok(objects as f64 / began.elapsed().as_secs_f64())
    };
    let measure = |bucket: &str, endpoint: &str| -> Result<(f64, f64)> {
        let mut import = delivery.import(&from.program, &format!("s3://{bucket}"));
        let imported = rate_of(from.gateway.give_key(&mut import)?)?;
        let mut carrier = from.carrier(bucket, to, endpoint)?;
        Ok((imported, rate_of(carrier.arg("--once"))?))
    };
    let (first, near) = measure("near", to.https()?)?;
    let gateway = to.https()?.trim_start_matches("https://").parse()?;
    let cable = Cable::with_round_trip(ROUND_TRIP).to(gateway)?;
    let (second, distant) = measure("distant", &format!("https://{cable}"))?;
    let folder = f64::midpoint(first, second);
    let media = objects as f64 / on_media.import_seconds;
    report.note("its objects a second");
    report.figure("  from a folder", "/s", vec![first, second], None);
    report.value("  from media", "/s", media);
    report.value("  to a mirror", "/s", near);
    let delayed = format!("  to a mirror, {} ms of delay", ROUND_TRIP.as_millis());
    report.value(&delayed, "/s", distant);
    report.value("  media ÷ folder", "%", 100.0 * media / folder);
    report.value("  mirror ÷ folder", "%", 100.0 * near / folder);
    report.value("  with delay ÷ without", "%", 100.0 * distant / near);
    Ok(())
}

/// An import with a limited bandwidth is the writer. The sender counts a write as lagging until it has the receipt.
fn follow(
    report: &mut Report,
    from: &Hall,
    to: &Hall,
    later: &Delivery,
    options: &Options,
) -> Result<()> {
    let mut carrier = from.carrier("bench", to, to.https()?)?;
    let _carrier = Guarded::start(carrier.stdout(Stdio::null()), None)?;
    let mut writer = later.import(&from.program, &format!("{BUCKET}/later"));
    writer.args([
        "--jobs",
        "1",
        "--bandwidth",
        &(options.writes * SMALL_BYTES).to_string(),
    ]);
    from.gateway.give_key(&mut writer)?;
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let began = Instant::now();
            run::run_quietly(&mut writer).map(|()| began.elapsed())
        });
        let (mut longest, mut deadline) = (0, None);
        loop {
            let has_ended = writer.is_finished();
            let transfers = from.run(&mut from.dataset(&["transfers", BUCKET]))?;
            let lag = |name: &str| {
                transfers["replications"][0][name]
                    .as_u64()
                    .context("it names no lag")
            };
            longest = longest.max(lag("lag_seconds")?);
            if has_ended && lag("lag_bytes")? == 0 {
                break;
            }
            let end = has_ended.then(|| {
                *deadline
                    .get_or_insert(Instant::now() + Duration::from_secs(10 * options.seconds + 60))
            });
            ensure!(
                end.is_none_or(|end| Instant::now() < end),
                "the mirror does not catch up"
            );
            std::thread::sleep(Duration::from_secs(1));
        }
        let took = writer.join().expect("starting a program does not panic")?;
        let rate = (options.writes * options.seconds) as f64 / took.as_secs_f64();
        let case = format!("the longest lag at {rate:.0} writes a second");
        report.value(&case, "s", longest as f64);
        Ok(())
    })
}
