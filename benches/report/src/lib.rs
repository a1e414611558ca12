//! The results of all benchmarks.

pub mod chart;
mod figure;
pub mod goal;
mod run;
mod sample;

pub use figure::{Change, Figure, NOTICED};
pub use run::{Machine, Run, memory_mib};
pub use sample::Sample;
