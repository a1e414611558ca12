//! How commands print: tables for people, JSON for scripts, progress on standard error.

pub mod csv_text;
pub mod display;
pub mod json_text;
pub mod progress;
