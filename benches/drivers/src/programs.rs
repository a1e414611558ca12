//! The programs of a benchmark: built in release mode, unless the user names them.

use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use strongroom_tests::place;

#[derive(Clone, clap::Args)]
pub(crate) struct Given {
    /// Measure this `strongroom`, not a release build of the workspace
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Use this load program of `benches`. With `--program`, nothing is built
    #[arg(long, value_name = "FILE")]
    load: Option<PathBuf>,
}

pub(crate) struct Programs {
    pub(crate) strongroom: PathBuf,
    pub(crate) load: PathBuf,
    /// How `strongroom` was built.
    pub(crate) profile: &'static str,
}

impl Given {
    /// Builds what was not given.
    pub(crate) fn build(&self) -> Result<Programs> {
        if self.program.is_none() || self.load.is_none() {
            crate::build_servers()?;
        }
        self.built()
    }

    /// The programs after [`Self::build`].
    pub(crate) fn built(&self) -> Result<Programs> {
        let release = place::target()?.join("release");
        let find = |given: Option<&Path>, name: &str| {
            let path = given.map_or_else(|| release.join(name), Path::to_owned);
            let found = path.canonicalize();
            found.with_context(|| format!("looking for the program {}", path.display()))
        };
        let strongroom = find(self.program.as_deref(), "strongroom")?;
        // Cargo names the folder after the profile.
        let is_release = strongroom
            .parent()
            .is_some_and(|folder| folder.ends_with("release"));
        Ok(Programs {
            profile: if is_release { "release" } else { "unknown" },
            strongroom,
            load: find(self.load.as_deref(), "load")?,
        })
    }
}
