//! The servers of a file as targets for Prometheus, in the format of its file-based service discovery.

use super::description::{ClusterDescription, ROLES, ports};
use serde_json::{Value, json};

pub(super) fn as_json(wanted: &ClusterDescription) -> Value {
    json!([{ "targets": addresses(wanted) }])
}

pub(super) fn as_yaml(wanted: &ClusterDescription) -> String {
    // Without quotation marks, an IPv6 address would begin a list.
    let lines = addresses(wanted)
        .into_iter()
        .map(|address| format!("\n    - \"{address}\""));
    format!("- targets:{}", lines.collect::<String>())
}

/// The admin address of each server. One that is leaving runs until it is removed.
fn addresses(wanted: &ClusterDescription) -> Vec<String> {
    let of_machines = wanted.machines.iter().flat_map(|machine| {
        let roles = ROLES
            .into_iter()
            .filter(|role| machine.roles.contains(role));
        roles.map(|role| machine.at(ports(role).admin).to_string())
    });
    of_machines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn every_server_is_a_target() {
        let text = "[servers.one]\nroles = ['gateway', 'metadata']\n\
                    [servers.two]\nhost = 'fd00::2'\nroles = ['storage']\ndisks = ['/a']";
        let wanted = ClusterDescription::parse(text, Path::new(".")).unwrap();
        let yaml = "- targets:\n    - \"one:9012\"\n    - \"one:9001\"\n    - \"[fd00::2]:9101\"";
        assert_eq!(as_yaml(&wanted), yaml);
        assert_eq!(as_json(&wanted)[0]["targets"][2], "[fd00::2]:9101");
    }
}
