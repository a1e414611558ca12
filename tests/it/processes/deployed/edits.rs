//! Every key of a cluster file is edited in turn.

use super::Hall;
use Outcome::{Refusal, Step, Unseen};
use std::collections::BTreeSet;
use std::fs;

const AS_THE_FILE_SAYS: &str = "the cluster is as the file says\n";

/// What systemd does. A replication only seems to run.
const SERVICE: &str = r#"
pid=$2/pid
runs() { grep -qs . /proc/$(cat $pid 2>/dev/null || echo none)/cmdline; }
case $1:$3 in
running:*) test -e $2.runs; exit ;;
start:replication*) exec touch $2.runs ;;
stop:replication*) exec rm $2.runs ;;
stop:* | restart:*) kill $(cat $pid); while runs; do sleep 0.1; done ;;
esac
test $1 = stop || runs || { setsid PROGRAM $3 --config $2/$3.toml </dev/null >>HALL/log 2>&1 & echo $! >$pid; }
"#;

const FILE: &str = r#"
profile = "1+1"
[settings]
[metadata]
[commands]
shell = "sh -c"
user = ""
program = "PROGRAM"
data = "HALL/{server}/{role}"
start = "sh HALL/service start HALL/{server}/{role} {role}"
restart = "sh HALL/service restart HALL/{server}/{role} {role}"
stop = "sh HALL/service stop HALL/{server}/{role} {role}"
running = "sh HALL/service running HALL/{server}/{role} {role}"
[load_balancer]
addresses = ["127.9.0.1"]
[servers.a]
host = "127.1.0.1"
listen = "127.1.0.1"
roles = ["metadata", "storage", "gateway"]
disks = ["HALL/disk-{0,1}"]
names = ["old.hall.test"]
[servers.b]
host = "127.1.0.2"
listen = "127.1.0.2"
roles = ["metadata", "storage", "gateway"]
disks = ["HALL/disk-{2,3}"]
rack = "b"
s3_cert = "first.pem"
s3_key = "first.key"
[replication.far]
server = "a"
key = "first.access"
target_key = "first.access"
target_endpoint = "https://127.9.0.2:9443"
"#;

