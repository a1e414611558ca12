//! The settings of the cluster in the file: `profile`, and the table `[settings]`.

use super::steps::{Action, Step};
use super::toml_reader::TomlReader;
use metadata::feature_level;
use toml::de::DeTable;
use types::cluster_settings::{Setting, SettingValues, SettingsReport};

/// Reads the settings that the file names.
pub(super) fn read<'a>(reader: &mut TomlReader<'a>, root: &DeTable<'a>) -> SettingValues {
    let table = reader.table(root, "settings");
    if let Some(table) = table {
        let names = Setting::ALL.iter().filter(|it| **it != Setting::PROFILE);
        reader.only(table, &names.map(|it| it.name).collect::<Vec<_>>());
    }
    let mut values = SettingValues::default();
    for &setting in Setting::ALL {
        let place = if setting == Setting::PROFILE {
            Some(root)
        } else {
            table
        };
        let Some(text) = place.and_then(|place| reader.scalar(place, setting.name)) else {
            continue;
        };
        match setting.parse(&text.value) {
            Ok(value) => values.set(setting, value),
            Err(error) => reader.mistake(text.line, error.to_string()),
        }
    }
    values
}

/// The steps and notes that give a cluster the wanted settings.
pub(super) fn plan(wanted: &SettingValues, report: &SettingsReport) -> (Vec<Step>, Vec<String>) {
    let (mut steps, mut notes) = (Vec::new(), Vec::new());
    for &setting in Setting::ALL {
        let Some(value) = wanted.get(setting) else {
            continue;
        };
        let present = report.present(setting);
        // `init` has written the profile into the servers' files. Other values are set even if the files agree, so that
        // no file can weaken them.
        let is_from_init = setting == Setting::PROFILE && present.is_none_or(|it| it == value);
        if is_from_init || report.cluster.get(setting) == Some(value) {
            continue;
        }
        let from = present.map(|it| format!(" from {it}")).unwrap_or_default();
        let about = format!("{setting} is set{from} to {value}");
        let words = ["settings", "set", setting.name, &value.to_string()].map(str::to_owned);
        if (present.or(setting.default)).is_some_and(|it| setting.is_weakened(it, value)) {
            notes.push(format!(
                "{setting} = {value} is weaker, so it takes effect once two operators have applied the file, or have run: \
                 strongroom {}",
                words.join(" ")
            ));
        }
        let action = Action::Here(words.to_vec());
        steps.push(Step { about, action });
    }
    (steps, notes)
}

/// For a cluster that does not exist yet.
pub(super) fn empty_report() -> SettingsReport {
    SettingsReport {
        level: feature_level::KNOWN,
        cluster: SettingValues::default(),
        files: [].into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::NodeId;

    fn values(text: &str) -> SettingValues {
        let (mut reader, root) = TomlReader::new(text);
        let values = read(&mut reader, root.get_ref());
        assert_eq!(reader.into_mistakes(), []);
        values
    }

    /// What differs from the cluster is a step. What cannot be done at once has a note.
    #[test]
    fn a_changed_setting_is_a_step_or_a_note() {
        for (file, step, note) in [
            ("profile = '4+2'\n[settings]\nbackup_keep = 0x9", "", ""),
            ("profile = '2+1'", "profile is set from 4+2 to 2+1", ""),
            (
                "[settings]\naudit = true",
                "audit is set from false to true",
                "",
            ),
            (
                "[settings]\nbackup_keep = 8",
                "backup_keep is set from 9 to 8",
                "two operators",
            ),
        ] {
            let report = SettingsReport {
                level: feature_level::KNOWN,
                cluster: values("[settings]\nbackup_keep = 9"),
                files: [(NodeId::new(1), Some(values("profile = '4+2'")))].into(),
            };
            let (steps, notes) = plan(&values(file), &report);
            let steps: String = steps.into_iter().map(|step| step.about).collect();
            assert_eq!(steps, step);
            assert!(
                notes.concat().contains(note) && notes.is_empty() == note.is_empty(),
                "{notes:?}"
            );
        }
    }

    #[test]
    fn wrong_settings_are_mistakes() {
        let text = "[settings]\naudit = 1\naudit_days = 29\nbackup_keep = [7]\nprofile = '2+1'\n";
        let (mut reader, root) = TomlReader::new(text);
        read(&mut reader, root.get_ref());
        let lines: Vec<_> = reader.into_mistakes().iter().map(|it| it.line).collect();
        assert_eq!(lines, [2, 3, 4, 5]);
    }
}
