//! Values that several commands take: tables, names, quotas and signed texts.

pub mod csv_rows;
pub mod names;
pub mod quota;
pub mod signed_text;
