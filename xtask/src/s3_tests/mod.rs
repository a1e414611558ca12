//! `cargo xtask s3-tests`: runs the core of [ceph/s3-tests](https://github.com/ceph/s3-tests), unchanged, on a new
//! cluster. The suite stays in the checkout that the caller names; nothing of it is copied into this repository.
//!
//! ```text
//! results.rs       reads pytest's results, and sorts the tests into areas
//! kept.rs          docs/reference/s3-compatibility/s3-tests.json, and its part of docs/reference/s3-compatibility.md
//! target/s3-tests/ Python environment, configuration and results of the last run
//! ```
//!
//! The number of passed tests is a measurement, so failed tests are no error of the command.

pub(crate) mod kept;
mod results;

use crate::python::Python;
use crate::workspace::Workspace;
use crate::{build, report, run};
use anyhow::{Context, Result, ensure};
use kept::Kept;
use results::Test;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use strongroom_tests::{Cluster, Shape};

/// The core: what every S3 store can pass. Left out are tests that fail on AWS, vendor extensions, cloud tiering and
/// signature version 2.
const CORE: &str = "not fails_on_aws and not bucket_logging and not bucket_logging_cleanup \
                    and not cloud_transition and not cloud_restore and not lifecycle_expiration \
                    and not lifecycle_transition and not iam_tenant and not iam_account \
                    and not auth_aws2 and not object_ownership";
const FILES: [&str; 2] = [
    "s3tests/functional/test_s3.py",
    "s3tests/functional/test_headers.py",
];
/// The suite shares by access control lists and with everybody, and signs forms and some URLs with version 2.
const OPTIONS: [&str; 3] = ["--public-buckets", "--s3-acls", "--s3-signature-v2"];
/// The suite skips its test of a bucket's location unless it is configured with a region.
const REGION: &str = "eu-central-1";
/// The suite has no limit of its own. Its slowest cleanup waits a minute for locks to end.
const TEST_TIMEOUT_SECONDS: &str = "300";
/// The sections of the suite's configuration that describe users, and the names of these users.
const USERS: [(&str, &str); 6] = [
    ("s3 main", "main"),
    ("s3 alt", "alt"),
    ("s3 tenant", "tenant"),
    ("iam", "iam"),
    ("iam root", "iam-root"),
    ("iam alt root", "iam-alt-root"),
];
/// The named keys that the suite expects (SSE-KMS).
const NAMED_KEYS: [&str; 2] = ["testkey-1", "testkey-2"];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// A checkout of ceph/s3-tests
    checkout: PathBuf,
    /// Run over https instead of http
    #[arg(long)]
    https: bool,
    /// Keep the results of this scheme and write docs/reference/s3-compatibility.md
    #[arg(long, conflicts_with = "pytest")]
    report: bool,
    /// Arguments of pytest, such as `-k tagging`
    #[arg(
        value_name = "PYTEST ARGUMENTS",
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    pytest: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scheme {
    Http,
    Https,
}

/// Runs the suite, and prints passed and failed tests by area.
pub(crate) fn run(options: &Options) -> Result<()> {
    let checkout = fs::canonicalize(&options.checkout)
        .with_context(|| format!("opening {}", options.checkout.display()))?;
    let scheme = if options.https {
        Scheme::Https
    } else {
        Scheme::Http
    };
    // Asked first, because the run takes long.
    let commit = match options.report {
        true => Some(unchanged_commit(&checkout)?),
        false => None,
    };
    let workspace = Workspace::read()?;
    let folder = workspace.target().join("s3-tests");
    fs::create_dir_all(&folder).context("making target/s3-tests")?;
    let python = environment(&checkout, &folder)?;
    build::program()?;
    let mut cluster = Cluster::start_with("s3-tests", Shape::default(), &OPTIONS)?;
    let tests = measure(
        &checkout,
        &folder,
        &python,
        &cluster,
        scheme,
        &options.pytest,
    );
    cluster.stop()?;
    let tests = tests?;
    eprintln!("\n{}", table(&tests)?);
    if let Some(commit) = commit {
        let mut kept = Kept::read(workspace.root())?;
        kept.update(commit, scheme, &tests);
        kept.write(workspace.root())?;
        report::write(workspace.root())?;
    }
    Ok(())
}

/// The commit of the checkout. It is an error if somebody edited the suite.
fn unchanged_commit(checkout: &Path) -> Result<String> {
    let described = Command::new("git")
        .arg("-C")
        .arg(checkout)
        .args(["describe", "--always", "--dirty", "--abbrev=7"])
        .args(["--exclude", "*"])
        .output()
        .context("starting git")?;
    ensure!(
        described.status.success(),
        "the commit of {} is unknown: {}",
        checkout.display(),
        String::from_utf8_lossy(&described.stderr).trim_end()
    );
    let commit = String::from_utf8(described.stdout)?.trim_end().to_owned();
    ensure!(
        !commit.ends_with("-dirty"),
        "{} has changes; only results of the unchanged suite are kept",
        checkout.display()
    );
    Ok(commit)
}

