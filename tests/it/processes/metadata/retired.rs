//! A metadata server that the cluster has removed erases its keys, rows and log. No other server does.

use super::{BUCKET, SOON, client};
use crate::processes::content;
use crate::support::{self, make_bucket};
use ca::{Credentials, Identity, Role};
use rpc::{AddressBook, Channel, StatusCode};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use strongroom_tests::{Joined, wait_until};
use tokio::task::block_in_place;
use types::{ClusterId, NodeId, codec};

const NAME: &str = "patient-miller";
const SECRETS: [&str; 5] = ["root.key", "slot", "server.pem", "log", "sled"];

fn secrets_in(home: &Path) -> Vec<&'static str> {
    Vec::from_iter(SECRETS.into_iter().filter(|it| home.join(it).exists()))
}

fn has_name(home: &Path) -> bool {
    let files = walkdir::WalkDir::new(home).into_iter().flatten();
    let mut contents = files.filter_map(|file| fs::read(file.path()).ok());
    contents.any(|content| memchr::memmem::find(&content, NAME.as_bytes()).is_some())
}

/// Runs the server of a folder, which must end by itself. Returns what it says.
fn run_to_end(cluster: &Joined, home: &Path, more: &[&str]) -> Result<String, String> {
    let config = home.join("metadata.toml").display().to_string();
    let ended = cluster.offline(&[&["metadata", "--config", &config], more].concat());
    let ended = ended.map_err(|error| format!("{error:#}"))?;
    Ok(String::from_utf8(ended.stderr).unwrap())
}

/// Sends a notice of removal to a metadata server, with the certificate in a folder.
async fn notify(cluster: &Joined, from: &str, at: usize, removed: u64) -> StatusCode {
    let (home, (id, server)) = (cluster.folder(from), &cluster.metadata[at]);
    let own = CertificateDer::from_pem_file(home.join("server.pem")).unwrap();
    let of = Identity::from_certificate(&own).unwrap().cluster;
    let key = PrivateKeyDer::from_pem_file(home.join("server.pem")).unwrap();
    let ca = CertificateDer::from_pem_file(home.join("ca.pem")).unwrap();
    let credentials = Credentials::new(&ca, vec![own], key).unwrap();
    let book = AddressBook::default();
    book.set(NodeId::new(*id), server.address("metadata").unwrap());
    let peer = Identity::server(of, Role::Metadata, NodeId::new(*id));
    let channel = Channel::new(&credentials, peer, Arc::new(book)).unwrap();
    let body = rpc::full_body(codec::encode(&NodeId::new(removed)));
    channel.call("/raft/removed", body).await.unwrap().0
}

