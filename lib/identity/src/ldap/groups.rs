//! The groups of a person, found level by level: the groups that list the person, then those that list these groups.
//!
//! Only groups below `groups_base` count, also as links of a chain: operators have approved that part of the tree.
//! The primary group in Active Directory is the one exception. It is a link wherever it is.

use super::connection::{ANY_ENTRY, Connection, NO_ATTRIBUTES, Search};
use super::dn::Dn;
use super::entry::Entry;
use super::failure::Failure;
use super::settings::Settings;
use ldap3::ldap_escape;
use messages::directories::LdapFlavour;
use std::collections::BTreeSet;

/// Most groups of one person. Active Directory returns no more for one search.
pub(super) const MAX_GROUPS: usize = 1000;
/// The longest chain of groups.
pub(super) const MAX_DEPTH: usize = 32;
const MEMBERS_PER_SEARCH: usize = 50;
/// So many groups of rules are asked for at once. One by one, 256 would take too long at a distant server.
const GROUPS_AT_ONCE: usize = 16;
/// Windows gives no access through distribution groups, and people can often join them by themselves.
const SECURITY_GROUP: &str = "(groupType:1.2.840.113556.1.4.803:=2147483648)";

/// All groups of a person, as sorted normal DNs.
pub(super) async fn of(
    connection: &mut Connection,
    settings: &Settings,
    person: &Entry,
) -> Result<Vec<String>, Failure> {
    let flavour = settings.flavour;
    let mut found = BTreeSet::new();
    // A filter for each member whose groups are not known yet.
    let mut members = vec![lists(flavour, &person.dn)];
    match flavour {
        LdapFlavour::Standard => {
            let uid = person.main_value("uid").map(ldap_escape);
            members.extend(uid.map(|uid| format!("(memberUid={uid})")));
        }
        LdapFlavour::ActiveDirectory => {
            let primary = primary_group(connection, person).await?;
            members.push(lists(flavour, &primary.dn));
            found.extend(Some(primary.normal_dn).filter(|dn| dn.is_within(&settings.groups_base)));
        }
    }
    // The last round shows that the longest chain has ended.
    for _ in 0..=MAX_DEPTH {
        let mut next = Vec::new();
        for some in members.chunks(MEMBERS_PER_SEARCH) {
            for group in groups_with(connection, settings, some).await? {
                if found.insert(group.normal_dn) {
                    next.push(lists(flavour, &group.dn));
                }
            }
            if found.len() > MAX_GROUPS {
                return Err(too_many());
            }
        }
        if next.is_empty() {
            let mut groups: Vec<String> = found.iter().map(Dn::to_string).collect();
            groups.sort();
            return Ok(groups);
        }
        members = next;
    }
    Err(Failure::new(format!(
        "a person's groups are nested more than {MAX_DEPTH} deep"
    )))
}

/// Those of these groups that no person can have, as normal DNs.
pub(super) async fn unknown(
    connection: &mut Connection,
    flavour: LdapFlavour,
    groups: &[Dn],
) -> Result<Vec<String>, Failure> {
    let filter = match flavour {
        LdapFlavour::Standard => ANY_ENTRY,
        LdapFlavour::ActiveDirectory => SECURITY_GROUP,
    };
    let mut unknown = Vec::new();
    for some in groups.chunks(GROUPS_AT_ONCE) {
        let found = connection.find_each(some, filter).await;
        let found = found.map_err(|failure| failure.during("reading the groups of the rules"))?;
        let absent = some.iter().zip(found).filter(|(_, is_found)| !is_found);
        unknown.extend(absent.map(|(group, _)| group.to_string()));
    }
    Ok(unknown)
}

/// Filters of which a group with this member matches one.
fn lists(flavour: LdapFlavour, member: &str) -> String {
    let member = ldap_escape(member);
    match flavour {
        LdapFlavour::Standard => format!("(member={member})(uniqueMember={member})"),
        LdapFlavour::ActiveDirectory => format!("(member={member})"),
    }
}

async fn groups_with(
    connection: &mut Connection,
    settings: &Settings,
    members: &[String],
) -> Result<Vec<Entry>, Failure> {
    let any = format!("(|{})", members.concat());
    let filter = match settings.flavour {
        LdapFlavour::Standard => any,
        LdapFlavour::ActiveDirectory => format!("(&{any}{SECURITY_GROUP})"),
    };
    let search = Search {
        flavour: settings.flavour,
        base: &settings.groups_base,
        filter: &filter,
        attributes: NO_ATTRIBUTES,
        most: MAX_GROUPS,
    };
    let found = connection.search(search).await;
    let found = found.map_err(|failure| failure.during("searching groups_base"))?;
    found.ok_or_else(too_many)
}

/// A primary group does not list its members. Its SID is the person's, with `primaryGroupID` as the last number.
async fn primary_group(connection: &mut Connection, person: &Entry) -> Result<Entry, Failure> {
    let number: u32 = person.required("primaryGroupID")?;
    let sid = person.values("objectSid").first();
    let (domain_sid, _) = (sid.and_then(|sid| sid.split_last_chunk::<4>()))
        .ok_or_else(|| Failure::of_attribute("objectSid"))?;
    let sid = domain_sid.iter().copied().chain(number.to_le_bytes());
    let sid: Vec<String> = sid.map(|byte| format!("\\{byte:02x}")).collect();
    let search = Search {
        flavour: LdapFlavour::ActiveDirectory,
        base: &person.normal_dn.domain().ok_or_else(Failure::malformed)?,
        filter: &format!("(objectSid={})", sid.concat()),
        attributes: NO_ATTRIBUTES,
        most: 1,
    };
    let found = connection.search(search).await;
    let found = found.map_err(|failure| failure.during("searching for a primary group"))?;
    let group = found.and_then(|mut groups| groups.pop());
    group.ok_or_else(|| Failure::new("bind_dn may not see a person's primary group"))
}

fn too_many() -> Failure {
    Failure::new(format!(
        "a person has more than {MAX_GROUPS} groups; choose a narrower groups_base"
    ))
}
