//! All engines keep the promises of the traits, and the simulated disk keeps its own.

mod denied;
mod failed_ring;
mod refused;
mod schedules;
mod sim;
mod suite;

use std::process::Command;

/// For tests that change their process for good. Runs the test of this name again in a process of its own, and returns
/// whether this is that process.
fn is_alone(test: &str) -> bool {
    const ALONE: &str = "STRONGROOM_TEST_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture"])
        .env(ALONE, "1")
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&child.stdout);
    let errors = String::from_utf8_lossy(&child.stderr);
    let passed = child.status.success() && output.contains("1 passed");
    assert!(passed, "{output}\n{errors}");
    false
}
