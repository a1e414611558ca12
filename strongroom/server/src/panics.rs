//! What a panic does to a server.
//!
//! ```text
//! in essential work (`types::background`)   the process ends with exit code 1, and its supervisor restarts it
//! anywhere else, such as in a request       only that task ends; the panic is logged and counted
//! ```
//!
//! The process does not drain first: its memory may be inconsistent, and draining may wait for the work that has ended.
//! That is as safe as `kill -9`. It does not abort either, since a core dump would contain keys.
//!
//! Before it ends, it writes the name of the work into a file. The next process reports that with its jobs.

use jobs::Jobs;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{OnceLock, mpsc};
use std::time::Duration;

/// A volume that hangs must not keep the process alive.
const NOTE_TIMEOUT: Duration = Duration::from_secs(1);

/// Where this process notes a panic. Of several servers in one process, the first chooses it.
static NOTE: OnceLock<PathBuf> = OnceLock::new();

/// Applies to all threads, for the life of the process.
pub(crate) fn watch() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        metrics::counter!("strongroom_panics_total").increment(1);
        // Without the message, which may quote a name: log lines also go to the collector of traces.
        let at = panic.location().map(ToString::to_string);
        tracing::error!(at, "a panic has occurred; please report it");
    }));
    types::background::on_essential_panic(|task| {
        tracing::error!(
            task,
            "a background task has panicked, so the server stops; restart it"
        );
        write_note(task);
        host::process_end::at_once(1)
    });
    #[cfg(debug_assertions)]
    plant_for_tests();
}

/// Keeps the note of a panic beside the server's certificate. If the previous process has left one, `jobs` report it.
pub(crate) fn remember_beside(certificate: &Path, jobs: &Jobs) {
    let note = certificate.with_extension("panic");
    if let Ok(written) = fs::metadata(&note).and_then(|file| file.modified()) {
        // On a full volume, the file is empty.
        let work = fs::read_to_string(&note).ok().filter(|it| !it.is_empty());
        let work = work.unwrap_or_else(|| "background work".to_owned());
        jobs.note_earlier_panic(work, written.elapsed().unwrap_or_default());
        if let Err(error) = fs::remove_file(&note) {
            tracing::warn!(file = %note.display(), %error, "the note of a panic was not removed");
        }
    }
    NOTE.get_or_init(|| note);
}

/// A failure is ignored: the log has the panic.
fn write_note(work: &str) {
    let Some(note) = NOTE.get() else { return };
    let (work, (written, wait)) = (work.to_owned(), mpsc::channel());
    drop(std::thread::Builder::new().spawn(move || written.send(fs::write(note, work))));
    drop(wait.recv_timeout(NOTE_TIMEOUT));
}

