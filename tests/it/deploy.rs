//! The systemd units: systemd accepts them, and the command line of the one for a whole cluster starts Strongroom. The
//! seccomp profile of containers fits them.

use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;
use strongroom_tests::{program, signal_terminate};

const UNIT: &str = include_str!("../../deploy/systemd/strongroom.service");
/// Units of single servers.
const ROLES: [(&str, &str); 3] = [
    (
        "strongroom-metadata.service",
        include_str!("../../deploy/systemd/strongroom-metadata.service"),
    ),
    (
        "strongroom-storage.service",
        include_str!("../../deploy/systemd/strongroom-storage.service"),
    ),
    (
        "strongroom-gateway.service",
        include_str!("../../deploy/systemd/strongroom-gateway.service"),
    ),
];
const REPLICATION: &str = include_str!("../../deploy/systemd/strongroom-replication@.service");
const SECCOMP: &str = include_str!("../../deploy/container/seccomp.json");
const WRITABLE: &str = "ReadWritePaths=";
/// Debian's `nobody`. Any user without files would do.
const UNPRIVILEGED: u32 = 65534;

/// systemd accepts the units.
/// Method: `systemd-analyze verify` on the units with the program of this build.
#[test]
fn systemd_accepts_the_units() {
    let folder = Folder::new("unit");
    let program = program().unwrap();
    let mut verify = Command::new("systemd-analyze");
    verify.arg("verify");
    let others = [
        ("strongroom.service", UNIT),
        ("strongroom-replication@hall-b.service", REPLICATION),
    ];
    for (name, unit) in ROLES.into_iter().chain(others) {
        let unit = unit.replace("/usr/bin/strongroom", program.to_str().unwrap());
        let file = folder.0.join(name);
        fs::write(&file, unit).unwrap();
        verify.arg(file);
    }
    let verified = verify.output();
    let verified = verified.expect("systemd-analyze runs; Debian has it in package systemd");
    let warnings = String::from_utf8_lossy(&verified.stderr);
    assert!(
        verified.status.success() && warnings.is_empty(),
        "{warnings}"
    );
}

/// A single server is confined like a whole cluster. They differ only in where they may write.
#[test]
fn single_servers_are_confined_like_a_cluster() {
    let limits = |unit: &'static str| -> Vec<&str> {
        let (_, after) = unit.split_once("KillSignal=").unwrap();
        let settings = after
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'));
        settings
            .filter(|line| !line.starts_with(WRITABLE))
            .collect()
    };
    for (name, unit) in ROLES {
        assert_eq!(limits(unit), limits(UNIT), "{name}");
    }
}

/// A unit may write where the manual says that its role's folders can be, and nowhere else.
/// Method: the keys that name a folder are those of the program's help, so a new one fails here.
#[test]
fn units_may_write_to_the_folders_of_their_keys() {
    let [(_, metadata), (_, storage), (_, gateway)] = ROLES;
    for (command, unit, keys, places) in [
        ("dev", UNIT, "backups", "/srv /mnt /var/backups"),
        ("metadata", metadata, "backups", "/srv /mnt /var/backups"),
        ("storage", storage, "disks spinning-disks", "/srv /mnt"),
        ("gateway", gateway, "", ""),
    ] {
        let mut help = Command::new(program().unwrap());
        let help = help.args([command, "--help"]).output().unwrap();
        let help = String::from_utf8(help.stdout).unwrap();
        let folders: Vec<&str> = help
            .lines()
            .filter_map(|line| line.trim_start().strip_prefix("--")?.split_once(" <DIR"))
            .map(|(key, _)| key)
            // `StateDirectory=` allows this one.
            .filter(|key| *key != "data")
            .collect();
        assert_eq!(folders.join(" "), keys, "{command}");

        let allowed: Vec<&str> = unit
            .lines()
            .filter_map(|line| line.strip_prefix(WRITABLE))
            .flat_map(str::split_whitespace)
            // Without the dash, the unit would not start on a machine that lacks the folder.
            .map(|place| place.strip_prefix('-').unwrap())
            .collect();
        assert_eq!(allowed.join(" "), places, "{command}");
    }
}

/// Replication has every restriction of a server, needs no `io_uring`, and writes nowhere.
#[test]
fn replication_is_confined_like_a_server() {
    let restrictions = |unit: &'static str| -> Vec<&str> {
        let (_, after) = unit.split_once("CapabilityBoundingSet=").unwrap();
        let settings = after.lines().filter(|line| !line.starts_with('#'));
        settings
            .filter(|line| !line.starts_with(WRITABLE))
            .map(|line| line.split_once(" io_uring").map_or(line, |(rest, _)| rest))
            .collect()
    };
    assert_eq!(restrictions(REPLICATION), restrictions(UNIT));
    assert!(!REPLICATION.contains(WRITABLE));
}

/// Replication runs as the servers' user, so its unit hides every place where they may keep disks or backups.
#[test]
fn replication_sees_no_folder_of_a_server() {
    let places = |unit: &'static str, name: &str| -> Vec<&str> {
        let lists = unit.lines().filter_map(|line| line.strip_prefix(name));
        lists.flat_map(str::split_whitespace).collect()
    };
    let hidden = places(REPLICATION, "InaccessiblePaths=");
    for (name, unit) in ROLES {
        for place in places(unit, WRITABLE) {
            assert!(hidden.contains(&place), "{name}: {place}");
        }
    }
}

