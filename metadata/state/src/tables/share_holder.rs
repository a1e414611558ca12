//! The key of a rule for fair shares: a byte for the kind, then the name or number.

use super::{ReadKey, TableKey};
use messages::shares::ShareHolder;
use types::id::TenantId;

impl TableKey for ShareHolder {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(match self {
            Self::Tenant(_) => 1,
            Self::User(_) => 2,
            Self::Role(_) => 3,
            Self::Anonymous(_) => 4,
        });
        match self {
            Self::Tenant(tenant) | Self::Anonymous(tenant) => tenant.write(out),
            Self::User(name) | Self::Role(name) => name.write(out),
        }
    }
}

impl ReadKey for ShareHolder {
    fn read(bytes: &mut &[u8]) -> Option<Self> {
        match bytes.split_off_first()? {
            1 => TenantId::read(bytes).map(Self::Tenant),
            2 => String::read(bytes).map(Self::User),
            3 => String::read(bytes).map(Self::Role),
            4 => TenantId::read(bytes).map(Self::Anonymous),
            _ => None,
        }
    }
}
