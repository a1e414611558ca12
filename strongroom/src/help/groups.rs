//! The commands by who uses them, each with its examples.

pub(super) struct Group {
    pub(super) heading: &'static str,
    /// The name of a command, and what follows the name in each example.
    pub(super) commands: &'static [(&'static str, &'static [&'static str])],
}

#[rustfmt::skip]
pub(super) const GROUPS: &[Group] = &[
    Group {
        heading: "Make a cluster",
        commands: &[
            ("dev", &["--trial", "--disks 12 --profile 8+3 --metadata 3"]),
            ("deploy", &["plan cluster.toml", "apply cluster.toml", "restore cluster.toml --recovery-key recovery.key --dry-run"]),
            ("upgrade", &["cluster.toml"]),
        ],
    },
    Group {
        heading: "Logging in (for everybody)",
        commands: &[
            ("login", &["", "--profile secret --directory corp --user ada --label SECRET"]),
            ("logout", &[""]),
        ],
    },
    Group {
        heading: "Reading (for training jobs)",
        commands: &[
            ("mount", &["s3://corpus--v3 /tmp/corpus", "s3://corpus--v3/train /tmp/train --cache /scratch --cache-size 1TB"]),
        ],
    },
    Group {
        heading: "Data sets (for stewards)",
        commands: &[
            ("dataset", &[
                "import /mnt/delivery s3://corpus --create --tag v1",
                "tag s3://corpus v2",
                "diff s3://corpus v1 v2",
                "replicate s3://corpus --to hall-b --target-endpoint https://s3.hall-b:9443 --target-profile hall-b",
            ]),
            ("audit", &["report --object corpus/train/00017.tar --reads", "verify"]),
            ("destroy", &["begin --reason \"project ended\" --bucket corpus", "status"]),
            ("site", &["show", "add hall-b hall-b.json --label 0=0", "approve hall-b corpus --replicate", "ls"]),
            ("bucket", &["stat corpus", "quota corpus --bytes 10TiB"]),
        ],
    },
    Group {
        heading: "Users and access (for operators)",
        commands: &[
            ("user", &["add ada", "group add trainers", "group join trainers ada"]),
            ("key", &["add ada --label \"level 2\"", "ls ada"]),
            ("label", &["load labels.csv", "ls"]),
            ("directory", &[
                "add corp.toml --dry-run --person ada",
                "add corp.toml",
                "check corp ada",
                "sign-out corp ada",
            ]),
            ("policy", &["check"]),
            ("kms-key", &["add payroll", "ls"]),
            ("tenant", &["ls", "quota 0 --bytes 100TiB"]),
            ("share", &["set --user ada --weight 3", "set --tenant 0 --bytes 2GiB"]),
        ],
    },
    Group {
        heading: "State of the cluster (for operators)",
        commands: &[
            ("status", &["", "--json"]),
            ("events", &["", "500 --kind failure"]),
            ("jobs", &["", "node2"]),
            ("top", &[""]),
            ("bench", &["", "--only disks,links", "--hosts 4", "join"]),
            ("console", &[""]),
            ("metrics", &["--all strongroom_certificate_"]),
            ("support", &["bundle"]),
        ],
    },
    Group {
        heading: "Disks and servers (for operators)",
        commands: &[
            ("disk", &["ls", "drain disk17", "replace disk17"]),
            ("server", &["ls", "may-stop node2"]),
            ("maintenance", &["start --server node2 --for 2h", "end --server node2"]),
            ("repair", &["status", "limit 100MiB"]),
            ("rebalance", &["start", "status"]),
            ("recode", &["start corpus --profile 8+3", "status"]),
            ("scrub", &["start disk17", "status"]),
            ("check", &[""]),
            ("settings", &["", "set audit_days 3650"]),
        ],
    },
    Group {
        heading: "Backups and recovery (for operators)",
        commands: &[
            ("metadata", &[
                "status",
                "backup before-upgrade",
                "rehearse --backup s3://backups/site-1 --recovery-key recovery.key",
            ]),
            ("recovery", &["status", "new-key", "new-key --out /media/safe/recovery.key"]),
            ("unreadable", &["ls"]),
        ],
    },
    Group {
        heading: "Certificates and keys (for operators)",
        commands: &[
            ("operator", &["ls", "rm 2"]),
            ("certificate", &["--role operator --node 2 --data /var/lib/strongroom/metadata --out operator-2.pem"]),
            ("root-key", &["show --data /var/lib/strongroom/metadata"]),
            ("unseal", &["--data /var/lib/strongroom/metadata"]),
            ("crypto", &["status"]),
        ],
    },
    Group {
        heading: "Servers by hand, without `deploy`",
        commands: &[
            ("init", &["--data /var/lib/strongroom/metadata --listen 10.0.0.1:9011 --recovery-key /media/safe/recovery.key"]),
            ("token", &["create --role gateway --out token"]),
            ("join", &["--token @token --data /var/lib/strongroom/gateway --s3 10.0.0.9:9000 --admin 10.0.0.9:9001"]),
            ("storage", &["--config /var/lib/strongroom/storage/storage.toml"]),
            ("gateway", &["--config /var/lib/strongroom/gateway/gateway.toml"]),
            ("group", &["create"]),
            ("node", &["add"]),
        ],
    },
];
