//! The harness of the whole-system tests. It runs the real `strongroom` program and uses it from outside.
//!
//! [`Cluster`] runs `strongroom dev` in a folder under `target/`, on free ports. A test can kill it, stop it, and start
//! it again on the same data. The tests in `tests/it/` use real S3 clients. `cargo xtask` uses the same harness for
//! Python clients and for the training job.
//!
//! ```text
//! place.rs    the program under test, and the folder for data and logs
//! cluster.rs  a cluster in one process: start, kill, stop, start again
//! status.rs   its status and metrics
//! keeper.rs   cleans up after a test run, however it ends
//! content.rs  the bytes of test objects, which need not be stored
//! dice.rs     random choices that a seed repeats
//! process.rs  memory, descriptors and threads of a running process
//! roles.rs    a cluster of processes, one for each role
//! joined.rs   the same, created with tokens as an operator does it
//! clock.rs    clocks that a test can set
//! mount.rs    file systems that a test can fill
//! wires.rs    machines whose network a test can cut, limit and count
//! cable.rs    the network cable of one server, which a test can cut, limit and count
//! balancer.rs a load balancer that follows the readiness of gateways
//! raw.rs      HTTP requests as text, which no S3 client would send
//! ```
//!
//! The harness uses no crate of Strongroom, only what an operator sees.

pub mod balancer;
pub mod cable;
pub mod clock;
pub mod cluster;
pub mod content;
pub mod dice;
pub mod joined;
mod keeper;
pub mod mount;
pub mod place;
pub mod process;
pub mod raw;
pub mod roles;
mod status;
pub mod wires;

pub use balancer::Balancer;
pub use cable::Cable;
pub use clock::Clock;
pub use cluster::{Cluster, Credentials, Endpoints, Shape, signal_terminate};
pub use content::Content;
pub use dice::Dice;
pub use joined::{Joined, Layout, Machines};
pub use keeper::Keeper;
pub use mount::Mount;
pub use place::program;
pub use roles::Processes;

use std::time::{Duration, Instant};

/// Polls until `condition` holds. Panics with `what` after the deadline.
pub fn wait_until(what: &str, deadline: Duration, mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(
            started.elapsed() < deadline,
            "waited {deadline:?} in vain until {what}"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
}
