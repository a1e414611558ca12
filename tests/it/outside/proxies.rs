//! Proxy variables and redirects do not lead requests to other addresses.

use super::{SOON, proxy_variables, run, set_all, stopped_server};
use crate::mock::Mock;
use crate::processes::metadata::client_of;
use crate::support::{self, make_bucket};
use aws_sdk_s3::types::{Event, NotificationConfiguration, QueueConfiguration};
use std::fs;
use std::io::Write;
use strongroom_tests::{Content, Joined, wait_until};
use tokio::task::block_in_place;

const KEYS: [(&str, &str); 2] = [
    ("AWS_ACCESS_KEY_ID", "key"),
    ("AWS_SECRET_ACCESS_KEY", "secret"),
];
const BACKUPS: [(&str, &str); 2] = [
    ("STRONGROOM_TEST_BACKUPS", "1"),
    ("STRONGROOM_BACKUP_S3", "s3://backups/site"),
];

/// Audit records, copies of backups, traces and events go to their configured addresses, and nowhere else.
/// Method: each of those addresses redirects to a bystander, which all proxy variables name, too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_follow_no_proxy_variable_and_no_redirect() {
    let bystander = Mock::answering(502);
    let [archive, copies, collector, webhook] = [(); 4].map(|()| Mock::redirecting(&bystander));
    let mut cluster = Joined::start("outside-servers", 1, 1, 1).unwrap();
    block_in_place(|| {
        cluster.command(&["user", "add", "auditor"]).unwrap();
        cluster.credentials_of("auditor", "level 2").unwrap();
        let keys = format!(
            "audit = true\naudit_archive = \"{}/audit\"\naudit_archive_user = \"auditor\"",
            archive.url
        );
        cluster.configure("metadata-0", "metadata", &keys).unwrap();
        let file = cluster.folder("gateway").join("gateway.toml");
        let mut file = fs::File::options().append(true).open(file).unwrap();
        writeln!(file, "[webhooks.hook]\naddress = \"{}\"", webhook.url).unwrap();
        let variables = [
            ("STRONGROOM_TEST_ARCHIVE", "1"),
            ("AWS_ENDPOINT_URL", &copies.url),
            ("OTEL_EXPORTER_OTLP_ENDPOINT", &collector.url),
            ("OTEL_BSP_SCHEDULE_DELAY", "100"),
        ];
        set_all(&mut cluster.metadata[0].1, &BACKUPS);
        for server in [&mut cluster.metadata[0].1, &mut cluster.gateway] {
            set_all(
                server,
                &[&variables[..], &KEYS, &proxy_variables(&bystander)].concat(),
            );
            server.stop().unwrap();
            server.start().unwrap();
        }
        cluster.find_gateway().unwrap();
    });
    let client = client_of(&cluster, &cluster.gateway);
    make_bucket(&client, "data").await;
    let queue = QueueConfiguration::builder()
        .queue_arn("arn:strongroom:sqs::hook:webhook")
        .events(Event::S3ObjectCreatedPut);
    let events = NotificationConfiguration::builder().queue_configurations(queue.build().unwrap());
    let notify = client
        .put_bucket_notification_configuration()
        .bucket("data");
    notify
        .notification_configuration(events.build())
        .send()
        .await
        .unwrap();
    support::put(&client, "data", "key", Content::new(1, 100))
        .await
        .unwrap();

    // A client has dealt with a redirect when it has logged it, or sends its next request.
    let is_logged = |url: &str| cluster.log_lines(&format!("{url} answered 307")).unwrap() > 0;
    let is_repeated = |mock: &Mock| mock.requests().len() > 1;
    block_in_place(|| {
        wait_until("all were asked", SOON, || {
            assert_eq!(bystander.lines(), [""; 0]);
            is_logged(&format!("{}/audit", archive.url))
                && is_logged(&format!("{}/", copies.url))
                && [&collector, &webhook].into_iter().all(is_repeated)
        });
    });
    assert_eq!(bystander.lines(), [""; 0]);
}

/// The proxy that the operator names for copies of backups gets a tunnel, and nothing in the clear.
#[test]
fn backups_take_their_own_proxy() {
    let (mut cluster, _) = stopped_server("outside-backup-proxy");
    let (proxy, endpoint) = (Mock::answering(502), Mock::answering(500));
    let server = &mut cluster.metadata[0].1;
    set_all(server, &[BACKUPS, KEYS].concat());
    server.set("STRONGROOM_BACKUP_PROXY", &proxy.url);
    server.set("AWS_ENDPOINT_URL", &endpoint.url);
    server.start().unwrap();
    wait_until("the endpoint is refused", SOON, || {
        cluster.log_lines("use an https endpoint").unwrap() > 0
    });
    assert!(proxy.lines().is_empty() && endpoint.lines().is_empty());
    let server = &mut cluster.metadata[0].1;
    server.stop().unwrap();
    server.set("AWS_ENDPOINT_URL", &endpoint.url.replace("http:", "https:"));
    server.start().unwrap();
    wait_until("the proxy is asked", SOON, || !proxy.lines().is_empty());
    assert_eq!(
        proxy.lines()[0],
        endpoint.url.replace("http://", "CONNECT ")
    );
}

/// A user's command follows no redirect. It uses the user's proxy for a tunnel to an https endpoint only.
#[test]
fn commands_show_a_proxy_no_request() {
    let bystander = Mock::answering(502);
    let gateway = Mock::redirecting(&bystander);
    let list = |url: &str| {
        let endpoint = [("AWS_ENDPOINT_URL_S3", url)];
        let variables = [&endpoint[..], &KEYS, &proxy_variables(&bystander)].concat();
        run(&["dataset", "ls", "s3://data"], &variables).unwrap_err()
    };
    let refused = list(&gateway.url);
    assert_eq!(bystander.lines(), [""; 0]);
    assert!(refused.contains("redirects are not followed"), "{refused}");
    list(&gateway.url.replace("http:", "https:"));
    assert_eq!(
        bystander.lines(),
        [gateway.url.replace("http://", "CONNECT ")]
    );
}
