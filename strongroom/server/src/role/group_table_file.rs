//! A copy of the group table beside the certificate of a storage server, in `groups-N.table`. Its disks get it, too.
//!
//! After a restore of the metadata from a backup, it shows where data has moved since (`strongroom metadata restore
//! --group-table`). It also has the list of those who have access, encrypted by the metadata servers, so that a restore
//! admits nobody who was removed since the backup.
//!
//! Each restore begins a new file (N is the incarnation). The files from before stay.

use host::files::{self, FileAccess};
use messages::upkeep::SealedAccess;
use metadata::ArchivedGroupTable;
use rpc::{AddressBook, AddressResolver};
use std::error::Error;
use std::fmt;
use std::path::{Path, PathBuf};
use storage_node::upkeep::GroupTableCopyStore;
use types::ClusterId;
use types::placement::GroupTable;

/// Writes the copy.
pub(super) struct GroupTableFile {
    certificate: PathBuf,
    cluster: ClusterId,
    /// The addresses that servers joined with. Those in a configuration file may be valid on one machine only.
    addresses: AddressBook,
}

impl GroupTableFile {
    /// Beside this certificate.
    pub(super) fn beside(certificate: &Path, cluster: ClusterId, addresses: AddressBook) -> Self {
        Self {
            certificate: certificate.to_owned(),
            cluster,
            addresses,
        }
    }
}

impl fmt::Debug for GroupTableFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group table beside {}", self.certificate.display())
    }
}

impl GroupTableCopyStore for GroupTableFile {
    fn write_copy(
        &self,
        table: &GroupTable,
        access: Option<&SealedAccess>,
    ) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>> {
        let nodes = table.disks.iter().map(|disk| disk.node);
        let address = |node| Some((node, self.addresses.resolve(node)?.to_string()));
        let copy = ArchivedGroupTable {
            cluster: self.cluster,
            table: table.clone(),
            addresses: nodes.filter_map(address).collect(),
            access: access.map(|access| access.sealed.clone()),
        };
        let name = storage_node::kept_file::group_table_name(table.incarnation());
        let file = self.certificate.with_file_name(name);
        let copy = copy.encode();
        files::write(&file, &copy, FileAccess::Public)?;
        Ok(copy)
    }
}
