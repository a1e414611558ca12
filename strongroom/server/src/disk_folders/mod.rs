//! Folders that hold disks. A folder becomes a disk only if it is empty, its file system is mounted, and an operator, the
//! setting `admit_empty_disks` or the first start of `strongroom dev` asks for it.

pub mod configured;
pub(crate) mod discovery;
pub(crate) mod folders;
pub(crate) mod mounts;
pub(crate) mod new_disk;
