//! Near reads in a hall: six hosts, each with a storage server and a gateway in a network namespace.

use super::SOON;
use super::audit::report;
use std::fs;
use std::process::Command;
use strongroom_tests::{Content, Joined, Layout, program, wait_until};

const HOSTS: usize = 6;
const MIB: u64 = 1 << 20;
/// In one piece, and in parts.
const LENGTHS: [u64; 3] = [9 * MIB + 77, 16 * MIB, 100 * MIB + 1];

/// The mount and `dataset verify` get each byte over one link, the audit counts it once, and a dead host costs only speed.
#[test]
fn each_byte_crosses_the_network_once() {
    let layout = Layout {
        storage: HOSTS,
        gateways_apart: HOSTS,
        gateways_beside_disks: true,
        gateway_keys: vec!["read_cache_mib = 0".into()],
        ..Layout::default()
    };
    let mut cluster = Joined::start_laid_out(program().unwrap(), "near", layout).unwrap();
    let mut further = Vec::from_iter((1..HOSTS).map(|at| cluster.gateway_apart(at).unwrap()));
    let gateways = further.iter().chain([&cluster.gateway]);
    let urls = gateways.map(|it| format!("http://{}", it.address("s3").unwrap()));
    let (urls, key) = (
        Vec::from_iter(urls).join(","),
        cluster.credentials().unwrap(),
    );
    let home = cluster.folder("");
    let run = |line: &str| {
        let mut command = Command::new("sh");
        command.args(["-ec", line]).current_dir(&home).envs([
            ("S", program().unwrap().to_str().unwrap()),
            ("STRONGROOM_ENDPOINTS", &urls),
            ("AWS_CONFIG_FILE", "/dev/null"),
            ("AWS_ACCESS_KEY_ID", &key.access_key),
            ("AWS_SECRET_ACCESS_KEY", &key.secret_key),
        ]);
        let done = command.output().unwrap();
        assert!(done.status.success(), "{line}: {done:?}");
    };
    fs::create_dir_all(home.join("delivery")).unwrap();
    for length in LENGTHS {
        let content = Content::new(length, length).all();
        fs::write(home.join(format!("delivery/{length}")), content).unwrap();
    }
    run(
        "$S dataset import delivery s3://hall --create --tag v1; $S dataset manifest s3://hall v1 > list",
    );
    let verify = "$S dataset verify list --ca metadata-0/ca.pem --against s3://hall--v1";
    let mount = "$S mount s3://hall--v1 mounted --background; trap 'umount -l mounted' EXIT; diff -r delivery mounted";
    let all: u64 = LENGTHS.iter().sum();
    let sent_for = |line| {
        let sent = || {
            cluster
                .wires()
                .traffic()
                .unwrap()
                .iter()
                .map(|it| it.sent)
                .sum::<u64>()
        };
        let before = sent();
        run(line);
        (sent() - before) as f64 / all as f64
    };
    wait_until("every gateway has heard of the others", SOON, || {
        sent_for(verify) < 1.1
    });
    let largest = format!("hall--v1/{}", LENGTHS[2]);
    let audited = || {
        let rows = report(&cluster, &["--object", &largest]);
        let bytes: u64 = rows.iter().filter_map(|row| row["bytes"].as_u64()).sum();
        (rows.len(), bytes)
    };
    let before = audited();
    // Commands that follow each other so quickly would otherwise be a crowd.
    std::thread::sleep(std::time::Duration::from_secs(10));
    let sent = sent_for(mount);
    let (records, bytes) = audited();
    assert!(sent < 1.1, "{sent}");
    assert_eq!(bytes - before.1, LENGTHS[2]);
    assert!(
        records - before.0 < 80,
        "{records} records after {}",
        before.0
    );

    further[HOSTS - 2].kill().unwrap();
    cluster.storage[HOSTS - 1].kill().unwrap();
    run(verify);
    run(mount);
}
