use super::*;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

const ID: TransferId = TransferId::new([9; 16]);

fn written(packs: &[Vec<u8>]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut writer = GroupWriter::create(folder.path(), ID, 7).unwrap();
    for pack in packs {
        writer.begin_pack(pack.len() as u64).unwrap();
        writer.write(pack).unwrap();
    }
    writer.finish(true).unwrap();
    folder
}

fn read(folder: &Path) -> Option<Vec<Vec<u8>>> {
    let group = Group::find(folder, ID, 7)?;
    let mut reader = group.reader();
    let pack = |_| {
        let (length, mut pack) = (reader.pack_length().ok()?, Vec::new());
        while let Some(piece) = reader.next(length - pack.len() as u64).ok()? {
            pack.extend_from_slice(&piece);
        }
        Some(pack)
    };
    group.packs.clone().map(pack).collect()
}

fn packs(lengths: &[usize]) -> Vec<Vec<u8>> {
    let pack = |length: &usize| {
        let mut pack = vec![0; *length];
        blake3::Hasher::new()
            .update(&length.to_be_bytes())
            .finalize_xof()
            .fill(&mut pack);
        pack
    };
    lengths.iter().map(pack).collect()
}

#[test]
fn two_files_may_be_lost_and_three_may_not() {
    let packs = packs(&[1_500_000, 1, 700_000]);
    let folder = written(&packs);
    for (file, is_lost) in [(0, false), (5, false), (17, true)] {
        std::fs::remove_file(file_path(folder.path(), 7, file)).unwrap();
        assert_eq!(
            Group::find(folder.path(), ID, 7).unwrap().damage().is_lost,
            is_lost
        );
        assert!(read(folder.path()) == (!is_lost).then(|| packs.clone()));
    }
}

#[test]
fn an_interrupted_group_is_not_found() {
    let folder = tempfile::tempdir().unwrap();
    let mut writer = GroupWriter::create(folder.path(), ID, 7).unwrap();
    writer.write(&vec![1; 3 << 20]).unwrap();
    assert_eq!(Group::find(folder.path(), ID, 7), None);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: RngSeed::Fixed(48), failure_persistence: None, ..ProptestConfig::default() })]

    /// Whatever happens to the files, a reader gets the written packs or none, and `damage` says which beforehand.
    #[test]
    fn damaged_files_never_give_other_bytes(
        lengths in prop::collection::vec(0..900_000_usize, 1..4),
        harms in prop::collection::vec((0..FILES, any::<prop::sample::Index>(), any::<bool>()), 0..6),
    ) {
        let packs = packs(&lengths);
        let folder = written(&packs);
        for (file, at, cuts) in &harms {
            let path = file_path(folder.path(), 7, *file);
            let mut bytes = std::fs::read(&path).unwrap();
            let at = at.index(bytes.len());
            bytes[at] ^= 1;
            bytes.truncate(if *cuts { at + 1 } else { usize::MAX });
            std::fs::write(path, bytes).unwrap();
        }
        let (read, damage) = (read(folder.path()), Group::find(folder.path(), ID, 7).unwrap().damage());
        prop_assert!(read == (!damage.is_lost).then_some(packs));
        prop_assert!(harms.len() > 2 || !damage.is_lost);
    }

    /// Checks have no key, so anybody can make a header with any numbers.
    #[test]
    fn forged_numbers_in_a_header_are_bounded(count in 0..4_u64, length in prop_oneof![0..5_000_000_u64, any::<u64>()]) {
        let packs = packs(&[300_000]);
        let folder = written(&packs);
        let forged = Group { packs: 7..7 + count, length, ..Group::find(folder.path(), ID, 7).unwrap() };
        for file in 0..FILES {
            let path = file_path(folder.path(), 7, file);
            File::options().write(true).open(path).unwrap().write_all_at(&forged.header(file), 0).unwrap();
        }
        prop_assert!(read(folder.path()).is_none_or(|read| read == packs));
    }
}
