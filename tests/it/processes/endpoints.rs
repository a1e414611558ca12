//! Commands that are given several gateways.

use super::SOON;
use serde_json::Value;
use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use strongroom_tests::roles::Server;
use strongroom_tests::{Content, Joined, program, wait_until};

const FILES: u64 = 100;
/// Too long for a batch, so each file is a request.
const LENGTH: u64 = 300_000;
/// Far below the ten minutes for which a request waits on a gateway that is alone.
const ENDS_WITHIN: Duration = Duration::from_secs(25);

/// An import uses both gateways, and is completed when one of them hangs.
/// Method: the import is slowed to some seconds. One gateway is frozen once both have stored a file.
#[test]
fn an_import_leaves_a_hung_gateway() {
    let cluster = Joined::start("joined-endpoints", 1, 1, 1).unwrap();
    let second = cluster.further_gateway().unwrap();
    let folder = cluster.folder("delivery");
    fs::create_dir_all(&folder).unwrap();
    for file in 0..FILES {
        let content = Content::new(file, LENGTH).all();
        fs::write(folder.join(file.to_string()), content).unwrap();
    }
    let gateways = [&second, &cluster.gateway];
    let urls = gateways.map(|it| format!("http://{}", it.address("s3").unwrap()));
    let key = cluster.credentials().unwrap();
    let mut import = Command::new(program().unwrap());
    import.args(["dataset", "import"]).arg(&folder);
    import.args(["s3://delivery", "--create", "--bandwidth", "6MiB", "--json"]);
    import.env_clear().envs([
        ("STRONGROOM_ENDPOINTS", urls.join(",")),
        ("AWS_ENDPOINT_URL", urls[0].clone()),
        ("AWS_CONFIG_FILE", "/dev/null".to_owned()),
        ("AWS_ACCESS_KEY_ID", key.access_key),
        ("AWS_SECRET_ACCESS_KEY", key.secret_key),
    ]);
    let mut import = import.stdout(Stdio::piped()).spawn().unwrap();

    let has_stored = |gateway: &Server| {
        let metrics = cluster.command_at(gateway, &["metrics"]).unwrap().stdout;
        let stored = r#"strongroom_gateway_requests_total{operation="PutObject",status="200"}"#;
        String::from_utf8_lossy(&metrics).contains(stored)
    };
    wait_until("both gateways have stored a file", SOON, || {
        gateways.into_iter().all(has_stored)
    });
    let process = second.process().unwrap().to_string();
    let frozen = Command::new("kill").args(["-s", "STOP", &process]).status();
    assert!(frozen.unwrap().success());
    assert!(import.try_wait().unwrap().is_none(), "it ended too early");

    let began = Instant::now();
    while import.try_wait().unwrap().is_none() && began.elapsed() < ENDS_WITHIN {
        std::thread::sleep(Duration::from_millis(20));
    }
    // This does nothing if it has ended.
    import.kill().unwrap();
    let done = import.wait_with_output().unwrap();
    assert!(done.status.success(), "{done:?}");
    let summary: Value = serde_json::from_slice(&done.stdout).unwrap();
    assert_eq!(summary["sent_files"], FILES, "{summary}");
    assert_eq!(summary["problems"], 0, "{summary}");
}
