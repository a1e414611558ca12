//! What operators keep opens their backups, or the cluster says that it does not.

mod operator_folder;

use super::SOON;
use super::restored::escrow;
use serde_json::Value;
use std::fs;
use std::path::Path;
use strongroom_tests::roles::free_ports;
use strongroom_tests::{Joined, place, wait_until};

fn printed(cluster: &Joined, arguments: &[&str]) -> String {
    String::from_utf8(cluster.command(arguments).unwrap().stdout).unwrap()
}

fn refused(cluster: &Joined, arguments: &[&str]) -> String {
    let output = cluster.attempt(arguments).unwrap();
    assert!(!output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// The exit code and the text of `status`.
fn status_of(cluster: &Joined) -> (Option<i32>, String) {
    let output = cluster.attempt(&["status"]).unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    (output.status.code(), text)
}

/// Rehearses a restore without any server's folder. The error is what the command says.
pub(super) fn rehearse(cluster: &Joined, backup: &Path, kept: [&str; 2]) -> Result<(), String> {
    let scratch = cluster.folder("rehearsal");
    let (backup, scratch) = (backup.to_str().unwrap(), scratch.to_str().unwrap());
    let arguments = [
        "metadata",
        "rehearse",
        "--backup",
        backup,
        "--scratch",
        scratch,
        kept[0],
        kept[1],
    ];
    let output = place::output(&place::program().unwrap(), &arguments).unwrap();
    match output.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8(output.stderr).unwrap()),
    }
}

/// Makes a recovery key, and confirms it. Returns its file and its id.
fn new_recovery_key(cluster: &Joined, name: &str) -> (String, String) {
    let file = cluster.folder(name).display().to_string();
    let made = printed(cluster, &["recovery", "new-key", "--out", &file, "--json"]);
    let made: Value = serde_json::from_str(&made).unwrap();
    cluster
        .command(&["recovery", "confirm", "--recovery-key", &file])
        .unwrap();
    (file, made["recovery_key"].as_str().unwrap().to_owned())
}

/// `init` makes no cluster without a place for the recovery key outside its folder, and overwrites no key.
#[test]
fn init_needs_a_place_for_the_recovery_key() {
    let folder = place::scratch().unwrap();
    let folder = folder.join(format!("init-{}", std::process::id()));
    fs::create_dir(&folder).unwrap();
    let [data, inside, taken] =
        ["data", "data/../data/key", "taken"].map(|name| folder.join(name).display().to_string());
    fs::write(&taken, "another key").unwrap();
    let listen = free_ports(1).unwrap().to_string();
    let init = |more: &[&str]| {
        let words = ["init", "--data", &data, "--admin", "127.0.0.1:0"];
        let words = [&words[..], &["--listen", &listen], more].concat();
        place::output(&place::program().unwrap(), &words).unwrap()
    };
    for (more, why) in [
        (&[][..], "--recovery-key <FILE>"),
        (&["--recovery-key", &inside][..], "would be lost with it"),
        (&["--recovery-key", &taken][..], "exists"),
    ] {
        let refused = init(more);
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success() && said.contains(why), "{said}");
    }
    assert_eq!(fs::read_to_string(&taken).unwrap(), "another key");
    assert_eq!(fs::read_dir(&data).unwrap().count(), 0);
    fs::remove_dir_all(folder).unwrap();
}

/// A cluster without a recovery key needs attention. One command ends that, and the copy on the disks follows.
#[test]
fn a_cluster_without_a_recovery_key_needs_attention() {
    let cluster = Joined::start_without_recovery_key("joined-no-key").unwrap();
    wait_until("only the key is missing", SOON, || {
        status_of(&cluster)
            .1
            .contains("WARNING: The cluster has no recovery key")
    });
    let (code, text) = status_of(&cluster);
    assert_eq!(code, Some(3), "{text}");
    assert!(
        text.contains("Run: strongroom recovery new-key\n"),
        "{text}"
    );
    // This connection file is the one in the server's folder.
    assert!(refused(&cluster, &["recovery", "new-key"]).contains("would be lost with that server"));
    let file = cluster.folder("recovery.key").display().to_string();
    printed(&cluster, &["recovery", "new-key", "--out", &file]);
    wait_until("the disks have the metadata", SOON, || {
        let (code, text) = status_of(&cluster);
        code == Some(0) && text.contains("a copy of the metadata, current")
    });
}

