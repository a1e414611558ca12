//! Samples for destructions of what was deleted.

use super::Samples;
use bytes::Bytes;
use messages::approvals::ApprovalSubject;
use messages::destruction::{DestructionTarget, ErasedBy};
use messages::metadata::WallTime;
use messages::policies::PolicyHolder;
use messages::takedown::{ListEntry, ListSummary};
use strongroom_metadata::Refusal;
use strongroom_metadata::command::ListCommand;
use strongroom_metadata::command::{
    ClusterCommand, Command, Commit, CommittedLocation, DeleteTarget, DestructionCommand,
    NamespaceCommand,
};
use strongroom_metadata::tables::*;
use strongroom_metadata::tables::{LIST, LIST_ENTRIES, ListRow};
use types::id::{BucketId, NodeId, VersionId};

fn accounts() -> [(&'static str, SealedAccount); 5] {
    let sealed = || Bytes::from_static(b"sealed");
    let (id, secret) = ("AK".to_owned(), sealed());
    let policy = SealedAccount::Policy {
        holder: PolicyHolder::User("ada".to_owned()),
        name: "read".to_owned(),
        document: sealed(),
        description: Bytes::new(),
    };
    let role = SealedAccount::Role {
        name: "reader".to_owned(),
        trust: Some(sealed()),
        description: sealed(),
    };
    [
        ("reseal access key", SealedAccount::AccessKey { id, secret }),
        ("reseal policy", policy),
        ("reseal role", role),
        (
            "reseal target",
            SealedAccount::Target {
                at: (7, 1),
                sealed: sealed(),
            },
        ),
        (
            "reseal token key",
            SealedAccount::TokenKey {
                version: 2,
                secret: sealed(),
            },
        ),
    ]
}

fn targets() -> Vec<DestructionTarget> {
    let (id, key) = (BucketId::new(5), crate::fixture::key("a/b"));
    let name = || crate::fixture::bucket_name("corpus");
    vec![
        DestructionTarget::Dataset {
            id: BucketId::new(9),
            name: crate::fixture::bucket_name("corpus--v1"),
        },
        DestructionTarget::Object {
            bucket: id,
            name: name(),
            key,
        },
        DestructionTarget::Bucket { id, name: name() },
    ]
}

pub(super) fn deletion() -> (&'static str, Command) {
    let delete = DeleteTarget { number: 7 };
    (
        "delete target of destruction",
        Command::DeleteTarget(delete),
    )
}

pub(super) fn copies() -> [(&'static str, Command); 2] {
    let sealed = Bytes::from_static(b"sealed");
    let commit = NamespaceCommand::Commit(Commit {
        copied_from: Some(super::copied()),
        ..super::commit(CommittedLocation::Inline { sealed })
    });
    let from = Bytes::from_static(b"row key");
    [
        ("commit copied", Command::Namespace(commit)),
        (
            "forget copies",
            Command::Namespace(NamespaceCommand::ForgetCopies { from }),
        ),
    ]
}

fn erased() -> ErasedBy {
    ErasedBy {
        node: NodeId::new(1),
        new_root: true,
    }
}

fn listed() -> ListEntry {
    ListEntry::Record(DestructionTarget::Record {
        bucket: BucketId::new(5),
        name: "corpus".to_owned().try_into().unwrap(),
        key: crate::fixture::key("a/b"),
        member: None,
        versions: vec![VersionId::new([1; 16])],
    })
}

fn list() -> ListSummary {
    ListSummary::default().and(&[listed()])
}

pub(super) fn commands() -> Vec<(&'static str, ClusterCommand)> {
    use DestructionCommand as D;
    let (number, by) = (7, erased());
    let ask = |targets| D::Ask {
        by: 1,
        reason: "the project has ended".to_owned(),
        after_ms: 86_400_000,
        targets,
    };
    let steps = [
        ("ask for destruction", ask(Vec::new())),
        ("ask for destruction of a bucket", ask(targets())),
        (
            "add to list",
            D::List(ListCommand::Add {
                before: ListSummary::default(),
                entries: vec![listed()],
            }),
        ),
        (
            "ask for list",
            D::List(ListCommand::Ask {
                by: 1,
                reason: "order 7".to_owned(),
                after_ms: 0,
                list: list(),
            }),
        ),
        (
            "seal list",
            D::List(ListCommand::Seal {
                number,
                places: 0..1,
                sealed: Bytes::from_static(b"sealed"),
            }),
        ),
        ("forget list", D::List(ListCommand::Forget)),
        ("cancel destruction", D::Cancel { number }),
        (
            "seal target",
            D::SealTarget {
                number,
                index: 1,
                sealed: Bytes::from_static(b"sealed"),
            },
        ),
        ("begin destruction", D::Begin { number }),
        ("erase ring keys", D::Erase { number }),
        ("erased ring keys", D::Erased { number, by }),
        (
            "end destruction",
            D::End {
                number,
                uncleared: Vec::new(),
            },
        ),
    ];
    let steps = steps.map(|(name, step)| (name, ClusterCommand::Destruction(step)));
    let reseal = accounts().map(|(name, was)| {
        let now = was.clone();
        (name, ClusterCommand::ResealAccount { was, now })
    });
    let token_key = ClusterCommand::AddTokenKey {
        version: 2,
        secret: Bytes::from_static(b"sealed"),
    };
    steps
        .into_iter()
        .chain(reseal)
        .chain([("add token key", token_key)])
        .collect()
}

pub(super) fn refusals() -> Vec<(&'static str, Refusal)> {
    vec![
        ("no such destruction", Refusal::NoSuchDestruction),
        ("destruction runs", Refusal::DestructionRuns),
        ("bad destruction", Refusal::BadDestruction),
        ("still sealed", Refusal::StillSealed),
        ("bad rack", Refusal::BadRack),
    ]
}

pub(super) fn rows(g: &mut Samples) {
    let asked = DestructionRow {
        list: None,
        sealed: 0,
        reason: "the project has ended".to_owned(),
        operators: [1, 2],
        approved: WallTime(1001),
        begins_ms: 86_402_001,
        begun: None,
        below: 0,
        erased: Vec::new(),
        ended: None,
        targets: Vec::new(),
        gone: 0,
        old_recovery_keys: Vec::new(),
        uncleared_disks: Vec::new(),
    };
    g.check_row("destruction", &DESTRUCTIONS, &7, &asked);
    let deletes = DestructionRow {
        targets: targets(),
        gone: 1,
        ..asked.clone()
    };
    g.check_row("destruction that deletes", &DESTRUCTIONS, &7, &deletes);
    let done = DestructionRow {
        begun: Some((WallTime(2001), 1)),
        below: 2,
        erased: vec![erased()],
        ended: Some(WallTime(3001)),
        ..asked
    };
    g.check_row("destruction that is done", &DESTRUCTIONS, &7, &done);
    let old_recovery_keys = vec![super::recovery::key().id()];
    let with_keys = DestructionRow {
        old_recovery_keys,
        ..done
    };
    g.check_row(
        "destruction with old recovery keys",
        &DESTRUCTIONS,
        &7,
        &with_keys,
    );
    g.check_row(
        "sealed target",
        &SEALED_TARGETS,
        &(7, 1),
        &Bytes::from_static(b"sealed"),
    );
    g.check_row(
        "destruction of a list",
        &DESTRUCTIONS,
        &7,
        &DestructionRow {
            list: Some(list()),
            sealed: 1,
            ..with_keys
        },
    );
    g.check_row(
        "list",
        &LIST,
        &(),
        &ListRow {
            summary: list(),
            expires_ms: 9,
        },
    );
    g.check_row("list entry", &LIST_ENTRIES, &0, &listed());
    let object = |bucket| HashedObject::new(BucketId::new(bucket), &crate::fixture::key("a/b"));
    let at = (object(5), VersionId::new([1; 16]), VersionId::new([2; 16]));
    g.check_row(
        "copy",
        &COPIES,
        &at,
        &CopyRow {
            to: object(6),
            born: 72,
            is_whole: false,
        },
    );
    let token_key = TokenKeyRow {
        secret: Bytes::from_static(b"sealed"),
        incarnation: 1,
        ends_ms: Some(86_402_001),
    };
    g.check_row("token key", &TOKEN_KEYS, &2, &token_key);
    let ring = RingRow {
        oldest: 2,
        ..RingRow::default()
    };
    g.check_row("ring key without earlier ones", &RING_KEY, &(), &ring);
    let row = ApprovalRow {
        subject: ApprovalSubject::Destroy {
            after_ms: 86_400_000,
            targets: Vec::new(),
        },
        user_id: None,
        requested_by: 1,
        approved_by: None,
        reason: "the project has ended".to_owned(),
        used: false,
        expires_ms: 86_402_001,
    };
    g.check_row("approval of a destruction", &APPROVALS, &10, &row);
}
