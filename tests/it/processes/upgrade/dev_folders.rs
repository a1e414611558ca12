//! Folders that `strongroom dev` of an earlier build has made open in this build, and take every command.

use crate::accounts::{done, make_key};
use crate::processes::{SOON, client, content};
use crate::scheme::Scheme;
use crate::support::{self, MIB, make_bucket};
use crate::survive::{ids, until, whole};
use std::fs;
use strongroom_tests::{Cluster, Processes, Shape, place, wait_until};

/// Objects, users, the authority and a replaced disk stay. Each metadata server then has keys of its own, with which a
/// backup opens.
/// Method: one metadata server and three. The second start finds the folder as this build has left it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_with_disks_opens() {
    let (older, newer) = (place::older().unwrap(), place::program().unwrap());
    for servers in ["1", "3"] {
        let (name, flags) = (format!("older-dev-{servers}"), ["--metadata", servers]);
        let mut cluster = Cluster::start_program(&older, &name, Shape::default(), &flags).unwrap();
        done(&cluster, &["user", "add", "ada"]);
        let key = make_key(&cluster, "ada");
        let ada =
            |cluster: &Cluster| support::client_as(cluster, Scheme::Https, &key.id, &key.secret);
        make_bucket(&ada(&cluster), "kept").await;
        let objects = [("inline", content(100)), ("large", content(5 * MIB))];
        for (key, content) in objects {
            let put = support::put(&ada(&cluster), "kept", key, content).await;
            put.unwrap();
        }
        cluster.stop().unwrap();
        fs::remove_dir_all(cluster.disk(2)).unwrap();
        cluster.start_again().unwrap();
        done(
            &cluster,
            &["disk", "replace", &ids(&cluster)[2].to_string()],
        );
        whole(&cluster).await;
        let kept = ["ca.pem", "credentials", "root.key", "disks.toml"];
        let files =
            |cluster: &Cluster| kept.map(|name| fs::read(cluster.data().join(name)).unwrap());
        let before = files(&cluster);

        cluster.becomes(&newer);
        for backup in ["first", "second"] {
            cluster.kill().unwrap();
            cluster.start_again().unwrap();
            for (key, content) in objects {
                let read = support::check(&ada(&cluster), "kept", key, content).await;
                read.unwrap();
            }
            make_bucket(&support::client(&cluster), backup).await;
            // A start waits only for a quorum, and the status is not good while the third server catches up.
            until("the status is good", || {
                cluster.status().unwrap()["whole"] == true
            })
            .await;
            assert_eq!(cluster.serving().unwrap(), 6);
            done(&cluster, &["metadata", "transfer", servers]);
            done(&cluster, &["metadata", "backup", backup]);
            let home = match servers {
                "1" => cluster.data().to_owned(),
                _ => cluster.data().join("metadata-2"),
            };
            assert!(home.join("root.key").is_file());
            let rehearse = ["metadata", "rehearse", "--data", home.to_str().unwrap()];
            place::run(&newer, &rehearse).unwrap();
        }
        assert!(before == files(&cluster));
    }
}

/// Storage servers and gateways beside `--disks 0` go on with their certificates, first in the earlier build.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_without_disks_opens() {
    let (older, newer) = (place::older().unwrap(), place::program().unwrap());
    let mut cluster = Processes::start_program(older, "older-dev-0", 1, 1).unwrap();
    make_bucket(&client(&cluster), "kept").await;
    let put = support::put(&client(&cluster), "kept", "object", content(MIB)).await;
    put.unwrap();
    for step in 0..4 {
        let server = match step {
            0 => &mut cluster.metadata,
            1 => &mut cluster.gateway,
            _ => &mut cluster.storage[step - 2],
        };
        server.stop().unwrap();
        server.becomes(&newer);
        server.start().unwrap();
        tokio::task::block_in_place(|| {
            wait_until("the object is read", SOON, || {
                let client = client(&cluster);
                let read = support::check(&client, "kept", "object", content(MIB));
                tokio::runtime::Handle::current().block_on(read).is_ok()
            });
        });
    }
    let put = support::put(&client(&cluster), "kept", "inline", content(100)).await;
    put.unwrap();
    cluster.command(&["server", "ls"]).unwrap();
}
