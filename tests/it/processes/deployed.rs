//! A cluster that `strongroom deploy` makes from a file, with host names instead of IP addresses.

mod edits;
mod first_attempt;
mod former_servers;

use super::SOON;
use super::hall::Hall;
use serde_json::Value;
use std::fs;
use std::process::Command;
use std::time::Duration;
use strongroom_tests::wait_until;

/// How long a machine's slots may take to move to others.
const MOVED: Duration = Duration::from_secs(180);

/// The table of a machine with one disk, which exists as an empty folder.
fn machine(hall: &Hall, name: &str, address: &str, roles: &str, more: &str) -> String {
    let disk = hall.folder.join(name).join("disk");
    fs::create_dir_all(&disk).unwrap();
    format!(
        "[servers.{name}]\nhost = \"{name}.hall.test\"\nlisten = \"{address}\"\nroles = [{roles}]\ndisks = [\"{}\"]\n{more}\n",
        disk.display()
    )
}

/// Applies the file with a `start` that starts nothing, and interrupts the wait for the first metadata server.
fn give_up_on_the_first_server(hall: &Hall, file: &str) {
    let broken = format!("{file}.broken");
    let text = fs::read_to_string(file).unwrap();
    fs::write(&broken, text.replace("\nstart = \"", "\nstart = \"exit; ")).unwrap();
    let (program, folder) = (hall.program.display(), hall.folder.display());
    hall.shell(&format!(
        "{program} deploy apply {broken} --cluster {folder}/operator/profile.toml </dev/null >>{folder}/log 2>&1 & \
         echo $! >{folder}/apply.pid"
    ));
    wait_until("apply waits for the server", SOON, || {
        let files = fs::read_dir(hall.folder.join("operator"))
            .into_iter()
            .flatten();
        let mut names = files.map(|file| file.unwrap().file_name());
        names.any(|name| name.to_string_lossy().starts_with("profile.toml"))
    });
    hall.shell(&format!("kill $(cat {folder}/apply.pid)"));
}