/// A metadata server that joins copies its backups to where the leader does, without being asked to.
#[test]
fn a_joining_server_takes_over_the_backups_off_site() {
    let mut cluster = Joined::start("joined-off-site", 1, 1, 1).unwrap();
    let line = "backup_s3 = \"s3://far-away/site-1\"";
    cluster.configure("metadata-0", "metadata", line).unwrap();
    let leader = &mut cluster.metadata[0].1;
    leader.stop().unwrap();
    let endpoint = format!("http://{}", cluster.gateway.address("s3").unwrap());
    leader.set("AWS_ENDPOINT_URL", &endpoint);
    leader.set("AWS_ACCESS_KEY_ID", "unknown");
    leader.set("AWS_SECRET_ACCESS_KEY", "unknown");
    leader.start().unwrap();
    let (token, home) = (cluster.token("metadata").unwrap(), cluster.folder("second"));
    let listen = free_ports(1).unwrap().to_string();
    let join = ["join", "--token", &token, "--data", home.to_str().unwrap()];
    let join = [&join[..], &["--listen", &listen]].concat();
    place::run(&place::program().unwrap(), &join).unwrap();
    let config = fs::read_to_string(home.join("metadata.toml")).unwrap();
    assert!(config.contains(line), "{config}");
}

/// Once a metadata server is removed, the status and a metric say that the kept key files are out of date, and a
/// rehearsal with them fails. Only files that open new backups can be confirmed. A recovery key opens backups from before
/// and after, also those that were written before it was made.
#[test]
fn outdated_key_files_are_reported_until_new_ones_are_confirmed() {
    let mut cluster = Joined::start_without_recovery_key("joined-kept-keys").unwrap();
    let second = cluster.join_metadata().unwrap().to_string();
    let (home, kept) = (cluster.folder("metadata-0"), escrow(&cluster, "metadata-0"));
    let (backups, files) = (home.join("backups"), ["--keys", kept.to_str().unwrap()]);
    let confirm = ["recovery", "confirm", files[0], files[1]];
    let outdated = |expected: bool| {
        wait_until("the metric tells", SOON, || {
            let metric = cluster.metadata_metric(0, "strongroom_metadata_kept_keys_outdated");
            metric.is_ok_and(|value| value == f64::from(expected))
        });
        let status = status_of(&cluster).1;
        assert_eq!(status.contains("OUT OF DATE"), expected, "{status}");
    };
    let own = refused(
        &cluster,
        &["recovery", "confirm", "--keys", home.to_str().unwrap()],
    );
    assert!(own.contains("would be lost with it"), "{own}");
    cluster.command(&confirm).unwrap();
    cluster.command(&["metadata", "backup", "before"]).unwrap();
    outdated(false);

    cluster.command(&["server", "rm", &second]).unwrap();
    outdated(true);
    assert!(printed(&cluster, &["metadata", "backup", "after"]).contains("OUT OF DATE"));
    rehearse(&cluster, &backups.join("before"), files).unwrap();
    let why = rehearse(&cluster, &backups, files).unwrap_err();
    assert!(
        why.contains("master key 2, which these keys do not hold"),
        "{why}"
    );
    assert!(refused(&cluster, &confirm).contains("do not hold master key 2"));
    outdated(true);
    fs::remove_dir_all(&kept).unwrap();
    escrow(&cluster, "metadata-0");
    cluster.command(&confirm).unwrap();
    outdated(false);
    rehearse(&cluster, &backups, files).unwrap();

    let (key, id) = new_recovery_key(&cluster, "recovery.key");
    assert!(refused(&cluster, &["recovery", "new-key", "--out", &key]).contains("exists"));
    cluster.command(&["metadata", "backup", "last"]).unwrap();
    for name in ["before", "after", "last"] {
        rehearse(&cluster, &backups.join(name), ["--recovery-key", &key]).unwrap();
    }
    let other = cluster.folder("other.key").display().to_string();
    // Without a connection file, the key is only written.
    let write = ["recovery", "new-key", "--out", &other];
    place::run(&place::program().unwrap(), &write).unwrap();
    let why = rehearse(&cluster, &backups, ["--recovery-key", &other]).unwrap_err();
    assert!(
        why.contains(&format!("sealed for recovery key {id}")),
        "{why}"
    );
}

