//! An entry as a server has sent it. `ldap3`'s own parser panics on a malformed one.

use super::dn::Dn;
use super::failure::Failure;
use ldap3::asn1::StructureTag;
use std::collections::BTreeMap;
use std::str::FromStr;

#[derive(Debug)]
pub(super) struct Entry {
    /// In the server's spelling, to be sent back to it.
    pub(super) dn: String,
    pub(super) normal_dn: Dn,
    /// By their names in lower case.
    attributes: BTreeMap<String, Vec<Vec<u8>>>,
}

impl Entry {
    /// Reads a `SearchResultEntry` of RFC 4511, section 4.5.2.
    pub(super) fn parse(message: StructureTag) -> Option<Self> {
        let text = |tag: StructureTag| String::from_utf8(tag.expect_primitive()?).ok();
        let mut parts = message.match_id(4)?.expect_constructed()?.into_iter();
        let dn = text(parts.next()?)?;
        let mut attributes = BTreeMap::<_, Vec<_>>::new();
        for attribute in parts.next()?.expect_constructed()? {
            let mut parts = attribute.expect_constructed()?.into_iter();
            let name = text(parts.next()?)?.to_ascii_lowercase();
            let values = attributes.entry(name).or_default();
            for value in parts.next()?.expect_constructed()? {
                values.push(value.expect_primitive()?);
            }
        }
        Some(Self {
            normal_dn: Dn::parse(&dn)?,
            dn,
            attributes,
        })
    }

    pub(super) fn values(&self, attribute: &str) -> &[Vec<u8>] {
        let values = self.attributes.get(&attribute.to_ascii_lowercase());
        values.map_or(&[], Vec::as_slice)
    }

    /// The value of an attribute that has one at most. A value that cannot be parsed does not count as absent.
    pub(super) fn optional<T: FromStr>(&self, attribute: &str) -> Result<Option<T>, Failure> {
        let value = match self.values(attribute) {
            [] => return Ok(None),
            [value] => str::from_utf8(value).ok().and_then(|it| it.parse().ok()),
            _ => None,
        };
        let value = value.ok_or_else(|| Failure::of_attribute(attribute));
        value.map(Some)
    }

    pub(super) fn required<T: FromStr>(&self, attribute: &str) -> Result<T, Failure> {
        let value = self.optional(attribute)?;
        value.ok_or_else(|| Failure::of_attribute(attribute))
    }

    /// The only value, or else the value in the DN. Other values are aliases, and their order means nothing.
    pub(super) fn main_value(&self, attribute: &str) -> Option<&str> {
        let values = self.values(attribute);
        let texts = values.iter().filter_map(|it| str::from_utf8(it).ok());
        let mut main =
            texts.filter(|it| values.len() == 1 || self.normal_dn.is_named_by(attribute, it));
        main.next().filter(|_| main.next().is_none())
    }
}
