//! The checkup and the question whether servers may stop, against golden files.

use super::{golden, profile};
use messages::admin::ServerRole;
use messages::calls::Leadership;
use messages::checkup::*;
use messages::jobs::{JobError, JobRecord, JobState, ServerJobs};
use messages::near::{GatewayId, NearGateway};
use messages::scrub::ScrubNews;
use messages::shard_store::PutError;
use messages::stopping::*;
use messages::trouble::*;
use types::{DiskId, NodeId, codec};

const NODE: NodeId = NodeId::new(2);
const DISK: DiskId = DiskId::new(4);
pub(super) const SCRUB_ENDED: ScrubNews = ScrubNews::Ended {
    shards: 9,
    damaged: 1,
};

pub(super) fn report() -> ProbeReport {
    ProbeReport {
        running_seconds: 60,
        asked: Some(8),
        reads_even_shards: false,
        ended: Some((7, ProbeOutcome::Failed("why".into()))),
    }
}

pub(super) const WRITE_TIME: DiskWriteTime = DiskWriteTime {
    disk: DISK,
    millis: 3,
};

pub(super) fn gateway_vitals() -> GatewayVitals {
    let complaint = Complaint {
        symptom: Symptom::PacketsLost,
        peer: Some(NODE),
        seconds: 9,
    };
    GatewayVitals {
        vitals: Vitals {
            complaints: vec![complaint],
            reached: vec![NODE],
            ..Vitals::default()
        },
        readable: vec![DISK],
        near: None,
    }
}

#[test]
fn troubles_stay_the_same() {
    use Symptom::*;
    let symptoms = [
        VolumeHangs,
        VolumeSlow,
        Starved,
        Unreachable,
        Unresponsive,
        LargeFramesLost,
        PacketsLost,
    ];
    golden("symptoms", &symptoms);
    for symptom in symptoms {
        assert_eq!(serde_json::json!(symptom), symptom.name());
    }
    let trouble = Trouble {
        disk: Some(DISK),
        peers: vec![NODE],
        ..Trouble::new(NODE, Starved, 9)
    };
    golden(
        "advice",
        &Advice {
            step_aside: Some(trouble),
            silent_servers: vec![NODE],
            near_gateways: Vec::new(),
        },
    );
    let near = NearGateway {
        id: GatewayId(0xab),
        servers: vec![NODE],
        clearance: Some(types::Label::default()),
    };
    golden("near-gateway", &near);
}

#[test]
fn failed_lookups_stay_the_same() {
    let symptom = Symptom::LookupFails;
    assert_eq!(serde_json::json!(symptom), symptom.name());
    let vitals = Vitals {
        failed_lookups: vec![Complaint {
            symptom,
            peer: Some(NODE),
            seconds: 9,
        }],
        ..Vitals::default()
    };
    let trouble = Trouble::new(NODE, symptom, 9);
    assert!(!trouble.points_at(NODE), "lists of members do not have it");
    let checkup = Checkup {
        failed_lookups: vec![trouble],
        ..Checkup::default()
    };
    golden("failed-lookups", &(vitals, checkup));
}

#[test]
fn padding_fills_a_jumbo_frame_and_changes_nothing() {
    let message = Leadership {
        term: 3,
        leader: Some(NODE),
    };
    let padded = codec::encode(&Padded::new(message));
    assert!(padded.len() > JUMBO_FRAME_BYTES);
    assert_eq!(codec::decode::<Leadership>(&padded).unwrap(), message);
}

pub(super) fn question() -> StopQuestion {
    StopQuestion {
        servers: vec![NODE],
        unreadable: vec![DISK],
        unwritable: vec![DiskId::new(5)],
        counts_maintenance: true,
    }
}

#[test]
fn checkups_stay_the_same() {
    use FlappingRemedy::{Healed, Healing, Nothing};
    use GatewayState::{Fails, Silent, Unknown, Works};
    use ReplicaProgress::{Behind, Current, Restoring};
    let gateway = |state| GatewayCheck {
        node: NODE,
        state,
        in_maintenance: false,
    };
    let replica = |state| ReplicaCheck {
        node: NODE,
        voter: true,
        leader: false,
        full: false,
        trail_full: false,
        state,
    };
    let flapping = |(part, remedy)| Flapping {
        part,
        node: NODE,
        times: 3,
        away_seconds: 150,
        within_seconds: 180,
        remedy,
    };
    let (disk, server) = (Part::Disk(DISK), Part::Server(NODE));
    let checkup = Checkup {
        gateways: [Works, Fails("why".into()), Silent, Unknown("why".into())]
            .map(gateway)
            .into(),
        replicas: [Current, Behind(3), Restoring, ReplicaProgress::Silent]
            .map(replica)
            .into(),
        flapping: [(server, Nothing), (disk, Healing), (disk, Healed)]
            .map(flapping)
            .into(),
        troubles: Vec::new(),
        failed_lookups: Vec::new(),
        failing_jobs: Vec::new(),
        panicked_jobs: Vec::new(),
    };
    golden("checkup", &checkup);
    let outcomes = [
        ProbeOutcome::Passed,
        ProbeOutcome::Untried("why".into()),
        ProbeOutcome::NoService,
    ];
    golden("probe-outcomes", &outcomes);
    golden("scrub-damage", &ScrubNews::Damage);
    golden(
        "full-by-shards",
        &PutError::Full {
            disk: DISK,
            by_shards: true,
        },
    );
}

#[test]
fn answers_about_stopping_stay_the_same() {
    let harms = [
        StopHarm::Unreadable { lacking: 1 },
        StopHarm::UploadsRefused { profile: profile() },
        StopHarm::NoQuorum { left: 1, needed: 2 },
        StopHarm::NoGateway,
    ];
    let answer = StopAnswer {
        obstacles: harms
            .map(|harm| StopObstacle {
                harm,
                unavoidable: false,
            })
            .into(),
        tolerates: Some(-1),
        in_maintenance: vec![NODE],
    };
    golden("stop-answer", &answer);
}

#[test]
fn jobs_stay_the_same() {
    use JobState::*;
    let job = |state| JobRecord {
        name: "repairs".into(),
        state,
        seconds: 40,
        note: Some("why".into()),
        failures: 3,
        last_error: Some(JobError {
            text: "error".into(),
            seconds_ago: 2,
        }),
    };
    let jobs = Vec::from([Idle, Working, Waiting, Retrying, Failing].map(job));
    let vitals = Vitals {
        jobs: jobs.clone(),
        ..Vitals::default()
    };
    let server = ServerJobs {
        server: NODE,
        role: ServerRole::Storage,
        jobs: Some(jobs),
    };
    let checkup = Checkup {
        failing_jobs: server.failing().collect(),
        ..Checkup::default()
    };
    golden("jobs", &(vitals, server.clone(), checkup));

    let server = ServerJobs {
        jobs: Some(vec![job(Panicked)]),
        ..server
    };
    let checkup = Checkup {
        panicked_jobs: server.panicked().collect(),
        ..Checkup::default()
    };
    golden("panicked-jobs", &(server, checkup));
}
