//! Background jobs, as an operator sees them.

use super::SOON;
use std::fs;
use strongroom_tests::{Joined, wait_until};

/// `status`, `jobs` and the metrics name a job that keeps failing, until it works again. After a panic in a job, `status`
/// names its server. Once that has restarted, `status` names the panic, until the next restart.
/// Method: a folder takes the place of a storage server's copy of the group table.
#[test]
fn a_job_that_keeps_failing_or_panics_shows_in_the_status() {
    let mut cluster = Joined::start("joined-jobs", 2, 1, 1).unwrap();
    let (copy, trigger) = (
        cluster.folder("storage-0/groups-0.table"),
        cluster.folder("panic"),
    );
    wait_until("the group table is copied", SOON, || copy.exists());
    cluster.storage[0].stop().unwrap();
    fs::remove_file(&copy).unwrap();
    fs::create_dir(&copy).unwrap();
    cluster.storage[0].set("STRONGROOM_TEST_PANIC", trigger.to_str().unwrap());
    cluster.storage[0].start().unwrap();

    until(
        &cluster,
        "status",
        3,
        &[
            "WARNING: A background job keeps failing",
            r#""copies of the group table" has failed on"#,
            "!directory",
        ],
    );
    until(
        &cluster,
        "jobs",
        3,
        &["failing", "Is a directory", "!not known"],
    );
    until(
        &cluster,
        "metrics strongroom_job_failing_seconds",
        0,
        &[r#"name="copies of the group table""#],
    );

    fs::remove_dir(&copy).unwrap();
    until(&cluster, "jobs", 0, &["!Is a directory"]);
    until(&cluster, "jobs --json", 0, &["Is a directory"]);
    until(&cluster, "status", 0, &["health   good"]);

    fs::write(&trigger, "repairs").unwrap();
    until(&cluster, "status", 3, &["does not answer"]);
    until(&cluster, "jobs", 0, &["are not known"]);

    cluster.storage[0].kill().unwrap();
    cluster.storage[0].start().unwrap();
    let named = [
        "WARNING: A server has restarted after a panic",
        r#"in "repairs" on"#,
    ];
    until(&cluster, "status", 3, &named);
    until(&cluster, "jobs", 3, &["panicked", "!not known"]);

    cluster.storage[0].stop().unwrap();
    cluster.storage[0].start().unwrap();
    until(&cluster, "jobs", 0, &["!panicked", "!not known"]);
    until(&cluster, "status", 0, &["health   good"]);
}

/// Waits until a command ends with this code, and has printed these texts, and not those after a `!`.
fn until(cluster: &Joined, command: &str, code: i32, texts: &[&str]) {
    let words = Vec::from_iter(command.split(' '));
    wait_until(&format!("{command} says {texts:?}"), SOON, || {
        std::thread::sleep(std::time::Duration::from_secs(1));
        let output = cluster.attempt(&words).unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        let fits =
            |text: &&str| text.starts_with('!') != said.contains(text.trim_start_matches('!'));
        output.status.code() == Some(code) && texts.iter().all(fits)
    });
}
