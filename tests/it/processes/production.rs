//! The manual's page that leads to a secure production cluster.

use super::disaster::{OFF_SITE, client, json, key_in, start_off_site, wait_for_copy};
use super::hall::Hall;
use super::{SOON, content};
use crate::outside::vault::vault;
use crate::scheme::trusting;
use crate::support::{self, MIB, make_bucket};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use strongroom_tests::wait_until;

const PAGE: &str = include_str!("../../../docs/operating/deploy.md");
const HOSTS: [(&str, &str); 3] = [
    ("node1", "127.1.0.1"),
    ("node2", "127.1.0.2"),
    ("node3", "127.1.0.3"),
];
/// All machines of a hall have one file system and one user.
const STAND_INS: &str =
    r#"ssh() { shift; "$@"; }; sudo() { shift 2; "$@"; }; strongroom() { "$PROGRAM" "$@"; }"#;

/// The page's blocks make a cluster with https, the audit, root keys in Vault, two operators, backups off site that the
/// recovery key opens, and a user.
/// Method: the blocks in their order, with the hall's paths and addresses. `tests/offline` runs the block that installs
/// packages.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_makes_a_secure_cluster() {
    let test = "processes::production::the_page_makes_a_secure_cluster";
    let Some(hall) = Hall::enter("production", test, |_| Vec::new()) else {
        return;
    };
    let (hall, folder) = (&*hall, &hall.folder);
    hall.name_hosts(&HOSTS);
    let (vault, mut off_site) = (vault(), start_off_site(hall));
    let key = key_in(&folder.join("off-site/credentials"));
    make_bucket(&client(OFF_SITE, &key), "backups").await;
    write_secrets(hall, &key);
    let file = write_cluster_file(hall, &vault.url);

    let follow = |heading: &str| shell(hall, &block(hall, heading, "sh"));
    follow("Protect the metadata");
    follow("Make the cluster");
    follow("Add a second operator");
    follow("Add the first user");
    wait_for_copy(hall);
    follow("Rehearse a restore");

    let (id, secret) = key_in(&folder.join("alice.key"));
    let https = trusting(fs::read(folder.join("operator/ca.pem")).unwrap());
    let url = "https://node1.hall.test:9443".to_owned();
    let s3 = support::client_at(url, https, &id, &secret);
    make_bucket(&s3, "first").await;
    support::put(&s3, "first", "sample", content(MIB))
        .await
        .unwrap();
    support::check(&s3, "first", "sample", content(MIB))
        .await
        .unwrap();
    wait_until("the audit has the read", SOON, || {
        hall.run(&["audit", "report", "--object", "first/sample", "--reads"])
            .contains("alice")
    });
    hall.run(&["audit", "verify"]);

    let labelled = ["key", "add", "alice", "--label", "level 2"];
    let approve = "strongroom key approve alice --label 'level 2'";
    shell(hall, approve);
    hall.refused(&labelled);
    shell(hall, &format!("{approve} --cluster second/profile.toml"));
    hall.run(&labelled);

    assert!(!json(hall, &["recovery", "status"])["keys"]["recovery_key"].is_null());
    wait_until("the disks have the metadata", SOON, || {
        hall.run(&["recovery", "status"])
            .contains("a copy of the metadata, current")
    });
    assert_secrets_are_protected(hall);
    let plan = ["deploy", "plan", file.as_str()];
    assert_eq!(hall.run(&plan), "the cluster is as the file says\n");

    // No member gets another root key by itself.
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("--key=root", "--key=other")).unwrap();
    let refused = hall.refused(&plan);
    assert_eq!(refused.matches("lacks the file's root_key").count(), 3);
    off_site.kill().unwrap();
    off_site.wait().unwrap();
}

