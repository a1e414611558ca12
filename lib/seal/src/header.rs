//! The header of everything that is sealed under a key with versions: `suite (1) ‖ key version (4)`.

/// Suite and version of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SealedHeader {
    pub(crate) suite: u8,
    pub(crate) version: u32,
}

impl SealedHeader {
    pub(crate) const BYTES: usize = 1 + 4;

    pub(crate) fn to_bytes(self) -> [u8; Self::BYTES] {
        let [a, b, c, d] = self.version.to_be_bytes();
        [self.suite, a, b, c, d]
    }

    /// Splits the header off.
    ///
    /// # Errors
    /// `unknown` for a suite that is not in `suites`, `malformed` with the length of `sealed` if that is too short.
    pub(crate) fn parse<'a, E>(
        sealed: &'a [u8],
        suites: &[u8],
        malformed: impl Fn(usize) -> E,
        unknown: impl Fn(u8) -> E,
    ) -> Result<(Self, &'a [u8]), E> {
        let short = || malformed(sealed.len());
        let (&suite, rest) = sealed.split_first().ok_or_else(short)?;
        if !suites.contains(&suite) {
            return Err(unknown(suite));
        }
        let (version, rest) = rest.split_first_chunk().ok_or_else(short)?;
        let version = u32::from_be_bytes(*version);
        Ok((Self { suite, version }, rest))
    }
}
