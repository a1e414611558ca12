//! Where the time of a run goes: the time of each test, as its runner prints it, and how busy the processors are.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::time::Duration;

/// `/proc/stat` counts in hundredths of a second on every architecture that Strongroom runs on.
const TICK: Duration = Duration::from_millis(10);

thread_local! {
    /// The tests that this thread has run since its last step ended. A step thus needs to pass nothing down to the
    /// function that starts its tests.
    static RECORDED: RefCell<TestTimes> = RefCell::default();
}

/// Wall times of tests, by name.
#[derive(Debug, Default)]
pub(crate) struct TestTimes(BTreeMap<String, Duration>);

impl TestTimes {
    /// Takes the next line of a runner's output. Returns whether people need to see the line: pytest's list of all
    /// durations is only for this record.
    pub(crate) fn read(&mut self, line: &str) -> bool {
        let listed = of_pytest(line);
        if let Some((name, seconds)) = listed.or_else(|| of_libtest(line))
            && let Some(time) = seconds.trim().parse().ok().and_then(duration)
        {
            // Pytest lists the setup, the call and the teardown of a test.
            *self.0.entry(name.to_owned()).or_default() += time;
        }
        listed.is_none()
    }

    /// Keeps these times for the step that this thread runs.
    pub(crate) fn record(self) {
        RECORDED.with_borrow_mut(|recorded| recorded.0.extend(self.0));
    }

    /// Removes and returns what this thread has recorded.
    pub(crate) fn take() -> Self {
        RECORDED.take()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, Duration)> {
        self.0.iter().map(|(name, time)| (name.as_str(), *time))
    }
}

/// Has a program with Rust tests print the time of each. The option is not stable yet, and the variable allows it.
pub(crate) fn reported(tests: &mut Command) -> &mut Command {
    tests
        .env("RUSTC_BOOTSTRAP", "1")
        .args(["-Zunstable-options", "--report-time"])
}

/// For how long all processors of the machine together have worked since it started. The children of a step would not
/// tell as much: a server often outlives the test that has started it.
pub(crate) fn processor_time() -> Duration {
    busy(&fs::read_to_string("/proc/stat").unwrap_or_default())
}

/// The first line has the ticks of user, nice, system, idle, iowait, irq and softirq, and then others.
fn busy(stat: &str) -> Duration {
    let ticks = stat.split_whitespace().skip(1).take(7).enumerate();
    let working = ticks.filter(|(column, _)| ![3, 4].contains(column));
    let ticks: f64 = working
        .filter_map(|(_, ticks)| ticks.parse::<f64>().ok())
        .sum();
    TICK.mul_f64(ticks)
}

fn duration(seconds: f64) -> Option<Duration> {
    Duration::try_from_secs_f64(seconds).ok()
}

/// `test module::name ... ok <1.234s>`
fn of_libtest(line: &str) -> Option<(&str, &str)> {
    let (name, outcome) = line.strip_prefix("test ")?.split_once(" ... ")?;
    Some((name, outcome.strip_suffix("s>")?.rsplit_once('<')?.1))
}

/// `1.23s call     tests/test_file.py::test_name`
fn of_pytest(line: &str) -> Option<(&str, &str)> {
    let (seconds, rest) = line.split_once("s ")?;
    let (phase, name) = rest.split_once(' ')?;
    (seconds.parse::<f64>().is_ok() && ["setup", "call", "teardown"].contains(&phase))
        .then_some((name.trim_start(), seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times of both runners are read, and only pytest's list is hidden.
    #[test]
    fn times_of_tests_are_read() {
        let mut times = TestTimes::default();
        for (line, is_shown) in [
            ("test kill::d ... ok <12.000s>", true),
            ("test kill::e ... ignored", true),
            ("1.50s call     test_f.py::test_g[http-5 s]", false),
            ("0.25s setup    test_f.py::test_g[http-5 s]", false),
            ("clients call often", true),
        ] {
            assert_eq!(times.read(line), is_shown, "{line}");
        }
        let read: Vec<_> = times.iter().map(|(n, t)| (n, t.as_millis())).collect();
        let expected = [("kill::d", 12_000), ("test_f.py::test_g[http-5 s]", 1750)];
        assert_eq!(read, expected);
    }

    /// Idle processors, and those that wait for a disk, do not count.
    #[test]
    fn only_work_is_processor_time() {
        let stat = "cpu  100 200 300 9000 9000 20 30 9000 0 0\ncpu0 1 2 3 4 5 6 7 8 9 0\n";
        assert_eq!(busy(stat), Duration::from_millis(6500));
    }
}
