//! How busy the processors and the network interfaces were between two moments.

use crate::Machine;
use procfs::process::Process;
use procfs::{Current, CurrentSI, KernelStats, Uptime};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The kernel's counters at one moment. What it does not report is 0 or missing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Usage {
    /// Equal for all processes under one kernel, also in different containers.
    pub machine: String,
    /// Seconds since the machine has started.
    at: f64,
    /// The cores that this process may use, and its seconds on them.
    cores: usize,
    own_seconds: f64,
    /// Ticks of all processors of the machine.
    busy_ticks: u64,
    idle_ticks: u64,
    /// Those that have a speed.
    interfaces: BTreeMap<String, Interface>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Interface {
    megabits: u64,
    /// Received and sent.
    bytes: [u64; 2],
}

/// Parts of the time between two moments, from 0 to 1.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Busy {
    /// As in [`Usage`].
    pub machine: String,
    /// Of the machine's processors, or of those that the process may use if that part is larger.
    pub processors: f64,
    /// The interface that was fullest in one direction.
    pub interface: Option<(String, f64)>,
}

impl Usage {
    pub fn now() -> Self {
        let own = Process::myself().and_then(|process| process.stat());
        let own_ticks = own.map_or(0, |stat| stat.utime + stat.stime);
        let (idle_ticks, busy_ticks) = Self::idle_and_busy_ticks();
        let machine = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        Self {
            machine: machine.trim().to_owned(),
            at: Uptime::current().map_or(0.0, |time| time.uptime),
            cores: Machine::this().cores,
            own_seconds: own_ticks as f64 / procfs::ticks_per_second() as f64,
            busy_ticks,
            idle_ticks,
            interfaces: interfaces(),
        }
    }

    /// Of all processors of the machine, since it has started.
    pub fn idle_and_busy_ticks() -> (u64, u64) {
        KernelStats::current().map_or((0, 0), |stats| {
            let ticks = stats.total;
            let interrupts = ticks.irq.unwrap_or(0) + ticks.softirq.unwrap_or(0);
            let idle = ticks.idle + ticks.iowait.unwrap_or(0);
            (idle, ticks.user + ticks.nice + ticks.system + interrupts)
        })
    }

    /// What happened from then until `later`. `None` if no time has passed, or the machine has restarted.
    pub fn until(&self, later: &Self) -> Option<Busy> {
        let seconds = later.at - self.at;
        if seconds <= 0.0 || later.machine != self.machine {
            return None;
        }
        let busy = later.busy_ticks.saturating_sub(self.busy_ticks);
        let idle = later.idle_ticks.saturating_sub(self.idle_ticks);
        let of_machine = busy as f64 / (busy + idle).max(1) as f64;
        let of_own = (later.own_seconds - self.own_seconds) / seconds / later.cores.max(1) as f64;
        let interfaces = later.interfaces.iter().filter_map(|(name, now)| {
            let before = self.interfaces.get(name)?;
            let [received, sent] =
                [0, 1].map(|way| now.bytes[way].saturating_sub(before.bytes[way]));
            let megabits = received.max(sent) as f64 * 8.0 / 1e6 / seconds;
            Some((name.clone(), (megabits / now.megabits as f64).min(1.0)))
        });
        Some(Busy {
            machine: self.machine.clone(),
            processors: of_machine.max(of_own).min(1.0),
            interface: interfaces.max_by(|one, other| one.1.total_cmp(&other.1)),
        })
    }
}

fn interfaces() -> BTreeMap<String, Interface> {
    let entries = fs::read_dir("/sys/class/net")
        .into_iter()
        .flatten()
        .flatten();
    let named = entries.filter_map(|entry| {
        Some((
            entry.file_name().into_string().ok()?,
            interface(&entry.path())?,
        ))
    });
    named.collect()
}

/// `None` without a device or a speed. A veth pair or a bridge has no device, and reports a speed that does not limit it.
fn interface(folder: &Path) -> Option<Interface> {
    let number = |file: &str| {
        let text = fs::read_to_string(folder.join(file)).ok()?;
        text.trim().parse::<u64>().ok()
    };
    let has_device = folder.join("device").exists();
    Some(Interface {
        megabits: number("speed").filter(|speed| *speed > 0 && has_device)?,
        bytes: [
            number("statistics/rx_bytes")?,
            number("statistics/tx_bytes")?,
        ],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(seconds: u64, own_seconds: f64, busy_ticks: u64, sent: u64) -> Usage {
        let interface = |bytes| Interface {
            megabits: 8000,
            bytes,
        };
        Usage {
            machine: "boot".to_owned(),
            at: seconds as f64,
            cores: 2,
            own_seconds,
            busy_ticks,
            idle_ticks: seconds * 6400 - busy_ticks,
            interfaces: BTreeMap::from([
                ("eth0".to_owned(), interface([sent / 8, 0])),
                ("eth1".to_owned(), interface([sent / 4, sent])),
            ]),
        }
    }

    /// Method: a process that may use 2 of 64 cores, for ten seconds.
    #[test]
    fn the_tighter_limit_counts() {
        let start = after(0, 0.0, 0, 0);
        let in_group = start.until(&after(10, 20.0, 2000, 5_000_000_000)).unwrap();
        assert_eq!(in_group.processors, 1.0);
        assert_eq!(in_group.interface, Some(("eth1".to_owned(), 0.5)));
        let beside_others = start.until(&after(10, 2.0, 48_000, 0)).unwrap();
        assert_eq!(beside_others.processors, 0.75);
        assert_eq!(start.until(&start), None);
    }

    #[test]
    fn the_kernel_has_the_counters() {
        let now = Usage::now();
        assert!(now.at > 0.0 && now.busy_ticks > 0 && !now.machine.is_empty());
    }
}
