//! `cargo xtask root-keys`: the root key of a metadata server with Vault, an HSM and a KMIP server.
//!
//! Vault comes from conda-forge, SoftHSM from Debian, and PyKMIP from PyPI.

use crate::python::{self, Python};
use crate::workspace::Workspace;
use crate::{build, conda, debian, test_run};
use anyhow::Result;

const VAULT: &str = "vault=1.21";
const SOFTHSM: &str = "/usr/lib/softhsm/libsofthsm2.so";

/// Installs the key services, and runs the tests.
pub(crate) fn test() -> Result<()> {
    let workspace = Workspace::read()?;
    let tests = workspace.root().join("tests/root_key");
    let environment = workspace.target().join("root-keys");
    let python = Python::create_with_dependencies(environment, &tests.join("requirements.txt"))?;
    let vault = conda::environment(workspace.target(), "vault", &[VAULT])?;
    debian::program("softhsm2-util", &["softhsm2"])?;
    debian::program("pkcs11-tool", &["opensc"])?;
    build::program()?;
    let mut pytest = python.program("pytest");
    python::quietly(&mut pytest)
        .arg(tests)
        .env("STRONGROOM", strongroom_tests::program()?)
        .env("VAULT", vault.join("bin/vault"))
        .env("SOFTHSM", SOFTHSM);
    test_run::run_counted(&mut pytest).1
}
