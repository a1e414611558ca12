//! What `cargo xtask` and the drivers of the benchmarks both need to start other programs.
//!
//! | module | job |
//! | --- | --- |
//! | [`run`] | prints a command, and runs it |
//! | [`workspace`] | the packages and folders of the workspace |
//! | [`build`], [`features`] | builds with the features of the whole workspace |
//! | [`debian`], [`conda`], [`python`], [`pytorch`] | installs the programs of others |
//!
//! Every command of `cargo xtask` waits until this crate is compiled, so it uses no crate of the product.

pub mod build;
pub mod conda;
pub mod debian;
pub mod features;
pub mod python;
pub mod pytorch;
pub mod run;
pub mod workspace;
