//! Finds the account of a name, and decides whether it is open.
//!
//! A renewal has no password to bind with, so the attributes that close an account are read here. A lockout after wrong
//! passwords is not among them: anybody can cause one, and it must not end a running job.

use super::connection::{Connection, Search};
use super::dn::Dn;
use super::entry::Entry;
use super::failure::Failure;
use super::settings::Settings;
use ldap3::ldap_escape;
use messages::directories::{LdapFlavour, MAX_PERSON_BYTES};
use std::str::FromStr;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime, UtcOffset};

/// The bit `ACCOUNTDISABLE` of `userAccountControl`.
const DISABLED: i64 = 2;
/// Active Directory counts steps of 100 ns since 1601.
const STEPS_PER_SECOND: i64 = 10_000_000;
const PRINCIPAL_NAME: &str = "msDS-PrincipalName";
const SECONDS_FROM_1601_TO_1970: i64 = 11_644_473_600;

/// What is read of a person in one flavour.
struct Schema {
    /// Filters that every person matches.
    filter: &'static str,
    /// Identifiers that are never reused. The first one that the entry has counts.
    ids: &'static [&'static str],
    password_times: &'static [&'static str],
    /// For `is_closed`, and for finding groups.
    others: &'static [&'static str],
}

const STANDARD: Schema = Schema {
    filter: "",
    ids: &["ipaUniqueID", "nsUniqueId", "entryUUID"],
    password_times: &[
        "pwdChangedTime",
        "pwdUpdateTime",
        "krbLastPwdChange",
        "shadowLastChange",
    ],
    others: &[
        "pwdAccountLockedTime",
        "pwdReset",
        "pwdStartTime",
        "pwdEndTime",
        "nsAccountLock",
        "krbPrincipalExpiration",
        "krbPasswordExpiration",
        "shadowExpire",
        "uid",
    ],
};

const ACTIVE_DIRECTORY: Schema = Schema {
    filter: "(objectCategory=person)(objectClass=user)",
    ids: &["objectGUID"],
    password_times: &["pwdLastSet"],
    others: &[
        PRINCIPAL_NAME,
        "userAccountControl",
        "accountExpires",
        "objectSid",
        "primaryGroupID",
    ],
};

/// An open account, which no other account shares its name with.
pub(super) struct Account {
    /// As in [`Person`](crate::Person).
    pub(super) name: String,
    pub(super) stamp: String,
    pub(super) entry: Entry,
}

impl Account {
    /// `None`: the name is unknown or ambiguous, or the account is closed.
    pub(super) async fn find(
        connection: &mut Connection,
        settings: &Settings,
        typed: &str,
    ) -> Result<Option<Self>, Failure> {
        let Some(entry) = find_typed(connection, settings, typed).await? else {
            return Ok(None);
        };
        let attribute = &settings.name_attribute;
        if entry.values(attribute).is_empty() {
            return Err(Failure::of_attribute(attribute));
        }
        let name = entry.main_value(attribute).map(str::to_lowercase);
        let Some(name) = name.filter(|name| is_name(name)) else {
            return Ok(None);
        };
        // Otherwise an alias, or a letter with the same lower case, could give somebody the name of another person.
        if name != typed {
            let named = find_entry(connection, settings, attribute, &name).await?;
            if named.is_none_or(|named| named.dn != entry.dn) {
                return Ok(None);
            }
        }
        let now = OffsetDateTime::now_utc().unix_timestamp();
        if is_closed(settings.flavour, &entry, now)? {
            return Ok(None);
        }
        let stamp = stamp(settings.flavour, &entry)?;
        Ok(Some(Self { name, stamp, entry }))
    }

    /// FreeIPA accepts such a password, so that it can be changed. Running logins go on.
    pub(super) fn has_expired_password(&self) -> Result<bool, Failure> {
        let end = self
            .entry
            .optional::<GeneralizedTime>("krbPasswordExpiration")?;
        Ok(end.is_some_and(|end| end.0 <= OffsetDateTime::now_utc().unix_timestamp()))
    }
}

pub(super) fn is_name(name: &str) -> bool {
    name.len() <= MAX_PERSON_BYTES && !name.trim().is_empty() && !name.contains(char::is_control)
}

fn schema(flavour: LdapFlavour) -> &'static Schema {
    match flavour {
        LdapFlavour::Standard => &STANDARD,
        LdapFlavour::ActiveDirectory => &ACTIVE_DIRECTORY,
    }
}