/// A recovery key that was replaced stays shut out when a backup from its time is restored. An incomplete backup is not
/// passed over in silence.
#[test]
fn a_restore_brings_no_replaced_key_back() {
    let mut cluster = Joined::start_without_recovery_key("joined-replaced-key").unwrap();
    let backups = cluster.folder("metadata-0").join("backups");
    let (old, _) = new_recovery_key(&cluster, "old.key");
    cluster.command(&["metadata", "backup", "before"]).unwrap();
    let (new, new_id) = new_recovery_key(&cluster, "new.key");
    cluster.command(&["metadata", "backup", "after"]).unwrap();
    cluster
        .restore(&backups.join("before"), ["--recovery-key", &new])
        .unwrap();
    cluster
        .command(&["metadata", "backup", "restored"])
        .unwrap();
    let restored = backups.join("restored");
    fs::rename(
        cluster.folder("metadata-restored/backups/restored"),
        &restored,
    )
    .unwrap();
    rehearse(&cluster, &restored, ["--recovery-key", &new]).unwrap();
    let why = rehearse(&cluster, &restored, ["--recovery-key", &old]).unwrap_err();
    assert!(
        why.contains("do not hold") && why.contains(&new_id),
        "{why}"
    );

    fs::write(restored.join("about"), "").unwrap();
    let why = rehearse(&cluster, &backups, ["--recovery-key", &old]).unwrap_err();
    assert!(
        why.contains("restored is incomplete, and left out"),
        "{why}"
    );
}

/// A destruction waits for a new recovery key, writes a backup for it, and only then erases. The new key opens no backup
/// from before. The old key does, so the receipt names it; it opens no later backup.
/// Method: a cluster without buckets, whose keys would live for hours.
#[test]
fn a_destruction_waits_for_a_new_recovery_key() {
    let cluster = Joined::start("joined-destroy-keys", 1, 1, 1).unwrap();
    let home = cluster.folder("metadata-0");
    let (theirs, backups) = (
        cluster.operator_made_in(&home).unwrap(),
        home.join("backups"),
    );
    let old = cluster.first_recovery_key().display().to_string();
    let status = printed(&cluster, &["recovery", "status", "--json"]);
    let status: Value = serde_json::from_str(&status).unwrap();
    let old_id = status["keys"]["recovery_key"].as_str().unwrap();
    cluster.command(&["metadata", "backup", "before"]).unwrap();
    let begin = ["destroy", "begin", "--reason", "ended", "--after", "0m"];
    let said = String::from_utf8(cluster.command(&begin).unwrap().stderr).unwrap();
    assert!(said.contains("waits for a new recovery key"), "{said}");
    let second = [&begin[..], &["--cluster", &theirs, "--json"]].concat();
    let approved = place::run(&place::program().unwrap(), &second).unwrap();
    let number = serde_json::from_slice::<Value>(&approved.stdout).unwrap()["number"].to_string();
    let reaches = |state: &str| {
        wait_until(state, 2 * SOON, || {
            printed(&cluster, &["destroy", "status"]).contains(state)
        });
    };
    reaches("waits for a new recovery key: strongroom recovery new-key");
    wait_until("the status names the command", SOON, || {
        let text = status_of(&cluster).1;
        let line = text
            .lines()
            .find(|line| line.contains("waits for a new recovery key"));
        line.is_some_and(|line| line.ends_with("strongroom recovery new-key"))
    });
    cluster
        .command(&["recovery", "confirm", "--recovery-key", &old])
        .unwrap();
    assert!(printed(&cluster, &["destroy", "status"]).contains("waits for a new recovery key"));
    let new = cluster.folder("new.key").display().to_string();
    printed(&cluster, &["recovery", "new-key", "--out", &new]);
    reaches("done");

    let [old, new] = [&old, &new].map(|key| ["--recovery-key", key.as_str()]);
    rehearse(
        &cluster,
        &backups.join(format!("destruction-{number}")),
        new,
    )
    .unwrap();
    let why = rehearse(&cluster, &backups.join("before"), new).unwrap_err();
    assert!(why.contains("a destruction has erased it"), "{why}");
    rehearse(&cluster, &backups.join("before"), old).unwrap();
    cluster.command(&["metadata", "backup", "after"]).unwrap();
    rehearse(&cluster, &backups.join("after"), new).unwrap();
    let why = rehearse(&cluster, &backups.join("after"), old).unwrap_err();
    assert!(why.contains("which these keys do not hold"), "{why}");
    let receipt = printed(&cluster, &["destroy", "receipt", &number]);
    assert!(
        receipt.contains(&format!(r#""old_recovery_keys":["{old_id}"]"#)),
        "{receipt}"
    );
}