/// A file and a command make a cluster whose servers know each other by name. A server is found again after its address
/// has changed. The upgrade restarts every server, and nothing while one is away. A machine takes the place of another
/// by two words in the file, and another one gets spinning disks.
/// Method: three machines with all commands of the manual, and a fourth that replaces one of them.
#[test]
fn a_file_makes_a_cluster_and_changes_it() {
    let hall = Hall::new("deploy");
    let mut hosts = [
        ("a", "127.1.0.1"),
        ("b", "127.1.0.2"),
        ("c", "127.1.0.3"),
        ("d", "127.1.0.4"),
    ];
    hall.name_hosts(&hosts);
    let all = r#""metadata", "storage", "gateway""#;
    let [a, b, c] =
        [("a", all), ("b", r#""storage""#), ("c", r#""storage""#)].map(|(name, roles)| {
            let rack = format!("rack = \"rack {name}\"");
            machine(&hall, name, address(&hosts, name), roles, &rack)
        });
    let file = hall.describe(&format!(
        "{a}{b}{c}[servers.d]\nroles = [\"storge\"]\ncolor = 7\n"
    ));
    let refused = hall.refused(&["deploy", "check", &file]);
    assert!(
        refused.contains("2 mistakes") && refused.contains("line 32: "),
        "{refused}"
    );

    let file = hall.describe(&[&*a, &b, &c].concat());
    assert!(
        hall.run(&["deploy", "check", &file])
            .contains("3 servers, without a mistake")
    );
    let targets = hall.run(&["deploy", "targets", &file]);
    assert!(targets.contains("- \"b.hall.test:9101\"\n"), "{targets}");
    let plan = hall.run(&["deploy", "plan", &file]);
    assert!(
        plan.contains("b: ") && plan.contains("--advertise b.hall.test:9100"),
        "{plan}"
    );
    give_up_on_the_first_server(&hall, &file);
    hall.run(&["deploy", "apply", &file]);
    assert!(hall.is_whole());
    assert_shared_space_counts_once(&hall);
    let servers = hall.run(&["server", "ls"]);
    assert!(
        servers.contains("c.hall.test:9100") && servers.contains("rack c"),
        "{servers}"
    );
    assert_eq!(
        hall.run(&["deploy", "plan", &file]),
        "the cluster is as the file says\n"
    );

    let json = hall.run(&["disk", "ls", "--json"]);
    assert!(
        json.contains(r#""node_name":"c""#) && json.contains(r#""node_text":"server"#),
        "{json}"
    );
    assert!(hall.run(&["metrics"]).contains(r#",server_name="c"} 1"#));
    let refused = hall.refused(&["server", "revoke", "a", "--dry-run"]);
    assert!(refused.contains("(a/metadata)"), "{refused}");
    // Servers that an earlier build has deployed have no names either.
    hall.run(&["server", "name", "c"]);
    hall.run(&["deploy", "apply", &file]);
    hall.run(&["server", "revoke", "c", "--dry-run"]);
    let events = hall.run(&["events"]);
    assert!(
        events.contains("c has joined as a storage server")
            && events.contains("operator 1: set rack: c, rack \"rack c\""),
        "{events}"
    );

    // The name of c gets another address, and everybody finds it there.
    let of_c = hall.folder.join("c/storage");
    let (of_c, program) = (of_c.display(), hall.program.display());
    hall.shell(&format!(
        "kill $(cat {of_c}/pid); sed -i s/127.1.0.3/127.1.0.13/ {of_c}/storage.toml"
    ));
    wait_until("c is missed", SOON, || !hall.is_whole());
    let status = hall.status(&[]);
    assert!(
        status.contains("\nserver   c does not answer; it has 1 disk "),
        "{status}"
    );
    let doubt = hall.refused(&["upgrade", &file]);
    assert!(doubt.contains("nothing was restarted"), "{doubt}");
    hosts[2].1 = "127.1.0.13";
    hall.name_hosts(&hosts);
    hall.shell(&format!(
        "setsid {program} storage --config {of_c}/storage.toml </dev/null >>{}/log 2>&1 & echo $! >{of_c}/pid",
        hall.folder.display()
    ));
    wait_until("c is found at its new address", SOON, || hall.is_compared());

    let upgraded = hall.run(&["upgrade", &file]);
    assert!(
        upgraded.contains("5 servers were restarted, and the cluster is healthy"),
        "{upgraded}"
    );
    let idle = format!("{file}.idle");
    fs::copy(&file, &idle).unwrap();
    let unchanged = ["upgrade", &idle, "--restart", "true", "--minutes", "0"];
    let doubt = hall.refused(&unchanged);
    assert!(doubt.contains("the old process still runs"), "{doubt}");

    let leaving = machine(
        &hall,
        "b",
        address(&hosts, "b"),
        r#""storage""#,
        "leaving = true",
    );
    let too_few = hall.describe(&[&*a, &leaving, &c].concat());
    let refused = hall.refused(&["deploy", "plan", &too_few]);
    assert!(refused.contains("cannot take the data from b"), "{refused}");
    let d = machine(&hall, "d", address(&hosts, "d"), r#""storage""#, "");
    let spinning = format!(
        "rack = \"rack c\"\nspinning_disks = [\"{}/c/slow-{{0..2}}\"]",
        hall.folder.display()
    );
    let c = machine(&hall, "c", address(&hosts, "c"), r#""storage""#, &spinning);
    let file = hall.describe(&[&*a, &leaving, &c, &d, "[settings]\nbackup_keep = 9\n"].concat());
    let refused = hall.refused(&["deploy", "apply", &file]);
    assert!(refused.contains("finds no folder"), "{refused}");
    for disk in 0..3 {
        fs::create_dir(hall.folder.join(format!("c/slow-{disk}"))).unwrap();
    }
    let plan = hall.run(&["deploy", "plan", &file]);
    assert!(plan.contains("settings set backup_keep 9"), "{plan}");
    wait_until("d takes the place of b", MOVED, || {
        hall.run(&["deploy", "apply", &file]);
        hall.run(&["deploy", "plan", &file]) == "the cluster is as the file says\n"
    });
    let status = hall.status(&[]);
    assert!(status.contains("\nspinning 3 disks at 2+1: "), "{status}");
    let servers = hall.run(&["server", "ls"]);
    let of_b = servers
        .lines()
        .find(|line| line.contains("b.hall.test"))
        .unwrap();
    assert!(of_b.contains("removed"), "{servers}");
    assert!(hall.is_whole());
}

/// The three disks are on one file system, in three servers. Other tests write there, too, so the figures are not exact.
fn assert_shared_space_counts_once(hall: &Hall) {
    let status: Value = serde_json::from_str(&hall.status(&["--json"])).unwrap();
    let counted = status["capacity"]["raw_free"].as_u64().unwrap();
    let mut df = Command::new("df");
    let printed = df.args(["-B1", "--output=avail"]).arg(&hall.folder);
    let printed = String::from_utf8(printed.output().unwrap().stdout).unwrap();
    let free: u64 = printed.lines().last().unwrap().trim().parse().unwrap();
    assert!((1..free / 2 * 3).contains(&counted), "{counted} of {free}");
}

fn address<'a>(hosts: &[(&str, &'a str)], name: &str) -> &'a str {
    hosts.iter().find(|(host, _)| *host == name).unwrap().1
}
