//! Reads the tar that answers a batch, while it arrives. An entry counts only if it has the expected number and length.

use super::{failure_of_item, garbled};
use crate::failure::Failure;
use crate::lease::Stamp;
use bytes::{Buf, Bytes};
use tar::{EntryType, Header, PaxExtensions};

const TAR_BLOCK: usize = 512;
/// The mark of a missing item has less than a hundred.
const MAX_PAX_BYTES: usize = 4096;

/// The body of a response.
pub(crate) trait Body {
    /// `None`: it has ended.
    fn next_piece(&mut self) -> impl Future<Output = Result<Option<Bytes>, Failure>> + Send;
}

pub(crate) struct Entries<B> {
    body: B,
    /// What has arrived, and was not taken yet.
    piece: Bytes,
    /// Bytes that were taken.
    position: usize,
    /// The number of the next entry.
    number: usize,
}

impl<B: Body> Entries<B> {
    pub(super) fn new(body: B) -> Self {
        Self {
            body,
            piece: Bytes::new(),
            position: 0,
            number: 0,
        }
    }

    /// Begins the next entry. The caller then [takes](Self::take) its `length` bytes. The inner error is that of the
    /// item; after the outer one, no entry follows.
    pub(crate) async fn begin(
        &mut self,
        length: u64,
    ) -> Result<Result<Option<Stamp>, Failure>, Failure> {
        let mut header = self.header().await?;
        let (mut mark, mut stamp) = (None, None);
        if header.entry_type() == EntryType::XHeader {
            let size = header.size().ok().and_then(|it| usize::try_from(it).ok());
            let size = size.filter(|size| *size <= MAX_PAX_BYTES);
            let records = self.take(size.ok_or_else(malformed)?).await?;
            let value = |key| {
                PaxExtensions::new(&records)
                    .map_while(Result::ok)
                    .find(|it| it.key() == Ok(key))?
                    .value()
                    .ok()
            };
            stamp = value("STRONGROOM.stamp").and_then(|it| Stamp::from_str_radix(it, 16).ok());
            if stamp.is_none() {
                mark = Some(value("STRONGROOM.error").ok_or_else(malformed)?.to_owned());
            }
            header = self.header().await?;
        }
        let expected = if mark.is_some() { 0 } else { length };
        let is_expected = header.entry_type() == EntryType::Regular
            && *header.path_bytes() == *self.number.to_string().as_bytes()
            && header.size().is_ok_and(|size| size == expected);
        self.number += 1;
        match is_expected {
            true => Ok(mark.map_or(Ok(stamp), |code| Err(failure_of_item(&code)))),
            false => Err(malformed()),
        }
    }

    /// The next bytes, in memory of their own: a slice would keep the connection's whole buffer.
    pub(crate) async fn take(&mut self, length: usize) -> Result<Bytes, Failure> {
        let mut bytes = Vec::with_capacity(length);
        self.read(length, |piece| bytes.extend_from_slice(piece))
            .await?;
        Ok(bytes.into())
    }

    /// Reads the end of the tar, so that the connection can be used again.
    pub(crate) async fn finish(mut self) {
        while let Ok(Some(_)) = self.body.next_piece().await {}
    }

    async fn header(&mut self) -> Result<Header, Failure> {
        let padding = self.position.next_multiple_of(TAR_BLOCK) - self.position;
        self.read(padding, |_| ()).await?;
        let (mut header, mut filled) = (Header::new_old(), 0);
        let fill = |piece: &[u8]| {
            header.as_mut_bytes()[filled..][..piece.len()].copy_from_slice(piece);
            filled += piece.len();
        };
        self.read(TAR_BLOCK, fill).await?;
        Ok(header)
    }

    async fn read(
        &mut self,
        mut length: usize,
        mut each: impl FnMut(&[u8]),
    ) -> Result<(), Failure> {
        self.position += length;
        while length > 0 {
            if self.piece.is_empty() {
                // Lets go of the connection's buffer, which can then be used again.
                self.piece = Bytes::new();
                self.piece = self.body.next_piece().await?.ok_or_else(malformed)?;
            }
            let count = length.min(self.piece.len());
            each(&self.piece[..count]);
            self.piece.advance(count);
            length -= count;
        }
        Ok(())
    }
}

fn malformed() -> Failure {
    garbled("a batch")
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    impl Body for std::vec::IntoIter<Bytes> {
        async fn next_piece(&mut self) -> Result<Option<Bytes>, Failure> {
            Ok(self.next())
        }
    }

    type Item = Result<Vec<u8>, Failure>;

    fn tar_of(items: &[Item]) -> Vec<u8> {
        let mut tar = tar::Builder::new(Vec::new());
        for (number, item) in items.iter().enumerate() {
            if item.is_err() {
                let mark = [("STRONGROOM.error", &b"ObjectErased"[..])];
                tar.append_pax_extensions(mark).unwrap();
            }
            let (bytes, mut header) = (item.as_deref().unwrap_or_default(), Header::new_ustar());
            header.set_size(bytes.len() as u64);
            tar.append_data(&mut header, number.to_string(), bytes)
                .unwrap();
        }
        tar.into_inner().unwrap()
    }

    /// The items up to the first error of the whole answer.
    fn read(tar: &[u8], piece: usize, expected: &[Item]) -> Vec<Item> {
        let pieces = Vec::from_iter(tar.chunks(piece).map(Bytes::copy_from_slice));
        let mut entries = Entries::new(pieces.into_iter());
        let mut next = async |length: usize| match entries.begin(length as u64).await? {
            Ok(_) => Ok::<Item, Failure>(Ok(entries.take(length).await?.to_vec())),
            Err(failure) => Ok(Err(failure)),
        };
        let lengths = expected.iter().map(|it| it.as_ref().map_or(7, Vec::len));
        let items = lengths.map_while(|length| next(length).now_or_never().unwrap().ok());
        items.collect()
    }

    fn items() -> impl Strategy<Value = Vec<Item>> {
        let bytes = prop::collection::vec(any::<u8>(), 0..1100).prop_map(Ok);
        prop::collection::vec(
            prop_oneof![3 => bytes, 1 => Just(Err(Failure::Erased))],
            1..6,
        )
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// An answer gives its items however it is divided, and a truncated one gives only complete items.
        #[test]
        fn items_are_whole_or_missing(items in items(), piece in 1..3000usize, cut: prop::sample::Index) {
            let tar = tar_of(&items);
            prop_assert_eq!(&read(&tar, piece, &items), &items);
            prop_assert!(items.starts_with(&read(&tar[..cut.index(tar.len())], piece, &items)));
        }

        /// A changed byte causes no panic.
        #[test]
        fn garbage_is_survived(items in items(), at: prop::sample::Index, byte: u8) {
            let mut tar = tar_of(&items);
            *at.get_mut(&mut tar) = byte;
            prop_assert!(read(&tar, 700, &items).len() <= items.len());
        }
    }

    /// An entry with another length, or in the place of another item, is not taken.
    #[test]
    fn unexpected_entries_end_the_answer() {
        let items = [Ok(vec![1; 5]), Ok(vec![2; 5])];
        let tar = tar_of(&items);
        assert_eq!(read(&tar, 512, &[Ok(vec![1; 6])]), []);
        assert_eq!(read(&tar[2 * TAR_BLOCK..], 512, &items), []);
    }
}