/// Installs what the suite requires.
fn environment(checkout: &Path, folder: &Path) -> Result<Python> {
    let theirs = checkout.join("requirements.txt");
    let theirs = fs::read_to_string(&theirs).with_context(|| {
        format!(
            "reading {}; is this a checkout of ceph/s3-tests?",
            theirs.display()
        )
    })?;
    let all = folder.join("requirements.txt");
    fs::write(&all, format!("{theirs}\npytest-timeout\n")).context("writing the requirements")?;
    Python::create_with_dependencies(folder.join("python"), &all)
}

/// Runs pytest and returns what it found.
fn measure(
    checkout: &Path,
    folder: &Path,
    python: &Python,
    cluster: &Cluster,
    scheme: Scheme,
    further: &[String],
) -> Result<Vec<Test>> {
    let configuration = folder.join("s3tests.conf");
    fs::write(&configuration, configure(cluster, scheme)?).context("writing the configuration")?;
    let results = folder.join("results.xml");
    if results.exists() {
        fs::remove_file(&results).context("removing earlier results")?;
    }
    let mut pytest = python.program_on("pytest", cluster);
    pytest
        .current_dir(checkout)
        .env("S3TEST_CONF", configuration)
        .env("AWS_DEFAULT_REGION", REGION)
        // Some tests send requests without boto3, and verify the certificate.
        .env("SSL_CERT_FILE", cluster.data().join("ca.pem"))
        .env("REQUESTS_CA_BUNDLE", cluster.data().join("ca.pem"))
        .args(["-q", "-p", "no:cacheprovider", "--tb=no", "-m", CORE])
        .args(["--timeout", TEST_TIMEOUT_SECONDS, "--junitxml"])
        .arg(&results)
        .args(FILES)
        .args(further);
    run::print_command(&pytest);
    let status = pytest.status().context("starting pytest")?;
    // 1: some tests failed. Higher codes: interrupted, an internal error, wrong arguments, or no test.
    ensure!(
        matches!(status.code(), Some(0 | 1)),
        "the suite did not run to its end: pytest ended with {status}"
    );
    results::read(&fs::read_to_string(&results).context("reading the results")?)
}

/// Makes the suite's users and named keys, and returns its configuration.
fn configure(cluster: &Cluster, scheme: Scheme) -> Result<String> {
    let endpoints = cluster.endpoints();
    let (address, secure) = match scheme {
        Scheme::Http => (endpoints.s3, "False"),
        Scheme::Https => (endpoints.s3_tls, "True"),
    };
    let mut out = format!(
        "[DEFAULT]\nhost = {}\nport = {}\nis_secure = {secure}\nssl_verify = False\n",
        address.ip(),
        address.port(),
    );
    for (section, name) in USERS {
        let user: Made = command(cluster, &["user", "add", name, "--json"])?;
        let key: MadeKey = command(cluster, &["key", "add", name, "--json"])?;
        write!(
            out,
            "\n[{section}]\nuser_id = {}\ndisplay_name = {name}\nemail = {name}@example.com\n\
             access_key = {}\nsecret_key = {}\n",
            user.id, key.id, key.secret
        )?;
        match section {
            "s3 main" => writeln!(out, "api_name = {REGION}")?,
            "s3 tenant" => out.push_str("tenant = tenant\n"),
            _ => {}
        }
    }
    for key in NAMED_KEYS {
        let _: IgnoredAny = command(cluster, &["kms-key", "add", key, "--json"])?;
    }
    Ok(out)
}

/// A new user, as `strongroom user add --json` prints it.
#[derive(Deserialize)]
struct Made {
    id: String,
}

/// A new access key, as `strongroom key add --json` prints it.
#[derive(Deserialize)]
struct MadeKey {
    id: String,
    secret: String,
}

fn command<T: for<'json> Deserialize<'json>>(cluster: &Cluster, arguments: &[&str]) -> Result<T> {
    let output = cluster.run(arguments)?;
    ensure!(
        output.status.success(),
        "strongroom {} failed: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr).trim_end()
    );
    serde_json::from_slice(&output.stdout)
        .with_context(|| format!("reading the output of strongroom {}", arguments.join(" ")))
}

/// Passed and failed tests by area.
fn table(tests: &[Test]) -> Result<String> {
    let mut out = format!("{:<44} passed  failed\n", "area");
    let mut row = |name: &str, of: &dyn Fn(&&Test) -> bool| {
        let passed = tests.iter().filter(of).filter(|test| test.passed).count();
        let failed = tests.iter().filter(of).count() - passed;
        if passed + failed == 0 {
            return Ok(());
        }
        writeln!(out, "{name:<44} {passed:>6}  {failed:>6}")
    };
    for area in results::areas() {
        row(area, &|test| test.area == area)?;
    }
    row("total", &|_| true)?;
    Ok(out)
}
