//! Gives each server process a machine of its own: a network namespace on a common bridge. A test can pull its wire.
//!
//! ```text
//! this machine ── bridge 10.X.Y.254 ──┬── wire ── namespace: 10.X.Y.1
//!                                     ├── wire ── namespace: 10.X.Y.2
//!                                     └── …
//! ```
//!
//! A pulled wire loses all packets in both directions, without an error. A test can also split the machines into two
//! sides that cannot reach each other, while this machine reaches both. A benchmark can limit the rate of
//! a wire, and count its bytes. This needs root and iproute2.

use anyhow::{Context, Result, ensure};
use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;

/// Packets to this address are lost, because no machine has it.
const NOBODY: &str = "02:00:00:00:00:01";
/// Makes an address permanent, so that the machine does not look it up again.
const FOR_GOOD: [&str; 4] = ["dev", "eth0", "nud", "permanent"];
/// Without an address of its own, a bridge takes that of one of its wires.
const BRIDGE: &str = "02:00:00:00:00:02";
/// Jumbo frames, as in storage networks. The kernel counts one header for all frames that it passes on in one piece, so
/// its counts are short by up to 0.7 %. With frames of 1500 bytes it would be 4.4 %.
const MTU: &str = "9000";
/// What a limited wire lets pass at once after a pause: two of the largest pieces that the kernel passes on.
const BURST: &str = "132kb";
/// The longest wait in the queue of a limited wire. Further packets are dropped.
const QUEUE: &str = "20ms";

/// Bytes that have passed a machine's wire, with their headers.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub sent: u64,
    pub received: u64,
}

/// Machines on one bridge.
#[derive(Debug)]
pub struct Wires {
    bridge: String,
    network: [u8; 2],
    machines: Vec<String>,
}

impl Wires {
    /// Creates a bridge without machines. Its name and its network are unique to this process.
    pub fn new(name: &str) -> Result<Self> {
        let process = std::process::id();
        let hash = name.bytes().fold(process, |hash, byte| {
            hash.wrapping_mul(31).wrapping_add(byte.into())
        });
        let [.., x, y] = hash.to_be_bytes();
        let wires = Self {
            bridge: format!("sr{hash:x}"),
            network: [x | 0x80, y],
            machines: Vec::new(),
        };
        let bridge = ["address", BRIDGE, "mtu", MTU, "type", "bridge"];
        ip(&[&["link", "add", &wires.bridge][..], &bridge].concat())?;
        let own = format!("{}/24", wires.own_address());
        ip(&["addr", "add", &own, "dev", &wires.bridge])?;
        ip(&["link", "set", &wires.bridge, "up"])?;
        Ok(wires)
    }

    /// The address at which the machines reach this machine.
    pub fn own_address(&self) -> Ipv4Addr {
        self.address(254)
    }

    pub fn address_of(&self, machine: usize) -> Ipv4Addr {
        self.address(u8::try_from(machine + 1).expect("`add` has made this machine"))
    }

    fn address(&self, last: u8) -> Ipv4Addr {
        let [x, y] = self.network;
        Ipv4Addr::new(10, x, y, last)
    }

    /// Adds a machine. Returns its index and its address.
    pub fn add(&mut self) -> Result<(usize, Ipv4Addr)> {
        let place = self.machines.len();
        let last = u8::try_from(place + 1).context("few machines")?;
        let (machine, wire) = (format!("{}-{last}", self.bridge), self.wire(place));
        ip(&["netns", "add", &machine])?;
        self.machines.push(machine.clone());
        let peer = ["type", "veth", "peer", "name", "eth0", "netns", &machine];
        ip(&[&["link", "add", &wire][..], &peer].concat())?;
        self.plug_in(&wire)?;
        let address = self.address(last);
        let there = |arguments: &[&str]| ip(&[&["-n", &machine][..], arguments].concat());
        there(&["addr", "add", &format!("{address}/24"), "dev", "eth0"])?;
        there(&["link", "set", "eth0", "mtu", MTU, "up"])?;
        there(&["link", "set", "lo", "up"])?;
        Ok((place, address))
    }

    /// The arguments with which `ip` runs a program on a machine.
    pub fn on(&self, machine: usize, program: &str, arguments: &[&str]) -> Vec<String> {
        let there = ["netns", "exec", &self.machines[machine], program];
        let all = there.iter().chain(arguments);
        all.map(|argument| (*argument).to_owned()).collect()
    }

    /// Pulls a machine's wire, or plugs it in again.
    pub fn pull(&self, machine: usize, pulled: bool) -> Result<()> {
        let state = if pulled { "down" } else { "up" };
        ip(&["link", "set", &self.wire(machine), state])
    }

    /// Loses all packets between the machines of one side and all others.
    pub fn split(&self, side: &[usize]) -> Result<()> {
        for (from, machine) in self.machines.iter().enumerate() {
            for (to, last) in (0..self.machines.len()).zip(1..) {
                if side.contains(&from) != side.contains(&to) {
                    let to = self.address(last).to_string();
                    let lost = ["neigh", "replace", &to, "lladdr", NOBODY];
                    ip(&[&["-n", machine][..], &lost, &FOR_GOOD].concat())?;
                }
            }
        }
        Ok(())
    }

