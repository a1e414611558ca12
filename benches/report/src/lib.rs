//! The results of all benchmarks.
//!
//! | item | job |
//! | --- | --- |
//! | [`Sample`] | one measurement: time, bytes, requests, latency, processor time |
//! | [`Figure`] | the median and the spread of several, and whether two figures differ beyond noise |
//! | [`Report`] | figures with their units, printed as they come, and written as JSON |
//! | [`Table`], [`chart`], [`goal`] | figures as Markdown, as SVG, and beside what is wanted |
//! | [`Run`] | all samples and the machine, saved for `bench compare` and `bench report` |
//!
//! Results go to standard output, progress to standard error. This crate measures nothing, and uses no crate of the
//! product.

pub mod chart;
mod figure;
pub mod goal;
mod report;
mod run;
mod sample;
mod table;

pub use figure::{Change, Figure, NOTICED, median, percentile};
pub use report::Report;
pub use run::{Machine, Run, memory_mib};
pub use sample::Sample;
pub use table::{Table, cell};

use std::fmt::Display;
use std::io::{Write, stdout};

/// Prints a line. A closed terminal is not an error.
pub fn print(line: &(impl Display + ?Sized)) {
    let _closed = writeln!(stdout(), "{line}");
}
