//! MD5 for ETags, from AWS-LC, where it is written in assembly.
//!
//! It protects nothing. Its steps depend on one another, so it limits the speed of an upload. The `md-5` crate reaches
//! four fifths of this speed.
//!
//! `aws-lc-rs` does not expose MD5. Keep `aws-lc-sys` at the minor version that `aws-lc-rs` uses, or two copies are linked.

#![allow(
    unsafe_code,
    reason = "aws-lc-rs has no MD5, so the functions of AWS-LC are called"
)]

#[cfg(target_arch = "x86_64")]
mod lanes;
#[cfg(target_arch = "x86_64")]
mod many;

use aws_lc_sys::{MD5_CTX, MD5_Final, MD5_Init, MD5_Update};
use std::mem::MaybeUninit;

/// An MD5 sum that is being computed.
pub struct Md5(MD5_CTX);

impl Default for Md5 {
    fn default() -> Self {
        Self::new()
    }
}

impl Md5 {
    /// Begins a sum.
    pub fn new() -> Self {
        let mut context = MaybeUninit::uninit();
        // SAFETY: `MD5_Init` writes every field of the context, and cannot fail.
        let context = unsafe {
            MD5_Init(context.as_mut_ptr());
            context.assume_init()
        };
        Self(context)
    }

    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        // SAFETY: the context was initialised, and `bytes` is as long as it says. It cannot fail.
        unsafe { MD5_Update(&raw mut self.0, bytes.as_ptr().cast(), bytes.len()) };
    }

    /// The sum of all bytes.
    pub fn finalize(mut self) -> [u8; 16] {
        let mut sum = [0; 16];
        // SAFETY: the context was initialised, and `sum` has the 16 bytes that are written. It cannot fail.
        unsafe { MD5_Final(sum.as_mut_ptr(), &raw mut self.0) };
        sum
    }
}

/// Adds the next bytes of several sums, each in pieces. The more sums there are, the less each costs: eight take little
/// longer than one.
pub fn update_together<'a>(
    sums: impl IntoIterator<Item = (&'a mut Md5, impl Iterator<Item = &'a [u8]>)>,
) {
    #[cfg(target_arch = "x86_64")]
    if lanes::supported() {
        return many::update(sums);
    }
    for (sum, pieces) in sums {
        pieces.for_each(|piece| sum.update(piece));
    }
}