/// No server's memory goes to swap.
#[test]
fn servers_are_not_swapped() {
    for unit in ROLES.map(|(_, unit)| unit).into_iter().chain([UNIT]) {
        assert!(unit.lines().any(|line| line == "MemorySwapMax=0"));
    }
    let compose = include_str!("../../deploy/compose/compose.yaml");
    let value = |key| compose.lines().find_map(|line| line.strip_prefix(key));
    assert!(value("  mem_limit: ").is_some_and(|it| Some(it) == value("  memswap_limit: ")));
    let count = |text| compose.matches(text).count();
    assert_eq!(count("<<: *no-swap"), count(" image: "));
}

/// The service starts after its disks are mounted, and also if one of them is missing. The unit sets what the service
/// needs where io_uring is forbidden.
#[test]
fn the_unit_waits_for_its_disks() {
    let listed = |name| -> Vec<&str> { setting(name).flat_map(str::split_whitespace).collect() };
    for disk in 0..6 {
        let folder = format!("/var/lib/strongroom/disk-{disk}");
        let escaped = Command::new("systemd-escape")
            .args(["--path", "--suffix=mount", &folder])
            .output();
        let escaped = escaped.expect("systemd-escape runs; Debian has it in package systemd");
        let mount = String::from_utf8(escaped.stdout).unwrap();
        for name in ["Wants", "After"] {
            assert!(listed(name).contains(&mount.trim()), "{name}: {mount}");
        }
        assert!(!listed("Requires").contains(&mount.trim()));
        assert!(!listed("RequiresMountsFor").contains(&folder.as_str()));
    }
    assert!(setting("ProcSubset").all(|subset| subset == "all"));
}

/// In a container, the seccomp profile allows `io_uring`, and none of the calls by which programs leave a container.
#[test]
fn containers_may_use_io_uring() {
    let profile: Value = serde_json::from_str(SECCOMP).unwrap();
    assert_eq!(profile["defaultAction"], "SCMP_ACT_ERRNO");
    let rules = profile["syscalls"].as_array().unwrap();
    let allows = |call: &str| {
        rules.iter().any(|rule| {
            let names = rule["names"].as_array().unwrap();
            rule["action"] == "SCMP_ACT_ALLOW" && names.iter().any(|name| name == call)
        })
    };
    for call in ["io_uring_setup", "io_uring_enter", "io_uring_register"] {
        assert!(allows(call), "{call}");
    }
    for call in ["bpf", "mount", "ptrace", "setns", "unshare"] {
        assert!(!allows(call), "{call}");
    }
}

/// The unit's command line and environment start a cluster as a user that owns only the data folder. It backs up its
/// metadata every day. SIGTERM stops it cleanly.
/// Method: run ExecStart with other paths and free ports, as `nobody` if the test may change users.
#[test]
fn the_units_command_line_runs() {
    let folder = Folder::new("service");
    let (state, binary) = (folder.0.join("state"), folder.0.join("strongroom"));
    fs::create_dir(&state).unwrap();
    fs::copy(program().unwrap(), &binary).unwrap();

    let command = setting("ExecStart").next().unwrap();
    let mut words = command.split_whitespace();
    assert_eq!(words.next(), Some("/usr/bin/strongroom"));
    let mut service = Command::new(&binary);
    service.args(words.map(|word| word.replace("/var/lib/strongroom", state.to_str().unwrap())));
    service.env_clear().current_dir(&state).stdin(Stdio::null());
    let mut addresses = 0;
    for variable in setting("Environment") {
        let (name, value) = variable.split_once('=').unwrap();
        let is_address = value.contains(':');
        service.env(name, if is_address { "127.0.0.1:0" } else { value });
        addresses += usize::from(is_address);
    }
    assert_eq!(addresses, 3);
    if is_root() {
        chown(&state, Some(UNPRIVILEGED), Some(UNPRIVILEGED)).unwrap();
        service.uid(UNPRIVILEGED).gid(UNPRIVILEGED);
    }

    let mut service = service.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(service.stdout.take().unwrap()).lines();
    let (send, ready) = mpsc::channel();
    let reader = std::thread::spawn(move || {
        for line in lines.map_while(Result::ok).filter(|line| line == "ready") {
            send.send(line).ok();
        }
    });
    let started = ready.recv_timeout(Duration::from_secs(60));
    signal_terminate(service.id()).unwrap();
    let ended = service.wait().unwrap();
    reader.join().unwrap();
    started.expect("it says ready");
    assert!(ended.success(), "{ended}");
    assert!(state.join("root.key").is_file());
    let keys = fs::read_to_string(state.join("metadata-0/metadata.toml")).unwrap();
    assert!(keys.contains("backup_hours = 24"), "{keys}");
}

/// The values of a setting in the unit, in order.
fn setting(name: &str) -> impl Iterator<Item = &'static str> {
    let name = format!("{name}=");
    UNIT.lines()
        .filter_map(move |line| line.strip_prefix(&name))
}

fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt;
    fs::metadata("/proc/self").unwrap().uid() == 0
}

/// A folder that other users may enter. It is removed when this is dropped.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("strongroom-{name}-{}", std::process::id()));
        fs::create_dir(&path).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        Self(path)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        fs::remove_dir_all(Path::new(&self.0)).ok();
    }
}
