//! A folder with its own small file system, which a test can fill or hang. It needs root, a loop device and ext4.

use anyhow::{Context, Result, ensure};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// ext4 does not give its last bytes to a single file.
const LEFT: u64 = 64 << 10;
const TRIES: usize = 5;

/// The file system of a folder. The owner unmounts it when nobody uses it.
#[derive(Debug)]
pub struct Mount {
    folder: PathBuf,
}

impl Mount {
    /// Mounts a new file system of so many bytes on a folder, and moves the folder's content onto it.
    pub fn over(folder: &Path, bytes: u64) -> Result<Self> {
        let (image, kept) = (
            folder.with_extension("image"),
            folder.with_extension("kept"),
        );
        File::create(&image)?.set_len(bytes)?;
        run(Command::new("mkfs.ext4")
            .args(["-q", "-m", "0"])
            .arg(&image))?;
        if folder.exists() {
            fs::rename(folder, &kept)?;
        } else {
            fs::create_dir_all(&kept)?;
        }
        fs::create_dir_all(folder)?;
        run(Command::new("mount")
            .args(["-o", "loop"])
            .args([&image, folder]))?;
        let mount = Self {
            folder: folder.to_owned(),
        };
        fs::remove_dir(folder.join("lost+found"))?;
        for entry in fs::read_dir(&kept)? {
            let copy = ["--preserve=mode", "--sparse=always"];
            run(Command::new("cp").args(copy).arg(entry?.path()).arg(folder))?;
        }
        fs::remove_dir_all(&kept)?;
        Ok(mount)
    }

    /// Fills the file system.
    pub fn fill(&self) -> Result<()> {
        let filler = self.filler();
        let mut filled = Ok(());
        // A server may write there at the same time.
        for _ in 0..TRIES {
            let free = self.free()?.saturating_sub(LEFT);
            if free == 0 {
                return Ok(());
            }
            let length = free + fs::metadata(&filler).map_or(0, |filler| filler.len());
            let length = length.to_string();
            filled = run(Command::new("fallocate").args(["-l", &length]).arg(&filler));
            if filled.is_ok() {
                break;
            }
        }
        filled
    }

    /// Makes every write wait for this long. Another process ends that, so it ends however the test does.
    pub fn hang(&self, seconds: u64) -> Result<Child> {
        let script = format!(
            "trap '' INT TERM; fsfreeze -f \"$0\" || exit; sleep {seconds}; fsfreeze -u \"$0\""
        );
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &script])
            .arg(&self.folder)
            .stderr(Stdio::null());
        shell.spawn().context("starting a shell")
    }

    /// Frees the space again.
    pub fn relieve(&self) -> Result<()> {
        match fs::remove_file(self.filler()) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            removed => removed.context("removing what fills a file system"),
        }
    }

    /// The file that takes the space. No server uses it.
    fn filler(&self) -> PathBuf {
        self.folder.join("filler")
    }

    fn free(&self) -> Result<u64> {
        let asked = Command::new("df")
            .args(["--output=avail", "-B1"])
            .arg(&self.folder)
            .output()?;
        let text = String::from_utf8(asked.stdout)?;
        let free = text.lines().nth(1).context("df says nothing")?;
        Ok(free.trim().parse()?)
    }

    /// Unmounts the file system and removes its content.
    pub fn unmount(&self) -> Result<()> {
        // Lazily, because a process that was just killed may still use it.
        run(Command::new("umount").arg("-l").arg(&self.folder))
    }
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.output();
    let output = output.with_context(|| format!("running {command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}; mounting takes root",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}