/// Also takes `ann@example.org`, and in Active Directory `EXAMPLE\ann`.
async fn find_typed(
    connection: &mut Connection,
    settings: &Settings,
    typed: &str,
) -> Result<Option<Entry>, Failure> {
    let (attribute, is_windows) = (
        settings.name_attribute.as_str(),
        settings.flavour == LdapFlavour::ActiveDirectory,
    );
    let mut forms = vec![(attribute, typed)];
    if let Some((name, domain)) = typed.rsplit_once('@') {
        if is_windows {
            forms.push(("userPrincipalName", typed));
        }
        let domain = Dn::parse(&format!("dc={}", domain.replace('.', ",dc=")));
        if domain.is_some() && domain == settings.people_base.domain() {
            forms.push((attribute, name));
        }
    } else if let Some((_, name)) = typed
        .split_once('\\')
        .filter(|(_, name)| is_windows && is_name(name))
    {
        // Only this attribute has the short name of the domain, and no search can ask for it.
        let is_meant = |entry: &Entry| {
            entry
                .main_value(PRINCIPAL_NAME)
                .is_none_or(|it| it.to_lowercase() == typed.to_lowercase())
        };
        return Ok(find_entry(connection, settings, "sAMAccountName", name)
            .await?
            .filter(is_meant));
    }
    for (by, name) in forms.into_iter().filter(|(_, name)| is_name(name)) {
        if let found @ Some(_) = find_entry(connection, settings, by, name).await? {
            return Ok(found);
        }
    }
    Ok(None)
}

/// The entry with this name, if there is exactly one.
async fn find_entry(
    connection: &mut Connection,
    settings: &Settings,
    by: &str,
    name: &str,
) -> Result<Option<Entry>, Failure> {
    let (schema, attribute) = (schema(settings.flavour), settings.name_attribute.as_str());
    let (name, kind, wanted) = (ldap_escape(name), schema.filter, &settings.people_filter);
    let mut attributes = [schema.ids, schema.password_times, schema.others].concat();
    attributes.retain(|other| !other.eq_ignore_ascii_case(attribute));
    let search = Search {
        flavour: settings.flavour,
        base: &settings.people_base,
        filter: &format!("(&({by}={name}){kind}{wanted})"),
        attributes: &[&attributes[..], &[attribute]].concat(),
        most: 1,
    };
    let found = connection.search(search).await;
    let found = found.map_err(|failure| failure.during("searching people_base"))?;
    Ok(found.and_then(|mut entries| entries.pop()))
}

/// `now` is in seconds since 1970.
fn is_closed(flavour: LdapFlavour, entry: &Entry, now: i64) -> Result<bool, Failure> {
    if flavour == LdapFlavour::ActiveDirectory {
        // Each account has both attributes. If they are hidden, it is not known whether the account is open.
        let is_disabled = entry.required::<i64>("userAccountControl")? & DISABLED != 0;
        let expires: i64 = entry.required("accountExpires")?;
        let end = expires / STEPS_PER_SECOND - SECONDS_FROM_1601_TO_1970;
        return Ok(is_disabled || (expires != 0 && end <= now));
    }
    let text = |attribute| entry.optional::<String>(attribute);
    let time = |attribute| entry.optional::<GeneralizedTime>(attribute);
    let is_true = |value: String| value.eq_ignore_ascii_case("true");
    let last_day = entry.optional::<i64>("shadowExpire")?;
    // An administrator's lock has the year 0. Any other time is that of a lockout.
    Ok(
        text("pwdAccountLockedTime")?.is_some_and(|it| it.starts_with("0000"))
        || text("nsAccountLock")?.is_some_and(is_true)
        // The server accepts such a password, but only for changing it.
        || text("pwdReset")?.is_some_and(is_true)
        || time("pwdStartTime")?.is_some_and(|start| now < start.0)
        || time("pwdEndTime")?.is_some_and(|end| end.0 <= now)
        || time("krbPrincipalExpiration")?.is_some_and(|end| end.0 <= now)
        || last_day.is_some_and(|day| (0..=now / 86_400).contains(&day)),
    )
}

