//! Distinguished names (RFC 4514), in a form in which two spellings of one name are equal.
//!
//! Two names that are wrongly equal give access, and two that wrongly differ give none. So only what all servers
//! ignore is removed: case, the way of escaping, spaces around separators, and the order within one component.
//! Escaped spaces, spaces inside a value and characters that only look alike still count.

use std::fmt::{self, Write};

/// The attributes that every server knows under three names (RFC 4514, section 3).
const SYNONYMS: [[&str; 3]; 9] = [
    ["cn", "commonname", "2.5.4.3"],
    ["l", "localityname", "2.5.4.7"],
    ["st", "stateorprovincename", "2.5.4.8"],
    ["o", "organizationname", "2.5.4.10"],
    ["ou", "organizationalunitname", "2.5.4.11"],
    ["c", "countryname", "2.5.4.6"],
    ["street", "streetaddress", "2.5.4.9"],
    ["dc", "domaincomponent", "0.9.2342.19200300.100.1.25"],
    ["uid", "userid", "0.9.2342.19200300.100.1.1"],
];

/// The one spelling of a DN. `None`: it is malformed or empty, or has a value in the form `#hex`.
pub fn normal_dn(text: &str) -> Option<String> {
    Dn::parse(text).map(|dn| dn.to_string())
}

/// The components of a name, from the entry to the root. There is at least one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Dn(Vec<Component>);

/// Attributes with their values, in lower case and sorted. Nearly always there is one.
type Component = Vec<(String, String)>;

impl Dn {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (mut components, mut component, mut rest) = (Vec::new(), Vec::new(), text);
        loop {
            let (attribute, after) = rest.split_once('=')?;
            let (value, after) = parse_value(after)?;
            component.push((parse_attribute(attribute)?, value));
            if !after.starts_with('+') {
                component.sort();
                components.push(std::mem::take(&mut component));
            }
            match after.get(1..) {
                Some(more) => rest = more,
                None => return Some(Self(components)),
            }
        }
    }

    /// Whether this is `base`, or below it.
    pub(super) fn is_within(&self, base: &Self) -> bool {
        self.0.ends_with(&base.0)
    }

    /// The `dc` components at the end.
    pub(super) fn domain(&self) -> Option<Self> {
        let is_domain = |component: &&Component| component[0].0 == "dc";
        let count = self.0.iter().rev().take_while(is_domain).count();
        (count > 0).then(|| Self(self.0[self.0.len() - count..].to_vec()))
    }

    /// Whether the first component has this value of this attribute.
    pub(super) fn is_named_by(&self, attribute: &str, value: &str) -> bool {
        parse_attribute(attribute).is_some_and(|it| self.0[0].contains(&(it, lower_case(value))))
    }
}

impl fmt::Display for Dn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for component in &self.0 {
            for (attribute, value) in component {
                write!(f, "{separator}{attribute}=")?;
                write_value(f, value)?;
                separator = "+";
            }
            separator = ",";
        }
        Ok(())
    }
}

pub(super) fn is_attribute_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && (name.bytes()).all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

fn parse_attribute(text: &str) -> Option<String> {
    let name = text.trim_matches(' ').to_ascii_lowercase();
    if let Some([short, ..]) = SYNONYMS.iter().find(|names| names.contains(&name.as_str())) {
        return Some((*short).to_owned());
    }
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    let is_oid = name.contains('.') && name.split('.').all(is_number);
    (is_oid || is_attribute_name(&name)).then_some(name)
}

/// Returns the value, and the rest from its separator on.
fn parse_value(text: &str) -> Option<(String, &str)> {
    let text = text.trim_start_matches(' ');
    let bytes = text.as_bytes();
    // The first `kept` bytes of the value are those before its unescaped spaces at the end.
    let (mut value, mut kept, mut at) = (Vec::new(), 0, 0);
    while let Some(&byte) = bytes.get(at) {
        let (meant, length) = match byte {
            b',' | b'+' => break,
            b'"' | b';' | b'<' | b'>' | 0 => return None,
            b'#' if at == 0 => return None,
            b'\\' => match *bytes.get(at + 1)? {
                special if b" \"#+,;<=>\\".contains(&special) => (special, 2),
                _ => (hex::decode(bytes.get(at + 1..at + 3)?).ok()?[0], 3),
            },
            plain => (plain, 1),
        };
        value.push(meant);
        if byte != b' ' {
            kept = value.len();
        }
        at += length;
    }
    let value = str::from_utf8(&value[..kept]).ok()?;
    (!value.is_empty()).then(|| (lower_case(value), &text[at..]))
}

/// Changes only letters that are the upper case of their own lower case. The Kelvin sign does not become a `k`.
fn lower_case(value: &str) -> String {
    let lower = |letter: char| {
        let lower = letter.to_lowercase().next();
        let lower = lower.filter(|lower| lower.to_uppercase().eq([letter]));
        lower.unwrap_or(letter)
    };
    value.chars().map(lower).collect()
}