enum Outcome {
    /// `plan` has a step with this text.
    Step(&'static str),
    /// `plan` fails with this text, which is a part of the way out.
    Refusal(&'static str),
    /// The key says nothing about the cluster, or only how steps are done.
    Unseen,
}

/// A table, its edited lines, and what follows. A key without a value is removed, and so is a table without lines.
#[rustfmt::skip]
const EDITS: &[(&str, &str, Outcome)] = &[
    ("", "profile = '2+2'", Step("settings set profile 2+2")),
    ("settings", "audit = false", Step("settings set audit false")),
    ("settings", "audit_days = 40", Step("settings set audit_days 40")),
    ("settings", "reclaim_after_seconds = 700", Step("settings set reclaim_after_seconds 700")),
    ("settings", "abandoned_after_seconds = 700", Step("settings set abandoned_after_seconds 700")),
    ("settings", "backup_hours = 7", Step("settings set backup_hours 7")),
    ("settings", "backup_keep = 9", Step("settings set backup_keep 9")),
    ("settings", "spinning_profile = '2+1'", Step("settings set spinning_profile 2+1")),
    ("settings", "heal_after_seconds = 700", Step("settings set heal_after_seconds 700")),
    ("settings", "admit_empty_disks = true", Step("settings set admit_empty_disks true")),
    ("settings", "metadata_on_disks = false", Step("settings set metadata_on_disks false")),
    ("metadata", "root_key = ['program', '--', 'wrap']", Refusal("root-key --data")),
    ("metadata", "backup_s3 = 's3://far/site'", Step("gets backup_s3")),
    ("commands", "shell = 'false'", Step("was not compared")),
    ("commands", "user = 'false'", Step("was not compared")),
    ("commands", "data = 'HALL/elsewhere/{role}'", Refusal("Correct `data`")),
    ("commands", "data = 'HALL/a/{role}'", Refusal("strongroom server revoke")),
    ("commands", "running = 'false {role}'", Step("replication to far starts")),
    ("commands", "program = 'false'", Unseen),
    ("commands", "start = 'false {role}'", Unseen),
    ("commands", "restart = 'false {role}'", Unseen),
    ("commands", "stop = 'false {role}'", Unseen),
    ("load_balancer", "addresses = []", Step("gets trusted_proxies")),
    ("load_balancer", "proxy_mode = 'headers'", Step("gets proxy_mode")),
    ("load_balancer", "listen = '0.0.0.0:8443'", Unseen),
    ("servers.b", "", Refusal("strongroom server rm")),
    ("servers.b", "host = '127.1.0.7'", Step("moves to 127.1.0.7:9011")),
    ("servers.b", "listen", Step("gets listen, admin, health")),
    ("servers.b", "roles = ['storage', 'gateway']", Refusal("strongroom metadata remove 2")),
    ("servers.b", "roles = ['metadata', 'gateway']\ndisks", Refusal("strongroom disk drain")),
    ("servers.a", "roles = ['metadata', 'storage']", Refusal("strongroom server rm")),
    ("servers.b", "metadata_reader = true", Refusal("strongroom metadata remove 2")),
    ("servers.b", "roles = ['storage', 'gateway']", Refusal("--removed strongroom://")),
    ("servers.b", "rack = 'c'", Step("server rack 2 c")),
    ("servers.b", "rack", Refusal("strongroom server rack 2")),
    ("servers.b", "disks = ['HALL/disk-{2,3,4}']", Step("--admit-disks")),
    ("servers.b", "disks = ['HALL/disk-2']", Refusal("strongroom disk remove")),
    ("servers.b", "spinning_disks = ['HALL/disk-4']", Step("--admit-disks")),
    ("servers.b", "disks\nspinning_disks = ['HALL/disk-{2,3}']", Refusal("add it to `drain`")),
    ("servers.b", "drain = ['HALL/disk-3']", Step("disk drain")),
    ("servers.b", "names = ['new.hall.test']", Step("certificate with new.hall.test")),
    ("servers.a", "names", Step("certificate without old.hall.test")),
    ("servers.a", "s3_cert = 'first.pem'\ns3_key = 'first.key'", Step("gets s3_cert, s3_key")),
    ("servers.b", "s3_cert = 'second.pem'\ns3_key = 'second.key'", Step("second.pem for S3")),
    ("servers.b", "s3_cert\ns3_key", Refusal("Add s3_cert and s3_key")),
    ("servers.b", "leaving = true", Refusal("Add a server or disks")),
    ("replication.far", "", Refusal("Add [replication.far]")),
    ("replication.far", "server = 'b'", Step("a: replication to far stops")),
    ("replication.far", "buckets = ['corpus']", Step("s3://corpus")),
    ("replication.far", "key = 'second.access'", Step("its file credentials")),
    ("replication.far", "target_key = 'second.access'", Step("its file credentials")),
    ("replication.far", "endpoint = 'https://127.9.0.3'", Step("127.9.0.3")),
    ("replication.far", "target_endpoint = 'https://127.9.0.3'", Step("127.9.0.3")),
    ("replication.far", "ca = 'first.pem'", Step("its file ca.pem")),
    ("replication.far", "target_ca = 'first.pem'", Step("its file target-ca.pem")),
    ("replication.far", "bandwidth = '50MB'", Step("--bandwidth")),
    ("replication.far", "interval = 7", Step("--interval 7")),
    ("replication.far", "leaving = true", Step("loses its keys")),
];

/// A new key of the cluster file needs a row above.
/// Method: `deploy check` lists the keys of a table when it finds an unknown one.
#[test]
fn every_key_has_an_edit() {
    let hall = prepared_hall("edit-keys");
    let kind = |table: &'static str| table.split('.').next().unwrap();
    let mut edited = BTreeSet::new();
    for (table, lines, _) in EDITS {
        edited.extend(lines.lines().map(|line| (kind(table), key_of(line))));
        edited.insert(("", kind(table)));
    }
    for table in BTreeSet::from_iter(EDITS.iter().map(|(table, ..)| *table)) {
        let file = write(&hall, "cluster.toml", &edit(FILE, table, "unheard_of = 1"));
        let refused = hall.refused(&["deploy", "check", &file]);
        let (_, known) = refused.split_once("unheard_of; there are ").unwrap();
        for key in known.trim().split(", ") {
            assert!(edited.contains(&(kind(table), key)), "[{table}] {key}");
        }
    }
}

/// Each edit of the file is a step or a refusal, and after the steps the cluster is as the file says.
/// Method: plan each edit for one cluster. Then apply those that change the files of a server, and end a refusal as it says.
#[test]
fn every_edit_is_carried_out_or_refused() {
    let hall = prepared_hall("edits");
    let run = |action: &str, text: &str| {
        hall.attempt(&["deploy", action, &write(&hall, "cluster.toml", text)])
    };
    let apply = |text: &str| {
        let applied = run("apply", text);
        assert!(applied.status.success(), "{applied:?}\n{}", hall.log());
    };
    let without_replication = edit(FILE, "replication.far", "");
    apply(&without_replication);
    apply(FILE);
    let unchanged = run("plan", FILE);
    assert!(
        unchanged.status.success() && !unchanged.stdout.contains(&b'#'),
        "{unchanged:?}"
    );

    let mut wrong = Vec::new();
    for (table, lines, outcome) in EDITS {
        let plan = run("plan", &edit(FILE, table, lines));
        let said = String::from_utf8([&plan.stdout[..], &plan.stderr].concat()).unwrap();
        let is_right = match outcome {
            Step(text) => plan.status.success() && said.contains(text),
            Refusal(text) => {
                let names_command = said.contains("strongroom deploy apply");
                plan.status.code() == Some(1) && said.contains(text) && names_command
            }
            Unseen => plan.status.success() && plan.stdout == unchanged.stdout,
        };
        if !is_right {
            wrong.push(format!("[{table}] {lines}: {}\n{said}", plan.status));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    let file = edit(FILE, "replication.far", "leaving = true");
    let file = edit(
        &file,
        "servers.b",
        "roles = ['metadata', 'storage']\ns3_cert\ns3_key",
    );
    let certificate = "s3_cert = 'second.pem'\ns3_key = 'second.key'";
    let file = edit(
        &file,
        "servers.a",
        &format!("names = ['New.hall.test']\n{certificate}"),
    );
    let refused = String::from_utf8(run("apply", &file).stderr).unwrap();
    for command in refused.lines().filter_map(|line| line.strip_prefix("  ")) {
        match command.strip_prefix("strongroom ") {
            Some(words) => drop(hall.run(&Vec::from_iter(words.split(' ')))),
            None => hall.shell(command.strip_prefix("b: ").unwrap()),
        }
    }
    apply(&file);
    let plan = run("plan", &file);
    assert_eq!(
        String::from_utf8_lossy(&plan.stdout),
        AS_THE_FILE_SAYS,
        "{plan:?}"
    );
}

fn prepared_hall(name: &str) -> Hall {
    let hall = Hall::new(name);
    write(&hall, "service", SERVICE);
    for name in ["first", "second"] {
        let made = rcgen::generate_simple_self_signed(["s3.hall.test".to_owned()]).unwrap();
        write(&hall, &format!("{name}.pem"), &made.cert.pem());
        write(
            &hall,
            &format!("{name}.key"),
            &made.signing_key.serialize_pem(),
        );
        let key = format!("aws_access_key_id = {name}\naws_secret_access_key = {name}\n");
        write(&hall, &format!("{name}.access"), &key);
    }
    hall.shell(&format!(
        "cd {} && chmod 600 *.access *.key && mkdir disk-0 disk-1 disk-2 disk-3 disk-4",
        hall.folder.display()
    ));
    hall
}

/// Returns the path.
fn write(hall: &Hall, name: &str, text: &str) -> String {
    let [program, folder] = [&hall.program, &hall.folder].map(|it| it.to_str().unwrap());
    let path = format!("{folder}/{name}");
    fs::write(
        &path,
        text.replace("PROGRAM", program).replace("HALL", folder),
    )
    .unwrap();
    path
}

fn key_of(line: &str) -> &str {
    line.split(' ').next().unwrap()
}

fn edit(file: &str, table: &str, lines: &str) -> String {
    let (mut edited, mut current) = (Vec::new(), "");
    for (number, line) in file.lines().enumerate() {
        let header = line.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        current = header.unwrap_or(current);
        let is_replaced = lines.is_empty() || lines.lines().any(|it| key_of(it) == key_of(line));
        if current != table || !is_replaced {
            edited.push(line);
        }
        if current == table && (header.is_some() || number == 0) {
            edited.extend(lines.lines().filter(|it| it.contains('=')));
        }
    }
    edited.join("\n")
}
