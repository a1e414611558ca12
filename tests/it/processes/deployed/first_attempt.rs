//! A first `apply` that gets stuck, and a file that is corrected afterwards.

use super::{Hall, give_up_on_the_first_server};
use std::fs;

/// The cluster becomes what the last file says, whatever earlier attempts have left. An IPv6 address is enough as `host`.
/// Method: the first attempt has the wrong host and profile, and the second a folder that cannot become a disk.
#[test]
fn a_corrected_file_is_applied_on_ipv6() {
    let hall = Hall::new("first-attempt");
    hall.shell("ip address add fd00:9::1/64 dev lo nodad");
    let folder = hall.folder.display();
    hall.shell(&format!(
        "cd {folder} && mkdir one two three used && touch used/file"
    ));
    let describe = |lines: &str, last_disk: &str| {
        hall.describe(&format!(
            "[servers.a]\n{lines}\nroles = ['metadata', 'storage', 'gateway']\n\
             disks = ['{folder}/{{one,two,{last_disk}}}']\n"
        ))
    };
    let file = describe("host = '127.1.0.1'", "used");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("2+1", "1+1")).unwrap();
    give_up_on_the_first_server(&hall, &file);
    hall.shell(&format!(
        "cd {folder}/a/metadata; setsid {} metadata --config metadata.toml </dev/null >>../../log 2>&1 & echo $! >pid",
        hall.program.display()
    ));

    let corrected = "host = 'fd00:9::1'\nnames = ['s3.hall.test']";
    let refused = hall.refused(&["deploy", "apply", &describe(corrected, "used")]);
    assert!(refused.contains("folders become disks"), "{refused}");

    let file = describe(corrected, "three");
    hall.run(&["deploy", "apply", &file]);
    assert_eq!(
        hall.run(&["deploy", "plan", &file]),
        "the cluster is as the file says\n"
    );
    let status = hall.status(&[]);
    for part in ["profile 2+1", "3 of 3 serving", "1 of 1 write and read"] {
        assert!(status.contains(part), "{status}");
    }
    let servers = hall.run(&["server", "ls"]);
    assert_eq!(servers.matches("[fd00:9::1]:").count(), 3, "{servers}");
}
