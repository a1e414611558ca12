//! What some tests need beyond Rust, a C compiler and Python, and which steps this machine must skip for that.

use crate::debian;
use crate::deny::DATABASE;
use std::fmt;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::process::Command;

#[derive(Clone, Copy)]
pub(crate) enum Need {
    /// A program, and the package of Debian that has it.
    Program(&'static str, &'static str),
    Node,
    Micromamba,
    CargoDeny,
    /// The real root. That of a user namespace cannot mount ext4, or act as another user.
    Root,
    Namespaces,
    Fuse,
    IoUring,
    Advisories,
}

pub(crate) const IP: Need = Need::Program("ip", "iproute2");
/// As `engines` in each `package.json`.
const NODE_MAJOR: u32 = 26;

impl Need {
    fn is_met(self) -> bool {
        let succeeds = |program, arguments: &[&str]| {
            let done = Command::new(program).args(arguments).output();
            done.is_ok_and(|done| done.status.success())
        };
        match self {
            Self::Program(name, _) => debian::find(name).is_some(),
            Self::Node => {
                let check = format!(
                    "process.exit(parseInt(process.versions.node) >= {NODE_MAJOR} ? 0 : 1)"
                );
                succeeds("node", &["--eval", &check])
            }
            Self::Micromamba => debian::find("micromamba").is_some(),
            Self::CargoDeny => Self::Micromamba.is_met() || debian::find("cargo-deny").is_some(),
            Self::Root => is_root(),
            Self::Namespaces => succeeds("unshare", &[namespaces(), vec!["true"]].concat()),
            Self::Fuse => File::options().write(true).open("/dev/fuse").is_ok(),
            Self::IoUring => io_uring::IoUring::new(4).is_ok(),
            Self::Advisories => succeeds("git", &["ls-remote", DATABASE, "HEAD"]),
        }
    }
}

impl fmt::Display for Need {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Program(name, package) => write!(out, "`{name}` (apt install {package})"),
            Self::Node => write!(out, "Node.js {NODE_MAJOR} or newer (https://nodejs.org)"),
            Self::Micromamba => write!(out, "`micromamba` (https://mamba.readthedocs.io)"),
            Self::CargoDeny => write!(out, "`cargo-deny`, or `micromamba` to install it"),
            Self::Root => write!(out, "root"),
            Self::Namespaces => write!(
                out,
                "root or user namespaces (`unshare -rn true` must work)"
            ),
            Self::Fuse => write!(out, "access to /dev/fuse"),
            Self::IoUring => write!(out, "a kernel and a seccomp profile that allow io_uring"),
            Self::Advisories => write!(
                out,
                "access to {DATABASE}; `cargo xtask deny --database` takes a clone"
            ),
        }
    }
}

/// A step that cannot run on this machine.
pub(crate) struct Skip {
    pub(crate) step: &'static str,
    missing: Vec<String>,
}

impl Skip {
    /// `None`: the step has all that it needs.
    pub(crate) fn of(step: &'static str, needs: &[Need]) -> Option<Self> {
        let missing = needs.iter().filter(|need| !need.is_met());
        let missing: Vec<_> = missing.map(Need::to_string).collect();
        (!missing.is_empty()).then_some(Self { step, missing })
    }
}

impl fmt::Display for Skip {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let missing = self.missing.join(", and ");
        write!(out, "skipped: `{}` needs {missing}", self.step)
    }
}

/// The options of `unshare` for namespaces in which a test is root, and which end with all its mounts and servers.
pub(crate) fn namespaces() -> Vec<&'static str> {
    let mut options =
        Vec::from_iter("--net --mount --pid --fork --kill-child --mount-proc".split(' '));
    if !is_root() {
        options.push("--map-root-user");
    }
    options
}

pub(crate) fn is_root() -> bool {
    fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}
