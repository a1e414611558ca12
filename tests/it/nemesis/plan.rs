//! Chooses the faults of a round.

use std::collections::BTreeMap;
use strongroom_tests::Dice;

/// The first disks, whose folders may be removed.
const FOLDERS: u64 = 4;
/// Disks with their own file systems, which may be full or stalled.
pub(super) const MOUNTED: [u8; 2] = [4, 5];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// `kill -9`, then a start.
    Kill,
    /// SIGTERM, then a start.
    Restart,
    /// The whole process is frozen for so many milliseconds.
    Freeze(u64),
    /// A disk's folder is missing until the end of the round.
    Lose(u8),
    /// A disk's folder is empty until the end of the round.
    Empty(u8),
    /// The data of a disk is lost. The disk is replaced at the end of the round.
    Destroy(u8),
    /// The file system of a disk is full until the end of the round.
    Fill(u8),
    /// Writes to a disk hang until the end of the round, or until the next start.
    Stall(u8),
    /// A metadata server is stopped until the end of the round.
    Away(Server),
}

/// One of three metadata servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Server {
    Leader,
    Numbered(u64),
}

impl Fault {
    pub(super) fn kind(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Restart => "restart",
            Self::Freeze(_) => "freeze",
            Self::Lose(_) => "lose",
            Self::Empty(_) => "empty",
            Self::Destroy(_) => "destroy",
            Self::Fill(_) => "fill",
            Self::Stall(_) => "stall",
            Self::Away(Server::Leader) => "leader away",
            Self::Away(Server::Numbered(_)) => "server away",
        }
    }

    fn disk(self) -> Option<u8> {
        match self {
            Self::Lose(disk) | Self::Empty(disk) | Self::Destroy(disk) => Some(disk),
            Self::Fill(disk) | Self::Stall(disk) => Some(disk),
            Self::Kill | Self::Restart | Self::Freeze(_) | Self::Away(_) => None,
        }
    }
}

/// The faults of a round, each with the milliseconds of load before it. At most two disks have faults at a time, and
/// only one if its data is lost. At most one metadata server is stopped.
pub(super) fn plan(dice: &mut Dice) -> Vec<(u64, Fault)> {
    let mut faults: Vec<(u64, Fault)> = Vec::new();
    for _ in 0..=dice.below(4) {
        let folder = u8::try_from(dice.below(FOLDERS)).expect("few disks");
        let mounted = *dice.pick(&MOUNTED);
        let fault = match dice.below(17) {
            0..3 => Fault::Kill,
            3 => Fault::Restart,
            4..6 => Fault::Freeze(200 + dice.below(3_000)),
            6..9 => Fault::Lose(folder),
            9..11 => Fault::Empty(folder),
            11 => Fault::Destroy(folder),
            12 => Fault::Fill(mounted),
            13 => Fault::Stall(mounted),
            14..16 => Fault::Away(Server::Leader),
            _ => Fault::Away(Server::Numbered(1 + dice.below(3))),
        };
        if goes_with(fault, &faults) {
            faults.push((dice.below(2_500), fault));
        }
    }
    faults.sort_unstable();
    faults
}

/// Whether the cluster tolerates this fault in addition to the others.
fn goes_with(fault: Fault, others: &[(u64, Fault)]) -> bool {
    let mut others = others.iter().map(|(_, other)| *other);
    let Some(disk) = fault.disk() else {
        let away = |fault| matches!(fault, Fault::Away(_));
        return !(away(fault) && others.any(away));
    };
    let troubled: Vec<Fault> = others.filter(|other| other.disk().is_some()).collect();
    let destroys = |fault: &Fault| matches!(fault, Fault::Destroy(_));
    troubled.len() < 2
        && troubled.iter().all(|other| other.disk() != Some(disk))
        && !troubled.iter().any(destroys)
        && (troubled.is_empty() || !destroys(&fault))
}

/// The same seed gives the same faults, and every kind of fault occurs.
#[test]
fn schedules_follow_from_the_seed() {
    let schedule = |seed| {
        let mut dice = Dice::new(seed);
        (0..100).map(|_| plan(&mut dice)).collect::<Vec<_>>()
    };
    assert_eq!(schedule(7), schedule(7));
    assert_ne!(schedule(7), schedule(8));
    let kinds: BTreeMap<&str, usize> =
        schedule(7)
            .concat()
            .iter()
            .fold(BTreeMap::new(), |mut kinds, (_, fault)| {
                *kinds.entry(fault.kind()).or_default() += 1;
                kinds
            });
    assert_eq!(kinds.len(), 10, "{kinds:?}");
}
