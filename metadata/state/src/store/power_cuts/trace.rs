//! Runs a test of this program under `strace`, and returns what it did to files.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// With the calls that the model does not know, so that their use is noticed. `?`: not on every processor.
const CALLS: &str = "openat,?open,?creat,write,pwrite64,writev,pwritev,pwritev2,ftruncate,fallocate,fsync,fdatasync,\
                     ?rename,?renameat,renameat2,?mkdir,mkdirat,?unlink,unlinkat,?rmdir,?link,linkat,copy_file_range";

#[derive(Debug)]
pub(super) enum Change {
    CreateFile,
    CreateFolder,
    /// Without an offset it appends.
    Write(Option<usize>, Vec<u8>),
    SetLength(usize),
    Sync,
    RenameTo(PathBuf),
    Remove,
}

/// The changes below `root`, in order. The test finds `root` in the environment variable `variable`.
pub(super) fn record(test: &str, variable: &str, root: &Path) -> Vec<(PathBuf, Change)> {
    let log = root.join("trace");
    let mut strace = Command::new("strace");
    strace.args([
        "-f",
        "-qq",
        "-y",
        "-xx",
        "-s",
        "16777216",
        "-e",
        "signal=none",
    ]);
    strace
        .args(["-e", &format!("trace={CALLS}"), "-o"])
        .arg(&log);
    strace.arg(std::env::current_exe().unwrap());
    let run = strace
        .args(["--ignored", "--exact", test])
        .env(variable, root)
        .output();
    let run = run.expect("this test needs the program strace");
    assert!(run.status.success(), "{run:?}");
    let (mut changes, mut unfinished) = (Vec::new(), HashMap::new());
    for line in fs::read_to_string(log).unwrap().lines() {
        let (thread, call) = line.split_once(' ').unwrap();
        let call = call.trim_start();
        if let Some(begun) = call.strip_suffix(" <unfinished ...>") {
            // A sync covers nothing that another thread does while it runs.
            if begun.contains("sync(") {
                changes.extend(parse(&format!("{begun}) = 0"), root));
            } else {
                unfinished.insert(thread, begun);
            }
        } else if let Some((_, rest)) = call.split_once(" resumed>") {
            if let Some(begun) = unfinished.remove(thread) {
                changes.extend(parse(&format!("{begun}{rest}"), root));
            }
        } else {
            changes.extend(parse(call, root));
        }
    }
    changes
}

/// `name(argument, …) = result`. A text is `"\x2f…"`, and a descriptor is `3<\x2f…>` with its path.
fn parse(call: &str, root: &Path) -> Vec<(PathBuf, Change)> {
    let Some(((name, arguments), result)) = call
        .rsplit_once(" = ")
        .and_then(|(call, result)| Some((call.split_once('(')?, result)))
        .filter(|(_, result)| !result.starts_with(['-', '?']))
    else {
        return Vec::new();
    };
    let arguments = Vec::from_iter(arguments.trim_end().trim_end_matches(')').split(", "));
    let path = |at: usize| PathBuf::from(String::from_utf8(text(arguments[at])).unwrap());
    let number = |text: &str| text.parse::<usize>().unwrap();
    let subject = match name {
        "openat" | "mkdirat" | "unlinkat" | "renameat" | "renameat2" | "linkat" => {
            path(0).join(path(1))
        }
        _ => path(0),
    };
    if !subject.starts_with(root) || arguments[0].ends_with("(deleted") {
        return Vec::new();
    }
    let written = || text(arguments[1])[..number(result)].to_vec();
    let opened = |flags: &str| {
        let create = flags.contains("O_CREAT").then_some(Change::CreateFile);
        let empty = flags.contains("O_TRUNC").then_some(Change::SetLength(0));
        create.into_iter().chain(empty).collect()
    };
    let changes = match name {
        "openat" => opened(arguments[2]),
        "open" => opened(arguments[1]),
        "mkdir" | "mkdirat" => vec![Change::CreateFolder],
        "write" => vec![Change::Write(None, written())],
        "pwrite64" => vec![Change::Write(Some(number(arguments[3])), written())],
        "ftruncate" => vec![Change::SetLength(number(arguments[1]))],
        "fsync" | "fdatasync" => vec![Change::Sync],
        "rename" => vec![Change::RenameTo(path(1))],
        "renameat" | "renameat2" => vec![Change::RenameTo(path(2).join(path(3)))],
        "unlink" | "unlinkat" | "rmdir" => vec![Change::Remove],
        _ => panic!("the model does not know {call}"),
    };
    let of_subject = |change| (subject.clone(), change);
    changes.into_iter().map(of_subject).collect()
}

/// The bytes of a text, or the path of a descriptor.
fn text(argument: &str) -> Vec<u8> {
    let escaped = argument.split(['"', '<', '>']).nth(1).unwrap_or_default();
    hex::decode(escaped.replace("\\x", "")).unwrap_or_default()
}
