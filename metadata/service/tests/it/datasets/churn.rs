//! Versions of a data set whose keys were replaced many times.

use crate::fixture::{World, key};
use crate::listing::Counted;
use crate::versions::committed;
use messages::metadata::ListObjects;
use metadata_state::queries::recoding_walk::next_blobs;
use strongroom_metadata::Reply;
use strongroom_metadata::datasets::{find_parent, find_shown, list_objects};
use strongroom_metadata::listing::RowEntry;
use strongroom_metadata::tables::{DATASETS, DatasetRow, RecodingPosition};
use strongroom_metadata::txn::Rows;
use strongroom_metadata::versions::find_object;
use types::id::{BucketId, VersionId};

const KEYS: [&str; 8] = ["a", "a\0", "b/1", "b/2", "c/1", "c/2", "d", "e"];

fn put(world: &mut World, name: &str) {
    let commit = world.inline(name, 5);
    committed(&world.commit(&commit));
}

fn tag(world: &mut World, number: u32, prefix: Option<&str>) -> (BucketId, DatasetRow) {
    let Reply::Dataset(made) = world.name(number, prefix) else {
        panic!("no version was made")
    };
    let row = DATASETS.get(&world.machine.store, &made.id).unwrap();
    (made.id, row.unwrap())
}

/// The first page: keys with their objects, and common prefixes.
fn page(
    rows: &impl Rows,
    dataset: &DatasetRow,
    delimiter: Option<&str>,
) -> Vec<(String, Option<VersionId>)> {
    let list = ListObjects {
        bucket: dataset.source,
        prefix: String::new(),
        delimiter: delimiter.map(str::to_owned),
        after: None,
        limit: 1000,
    };
    let page = list_objects(rows, dataset, &list, None).unwrap();
    let entries = page.entries.into_iter().map(|entry| match entry {
        RowEntry::Row(row) => (row.0.as_str().to_owned(), Some(row.1.version)),
        RowEntry::CommonPrefix(prefix) => (prefix, None),
    });
    entries.collect()
}

/// The rows that each job reads, if every version has replaced all keys.
fn rows_read(versions: u32) -> Vec<(String, usize)> {
    let (mut world, mut made) = (World::new(), Vec::new());
    for number in 1..=versions {
        for name in KEYS {
            put(&mut world, name);
        }
        made.push(tag(&mut world, number, None));
    }
    let (rows, mut read) = (Counted::new(&world.machine), Vec::new());
    let last = made.len() - 1;
    for (age, at) in [("oldest", 0), ("middle", last / 2), ("newest", last)] {
        let (id, dataset) = &made[at];
        let mut note = |job: &str| read.push((format!("{job} in the {age}"), rows.take()));
        assert_eq!(page(&rows, dataset, None).len(), KEYS.len());
        note("listing");
        assert_eq!(page(&rows, dataset, Some("/")).len(), 6);
        note("listing with a delimiter");
        let head = find_shown(&rows, dataset, &key("d")).unwrap().unwrap();
        note("lookup");
        let source = find_object(&rows, &(world.bucket, key("d")), head.version);
        assert_eq!(source.unwrap(), Some(head));
        note("source of a copy");
        let (blobs, _) = next_blobs(&rows, *id, &RecodingPosition::Start, None).unwrap();
        assert_eq!(blobs.blobs.len(), KEYS.len());
        note("staging");
    }
    let parent = find_parent(&rows, world.bucket, None).unwrap();
    assert_eq!(parent.unwrap().0, made[last].0);
    read.push(("parent of the next version".to_owned(), rows.take()));
    read
}

/// Reading a version costs the same, however often its keys were replaced for other versions.
/// Method: count the rows that each job reads with 24 versions, and with 240.
#[test]
fn other_versions_cost_a_reader_nothing() {
    assert_eq!(rows_read(24), rows_read(240));
}

/// A listing has what lookups find, whether the walk steps over kept heads or seeks past them.
/// Method: each key is replaced and deleted in a rhythm of its own. Compare every version.
#[test]
fn listings_agree_with_lookups() {
    let (mut world, mut made) = (World::new(), Vec::new());
    for number in 1..=60 {
        for (name, period) in KEYS.into_iter().zip([1, 9, 1, 2, 30, 1, 5, 3]) {
            if (number + period) % (period + 10) == 0 {
                world.delete(name);
            } else if number % period == 0 {
                put(&mut world, name);
            }
        }
        made.push(tag(&mut world, number, (number % 7 == 0).then_some("c/")));
    }
    let store = &world.machine.store;
    for (_, dataset) in &made {
        let shown = KEYS.into_iter().filter_map(|name| {
            let head = find_shown(store, dataset, &key(name)).unwrap()?;
            Some((name.to_owned(), Some(head.version)))
        });
        assert_eq!(page(store, dataset, None), Vec::from_iter(shown));
    }
}

/// The listing of a version with a prefix does not read the rest of its bucket.
#[test]
fn a_version_of_a_prefix_reads_only_its_keys() {
    let mut world = World::new();
    for number in 0..100 {
        put(&mut world, &format!("a/{number}"));
        put(&mut world, &format!("c/{number}"));
    }
    put(&mut world, "b/0");
    let (_, dataset) = tag(&mut world, 1, Some("b/"));
    let rows = Counted::new(&world.machine);
    assert_eq!(page(&rows, &dataset, None).len(), 1);
    assert_eq!(rows.take(), 1);
}

/// A page of a staging ends at the same key as in released builds, because a command stores that key.
/// Method: keys with six histories in turn. Together they are 8 of the 600 items of a page.
#[test]
fn staging_pages_end_where_they_did() {
    // What happens to a key before an earlier version, before the staged version, and afterwards.
    let histories = ["p..", "pp.", ".pp", ".pd", "ppd", "..p"];
    let (mut world, mut made) = (World::new(), Vec::new());
    for (time, number) in (1..=3).enumerate() {
        for (at, history) in histories.iter().cycle().take(460).enumerate() {
            let name = format!("{at:03}");
            match history.as_bytes()[time] {
                b'p' => put(&mut world, &name),
                b'd' => drop(world.delete(&name)),
                _ => {}
            }
        }
        made.push(tag(&mut world, number, None).0);
    }
    let store = &world.machine.store;
    let (_, next) = next_blobs(store, made[1], &RecodingPosition::Start, None).unwrap();
    let Some(RecodingPosition::DatasetKey(next)) = next else {
        panic!("there is only one page")
    };
    assert_eq!(next.as_str(), "450");
}
