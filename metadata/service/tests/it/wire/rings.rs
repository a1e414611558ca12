//! The ring key is replaced when a metadata server is removed.

use super::enrolment::{join, note_first, operator};
use super::{IDS, World, eventually, real_disks};
use ca::Identity;
use messages::AdminService;
use messages::admin::{BackupProgress, ServerRole};
use strongroom_metadata::raft::BackupDescription;

/// The folder of a removed metadata server does not open later backups.
/// Method: a server joins and is removed, without ever running. The next backup names another key, which all servers
/// have.
#[test]
fn later_backups_take_another_key() {
    let world = World::start(&real_disks(), |_| {});
    let operator = operator(&world);
    let backup = |name: &str| {
        // A second backup under the name of a complete one is refused.
        let mut by = None;
        eventually("a backup is begun", || {
            let begun = operator.begin_backup(name.to_owned());
            by = world.outside.block_on(begun).ok();
            by.is_some()
        });
        let mut written = None;
        eventually("a backup is written", || {
            let told = operator.backed_up(by.unwrap(), name.to_owned());
            if let Ok(BackupProgress::Written(backup)) = world.outside.block_on(told) {
                written = Some(backup);
            }
            written.is_some()
        });
        let folder = written.unwrap().folder;
        BackupDescription::read(folder.as_ref()).unwrap().ring
    };
    note_first(&world);
    assert_eq!(backup("before"), 1);

    // The other members have these ids, and did not join with a token.
    for _ in &IDS[1..] {
        join(&world, ServerRole::Gateway, &[]);
    }
    let joined = join(&world, ServerRole::Metadata, &[]);
    let joined = Identity::from_certificate(&joined.certificate())
        .unwrap()
        .node
        .unwrap();
    let removed = operator.remove_server(joined);
    world.outside.block_on(removed).unwrap();
    assert_eq!(backup("behind"), 2);
    let held = world.hosts.iter().all(|host| {
        let rings = host.registrar_config.secrets.rings();
        rings.iter().any(|ring| ring.version() == 2)
    });
    assert!(held, "all are there");
}
