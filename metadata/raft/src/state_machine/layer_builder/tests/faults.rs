//! Layered snapshots under power cuts and damage.

use super::*;

/// After a power cut at any write, sync, rename or removal of a snapshot or a merge, the disk has the exact rows of the
/// last published snapshot or of the next one. The work then goes on, and leaves no other file.
/// Method: cut the power at each change in turn, and keep two random choices of what was not durable.
#[tokio::test]
async fn power_loss_leaves_whole_layers() {
    let prepared = Server::with_rows(70).await;
    prepared.snapshot().await.unwrap();
    prepared.change(100..120, 0..10).await;
    prepared.snapshot().await.unwrap();
    let mut interrupted_merges = 0;
    for cut in 0.. {
        let mut server = Server::loaded(copy_of(&prepared.disk).await).await;
        server.disk.cut_at_change(cut);
        let mut states = BTreeMap::from([(server.entry(), server.rows())]);
        let mut published = server.entry();
        for step in 0..3 {
            server
                .change([step, 200 + step], [20 + step, 100 + step])
                .await;
            states.insert(server.entry(), server.rows());
            match step {
                1 => server.forget_changes(),
                2 => server.builder.snapshots.forget_current().await,
                _ => {}
            }
            if server.snapshot().await.is_err() {
                break;
            }
            published = server.entry();
            if step == 1 && server.merger().merge_all().await.is_err() {
                break;
            }
        }
        server.builder.snapshots.remove_abandoned_files().await;
        if !server.disk.is_cut() {
            server.assert_whole().await;
            assert!(
                cut > 100 && interrupted_merges > 10,
                "{cut}, {interrupted_merges}"
            );
            return;
        }
        for seed in [cut, !cut] {
            let after = Server::loaded(server.disk.crash(seed)).await;
            assert!(after.entry() >= published, "cut {cut}");
            assert!(after.rows() == states[&after.entry()], "cut {cut}");
            let is_interrupted = after.manifest().await.merging.is_some();
            interrupted_merges += u32::from(is_interrupted);
            if seed == cut {
                after.change([30], [31]).await;
                after.snapshot().await.unwrap();
                if is_interrupted {
                    after.merger().merge_all().await.unwrap();
                }
                after.assert_whole().await;
            }
        }
    }
}

/// The same for a merge of changes among themselves, which has to keep their deletions.
#[tokio::test]
async fn power_loss_leaves_merged_changes_whole() {
    let prepared = Server::with_rows(600).await;
    prepared.builder.snapshots.rows.set_file_bytes(1 << 20);
    prepared.snapshot().await.unwrap();
    for round in 0..16 {
        prepared.change([round + 1], [round, 100 + round]).await;
        prepared.snapshot().await.unwrap();
    }
    for cut in 0.. {
        let server = Server::on(copy_of(&prepared.disk).await).await;
        server.disk.cut_at_change(cut);
        let merged = server.merger().merge_what_is_due().await;
        let is_cut = server.disk.is_cut();
        let after = Server::loaded(server.disk.crash(cut)).await;
        assert!(after.rows() == prepared.rows(), "cut {cut}");
        if !is_cut {
            merged.unwrap();
            assert_eq!(after.manifest().await.layers.len(), 2);
            return;
        }
    }
}

/// A changed byte, a missing file and a file under another's name are all noticed. None is loaded, and the next snapshot
/// replaces the file.
#[tokio::test]
async fn damage_is_noticed_and_mended() {
    let prepared = Server::with_rows(30).await;
    prepared.snapshot().await.unwrap();
    prepared.change([1], [2]).await;
    let files = prepared
        .snapshot()
        .await
        .unwrap()
        .manifest
        .as_ref()
        .unwrap()
        .names();
    for (number, name) in files.iter().enumerate() {
        let content = prepared.disk.content(name).unwrap();
        let mut damaged = vec![
            None,
            prepared.disk.content(&files[(number + 1) % files.len()]),
        ];
        damaged.push(Some(content[..content.len() - BLOCK].to_vec()));
        for at in (40..content.len()).step_by(BLOCK) {
            let mut flipped = content.clone();
            flipped[at] ^= 1;
            damaged.push(Some(flipped));
        }
        for (case, damaged) in damaged.into_iter().enumerate() {
            let server = Server::loaded(copy_of(&prepared.disk).await).await;
            server.disk.remove(name).await.unwrap();
            if let Some(content) = damaged {
                add_file(&server.disk, name, &content).await;
            }
            let other = Server::on(copy_of(&server.disk).await).await;
            let (store, gate) = (&other.builder.store, &other.builder.gate);
            let loaded = snapshot_loader::load(store, gate, &other.current().await).await;
            assert!(loaded.is_err() && !store.has_mark(), "{name}, case {case}");

            server.merger().merge_all().await.unwrap_or_default();
            server.current().await.verify().await.unwrap_err();
            assert!(server.current().await.is_damaged(), "{name}, case {case}");
            server.snapshot().await.unwrap();
            server.assert_whole().await;
        }
    }
}

/// Stored rows that are not what the server has written never replace a good snapshot.
#[tokio::test]
async fn wrong_rows_reach_no_snapshot() {
    let mut server = Server::with_rows(30).await;
    let good = server.snapshot().await.unwrap();
    server.change([1], []).await;
    // A row that is given twice counts twice for the digest.
    let (store, rows) = (&server.builder.store, server.rows());
    let parts = [rows.clone(), rows[1..2].to_vec()].map(ReplacementPart::Rows);
    let replaced = store.replace(parts.map(Ok::<_, StoreError>), &store.mark().unwrap());
    replaced.unwrap();
    server.forget_changes();
    let refused = server.snapshot().await;
    assert!(
        matches!(refused, Err(SnapshotError::OtherRows)),
        "{refused:?}"
    );
    assert_eq!(server.current().await.label, good.label);
    assert!(server.builder.store.rows().all(|row| row.is_err()));
}
