//! The client of an HSM. The module is `hsm.c`.

use super::{SOON, run, set_all, stopped_server, text};
use std::fs;
use std::path::Path;
use strongroom_tests::{Joined, place, wait_until};

/// A PIN that the token has refused is not tried again: not by the waiting server, after its restart, or by a command.
/// Nor is the token's last try used. Other failures are tried again, and the right PIN starts the waiting server. The
/// module is finalized each time.
#[test]
fn a_refused_pin_is_tried_once() {
    let (mut cluster, home) = stopped_server("outside-hsm");
    let [module, pin, calls, state] =
        ["hsm.so", "pin", "calls", "state"].map(|name| text(cluster.folder(name)));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/it/outside/hsm.c");
    place::run(
        Path::new("cc"),
        &["-shared", "-fPIC", "-o", &module, source],
    )
    .unwrap();
    let variables = [("HSM_CALLS", calls.as_str()), ("HSM_STATE", &state)];
    let count = |call: &str| fs::read_to_string(&calls).unwrap().matches(call).count();
    let replace_key = || {
        let place = ["--data", &home, "--module", &module, "--pin", &pin];
        let command = ["root-key", "pkcs11", "--token=hall", "--key=root"];
        run(&[&command[..], &place].concat(), &variables)
    };
    fs::write(&pin, "1234\n").unwrap();
    replace_key().unwrap();
    assert_eq!((count("initialize"), count("finalize")), (2, 2));

    for (condition, message) in [("away", "logging in"), ("final", "one more wrong PIN")] {
        fs::write(&state, condition).unwrap();
        let failed = replace_key().unwrap_err();
        assert!(failed.contains(message), "{failed}");
    }
    fs::remove_file(&state).unwrap();
    assert_eq!(count("accepted"), 2);

    let waits = |cluster: &Joined| cluster.log_lines("waits for its root key").unwrap();
    set_all(&mut cluster.metadata[0].1, &variables);
    for (start, wrong, refused) in [
        (1, "4321", 1),
        (2, "4321", 1),
        (3, "1111", 2),
        (4, "4321", 2),
    ] {
        // Each pod of Kubernetes gets a new file.
        fs::remove_file(&pin).unwrap();
        fs::write(&pin, wrong).unwrap();
        let before = waits(&cluster);
        cluster.metadata[0].1.spawn().unwrap();
        wait_until("it waits", SOON, || waits(&cluster) > before);
        cluster.metadata[0].1.kill().unwrap();
        assert_eq!(count("refused"), refused, "start {start}");
    }
    let failed = replace_key().unwrap_err();
    assert!(failed.contains("it is not tried again"), "{failed}");

    let before = count("finalize");
    let lines = cluster.metadata[0].1.spawn().unwrap();
    wait_until("it has looked at the PIN", SOON, || {
        count("finalize") > before
    });
    fs::write(cluster.folder("right"), "1234\n").unwrap();
    fs::rename(cluster.folder("right"), &pin).unwrap();
    wait_until("it starts", SOON, || {
        lines.try_iter().any(|line| line == "ready")
    });
    assert_eq!(count("refused"), 2);
    assert_eq!(count("initialize"), count("finalize"));
}
