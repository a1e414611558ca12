//! Machines for `strongroom deploy`.
//!
//! Everything runs in a network namespace with a hosts file of its own. There each machine has a loopback address, and
//! `sh` stands for SSH and systemd.

use std::fmt::Write as _;
use std::fs;
use std::mem::ManuallyDrop;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use strongroom_tests::place;

/// Set for a test that runs inside a hall: the process that has made the hall.
const OWNER: &str = "STRONGROOM_TEST_HALL_OF";

/// A namespace with names, and the processes in it.
pub(super) struct Hall {
    name: String,
    pub(super) folder: PathBuf,
    pub(super) program: PathBuf,
}

impl Hall {
    /// Runs the test with this path again in a process inside a new hall, where its clients reach the machines. That process
    /// gets the hall, and it and its commands get these variables. The process outside gets `None` once the test has
    /// passed.
    pub(super) fn enter(
        name: &str,
        test: &str,
        variables: impl FnOnce(&Self) -> Vec<(&'static str, String)>,
    ) -> Option<ManuallyDrop<Self>> {
        if let Ok(owner) = std::env::var(OWNER) {
            return Some(ManuallyDrop::new(Self::of(name, owner.parse().unwrap())));
        }
        let hall = Self::new(name);
        // Not a pipe: servers that outlive a failed test would hold it open.
        let printed = hall.folder.join("test.log");
        let file = fs::File::create(&printed).unwrap();
        let mut inside = Command::new("ip");
        inside.args(["netns", "exec", &hall.name]);
        inside
            .arg(std::env::current_exe().unwrap())
            .args(["--include-ignored", "--exact", test]);
        inside
            .envs(variables(&hall))
            .env(OWNER, std::process::id().to_string());
        let status = inside
            .stderr(file.try_clone().unwrap())
            .stdout(file)
            .status()
            .unwrap();
        let printed = fs::read_to_string(printed).unwrap();
        assert!(
            status.success() && printed.contains(" 1 passed"),
            "{printed}"
        );
        None
    }

    fn of(name: &str, process: u32) -> Self {
        Self {
            name: format!("sr-{name}-{process}"),
            folder: place::scratch().unwrap().join(format!("{name}-{process}")),
            program: place::program().unwrap(),
        }
    }

    pub(super) fn new(name: &str) -> Self {
        let hall = Self::of(name, std::process::id());
        fs::create_dir_all(&hall.folder).unwrap();
        fs::create_dir_all(hall.hosts().parent().unwrap()).unwrap();
        hall.name_hosts(&[]);
        ip(&["netns", "add", &hall.name]);
        ip(&["-n", &hall.name, "link", "set", "lo", "up"]);
        hall
    }

    fn hosts(&self) -> PathBuf {
        Path::new("/etc/netns").join(&self.name).join("hosts")
    }

    /// Gives these machines these addresses. Running processes see it, too: the file stays the same.
    pub(super) fn name_hosts(&self, hosts: &[(&str, &str)]) {
        let mut text = "127.0.0.1 localhost\n".to_owned();
        for (host, address) in hosts {
            writeln!(text, "{address} {host}.hall.test").unwrap();
        }
        fs::write(self.hosts(), text).unwrap();
    }

    /// Writes the description of a cluster. `machines` are its tables.
    pub(super) fn describe(&self, machines: &str) -> String {
        let (program, folder) = (self.program.display(), self.folder.display());
        let data = format!("{folder}/{{server}}/{{role}}");
        let begin = format!(
            "setsid {program} {{role}} --config {data}/{{role}}.toml </dev/null >>{folder}/log 2>&1 & echo $! >{data}/pid"
        );
        // A process that has ended may stay as a zombie, without a command line.
        let end = format!(
            "read -r pid <{data}/pid; kill $pid; while grep -q . /proc/$pid/cmdline; do sleep 0.1; done 2>/dev/null"
        );
        let text = format!(
            "profile = \"2+1\"\n\n[commands]\nshell = \"sh -c\"\nuser = \"\"\nprogram = \"{program}\"\ndata = \"{data}\"\n\
             start = \"{begin}\"\nrestart = \"{end}; {begin}\"\nstop = \"{end}\"\n\n{machines}"
        );
        let file = self.folder.join("cluster.toml");
        // As some editors save it.
        fs::write(&file, format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
        file.display().to_string()
    }

    /// Runs a command of the program in the hall.
    pub(super) fn attempt(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new("ip");
        command
            .args(["netns", "exec", &self.name])
            .arg(&self.program);
        command.args(arguments).arg("--cluster");
        command.arg(self.folder.join("operator/profile.toml"));
        command.stdin(Stdio::null()).output().unwrap()
    }

    pub(super) fn run(&self, arguments: &[&str]) -> String {
        let output = self.attempt(arguments);
        assert!(
            output.status.success(),
            "{arguments:?}: {output:?}\n{}",
            self.log()
        );
        String::from_utf8(output.stdout).unwrap()
    }

    pub(super) fn refused(&self, arguments: &[&str]) -> String {
        let output = self.attempt(arguments);
        assert!(!output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Runs a command line as the servers' `start` and `stop` do.
    pub(super) fn shell(&self, line: &str) {
        let there = ["netns", "exec", &self.name, "sh", "-c", line];
        ip(&there);
    }

    /// Kills all servers of these machines at once, and removes their folders.
    pub(super) fn lose_system_disks(&self, machines: &[&str]) {
        let (folder, machines) = (self.folder.display(), machines.join(" "));
        // A process that has ended may stay as a zombie, without a command line.
        self.shell(&format!(
            "cd {folder} && pids=$(for it in {machines}; do cat $it/*/pid; done) && kill -9 $pids && \
             for pid in $pids; do while grep -qs . /proc/$pid/cmdline; do sleep 0.1; done; done && rm -r {machines}"
        ));
    }

    /// Makes a second operator on this machine. Returns what runs a command as both operators.
    pub(super) fn second_operator(&self, machine: &str) -> impl Fn(&[&str]) {
        let (program, folder) = (self.program.display(), self.folder.display());
        self.shell(&format!(
            "cd {folder} && {program} certificate --role operator --node 9 --data {machine}/metadata --out operator/second.pem && \
             sed s/operator.pem/second.pem/ operator/profile.toml >operator/second.toml"
        ));
        let second = format!("{folder}/operator/second.toml");
        move |words| {
            self.run(words);
            let mut command = Command::new("ip");
            command
                .args(["netns", "exec", &self.name])
                .arg(&self.program);
            let output = command
                .args(words)
                .args(["--cluster", &second])
                .output()
                .unwrap();
            assert!(output.status.success(), "{words:?}: {output:?}");
        }
    }

    /// What `status` prints, whether it warns or not.
    pub(super) fn status(&self, options: &[&str]) -> String {
        let output = self.attempt(&[&["status"], options].concat());
        String::from_utf8(output.stdout).unwrap()
    }

    pub(super) fn is_whole(&self) -> bool {
        super::says_whole(&self.attempt(&["status", "--json"]))
    }

    /// Whether the cluster is whole, and no disk still has to be compared with the metadata.
    pub(super) fn is_compared(&self) -> bool {
        self.is_whole() && !self.status(&[]).contains("provisional")
    }

    pub(super) fn log(&self) -> String {
        let log = fs::read_to_string(self.folder.join("log")).unwrap_or_default();
        let lines: Vec<&str> = log.lines().rev().take(20).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join("\n")
    }
}

impl Drop for Hall {
    fn drop(&mut self) {
        // All processes in the namespace are the hall's own.
        let inside = Command::new("ip")
            .args(["netns", "pids", &self.name])
            .output();
        let inside = inside.map(|output| String::from_utf8_lossy(&output.stdout).into_owned());
        for process in inside.unwrap_or_default().split_whitespace() {
            let _ = Command::new("kill").args(["-9", process]).status();
        }
        let _ = Command::new("ip")
            .args(["netns", "del", &self.name])
            .status();
        if let Some(names) = self.hosts().parent() {
            let _ = fs::remove_dir_all(names);
        }
        if !std::thread::panicking() {
            let _ = fs::remove_dir_all(&self.folder);
        }
    }
}

fn ip(arguments: &[&str]) {
    let output = Command::new("ip").args(arguments).output().unwrap();
    assert!(
        output.status.success(),
        "ip {arguments:?}: {output:?}; it takes root and iproute2"
    );
}