/// Stamps are kept in tickets. If their form changes, all logins end.
fn stamp(flavour: LdapFlavour, entry: &Entry) -> Result<String, Failure> {
    let schema = schema(flavour);
    let id = schema.ids.iter().find_map(|it| entry.values(it).first());
    let id = id.filter(|id| (1..=64).contains(&id.len()));
    let id = id.ok_or_else(|| Failure::of_attribute(&schema.ids.join(" or ")))?;
    let mut stamp = hex::encode(id);
    for attribute in schema.password_times {
        stamp.push('/');
        stamp.extend(entry.optional::<String>(attribute)?);
    }
    Ok(stamp)
}

/// A time of RFC 4517, section 3.3.13, in seconds since 1970. A fraction is ignored.
struct GeneralizedTime(i64);

impl FromStr for GeneralizedTime {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (local, zone) = text.split_at(text.find(['Z', '+', '-']).ok_or(())?);
        let whole = local.split(['.', ',']).next().unwrap_or_default();
        let format = format_description!("[year][month][day][hour][minute][second]");
        let local = PrimitiveDateTime::parse(&format!("{whole:0<14}"), format).map_err(drop)?;
        let format = format_description!("[offset_hour sign:mandatory][offset_minute]");
        let offset = match zone {
            "Z" => UtcOffset::UTC,
            zone => UtcOffset::parse(&format!("{zone:0<5}"), format).map_err(drop)?,
        };
        Ok(Self(local.assume_offset(offset).unix_timestamp()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::server::entry;
    use super::*;
    use LdapFlavour::{ActiveDirectory, Standard};

    /// 2024-01-01 at 12:00 UTC, which is on day 19723.
    const NOW: i64 = 1_704_110_400;

    fn person(attributes: &str) -> Entry {
        Entry::parse(entry("uid=ann,dc=test", attributes)).unwrap()
    }

    /// `None`: it is not known.
    #[test]
    fn administrators_and_dates_close_an_account_and_lockouts_do_not() {
        for (attributes, expected) in [
            ("", Some(false)),
            ("pwdAccountLockedTime=000001010000Z", Some(true)),
            ("pwdAccountLockedTime=20240101115900Z", Some(false)),
            ("NSACCOUNTLOCK=True", Some(true)),
            ("nsAccountLock=false", Some(false)),
            ("nsAccountLock=false nsAccountLock=true", None),
            ("pwdReset=TRUE", Some(true)),
            ("pwdStartTime=20240101120001Z", Some(true)),
            ("pwdStartTime=20240101120000Z", Some(false)),
            ("pwdEndTime=20240101120000.5Z", Some(true)),
            ("pwdEndTime=202401011201Z", Some(false)),
            ("pwdEndTime=202401011259+01", Some(true)),
            ("pwdEndTime=202401011131-0030", Some(false)),
            ("pwdEndTime=soon", None),
            ("krbPrincipalExpiration=20231231000000Z", Some(true)),
            ("shadowExpire=0", Some(true)),
            ("shadowExpire=19723", Some(true)),
            ("shadowExpire=19724", Some(false)),
            ("shadowExpire=-1", Some(false)),
            ("shadowExpire=x", None),
        ] {
            let closed = is_closed(Standard, &person(attributes), NOW);
            assert_eq!(closed.ok(), expected, "{attributes}");
        }
        for (control, expires, expected) in [
            (512, 0, false),
            (512, i64::MAX, false),
            (512 + 16, 0, false),
            (514, 0, true),
            (512, 133_485_840_000_000_000, true),
            (512, 133_485_840_010_000_000, false),
        ] {
            let attributes = format!("userAccountControl={control} accountExpires={expires}");
            let closed = is_closed(ActiveDirectory, &person(&attributes), NOW);
            assert_eq!(closed.ok(), Some(expected), "{attributes}");
        }
        for one_is_hidden in ["userAccountControl=512", "accountExpires=0"] {
            assert!(is_closed(ActiveDirectory, &person(one_is_hidden), NOW).is_err());
        }
    }

    #[test]
    fn a_stamp_has_the_account_and_the_time_of_its_password() {
        let stamp = |flavour, attributes| stamp(flavour, &person(attributes)).ok();
        let standard = stamp(Standard, "entryUUID=a pwdChangedTime=2024Z");
        assert_eq!(standard.unwrap(), "61/2024Z///");
        let active = stamp(ActiveDirectory, "objectGUID=b pwdLastSet=7");
        assert_eq!(active.unwrap(), "62/7");
        assert_eq!(stamp(Standard, "pwdChangedTime=2024Z"), None);
    }
}
