//! Values that several commands take: names, quotas and signed texts.

pub mod names;
pub mod quota;
pub mod signed_text;
