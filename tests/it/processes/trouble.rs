//! Injects faults into metadata servers, and ends them.

use std::process::Child;
use std::time::Duration;
use strongroom_tests::{Dice, Joined, wait_until};

const SOON: Duration = Duration::from_secs(60);
/// The leader gives way after two seconds.
const HANG_SECONDS: u64 = 4;
/// Changes of a clock, in seconds: to 2040, and back by a week.
const JUMPS: [i64; 2] = [14 * 365 * 24 * 3600, -7 * 24 * 3600];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// `kill -9` of the leader.
    KillLeader,
    /// `kill -9` of this server.
    Kill(usize),
    /// The leader is frozen.
    FreezeLeader,
    /// This server is frozen.
    Freeze(usize),
    /// The leader is disconnected from everybody.
    CutLeader,
    /// This server is disconnected from everybody.
    Cut(usize),
    /// The leader and the other servers cannot reach each other. Gateways reach all of them.
    SplitLeader,
    /// A minority, from this server on, and the others cannot reach each other. Gateways reach all of them.
    Split(usize),
    /// The leader is stopped with SIGTERM and started again.
    Restart,
    /// The leader hands over.
    Transfer,
    /// So many servers are killed that there is no quorum.
    KillMost,
    /// The wall clock of the leader jumps by so many seconds.
    JumpLeader(i64),
    /// The wall clock of this server jumps.
    Jump(usize, i64),
    /// The disk of the leader is full.
    FillLeader,
    /// The disk of this server is full.
    Fill(usize),
    /// The volume of the leader's log hangs.
    HangLeader,
    /// The leader's port drops jumbo frames.
    ShrinkLeader,
    /// Gateways reach all servers but the leader.
    HideLeader,
}

/// A random fault. Most of them affect the leader.
pub(super) fn fault(dice: &mut Dice, servers: usize) -> Fault {
    let any = usize::try_from(dice.below(servers as u64)).expect("a few");
    let jump = JUMPS[usize::from(dice.below(2) == 1)];
    match dice.below(29) {
        0..3 => Fault::KillLeader,
        3 => Fault::Kill(any),
        4..7 => Fault::FreezeLeader,
        7 => Fault::Freeze(any),
        8..11 => Fault::CutLeader,
        11 => Fault::Cut(any),
        12..14 => Fault::Restart,
        14 => Fault::Transfer,
        15 => Fault::KillMost,
        16..18 => Fault::JumpLeader(jump),
        18 => Fault::Jump(any, jump),
        19..21 => Fault::FillLeader,
        21 => Fault::Fill(any),
        22..24 => Fault::SplitLeader,
        24 => Fault::HangLeader,
        25 => Fault::ShrinkLeader,
        26 => Fault::HideLeader,
        _ => Fault::Split(any),
    }
}

/// Faults of the first rounds of each run.
pub(super) const FIRST: [Fault; 7] = [
    Fault::FillLeader,
    Fault::JumpLeader(JUMPS[0]),
    Fault::SplitLeader,
    Fault::Split(0),
    Fault::HangLeader,
    Fault::ShrinkLeader,
    Fault::HideLeader,
];

/// The current faults.
#[derive(Default)]
pub(super) struct Trouble {
    dead: Vec<usize>,
    frozen: Vec<usize>,
    cut: Vec<usize>,
    /// The servers on the smaller sides.
    split: Vec<usize>,
    full: Vec<usize>,
    jumped: Vec<usize>,
    /// Each ends a hang.
    hangs: Vec<Child>,
    shrunk: Vec<usize>,
    hidden: Vec<usize>,
}