    /// Loses all packets from this machine to one of the others, or no longer.
    pub fn hide(&self, machine: usize, hidden: bool) -> Result<()> {
        let to = self.address_of(machine).to_string();
        let entry = ["dev", &self.bridge, "nud", "permanent"];
        match hidden {
            true => ip(&[&["neigh", "replace", &to, "lladdr", NOBODY][..], &entry].concat()),
            false => ip(&[&["neigh", "flush", "to", &to][..], &entry].concat()),
        }
    }

    /// Has a machine's port drop jumbo frames, or no longer.
    pub fn shrink_port(&self, machine: usize, is_small: bool) -> Result<()> {
        // Otherwise the kernel passes many frames on as one, whatever the size that the port takes.
        ip(&[
            "-n",
            &self.machines[machine],
            "link",
            "set",
            "eth0",
            "gso_max_segs",
            "1",
        ])?;
        ip(&[
            "link",
            "set",
            &self.wire(machine),
            "mtu",
            if is_small { "1500" } else { MTU },
        ])
    }

    /// Connects all machines again after any number of splits.
    pub fn unite(&self) -> Result<()> {
        self.machines.iter().try_for_each(|machine| {
            ip(&[&["-n", machine, "neigh", "flush"][..], &FOR_GOOD].concat())
        })
    }

    /// Limits a machine's wire to so many Mbit/s in each direction, or lifts the limit.
    pub fn limit(&self, machine: usize, mbit: Option<u64>) -> Result<()> {
        let rate = mbit.map(|mbit| format!("{mbit}mbit"));
        let queue = match &rate {
            Some(rate) => vec!["tbf", "rate", rate, "burst", BURST, "latency", QUEUE],
            None => vec!["pfifo"],
        };
        let wire = self.wire(machine);
        let there = ["-n", &self.machines[machine]];
        for (place, device) in [(&[][..], wire.as_str()), (&there, "eth0")] {
            let replace = ["qdisc", "replace", "dev", device, "root"];
            iproute2("tc", &[place, &replace, &queue].concat())?;
        }
        Ok(())
    }

    /// Opens a gap between a machine's wire and the bridge. Returns the devices at its two ends: nothing passes until a
    /// program carries the frames from one to the other.
    pub fn open_gap(&self, machine: usize) -> Result<[String; 2]> {
        let wire = self.wire(machine);
        let [near, far] = ["a", "b"].map(|end| format!("{}{end}{machine}", self.bridge));
        ip(&["link", "add", &near, "type", "veth", "peer", "name", &far])?;
        self.plug_in(&far)?;
        // This machine would otherwise answer for its own address at the ends of the gap.
        ip(&["link", "set", &near, "mtu", MTU, "arp", "off", "up"])?;
        ip(&["link", "set", &wire, "nomaster", "arp", "off"])?;
        Ok([wire, near])
    }

    /// The traffic of each machine so far, all at one moment.
    pub fn traffic(&self) -> Result<Vec<Traffic>> {
        let devices = fs::read_to_string("/proc/net/dev").context("reading /proc/net/dev")?;
        let of = |machine| {
            let name = format!("{}:", self.wire(machine));
            let mut lines = devices.lines().map(str::trim_start);
            let counts = lines.find_map(|line| line.strip_prefix(&name))?;
            let count = |at| counts.split_whitespace().nth(at)?.parse().ok();
            // What this end of the wire receives, the machine has sent.
            Some(Traffic {
                sent: count(0)?,
                received: count(8)?,
            })
        };
        let all: Option<_> = (0..self.machines.len()).map(of).collect();
        all.context("a wire is missing in /proc/net/dev")
    }

    fn plug_in(&self, device: &str) -> Result<()> {
        let set = ["link", "set", device, "mtu", MTU];
        ip(&[&set[..], &["master", &self.bridge, "up"]].concat())
    }

    fn wire(&self, machine: usize) -> String {
        format!("{}w{machine}", self.bridge)
    }
}

impl Drop for Wires {
    fn drop(&mut self) {
        for (index, machine) in self.machines.iter().enumerate() {
            // The kernel removes a namespace's devices later, so their names would stay in use.
            let _ = ip(&["link", "del", &self.wire(index)]);
            let _ = ip(&["netns", "del", machine]);
            let _ = ip(&["link", "del", &format!("{}a{index}", self.bridge)]);
        }
        let _ = ip(&["link", "del", &self.bridge]);
    }
}

fn ip(arguments: &[&str]) -> Result<()> {
    iproute2("ip", arguments)
}

fn iproute2(program: &str, arguments: &[&str]) -> Result<()> {
    let output = Command::new(program).args(arguments).output();
    let output = output.with_context(|| format!("running {program}, which iproute2 has"))?;
    ensure!(
        output.status.success(),
        "{program} {arguments:?}: {}; network namespaces take root",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}
