//! Commands that share an entry of the log.

use crate::fixture::{World, key};
use crate::raft_audit::raise;
use crate::raft_members::{grown, servers, stop};
use messages::metadata::WallTime;
use strongroom_metadata::command::{BatchedCommand, Delete, NamespaceCommand, SealedMirrorChange};
use strongroom_metadata::feature_level::BATCHES;
use strongroom_metadata::tables::REPLIES;
use strongroom_metadata::{Command, Proposal, Refusal, Reply};
use types::{BucketId, NodeId, RequestId, SessionId};

/// Commits that replace each other, one that is refused, and one that is repeated.
fn commits(world: &mut World) -> Vec<BatchedCommand> {
    let mut commits = Vec::from(["a", "b", "a", "c"].map(|name| world.inline(name, 10)));
    commits[1].version = commits[0].version;
    commits.push(commits[3].clone());
    let batched = |(commit, wall)| BatchedCommand {
        wall: WallTime(wall),
        command: NamespaceCommand::Commit(commit),
    };
    commits.into_iter().zip(1000..).map(batched).collect()
}

/// A batch gives the rows and replies that its commands give one by one. Below its level it changes nothing.
#[test]
fn a_batch_is_its_commands_in_order() {
    let (mut single, mut batched) = (World::new(), World::new());
    let replies = commits(&mut single).into_iter();
    let replies = Vec::from_iter(replies.map(|it| single.machine.apply_at(it.wall, it.command)));
    assert_eq!(replies[1], Reply::Refused(Refusal::VersionExists));
    let batch = Command::Batch(commits(&mut batched));
    assert_eq!(batched.machine.apply(batch), Reply::Batch(replies));
    let digest = |world: &World| world.machine.store.digest().unwrap();
    assert_eq!(digest(&single), digest(&batched));

    let mut early = World::of_level(BATCHES - 1);
    let (batch, before) = (Command::Batch(commits(&mut early)), digest(&early));
    assert_eq!(
        early.machine.apply(batch),
        Reply::Refused(Refusal::LevelTooLow)
    );
    assert_eq!(digest(&early), before);
}

/// Many requests at once share entries. Each gets its own reply.
/// Method: deletes in a bucket that does not exist, every third from a session that does not exist either.
#[tokio::test(start_paused = true)]
async fn many_requests_share_entries_and_get_their_own_replies() {
    const REQUESTS: u64 = 300;
    let servers = servers(3);
    let nodes = grown(&servers).await;
    let propose = async |command| {
        let (wall, command) = (WallTime(1), Command::Namespace(command));
        nodes[0].propose(Proposal { wall, command }).await.unwrap()
    };
    nodes[0].propose(raise(BATCHES)).await.unwrap();
    let gateway = NodeId::new(9);
    let Reply::Session(session) = propose(NamespaceCommand::OpenSession { gateway }).await else {
        panic!("no session");
    };
    let delete = |sequence| {
        let is_stranger = sequence % 3 == 0;
        let request = RequestId {
            session: if is_stranger {
                SessionId::new(77)
            } else {
                session.id
            },
            sequence,
            answered_below: 1,
        };
        propose(NamespaceCommand::DeleteObject(Delete {
            request,
            bucket: BucketId::new(5),
            key: key("object"),
            expected: None,
        }))
    };
    let before = nodes[0].status().last.unwrap();
    let replies = futures::future::join_all((1..=REQUESTS).map(delete)).await;
    for (sequence, reply) in (1..).zip(replies) {
        let has_session = reply == Reply::Refused(Refusal::NoSuchBucket);
        assert_eq!(has_session, sequence % 3 != 0, "{sequence}: {reply:?}");
    }
    let stored = nodes[2].linearizable(|store| REPLIES.scan(store, &[]).count());
    assert_eq!(stored.await.unwrap(), 200);
    let written = nodes[0].status().last.unwrap() - before;
    assert!((10..=40).contains(&written), "{written}");
    stop(nodes).await;
}

/// Writes to mirrors, and writes that keep a date, share entries as other commits do.
/// Method: the cluster has no such bucket, so each is refused after it was written to the log.
#[tokio::test(start_paused = true)]
async fn writes_to_mirrors_share_entries() {
    let commit = World::new().inline("object", 10);
    let (bucket, marker, modified) = (commit.bucket, commit.version, WallTime(1));
    let commit = Box::new(NamespaceCommand::Commit(commit));
    let servers = servers(3);
    let nodes = grown(&servers).await;
    nodes[0].propose(raise(BATCHES)).await.unwrap();
    for command in [
        NamespaceCommand::Received {
            turn: 1,
            modified,
            command: commit.clone(),
        },
        NamespaceCommand::CarriedOver {
            modified,
            command: commit,
        },
        NamespaceCommand::ChangeMirror {
            bucket,
            key: key("object"),
            turn: 1,
            change: SealedMirrorChange::Remove { marker },
        },
    ] {
        let (wall, command) = (WallTime(1), Command::Namespace(command));
        let proposal = Proposal { wall, command };
        let before = nodes[0].status().last.unwrap();
        let all = (0..300).map(|_| nodes[0].propose(proposal.clone()));
        for reply in futures::future::join_all(all).await {
            assert!(matches!(reply, Ok(Reply::Refused(_))));
        }
        let written = nodes[0].status().last.unwrap() - before;
        assert!(written <= 60, "{written} entries");
    }
    stop(nodes).await;
}
