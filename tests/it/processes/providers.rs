//! The gateway's choice of a crypto provider.

use super::client;
use crate::support::{self, make_bucket};
use strongroom_tests::{Content, Processes};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_provider_can_be_chosen_and_reads_what_the_others_wrote() {
    const PROVIDERS: [&str; 3] = ["aws-lc", "aes-gcm", "ring"];
    let mut cluster = Processes::start("providers", 2, 1).unwrap();
    make_bucket(&client(&cluster), "bucket").await;
    for (at, name) in PROVIDERS.into_iter().enumerate() {
        cluster.gateway.stop().unwrap();
        cluster.gateway.set("STRONGROOM_CRYPTO_PROVIDER", name);
        cluster.start_gateway().unwrap();
        assert_eq!(cluster.status().unwrap()["encryption"], name);
        let (client, content) = (client(&cluster), Content::new(1, 300_000));
        support::put(&client, "bucket", name, content)
            .await
            .unwrap();
        for key in &PROVIDERS[..=at] {
            support::check(&client, "bucket", key, content)
                .await
                .unwrap();
        }
    }
    cluster.gateway.stop().unwrap();
    cluster.gateway.set("STRONGROOM_CRYPTO_PROVIDER", "des");
    assert!(cluster.gateway.start().is_err());
}
