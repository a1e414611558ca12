//! The same features for a command on one crate as for the whole workspace.
//!
//! Cargo enables the features of a dependency that the packages in a command need. So `cargo test -p erasure` would
//! build many dependencies again, with other features than `cargo test --workspace`. This package needs all features
//! that any member needs. With `-p erasure -p strongroom-features`, all dependencies are already built.
//!
//! The features are in its dev-dependencies. They count in a command that builds tests, but nothing here compiles them.
//! So a change in one of our libraries does not rebuild another.
//!
//! The part `crates` checks that each member together with this package gets the same features as in the whole
//! workspace. If not, it prints what is missing in `Cargo.toml`.
