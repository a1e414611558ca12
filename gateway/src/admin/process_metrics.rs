//! Memory, processor time and open files of this process, under the names that Prometheus's own libraries use.
//!
//! They do not go through the recorder of `metrics`, whose counters would drop the fractions of a second.

use procfs::process::{LimitValue, Process};

/// The metrics as Prometheus text. A value that the kernel does not report is left out.
pub(super) fn render() -> String {
    let Ok(process) = Process::myself() else {
        return String::new();
    };
    let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
    let stat = process.stat().ok();
    let busy = stat.as_ref().map(|stat| seconds(stat.utime + stat.stime));
    let started = stat.as_ref().zip(procfs::boot_time_secs().ok());
    let started = started.map(|(stat, booted)| booted as f64 + seconds(stat.starttime));
    let resident = process.status().ok().and_then(|status| status.vmrss);
    let limit = match process.limits().map(|all| all.max_open_files.soft_limit) {
        Ok(LimitValue::Value(files)) => Some(files as f64),
        _ => None,
    };
    let metrics = [
        (
            "process_cpu_seconds_total",
            "Processor time of the process",
            busy,
        ),
        (
            "process_start_time_seconds",
            "When the process was started",
            started,
        ),
        (
            "process_resident_memory_bytes",
            "Memory of the process that is not swapped out",
            resident.map(|kib| kib as f64 * 1024.0),
        ),
        (
            "process_open_fds",
            "Open files and connections",
            process.fd_count().ok().map(|files| files as f64),
        ),
        (
            "process_max_fds",
            "How many files and connections may be open",
            limit,
        ),
    ];
    let lines = metrics.into_iter().filter_map(|(name, help, value)| {
        let value = value?;
        let is_total = name.ends_with("_total");
        let kind = if is_total { "counter" } else { "gauge" };
        Some(format!(
            "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n"
        ))
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{SystemTime, UNIX_EPOCH};

    /// Each metric has its name, type and unit.
    /// Method: bounds that hold for any test process, and that a wrong unit breaks.
    #[test]
    fn metrics_of_this_process_are_rendered() {
        let text = render();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let (now, day) = (now.as_secs_f64(), 86_400.0);
        for (name, kind, bounds) in [
            ("process_cpu_seconds_total", "counter", 0.0..day),
            ("process_start_time_seconds", "gauge", now - day..now + day),
            ("process_resident_memory_bytes", "gauge", 1e6..1e11),
            ("process_open_fds", "gauge", 3.0..1e6),
            ("process_max_fds", "gauge", 64.0..1e10),
        ] {
            let head = format!("# TYPE {name} {kind}\n{name} ");
            let (_, rest) = text.split_once(&head).expect(name);
            let value: f64 = rest.lines().next().unwrap().parse().unwrap();
            assert!(bounds.contains(&value), "{name} is {value}");
        }
    }
}