/// A running server erases itself at `server rm`, and a stopped one when it is back. Backups stay, and so does a trail of
/// which the server does not know that the disks have it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_server_erases_its_keys_and_rows() {
    let mut cluster = Joined::start("retired", 3, 1, 1).unwrap();
    let client = client(&cluster);
    make_bucket(&client, BUCKET).await;
    let put = support::put(&client, BUCKET, NAME, content(700)).await;
    put.unwrap();
    let [stopped, running] = [1, 2].map(|at| {
        let id = cluster.metadata[at].0.to_string();
        (id, cluster.folder(&format!("metadata-{at}")))
    });
    block_in_place(|| {
        // As the leader, each records a command in its trail.
        for (id, home) in [&stopped, &running] {
            cluster.command(&["metadata", "transfer", id]).unwrap();
            cluster.command(&["metadata", "backup", "kept"]).unwrap();
            wait_until("its rows have the name", SOON, || has_name(home));
        }
        wait_until("the disks have its trail", SOON, || {
            let files = fs::read_dir(cluster.folder("storage-0/disk")).unwrap();
            let mut parts = files.flatten().filter_map(|file| {
                let name = file.file_name().into_string().ok()?;
                name.parse::<messages::disk_copy::TrailPartName>().ok()
            });
            let folder = format!("server-{}/", running.0);
            parts.any(|part| part.file.contains(&folder))
        });
        cluster
            .command(&["metadata", "remove", &running.0])
            .unwrap();
        assert_eq!(secrets_in(&running.1), SECRETS, "it may be added again");
        cluster.command(&["server", "rm", &running.0]).unwrap();
        wait_until("it has erased itself", SOON, || {
            secrets_in(&running.1).is_empty()
        });
        cluster.metadata[2].1.stop().unwrap();

        cluster
            .command(&["metadata", "remove", &stopped.0])
            .unwrap();
        cluster.metadata[1].1.stop().unwrap();
        cluster.command(&["server", "rm", &stopped.0]).unwrap();
        let _lines = cluster.metadata[1].1.spawn().unwrap();
        wait_until("the leader has told it", SOON, || {
            secrets_in(&stopped.1).is_empty()
        });
        cluster.metadata[1].1.stop().unwrap();

        for ((_, home), keeps_trail) in [(&running, false), (&stopped, true)] {
            assert_eq!(secrets_in(home), [""; 0]);
            assert!(!has_name(home) && home.join("backups/kept").is_dir());
            let said = run_to_end(&cluster, home, &[]).unwrap();
            assert!(said.contains("/backups stays"), "{said}");
            assert_eq!(said.contains("/audit stays"), keeps_trail, "{said}");
            assert_eq!(home.join("audit/sealed-key").exists(), keeps_trail);
        }
        let (backup, key) = (running.1.join("backups/kept"), cluster.first_recovery_key());
        let [backup, key, scratch] =
            [backup, key, cluster.folder("scratch")].map(|it| it.display().to_string());
        let rehearse = ["metadata", "rehearse", "--scratch", &scratch];
        let kept = ["--backup", &backup, "--recovery-key", &key];
        cluster.command(&[&rehearse[..], &kept].concat()).unwrap();
        cluster.command(&["audit", "verify"]).unwrap();
    });
    let read = support::check(&client, BUCKET, NAME, content(700)).await;
    read.unwrap();
}

/// A notice erases nothing if it comes from a gateway, names another server, or the members do not confirm it. Neither does the
/// marker of another cluster, or another server's identity. The next start finishes an erasure that was interrupted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_confirmed_removal_erases() {
    let mut cluster = Joined::start("retired-not", 2, 1, 1).unwrap();
    let (first, id) = (cluster.metadata[0].0, cluster.metadata[1].0);
    for (from, removed, refusal) in [
        ("gateway", id, StatusCode::FORBIDDEN),
        ("metadata-0", first, StatusCode::CONFLICT),
        ("metadata-0", id, StatusCode::CONFLICT),
    ] {
        assert_eq!(notify(&cluster, from, 1, removed).await, refusal);
    }
    block_in_place(|| {
        let home = cluster.folder("metadata-1");
        let own = CertificateDer::from_pem_file(home.join("server.pem")).unwrap();
        let of = Identity::from_certificate(&own).unwrap().cluster;
        let uri = |of, node| Identity::server(of, Role::Metadata, NodeId::new(node)).uri();
        let in_use = run_to_end(&cluster, &home, &["--removed", &uri(of, id)]).unwrap_err();
        assert!(in_use.contains("is in use"), "{in_use}");
        cluster.metadata[1].1.stop().unwrap();
        for other in [uri(of, first), uri(ClusterId::new([0; 16]), id)] {
            let refused = run_to_end(&cluster, &home, &["--removed", &other]).unwrap_err();
            assert!(refused.contains("nothing was erased"), "{refused}");
        }
        fs::write(home.join("removed"), format!("{} {id}", "0".repeat(32))).unwrap();
        cluster.metadata[1].1.start().unwrap();
        cluster.metadata[1].1.stop().unwrap();
        assert_eq!(secrets_in(&home), SECRETS);

        // The backups share the log's volume.
        let backups = home.join("log/backups");
        fs::create_dir_all(backups.join("kept")).unwrap();
        let line = format!("backups = {backups:?}");
        cluster.configure("metadata-1", "metadata", &line).unwrap();
        fs::write(home.join("removed"), format!("{of} {id}")).unwrap();
        fs::rename(home.join("slot"), home.join("slot.erased")).unwrap();
        run_to_end(&cluster, &home, &[]).unwrap();
        assert_eq!(secrets_in(&home), ["log"]);
        assert_eq!(fs::read_dir(home.join("log")).unwrap().count(), 1);
        assert!(backups.join("kept").is_dir() && !home.join("slot.erased").exists());
    });
}
