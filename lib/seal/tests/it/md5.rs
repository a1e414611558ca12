//! MD5 sums are those of RFC 1321, in whatever pieces the bytes come.

use md5::Digest;
use proptest::prelude::*;
use seal::md5::{Md5, update_together};

fn of(bytes: &[u8]) -> [u8; 16] {
    let mut md5 = Md5::new();
    md5.update(bytes);
    md5.finalize()
}

/// The test suite of RFC 1321, A.5.
#[test]
fn it_gives_the_published_sums() {
    let digits = "1234567890".repeat(8);
    for (text, sum) in [
        ("", "d41d8cd98f00b204e9800998ecf8427e"),
        ("a", "0cc175b9c0f1b6a831c399e269772661"),
        ("abc", "900150983cd24fb0d6963f7d28e17f72"),
        ("message digest", "f96b697d7cb7938d525a2f31aaf161d0"),
        (
            "abcdefghijklmnopqrstuvwxyz",
            "c3fcd3d76192e4007dfb496cca67e13b",
        ),
        (&digits, "57edf4a22be3c955ac49da2e2107b67a"),
    ] {
        assert_eq!(hex::encode(of(text.as_bytes())), sum, "{text}");
    }
}

proptest! {
    /// The pieces do not change the sum. Method: compare with the `md-5` crate, which gets all bytes at once.
    #[test]
    fn it_is_md5_in_pieces(bytes in prop::collection::vec(any::<u8>(), 0..300), cut in 0usize..300) {
        let (first, second) = bytes.split_at(cut.min(bytes.len()));
        let mut ours = Md5::new();
        ours.update(first);
        ours.update(second);
        let theirs = md5::Md5::digest(&bytes);
        prop_assert_eq!(&ours.finalize()[..], &theirs[..]);
    }

    /// Sums that are computed together are those of each alone.
    /// Method: up to twenty sums in pieces of any lengths, of which some have begun before.
    #[test]
    fn sums_are_computed_together(
        begun in 0usize..200,
        bodies in prop::collection::vec(prop::collection::vec(0usize..700, 0..5), 0..20),
    ) {
        let body = |stream, length| (0..=250).cycle().skip(stream).take(length).collect();
        let bodies: Vec<Vec<Vec<u8>>> = bodies
            .iter()
            .enumerate()
            .map(|(stream, lengths)| lengths.iter().map(|length| body(stream, *length)).collect())
            .collect();
        let mut sums: Vec<Md5> = bodies.iter().map(|_| Md5::new()).collect();
        let before = vec![1; begun];
        for sum in sums.iter_mut().step_by(2) {
            sum.update(&before);
        }
        let pieces = bodies.iter().map(|pieces| pieces.iter().map(Vec::as_slice));
        update_together(sums.iter_mut().zip(pieces));
        for (stream, (sum, pieces)) in sums.into_iter().zip(&bodies).enumerate() {
            let before = if stream % 2 == 0 { &before[..] } else { &[] };
            let whole = [before, &pieces.concat()].concat();
            prop_assert_eq!(sum.finalize(), of(&whole), "{}", stream);
        }
    }
}
