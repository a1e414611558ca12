//! JSON for scripts. A field that is a number or a structure gets a readable twin, `FIELD_text`, with the text that
//! tables show: `"disk":17,"disk_text":"disk17"`. The field itself stays as it is. A server that has a name also gets
//! `FIELD_name`: `"node":4,"node_text":"server4","node_name":"node1"`.

use super::display;
use crate::client::server_names;
use anyhow::Result;
use host::stdout::{write_exact, write_line};
use messages::healing::HealingState;
use messages::metadata::WallTime;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::fmt::Display;
use types::profile::DiskClass;
use types::{BucketId, ClusterId, DiskId, Label, LabelCatalogue, NodeId, Profile, TenantId};

type ToText = fn(&Value) -> Option<String>;

/// Fields that have a twin, and its text. A value of another type has none.
const TEXT_FIELDS: &[(&str, ToText)] = &[
    ("cluster", text::<ClusterId>),
    ("profile", text::<Profile>),
    ("class", text::<DiskClass>),
    ("label", text::<Label>),
    ("disk", text::<DiskId>),
    ("node", text::<NodeId>),
    ("used_by", text::<NodeId>),
    ("tenant", text::<TenantId>),
    ("id", text::<BucketId>),
    ("state", text::<HealingState>),
    ("created", time),
    ("admitted", time),
    ("ended", time),
    ("next", time),
];

/// Fields that are servers.
const SERVER_FIELDS: [&str; 4] = ["node", "used_by", "server", "gateway"];

fn text<T: DeserializeOwned + Display>(value: &Value) -> Option<String> {
    T::deserialize(value).ok().map(|known| known.to_string())
}

fn time(value: &Value) -> Option<String> {
    WallTime::deserialize(value).ok().map(display::date)
}

/// Prints a value as JSON, for programs.
pub fn write_json(value: &impl Serialize) -> Result<()> {
    write_json_with_names(value, &LabelCatalogue::default())
}

/// The same for a value with labels. A label of which something has a name gets `label_name`, too:
/// `"label_text":"level 2","label_name":"SECRET"`.
pub fn write_json_with_names(value: &impl Serialize, names: &LabelCatalogue) -> Result<()> {
    write_exact(&to_json(value, names)?)
}

/// What `--json` prints, and what the console sends to a page.
pub fn to_json(value: &impl Serialize, names: &LabelCatalogue) -> Result<String> {
    Ok(with_text_fields(serde_json::to_value(value)?, names).to_string())
}

/// A report that has labels, with their names.
pub struct Labelled<T> {
    pub report: T,
    pub names: LabelCatalogue,
}

impl<T: Serialize> Labelled<T> {
    pub fn to_json(&self) -> Result<String> {
        to_json(&self.report, &self.names)
    }

    pub fn write_json(&self) -> Result<()> {
        write_exact(&self.to_json()?)
    }
}

/// Prints what was done: a sentence for people, or `{"WHAT":"NAME"}` for programs.
pub fn write_done(json: bool, what: &str, name: &str, text: &str) -> Result<()> {
    match json {
        true => write_json(&serde_json::json!({ what: name })),
        false => write_line(text),
    }
}

/// Adds the twins, at every depth.
fn with_text_fields(value: Value, names: &LabelCatalogue) -> Value {
    match value {
        Value::Array(all) => {
            let all = all.into_iter();
            all.map(|value| with_text_fields(value, names)).collect()
        }
        Value::Object(fields) => Value::Object(add_text_fields(fields, names)),
        plain => plain,
    }
}

fn add_text_fields(fields: Map<String, Value>, names: &LabelCatalogue) -> Map<String, Value> {
    let mut with_twins = Map::new();
    for (name, value) in fields {
        let twin = TEXT_FIELDS.iter().find(|(known, _)| *known == name);
        if let Some(text) = twin.and_then(|(_, text)| text(&value)) {
            with_twins.insert(format!("{name}_text"), text.into());
        }
        if SERVER_FIELDS.contains(&name.as_str())
            && let Ok(node) = NodeId::deserialize(&value)
            && let Some(given) = server_names::known().name(node)
        {
            with_twins.insert(format!("{name}_name"), given.into());
        }
        if name == "label"
            && let Some(named) = Label::deserialize(&value)
                .ok()
                .and_then(|of| names.names(&of))
        {
            with_twins.insert("label_name".to_owned(), named.into());
        }
        // Scripts compare profiles as a whole.
        let value = match name.as_str() {
            "profile" => value,
            _ => with_text_fields(value, names),
        };
        with_twins.insert(name, value);
    }
    with_twins
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Scripts find the text of the tables, and every field unchanged.
    #[test]
    fn fields_get_readable_twins() {
        let profile: Profile = "4+2".parse().unwrap();
        let before = json!({
            "cluster": [171, 171, 171, 171, 171, 171, 171, 171, 171, 171, 171, 171, 171, 171, 171, 171],
            "profile": profile,
            "disks": [{ "disk": 17, "node": 4, "next": null }],
            "key": { "id": "AKIA", "label": Label::default(), "created": 784_111_777_500_u64 },
            "tenant": "a text",
        });
        let after = with_text_fields(before.clone(), &LabelCatalogue::default());
        for (at, expected) in [
            ("/cluster_text", "ab".repeat(16).as_str()),
            ("/profile_text", "4+2"),
            ("/disks/0/disk_text", "disk17"),
            ("/disks/0/node_text", "server4"),
            ("/key/label_text", "level 0"),
            ("/key/created_text", "1994-11-06 08:49 UTC"),
        ] {
            let text = after.pointer(at).and_then(Value::as_str);
            assert_eq!(text, Some(expected), "{at} in {after}");
        }
        for none in ["/disks/0/next_text", "/key/id_text", "/tenant_text"] {
            assert_eq!(after.pointer(none), None, "{none}");
        }
        for field in [
            "/cluster",
            "/profile",
            "/disks/0/disk",
            "/key/created",
            "/tenant",
        ] {
            assert_eq!(after.pointer(field), before.pointer(field), "{field}");
        }
    }
}
