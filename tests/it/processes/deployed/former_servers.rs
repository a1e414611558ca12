//! A metadata server that has left the cluster while it was stopped.

use super::Hall;
use std::fs;

/// `apply` erases a leaving server that an earlier attempt has removed, and then has nothing more to do. It does not
/// report success while it cannot reach that machine.
/// Method: the test takes the first steps of the plan by hand, with the server stopped so that it hears no notice.
#[test]
fn an_interrupted_removal_is_finished() {
    let hall = Hall::new("former-metadata");
    let folder = hall.folder.display();
    hall.shell(&format!("cd {folder} && mkdir one two three"));
    let describe = |leaving: bool| {
        hall.describe(&format!(
            "[servers.a]\nhost = '127.1.0.1'\nlisten = '127.1.0.1'\nroles = ['metadata', 'storage', 'gateway']\n\
             disks = ['{folder}/{{one,two,three}}']\n\
             [servers.b]\nhost = '127.1.0.2'\nlisten = '127.1.0.2'\nroles = ['metadata']\nleaving = {leaving}\n"
        ))
    };
    hall.run(&["deploy", "apply", &describe(false)]);
    let home = hall.folder.join("b/metadata");
    let pid = fs::read_to_string(home.join("pid")).unwrap();
    let pid = pid.trim();
    hall.run(&["metadata", "remove", "b"]);
    hall.shell(&format!(
        "kill {pid}; while grep -qs . /proc/{pid}/cmdline; do sleep 0.1; done"
    ));
    hall.run(&["server", "rm", "b"]);
    let secrets = ["root.key", "slot", "server.pem", "log", "sled"].map(|name| home.join(name));
    assert!(secrets.iter().all(|path| path.exists()));

    let file = describe(true);
    let unreachable = format!("{file}.unreachable");
    let text = fs::read_to_string(&file).unwrap();
    let shell = "shell = \"test {server} != b && sh -c\"";
    fs::write(&unreachable, text.replace("shell = \"sh -c\"", shell)).unwrap();
    let doubt = hall.attempt(&["deploy", "apply", &unreachable]);
    let said = String::from_utf8_lossy(&doubt.stderr);
    assert_eq!(doubt.status.code(), Some(3), "{said}");
    assert!(said.contains("may still have the cluster's keys"), "{said}");

    hall.run(&["deploy", "apply", &file]);
    let left = Vec::from_iter(secrets.iter().filter(|path| path.exists()));
    assert!(left.is_empty(), "{left:?}");
    assert!(hall.folder.join("a/metadata/root.key").exists());
    assert_eq!(
        hall.run(&["deploy", "plan", &file]),
        "the cluster is as the file says\n"
    );
}
