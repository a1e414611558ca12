//! Which cases got slower or faster from one run to another, beyond noise.
//!
//! Both runs contain the reference server. If its speed changed as well, the machine changed, and the other figures
//! mean little.

use crate::servers::REFERENCE;
use anyhow::{Result, ensure};
use bench_report::{Change, Figure, Run, Sample, print};
use std::path::Path;

/// One quantity of one case in both runs.
struct Line {
    what: String,
    unit: &'static str,
    old: Figure,
    new: Figure,
    more_is_better: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Same,
    Better,
    Worse,
}

impl Line {
    fn verdict(&self) -> Verdict {
        match (self.old.change_to(self.new), self.more_is_better) {
            (Change::Noise, _) => Verdict::Same,
            (Change::More, true) | (Change::Less, false) => Verdict::Better,
            (Change::Less, true) | (Change::More, false) => Verdict::Worse,
        }
    }

    fn text(&self) -> String {
        let per_cent = (self.new.median / self.old.median - 1.0) * 100.0;
        let (old, new) = (self.old.text(3), self.new.text(3));
        format!(
            "{:<52} {old:>24} -> {new:>24} {}  {per_cent:+.0} %",
            self.what, self.unit
        )
    }
}

/// Reads both runs and prints what differs.
pub(crate) fn run(old: &Path, new: &Path) -> Result<()> {
    let (old, new) = (Run::read(old)?, Run::read(new)?);
    ensure!(
        (old.large, &old.profile) == (new.large, &new.profile),
        "the two runs have different sizes or profiles"
    );
    if old.machine != new.machine {
        eprintln!(
            "these runs are from different machines: {:?} and {:?}\n",
            old.machine, new.machine
        );
    }
    let lines = lines(&old, &new);
    ensure!(!lines.is_empty(), "the two runs have no case in common");
    for (verdict, title) in [(Verdict::Worse, "worse"), (Verdict::Better, "better")] {
        let changed: Vec<&Line> = lines
            .iter()
            .filter(|line| line.verdict() == verdict)
            .collect();
        print(&format!(
            "{} {title} beyond noise, {} -> {}",
            changed.len(),
            old.commit,
            new.commit
        ));
        for line in &changed {
            print(&format!("  {}", line.text()));
        }
        if changed.iter().any(|line| line.what.contains(REFERENCE)) {
            print("  the reference changed as well, so the machine was not the same");
        }
    }
    let same = lines.iter().filter(|line| line.verdict() == Verdict::Same);
    print(&format!("{} the same", same.count()));
    Ok(())
}

fn lines(old: &Run, new: &Run) -> Vec<Line> {
    let mut lines = Vec::new();
    for (case, servers) in &old.cases {
        for server in servers.keys() {
            let mut add =
                |what: &str, unit, more_is_better, old: Option<Figure>, new: Option<Figure>| {
                    if let (Some(old), Some(new)) = (old, new) {
                        lines.push(Line {
                            what: format!("{case} {server}{what}"),
                            unit,
                            old,
                            new,
                            more_is_better,
                        });
                    }
                };
            let moved = old
                .samples(case, server)
                .iter()
                .any(|sample| sample.bytes > 0);
            let unit = if moved { "GB/s" } else { "1/s" };
            add(
                "",
                unit,
                true,
                old.speed(case, server),
                new.speed(case, server),
            );
            let cpu = |run: &Run| run.figure(case, server, Sample::cpu_a_gb);
            add(", processor", "s/GB", false, cpu(old), cpu(new));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn run_of(seconds: &[f64], cpu: f64) -> Run {
        let sample = |seconds: &f64| Sample {
            seconds: *seconds,
            bytes: 1_000_000_000,
            requests: 1,
            server_cpu: Some(cpu),
            ..Sample::default()
        };
        let mut run = Run::new("release", 1, Path::new("/"));
        let samples = seconds.iter().map(sample).collect();
        let servers = BTreeMap::from([("strongroom".to_owned(), samples)]);
        run.cases.insert("get-large.http.cold".into(), servers);
        run
    }

    /// Less speed and more processor time are worse. A difference within the spread is neither.
    #[test]
    fn slower_cases_are_reported() {
        let old = run_of(&[1.0, 1.02, 0.98], 0.5);
        let verdicts =
            |new: &Run| -> Vec<Verdict> { lines(&old, new).iter().map(Line::verdict).collect() };
        use Verdict::{Better, Same, Worse};
        assert_eq!(verdicts(&run_of(&[1.01, 1.0, 0.97], 0.5)), [Same, Same]);
        assert_eq!(verdicts(&run_of(&[1.5, 1.52, 1.48], 0.8)), [Worse, Worse]);
        assert_eq!(verdicts(&run_of(&[0.7, 0.71, 0.69], 0.3)), [Better, Better]);
        assert_eq!(verdicts(&run_of(&[0.9, 1.2, 1.5], 0.5)), [Same, Same]);
    }
}
