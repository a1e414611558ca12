//! Files for an import, with their list of checksums.

use anyhow::Result;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use strongroom_tests::Content;
use xtask_tools::run;

pub(crate) const SMALL_BYTES: u64 = 10 << 10;
pub(crate) const FOLDER_FILES: u64 = 1000;

/// Its folder is removed with it.
pub(crate) struct Delivery(PathBuf);

impl Delivery {
    pub(crate) fn empty(folder: &Path) -> Result<Self> {
        drop(Self(folder.to_owned()));
        fs::create_dir_all(folder)?;
        Ok(Self(folder.to_owned()))
    }

    pub(crate) fn write(folder: &Path, files: u64, length: u64) -> Result<Self> {
        let delivery = Self::empty(folder)?;
        delivery.put(0..files, 0, length)?;
        Ok(delivery)
    }

    /// Writes the files with these numbers. Each `edition` has other bytes.
    pub(crate) fn put(
        &self,
        numbers: impl Iterator<Item = u64>,
        edition: u64,
        length: u64,
    ) -> Result<()> {
        for number in numbers {
            let file = self.files().join(Self::name(number));
            file.parent().map(fs::create_dir_all).transpose()?;
            let content = Content::new(edition << 32 | number, length);
            fs::write(file, content.all())?;
        }
        let list = "find files -type f -exec sha256sum {} + > sums && sync";
        run::run_quietly(Command::new("sh").args(["-c", list]).current_dir(&self.0))
    }

    /// Below [`Self::files`].
    pub(crate) fn name(number: u64) -> String {
        format!("{:04}/sample-{number:08}.bin", number / FOLDER_FILES)
    }

    pub(crate) fn files(&self) -> PathBuf {
        self.0.join("files")
    }

    pub(crate) fn import(&self, program: &Path, target: &str) -> Command {
        let mut import = Command::new(program);
        import.args(["dataset", "import", "files", target, "--checksums", "sums"]);
        import.arg("--create").current_dir(&self.0);
        import
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        let _missing = fs::remove_dir_all(&self.0);
    }
}
