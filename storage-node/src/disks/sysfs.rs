//! Finds the drives under a folder, and their serial numbers. An operator who replaces a drive recognises it by its
//! label.
//!
//! The kernel lists serial numbers in `/sys`, in a different place for each kind of drive. Partitions, encryption
//! and volume managers between a file system and its drives are followed down to the drives.

use messages::shard_store::Device;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const SYSFS: &str = "/sys";
/// Maximum number of layers between a file system and its drives.
const MAX_LAYERS: u8 = 8;
/// Length of the header before the serial number in page 0x80 of a SCSI drive.
const VPD_HEADER: usize = 4;

/// Serial numbers of the drives under a folder. `None` if the kernel does not know them.
pub(crate) fn drive_serials(folder: &Path) -> Option<String> {
    let device = fs::metadata(folder).ok()?.dev();
    serials_of_device(Path::new(SYSFS), device)
}

/// What lies under a folder.
#[derive(Debug, Default)]
pub(crate) struct Backing {
    pub(crate) devices: Vec<Device>,
    /// The partitions of a drive fail together, but each has its own free space.
    pub(crate) file_system: Option<u64>,
}

pub(crate) fn backing(folder: &Path) -> Backing {
    Backing {
        devices: devices(folder),
        file_system: fs::metadata(folder).ok().map(|it| it.dev()),
    }
}

/// The drives under a folder. A file system without a block device stands for itself.
fn devices(folder: &Path) -> Vec<Device> {
    let Ok(machine) = fs::read_to_string("/proc/sys/kernel/random/boot_id") else {
        return Vec::new();
    };
    let names = |folder| {
        fs::metadata(folder)
            .map(|it| drive_names(Path::new(SYSFS), it.dev()))
            .unwrap_or_default()
    };
    let system = names(Path::new("/"));
    let device = |name| Device {
        machine: machine.trim().to_owned(),
        has_system: system.contains(&name),
        name,
    };
    names(folder).into_iter().map(device).collect()
}

fn drive_names(sys: &Path, device: u64) -> BTreeSet<String> {
    let Some(node) = sysfs_node(sys, device) else {
        return [format!("{}:{}", major(device), minor(device))].into();
    };
    let name = |drive: PathBuf| Some(drive.file_name()?.to_str()?.to_owned());
    drives_under(&node, MAX_LAYERS)
        .into_iter()
        .filter_map(name)
        .collect()
}

fn sysfs_node(sys: &Path, device: u64) -> Option<PathBuf> {
    let number = format!("{}:{}", major(device), minor(device));
    fs::canonicalize(sys.join("dev/block").join(number)).ok()
}

fn whole_disk(node: &Path) -> &Path {
    let parent = node.parent().filter(|_| node.join("partition").exists());
    parent.unwrap_or(node)
}

fn serials_of_device(sys: &Path, device: u64) -> Option<String> {
    let node = sysfs_node(sys, device)?;
    let found = BTreeSet::from_iter(
        drives_under(&node, MAX_LAYERS)
            .iter()
            .filter_map(|it| read_serial(it)),
    );
    (!found.is_empty()).then(|| Vec::from_iter(found).join(", "))
}

fn drives_under(node: &Path, layers: u8) -> Vec<PathBuf> {
    let node = whole_disk(node);
    let slaves = fs::read_dir(node.join("slaves"))
        .into_iter()
        .flatten()
        .filter(|_| layers > 0);
    let slaves = slaves.filter_map(|slave| fs::canonicalize(slave.ok()?.path()).ok());
    let below = Vec::from_iter(slaves.flat_map(|slave| drives_under(&slave, layers - 1)));
    if below.is_empty() {
        vec![node.to_owned()]
    } else {
        below
    }
}

/// The drive's serial number: NVMe, virtio, SCSI or SATA.
fn read_serial(drive: &Path) -> Option<String> {
    let text = |name: &str| fs::read(drive.join(name)).ok();
    let page = || {
        text("device/vpd_pg80")?
            .get(VPD_HEADER..)
            .map(<[u8]>::to_vec)
    };
    let raw = text("device/serial")
        .or_else(|| text("serial"))
        .or_else(page)?;
    let serial = String::from_utf8_lossy(&raw);
    let serial = serial.trim_matches(|c: char| c.is_whitespace() || c.is_control());
    (!serial.is_empty()).then(|| serial.to_owned())
}

/// The parts of a device number, as in `makedev(3)`.
fn major(device: u64) -> u64 {
    (device >> 32 & 0xffff_f000) | (device >> 8 & 0xfff)
}

fn minor(device: u64) -> u64 {
    (device >> 12 & 0xffff_ff00) | (device & 0xff)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    /// Every kind of drive is found, through a partition and through encryption. Method: folders like those
    /// of `/sys`.
    #[test]
    fn drives_are_named() {
        let scratch = tempfile::tempdir().unwrap();
        let sys = scratch.path();
        let write = |path: &str, text: &[u8]| {
            let path = sys.join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("devices/nvme0/nvme0n1/device/serial", b"S5G  \n");
        write("devices/nvme0/nvme0n1/nvme0n1p1/partition", b"1\n");
        write("devices/sda/device/vpd_pg80", b"\x00\x80\x00\x08  ZA1\x00");
        write("devices/vda/serial", b"virtio-7");
        write("devices/loop0/ro", b"0\n");
        for (name, slaves) in [
            ("crypt", &["nvme0/nvme0n1/nvme0n1p1"][..]),
            ("md0", &["sda", "vda"]),
        ] {
            fs::create_dir_all(sys.join(format!("devices/{name}/slaves"))).unwrap();
            for (at, slave) in slaves.iter().enumerate() {
                let link = sys.join(format!("devices/{name}/slaves/{at}"));
                symlink(sys.join("devices").join(slave), link).unwrap();
            }
        }
        fs::create_dir_all(sys.join("dev/block")).unwrap();
        for (minor, device, serial) in [
            (1, "nvme0/nvme0n1/nvme0n1p1", Some("S5G")),
            (2, "sda", Some("ZA1")),
            (3, "vda", Some("virtio-7")),
            (4, "loop0", None),
            (5, "crypt", Some("S5G")),
            (300, "md0", Some("ZA1, virtio-7")),
        ] {
            let link = sys.join(format!("dev/block/259:{minor}"));
            symlink(sys.join("devices").join(device), link).unwrap();
            // 259:300 is not 259:44.
            let number = (minor & 0xff) | (minor & 0xfff00) << 12 | 259 << 8;
            assert_eq!(
                serials_of_device(sys, number).as_deref(),
                serial,
                "{device}"
            );
        }
        assert_eq!(serials_of_device(sys, 0), None);
        for (device, name) in [
            (0x0001_0301, "nvme0n1"),
            (0x0001_0305, "nvme0n1"),
            (7, "0:7"),
        ] {
            assert_eq!(drive_names(sys, device), [name.to_owned()].into());
        }
    }
}
