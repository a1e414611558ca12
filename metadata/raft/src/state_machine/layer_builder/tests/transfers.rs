//! Layered snapshots on their way to another disk, and into another store.

use super::*;

/// After a power cut at any change of a copy, the disk has no snapshot or the whole one. The next attempt writes only what
/// is missing.
#[tokio::test]
async fn a_copy_goes_on_after_power_loss() {
    let sender = Server::with_rows(70).await;
    let sent = sender.snapshot().await.unwrap();
    let mut least = u64::MAX;
    for cut in 0.. {
        let receiver = Server::on(SimDisk::new(cut)).await;
        receiver.disk.cut_at_change(cut);
        if receiver.builder.snapshots.publish(&sent).await.is_ok() {
            assert!(
                least < sent.bytes.get() / 4,
                "{least} bytes were written again"
            );
            return;
        }
        let receiver = Server::on(receiver.disk.crash(cut)).await;
        let (kept, had) = (
            names(&receiver.disk).await,
            receiver.builder.snapshots.current().await,
        );
        let written = meter(&receiver.disk, Operation::Write);
        let file = receiver.builder.snapshots.publish(&sent).await.unwrap();
        let files = sent.manifest.iter().flat_map(Manifest::files);
        let saved: u64 = files
            .filter(|it| kept.contains(&it.id.name))
            .map(|it| it.bytes)
            .sum();
        let written = written();
        if had.is_none() {
            assert_eq!(written, sent.bytes.get() - saved, "cut {cut}");
            least = least.min(written);
        }
        receiver.load(&file).await;
        assert!(receiver.rows() == sender.rows(), "cut {cut}");
        receiver.assert_whole().await;
    }
}

/// A damaged file counts as missing at the receiver. At the sender it ends the copy, and is noted.
#[tokio::test]
async fn damage_does_not_spread() {
    let sender = Server::with_rows(70).await;
    let sent = sender.snapshot().await.unwrap();
    let receiver = Server::on(SimDisk::new(1)).await;
    receiver.builder.snapshots.publish(&sent).await.unwrap();
    let name = &sender.manifest().await.names()[1];
    let at = ByteOffset::new(2 * BLOCK as u64 + 50);
    receiver.disk.corrupt_byte(name, at, 1);
    receiver.builder.snapshots.forget_current().await;
    sender.change([1], []).await;
    let sent = sender.snapshot().await.unwrap();
    let file = receiver.builder.snapshots.publish(&sent).await.unwrap();
    file.verify().await.unwrap();

    sender.disk.corrupt_byte(name, at, 1);
    let third = Server::on(SimDisk::new(2)).await;
    third.builder.snapshots.publish(&sent).await.unwrap_err();
    assert!(third.builder.snapshots.current().await.is_none());
    assert!(sent.is_damaged());
}

/// A store that is behind gets only the newest layers. It is replaced if those do not lead to the snapshot's rows.
#[tokio::test]
async fn a_store_catches_up_by_layers() {
    let mut sender = Server::with_rows(600).await;
    let receiver = Server::on(SimDisk::new(1)).await;
    let read = meter(&sender.disk, Operation::Read);
    receiver.load(&sender.snapshot().await.unwrap()).await;
    for has_crashed in [false, true] {
        // The receiver has seen a row that no longer exists.
        for server in [&sender, &receiver] {
            server.change([1000], []).await;
        }
        sender.change([1], [2, 1000]).await;
        if has_crashed {
            sender.forget_changes();
        }
        let sent = sender.snapshot().await.unwrap();
        read();
        receiver.load(&sent).await;
        assert_eq!(read() > sent.bytes.get() / 4, has_crashed);
        assert_eq!(receiver.entry(), sender.entry());
        assert!(receiver.rows() == sender.rows());
    }
}

/// A server whose own snapshot has other files gets only the layers after it. It gets all of them if those lack a change,
/// or would bring destroyed rows back.
#[tokio::test]
async fn an_own_snapshot_is_continued() {
    for obstacle in [None, Some("crash"), Some("destruction"), Some("merge")] {
        let (mut sender, receiver) = (Server::with_rows(300).await, Server::with_rows(300).await);
        sender.snapshot().await.unwrap();
        for server in [&sender, &receiver] {
            server.change([1000], [1]).await;
        }
        receiver.snapshot().await.unwrap();
        sender.change([], [1000]).await;
        match obstacle {
            Some("crash") => sender.forget_changes(),
            Some("destruction") => {
                let ring = RingRow {
                    oldest: 2,
                    ..RingRow::default()
                };
                sender.commit(|txn| RING_KEY.put(txn, &(), &ring)).await;
            }
            _ => {}
        }
        sender.snapshot().await.unwrap();
        if obstacle == Some("merge") {
            sender.merger().merge_all().await.unwrap();
        }
        sender.change([2], [3]).await;
        let sent = sender.snapshot().await.unwrap();
        let written = meter(&receiver.disk, Operation::Write);
        let file = receiver.builder.snapshots.publish(&sent).await.unwrap();
        assert_eq!(
            written() < sent.bytes.get() / 4,
            obstacle.is_none(),
            "{obstacle:?}"
        );
        receiver.load(&file).await;
        assert!(receiver.rows() == sender.rows(), "{obstacle:?}");
        receiver.assert_whole().await;
    }
}

/// A leader keeps its snapshot to itself until the rows of a destruction are merged away.
/// Method: the peer does not exist, so an error that is not about the rows shows that it was looked for.
#[tokio::test]
async fn destroyed_rows_are_sent_to_no_peer() {
    use openraft::network::{RPCOption, v2::RaftNetworkV2};

    let sender = Server::with_rows(70).await;
    let is_withheld = async || {
        let file = sender.builder.snapshots.current().await.unwrap();
        let mut link = crate::network::Network::new().links_of(1).to(2, "");
        let sent = link.full_snapshot(
            crate::type_config::Vote::new_committed(1, 1),
            crate::state_machine::into_openraft_snapshot(file),
            std::future::pending(),
            RPCOption::new(std::time::Duration::from_secs(1)),
        );
        let error = sent.await.unwrap_err().to_string();
        error.contains("destroyed rows")
    };
    sender.snapshot().await.unwrap();
    assert!(!is_withheld().await);
    let ring = RingRow {
        oldest: 2,
        ..RingRow::default()
    };
    sender.commit(|txn| RING_KEY.put(txn, &(), &ring)).await;
    sender.snapshot().await.unwrap();
    assert!(is_withheld().await);
    sender.merger().merge_all().await.unwrap();
    assert!(!is_withheld().await);
}