impl Trouble {
    pub(super) fn make(&mut self, cluster: &mut Joined, fault: Fault) {
        let living = |at: &usize| !self.dead.contains(at) && !self.frozen.contains(at);
        let elected = self.leaves_quorum(cluster.metadata.len());
        // Without a leader, any server may be affected.
        let leader = || {
            let asked = elected.then(|| cluster.leader().ok());
            asked.flatten().filter(living).unwrap_or(0)
        };
        match fault {
            Fault::KillLeader => {
                let at = leader();
                self.kill(cluster, at);
            }
            Fault::Kill(at) => self.kill(cluster, at),
            Fault::FreezeLeader => {
                let at = leader();
                self.freeze(cluster, at);
            }
            Fault::Freeze(at) => self.freeze(cluster, at),
            Fault::CutLeader => {
                let at = leader();
                self.cut(cluster, at);
            }
            Fault::Cut(at) => self.cut(cluster, at),
            Fault::SplitLeader => {
                let at = leader();
                self.split(cluster, &[at]);
            }
            Fault::Split(at) => {
                let servers = cluster.metadata.len();
                let side = (at..at + (servers - 1) / 2).map(|at| at % servers);
                self.split(cluster, &side.collect::<Vec<_>>());
            }
            Fault::Restart => {
                let at = leader();
                if !self.dead.contains(&at) && !self.frozen.contains(&at) {
                    cluster.metadata[at].1.stop().unwrap();
                    cluster.metadata[at].1.start().unwrap();
                }
            }
            // It is refused if no other server answers.
            Fault::Transfer if elected => {
                drop(cluster.attempt(&["metadata", "transfer"]).unwrap());
            }
            Fault::Transfer => {}
            Fault::KillMost => {
                for at in 0..=cluster.metadata.len() / 2 {
                    self.kill(cluster, at);
                }
            }
            Fault::JumpLeader(seconds) => {
                let at = leader();
                self.jump(cluster, at, seconds);
            }
            Fault::Jump(at, seconds) => self.jump(cluster, at, seconds),
            Fault::FillLeader => {
                let at = leader();
                self.fill(cluster, at);
            }
            Fault::Fill(at) => self.fill(cluster, at),
            Fault::HangLeader => {
                let hang = cluster.log_disk(leader()).hang(HANG_SECONDS);
                self.hangs.push(hang.unwrap());
            }
            Fault::ShrinkLeader => {
                let at = leader();
                cluster.wires().shrink_port(at, true).unwrap();
                self.shrunk.push(at);
            }
            Fault::HideLeader => {
                let at = leader();
                cluster.wires().hide(at, true).unwrap();
                self.hidden.push(at);
            }
        }
    }

    /// Whether enough servers are left to elect a leader. If not, asking for the leader takes ten seconds, in which
    /// clients get no answers either.
    fn leaves_quorum(&self, servers: usize) -> bool {
        let away = [&self.dead, &self.frozen, &self.cut, &self.split];
        let away = (0..servers).filter(|at| away.iter().any(|those| those.contains(at)));
        away.count() < servers.div_ceil(2)
    }

    fn kill(&mut self, cluster: &mut Joined, at: usize) {
        if !self.dead.contains(&at) {
            cluster.metadata[at].1.kill().unwrap();
            self.frozen.retain(|frozen| *frozen != at);
            self.dead.push(at);
        }
    }

    fn freeze(&mut self, cluster: &Joined, at: usize) {
        if !self.dead.contains(&at) && !self.frozen.contains(&at) {
            cluster.freeze(at, true).unwrap();
            self.frozen.push(at);
        }
    }

    fn cut(&mut self, cluster: &Joined, at: usize) {
        if !self.cut.contains(&at) {
            cluster.wires().pull(at, true).unwrap();
            self.cut.push(at);
        }
    }

    fn split(&mut self, cluster: &Joined, side: &[usize]) {
        cluster.wires().split(side).unwrap();
        self.split.extend(side);
    }

    fn fill(&mut self, cluster: &Joined, at: usize) {
        cluster.log_disk(at).fill().unwrap();
        self.full.push(at);
    }

    fn jump(&mut self, cluster: &Joined, at: usize, seconds: i64) {
        cluster.clock(at).ahead(seconds).unwrap();
        self.jumped.push(at);
    }

    pub(super) fn heal(self, cluster: &mut Joined) {
        for mut hang in self.hangs {
            hang.wait().unwrap();
        }
        for at in self.shrunk {
            cluster.wires().shrink_port(at, false).unwrap();
        }
        for at in self.hidden {
            cluster.wires().hide(at, false).unwrap();
        }
        for at in self.full {
            cluster.log_disk(at).relieve().unwrap();
        }
        for at in self.jumped {
            cluster.clock(at).ahead(0).unwrap();
        }
        for at in self.cut {
            cluster.wires().pull(at, false).unwrap();
        }
        if !self.split.is_empty() {
            cluster.wires().unite().unwrap();
        }
        for at in self.frozen {
            cluster.freeze(at, false).unwrap();
        }
        for at in self.dead {
            cluster.metadata[at].1.start().unwrap();
        }
        wait_until("there is a leader", SOON, || cluster.leader().is_ok());
    }
}