/// Once the file `STRONGROOM_TEST_PANIC` exists, the work that it names panics. The file is then removed.
#[cfg(debug_assertions)]
fn plant_for_tests() {
    let Some(file) = std::env::var_os("STRONGROOM_TEST_PANIC") else {
        return;
    };
    let plant = move || {
        let name = fs::read_to_string(&file).ok();
        types::background::planted::plant(name.filter(|name| !name.is_empty())?);
        fs::remove_file(&file).ok()
    };
    if plant().is_none() {
        std::thread::spawn(move || {
            while plant().is_none() {
                std::thread::sleep(Duration::from_millis(20));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::path::Path;

    /// The sources of servers. Commands and the console are left out, since a person sees them fail.
    const SOURCES: &[&str] = &[
        "client",
        "lib/disk",
        "gateway",
        "lib/jobs",
        "metadata/raft",
        "metadata/core",
        "metadata/audit",
        "metadata/audit/trail",
        "metadata/service",
        "metadata/state",
        "lib/rpc",
        "storage-node",
        "strongroom/host",
        "strongroom/root-key",
        "strongroom/s3-endpoint",
        "strongroom/server",
        "strongroom/status",
    ];
    const LEFT_OUT: [&str; 4] = ["tests", "tests.rs", "panics.rs", "process_end.rs"];

    /// The files that start tasks or threads which are not essential, and how many.
    const NOT_ESSENTIAL: &[(&str, usize)] = &[
        // For one request or connection, or for a few that wait together.
        ("client/src/batcher.rs", 1),
        ("client/src/read/download.rs", 4),
        ("client/src/read/extent_window.rs", 1),
        ("client/src/read/fetched.rs", 1),
        ("client/src/session/lookup_batcher.rs", 1),
        ("client/src/task.rs", 1),
        ("client/src/write/parked_chunk.rs", 1),
        ("client/src/write/pipeline.rs", 1),
        ("gateway/src/admin/operations.rs", 1),
        ("gateway/src/http/listener.rs", 1),
        ("gateway/src/s3/batch/entry_stream.rs", 3),
        ("gateway/src/s3/frontend/label_header.rs", 1),
        ("gateway/src/s3/transfer/send.rs", 1),
        ("metadata/raft/src/network/wire_server/snapshots.rs", 1),
        ("metadata/core/src/server/mod.rs", 1),
        ("lib/rpc/src/bulk/link_speed.rs", 1),
        ("lib/rpc/src/calls/channel.rs", 1),
        ("lib/rpc/src/calls/http2.rs", 1),
        ("lib/rpc/src/connection/accept.rs", 1),
        ("lib/rpc/src/connection/dial.rs", 1),
        ("storage-node/src/node.rs", 2),
        // Their owners get the panic, or report it as a failure.
        ("client/src/recode/mod.rs", 1),
        ("metadata/service/src/recovery/disk_copy/reader.rs", 1),
        ("metadata/service/src/backups/mod.rs", 1),
        ("metadata/service/src/destruction/resolver/searches.rs", 1),
        ("metadata/state/src/store/full_digest.rs", 1),
        ("strongroom/server/src/admin/bench.rs", 1),
        ("strongroom/server/src/traces.rs", 1),
        // They open or close one disk, which does not serve meanwhile.
        ("lib/disk/src/engine/uring/ring/read_ring.rs", 1),
        ("storage-node/src/disks/manager.rs", 2),
        ("storage-node/src/disks/watch.rs", 1),
        // `ListenerHandle::spawn` makes them essential.
        ("lib/rpc/src/bulk/listener.rs", 2),
        ("lib/rpc/src/calls/listener.rs", 1),
        // A hook for tests.
        ("strongroom/server/src/dev/metadata_servers.rs", 1),
    ];

    /// Whoever adds a task or a thread decides whether the server can do without it.
    /// Method: search the sources for spawns. Blocking tasks are left out, since their callers wait for them.
    #[test]
    fn every_task_is_essential_or_listed() {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut found = BTreeMap::new();
        let mut paths = Vec::from_iter(SOURCES.iter().map(|part| Path::new(part).join("src")));
        while let Some(path) = paths.pop() {
            if let Ok(entries) = fs::read_dir(workspace.join(&path)) {
                let names = entries.map(|entry| entry.unwrap().file_name());
                let names = names.filter(|name| LEFT_OUT.iter().all(|out| name != out));
                paths.extend(names.map(|name| path.join(name)));
            } else if path.extension().is_some_and(|kind| kind == "rs") {
                let count = plain_spawns(&fs::read_to_string(workspace.join(&path)).unwrap());
                found.extend((count > 0).then(|| (path.display().to_string(), count)));
            }
        }
        let listed = NOT_ESSENTIAL.iter();
        let listed = listed.map(|(path, count)| ((*path).to_owned(), *count));
        assert_eq!(
            found,
            listed.collect(),
            "wrap new work in `types::background::essential`, or list it"
        );
    }

    fn plain_spawns(source: &str) -> usize {
        let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let code: String = code.split_whitespace().collect();
        // A process is started without an argument, and `BackgroundTask` is essential by itself.
        let code = code.replace("BackgroundTask::spawn(", "");
        let fine = [
            ")",
            "essential(",
            "||run_essential(",
            "move||run_essential(",
        ];
        let calls = ["::spawn(", ".spawn(", ".spawn_on("];
        let arguments = calls.iter().flat_map(|call| code.split(call).skip(1));
        arguments
            .map(|argument| argument.replacen("||{", "||", 1))
            .filter(|argument| !fine.iter().any(|fine| argument.starts_with(fine)))
            .count()
    }
}
