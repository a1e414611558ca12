//! The safety rules of the data path, in a model that is small enough to try every order of events.
//!
//! Each rule exists because some rare order of events loses data without it. The model contains only the rules, without
//! bytes, sockets or clocks.
//!
//! ```text
//! scene ──> world ──> step: gateway, namespace, mover, repair, collector ──> check
//!             └──────────────── explore: every order, shortest first ───────┘
//! ```
//!
//! The tests remove one rule at a time, and the search must find the loss. With all rules, it must find none.
//! `tests/README.md` explains what the model covers.
//!
//! The model does no I/O and shares no code with the system.

pub mod action;
pub mod check;
pub mod disk_copy;
pub mod explore;
pub mod fence;
pub mod keys;
pub mod recoding;
pub mod scene;
pub mod step;
pub mod world;
