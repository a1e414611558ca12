//! The programs of a benchmark: built with the profile `dist`, unless the user names them.

use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use strongroom_tests::place;

#[derive(Clone, clap::Args)]
pub(crate) struct GivenStrongroom {
    /// Measure this `strongroom`, not a `dist` build of the workspace
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
}

#[derive(Clone, clap::Args)]
pub(crate) struct Given {
    #[command(flatten)]
    strongroom: GivenStrongroom,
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

impl GivenStrongroom {
    /// Builds it, unless it was given.
    pub(crate) fn build(&self) -> Result<PathBuf> {
        if self.program.is_none() {
            crate::build_servers()?;
        }
        find(self.program.as_deref(), "strongroom")
    }
}

impl Given {
    /// Builds what was not given.
    pub(crate) fn build(&self) -> Result<Programs> {
        if self.strongroom.program.is_none() || self.load.is_none() {
            crate::build_servers()?;
        }
        self.built()
    }

    /// The programs after [`Self::build`].
    pub(crate) fn built(&self) -> Result<Programs> {
        let strongroom = find(self.strongroom.program.as_deref(), "strongroom")?;
        // Cargo names the folder after the profile.
        let is_in = |name: &&str| {
            strongroom
                .parent()
                .is_some_and(|folder| folder.ends_with(name))
        };
        Ok(Programs {
            profile: ["dist", "release"]
                .into_iter()
                .find(is_in)
                .unwrap_or("unknown"),
            strongroom,
            load: find(self.load.as_deref(), "load")?,
        })
    }
}

fn find(given: Option<&Path>, name: &str) -> Result<PathBuf> {
    let built = place::target()?.join("dist").join(name);
    let path = given.unwrap_or(&built);
    let found = path.canonicalize();
    found.with_context(|| format!("looking for the program {}", path.display()))
}