fn write_value(f: &mut fmt::Formatter<'_>, value: &str) -> fmt::Result {
    for (at, letter) in value.char_indices() {
        match letter {
            '"' | '+' | ',' | ';' | '<' | '=' | '>' | '\\' => write!(f, "\\{letter}")?,
            '#' if at == 0 => f.write_str("\\#")?,
            ' ' if at == 0 || at + 1 == value.len() => f.write_str("\\20")?,
            _ if letter.is_ascii_control() => write!(f, "\\{:02x}", u32::from(letter))?,
            _ => f.write_char(letter)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn spellings_of_one_name_are_equal() {
        for (spelling, normal) in [
            (" CN = Top Secret , DC=Org ", "cn=top secret,dc=org"),
            (r"CN=Doe\2C Jo,DC=org", r"cn=doe\, jo,dc=org"),
            (r"cn=\C3\84rzte", "cn=ärzte"),
            ("uid=b + cn=a,dc=org", "cn=a+uid=b,dc=org"),
            ("2.5.4.3=a,domainComponent=org", "cn=a,dc=org"),
            ("cn=a=b#", r"cn=a\=b#"),
            (r"cn=\#a\  ", r"cn=\#a\20"),
            (r"CN=a\0ACNF:1", r"cn=a\0acnf:1"),
        ] {
            assert_eq!(normal_dn(spelling).as_deref(), Some(normal), "{spelling}");
        }
    }

    #[test]
    fn names_that_only_look_alike_differ() {
        for (one, other) in [
            (r"cn=a\,ou=b", "cn=a,ou=b"),
            (r"cn=a\+sn=b", "cn=a+sn=b"),
            ("cn=a+sn=b", "cn=a,sn=b"),
            ("cn=\u{212a}ey", "cn=key"),
            (r"cn=a\ ", "cn=a"),
            ("cn=a  b", "cn=a b"),
        ] {
            assert_ne!(normal_dn(one).unwrap(), normal_dn(other).unwrap());
        }
    }

    #[test]
    fn malformed_names_are_refused() {
        let wrong = r#"|a|cn=|=a|cn=a,|cn=a+|cn=a,,o=b|c n=a|cn=a\|cn=\4|cn=\zz|cn=\ü|cn=\ff|cn=#04|cn="a"|cn=a;o=b"#;
        for text in wrong.split('|') {
            assert_eq!(normal_dn(text), None, "{text}");
        }
    }

    #[test]
    fn an_escaped_comma_puts_no_entry_below_a_base() {
        let dn = |text| Dn::parse(text).unwrap();
        let base = dn("ou=groups,dc=org");
        assert!(dn("cn=a,ou=x,OU=Groups,dc=org").is_within(&base));
        assert!(!dn(r"cn=a\,ou=groups,dc=org").is_within(&base));
        assert!(!dn("dc=org").is_within(&base));
    }

    /// Writes a name with the choices in `dice`: case, kind of escape, and spaces.
    fn spell(components: &[Vec<(String, String)>], dice: &[u8]) -> String {
        let mut dice = dice.iter().cycle().map(|roll| usize::from(*roll));
        let mut roll = |sides: usize| dice.next().unwrap() % sides;
        let mut spelled = Vec::new();
        for component in components {
            let mut pairs = Vec::new();
            for (attribute, value) in component {
                let mut text = String::new();
                for letter in value.chars() {
                    let letter = [letter.to_string(), letter.to_uppercase().to_string()];
                    let letter = &letter[roll(2)];
                    match roll(3) {
                        1.. if " \"#+,;<=>\\".contains(letter) => write!(text, "\\{letter}"),
                        1.. if letter != "\0" => write!(text, "{letter}"),
                        _ => (letter.bytes()).try_for_each(|byte| write!(text, "\\{byte:02X}")),
                    }
                    .unwrap();
                }
                let attribute = &[attribute.clone(), attribute.to_uppercase()][roll(2)];
                let [a, b, c, d] = [(); 4].map(|()| " ".repeat(roll(3)));
                pairs.push(format!("{a}{attribute}{b}={c}{text}{d}"));
            }
            pairs.rotate_left(roll(component.len()));
            spelled.push(pairs.join("+"));
        }
        spelled.join(",")
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Each spelling gives back the name that was spelled. So equal names are equal, and different names differ.
        #[test]
        fn a_name_survives_every_spelling(
            mut components in vec(vec(("cn|ou|dc|x-1", r#"[a-f0-2äж語 "\#+,;<=>\\\x00\n]{1,6}"#), 1..3), 1..4),
            dice in vec(any::<u8>(), 1..64),
        ) {
            let normal = normal_dn(&spell(&components, &dice)).unwrap();
            components.iter_mut().for_each(|component| component.sort());
            prop_assert_eq!(Dn::parse(&normal), Some(Dn(components)));
        }

        #[test]
        fn any_text_is_refused_or_has_a_stable_form(text in r"(cn=|[aAİẞΣü0C \\,+=#]){0,12}") {
            if let Some(normal) = normal_dn(&format!("cn={text}")) {
                prop_assert_eq!(normal_dn(&normal), Some(normal));
            }
        }
    }
}