fn assert_secrets_are_protected(hall: &Hall) {
    for (name, _) in HOSTS {
        let shown = shell(
            hall,
            &format!("strongroom root-key show --data {name}/metadata"),
        );
        assert!(shown.contains("Vault"), "{name}: {shown}");
        let machine = hall.folder.join(name);
        for secret in ["root.key", "operator.pem", "second.pem"] {
            assert!(
                !machine.join("metadata").join(secret).exists(),
                "{name} has {secret}"
            );
        }
    }
    for name in ["node1", "node2"] {
        let gateway =
            fs::read_to_string(hall.folder.join(name).join("gateway/gateway.toml")).unwrap();
        assert!(
            !gateway.lines().any(|line| line.starts_with("s3 =")),
            "{name} serves http"
        );
    }
    let id = &json(hall, &["recovery", "status"])["keys"]["recovery_key"];
    let recovery_key = format!("safe/recovery-{}.key", id.as_str().unwrap());
    for secret in [
        "operator/operator.pem",
        "second/operator.pem",
        &recovery_key,
        "alice.key",
        "home/vault-token",
        "home/.aws/credentials",
    ] {
        let file = fs::metadata(hall.folder.join(secret)).unwrap();
        assert_eq!(file.permissions().mode() & 0o077, 0, "{secret}");
    }
}

fn write_secrets(hall: &Hall, (id, secret): &(String, String)) {
    shell(
        hall,
        "mkdir -p home safe secrets/.aws; echo token > secrets/vault-token",
    );
    let credentials = block(hall, "Protect the metadata", "ini")
        .replace(
            "https://s3.other-site.example.org",
            &format!("http://{OFF_SITE}"),
        )
        .replace("= ID", &format!("= {id}"))
        .replace("= SECRET", &format!("= {secret}"));
    fs::write(hall.folder.join("secrets/.aws/credentials"), credentials).unwrap();
}

fn write_cluster_file(hall: &Hall, vault: &str) -> String {
    let mut text = block(hall, "The file", "toml").replace("\nhost =", "\n# host =");
    for (name, address) in HOSTS {
        shell(hall, &format!("mkdir -p {name}/disk-0 {name}/disk-1"));
        let table = format!("[servers.{name}]");
        let placed = format!("{table}\nhost = \"{name}.hall.test\"\nlisten = \"{address}\"");
        let disks = format!("\"{}/{name}/disk-{{", hall.folder.display());
        text = text
            .replace(&table, &placed)
            .replacen("\"/srv/disk-{", &disks, 1);
    }
    text += &block(hall, "Protect the metadata", "toml").replace("https://vault:8200", vault);
    let file = hall.describe("");
    let of_hall = fs::read_to_string(&file).unwrap();
    let (_, commands) = of_hall.split_once("[commands]").unwrap();
    fs::write(&file, format!("{text}[commands]{commands}")).unwrap();
    file
}

/// The only block in this language below a heading, with the hall's paths.
fn block(hall: &Hall, heading: &str, language: &str) -> String {
    let (_, rest) = PAGE
        .split_once(&format!("\n## {heading}\n"))
        .expect(heading);
    let section = rest.split("\n## ").next().unwrap();
    let fence = format!("```{language}\n");
    assert_eq!(section.matches(&fence).count(), 1, "{heading}");
    let (_, rest) = section.split_once(&fence).unwrap();
    let (code, _) = rest.split_once("```").unwrap();
    let folder = hall.folder.display();
    code.replace(
        "/var/lib/strongroom/metadata",
        &format!("{folder}/node1/metadata"),
    )
    .replace("/var/lib/strongroom", &format!("{folder}/home"))
    .replace("/media/safe", &format!("{folder}/safe"))
}

/// Runs a script as the operator, and returns what it prints. The servers that it starts inherit its variables.
fn shell(hall: &Hall, script: &str) -> String {
    let output = Command::new("bash")
        .args(["-eo", "pipefail", "-c", &format!("{STAND_INS}\n{script}")])
        .current_dir(&hall.folder)
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .env("HOME", hall.folder.join("home"))
        .env("PROGRAM", &hall.program)
        .env(
            "STRONGROOM_CLUSTER",
            hall.folder.join("operator/profile.toml"),
        )
        .env("STRONGROOM_TEST_BACKUPS", "1")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{script}: {output:?}\n{}",
        hall.log()
    );
    String::from_utf8(output.stdout).unwrap()
}
