//! Samples for directories. Their digests are those of a real directory: if they changed, a stored rule would no longer
//! be the one that a session or an approval names.

use super::{Samples, label};
use bytes::Bytes;
use messages::approvals::ApprovalSubject;
use messages::directories::{
    Directory, DirectorySource, KeySetPlace, LoginClient, MappingRule, OpenIdSettings,
};
use messages::metadata::WallTime;
use metadata_state::queries::grants::{Admission, Grant};
use strongroom_metadata::command::{ClusterCommand, DirectoryCommand};
use strongroom_metadata::tables::{
    APPROVALS, ApprovalRow, DIRECTORIES, DirectoryRow, JOB_LABELS, JobLabelRow, LAST_SIGN_OUTS,
    Mapping, MappingDigest, SIGN_OUTS, SITE_SECRETS, SignOutRow, SiteSecret,
};
use types::codec;

const TIME: WallTime = WallTime(1_700_000_000_000);
const SEALED: &[u8] = b"sealed";

fn name() -> String {
    "campus".to_owned()
}

fn rule() -> MappingRule {
    MappingRule {
        group: Some("analysts".into()),
        claims: [("unit".into(), "research".into())].into(),
        role: "reader".into(),
        label: label(),
    }
}

fn mapping() -> Mapping {
    let login = LoginClient {
        id: "terminal".into(),
        scopes: Vec::new(),
    };
    let settings = OpenIdSettings {
        issuer: "https://sso.example.org".into(),
        audiences: vec!["store".into()],
        keys: KeySetPlace::Discovered,
        authority: None,
        name_claim: "sub".into(),
        groups_claim: "groups".into(),
        token_seconds: 300,
        login: Some(login),
    };
    Mapping::of(&Directory {
        name: name(),
        source: DirectorySource::OpenId(settings),
        highest_labels: vec![label()],
        session_seconds: 900,
        login_seconds: 604_800,
        rules: vec![rule()],
    })
}

pub(super) fn commands() -> [(&'static str, ClusterCommand); 4] {
    let (by, epoch) = (1, 77);
    let set = DirectoryCommand::Set {
        by,
        mapping: mapping(),
        sealed: Bytes::from_static(SEALED),
        epoch,
    };
    let remove = DirectoryCommand::Remove { by, name: name() };
    let sign_out = DirectoryCommand::SignOut {
        by,
        name: name(),
        person: "ada".into(),
    };
    let sign_out_all = DirectoryCommand::SignOutAll {
        by,
        name: name(),
        epoch,
    };
    let commands = [
        ("set directory", set),
        ("remove directory", remove),
        ("sign out", sign_out),
        ("sign out all", sign_out_all),
    ];
    commands.map(|(name, command)| (name, ClusterCommand::Directory(command)))
}

pub(super) fn rows(g: &mut Samples) {
    let row = DirectoryRow {
        mapping: mapping(),
        approved_by: [1, 2],
        changed: TIME,
        epoch: 77,
        sign_outs: 3,
        last_sign_out: Some(TIME),
        tokens_after: Some(TIME),
    };
    g.check_row("directory", &DIRECTORIES, &name(), &row);
    let (place, sealed) = (SiteSecret::directory("campus"), Bytes::from_static(SEALED));
    g.check_row("sealed directory", &SITE_SECRETS, &place, &sealed);
    let row = SignOutRow {
        number: 3,
        at: TIME,
        needed_until_ms: 2_764_802_001,
    };
    let person = (name(), SignOutRow::person("Ada"));
    g.check_row("sign out", &SIGN_OUTS, &person, &row);
    let (label, key) = (
        types::Label::default(),
        JobLabelRow::key("corp:Ada", Some("staff"), None),
    );
    g.check_row(
        "job label",
        &JOB_LABELS,
        &key,
        &JobLabelRow { label, until_ms: 7 },
    );
    g.check_row("last sign out", &LAST_SIGN_OUTS, &name(), &TIME);
    let row = ApprovalRow {
        subject: ApprovalSubject::Directory {
            name: name(),
            labels: mapping().labels,
            digest: mapping().digest().0,
        },
        user_id: None,
        requested_by: 1,
        approved_by: None,
        reason: String::new(),
        used: false,
        expires_ms: 86_402_001,
    };
    g.check_row("approval of a directory", &APPROVALS, &7, &row);
}

/// A grant is sealed in tokens and tickets, which outlive an upgrade.
#[test]
fn grants_stay_readable() {
    let grant = Grant {
        admission: Admission {
            directory: name(),
            person: "ada".into(),
            epoch: 77,
            sign_outs: 3,
        },
        rule: MappingDigest::of_rule(&rule()),
    };
    let today = codec::encode(&grant);
    let stored = golden::check(env!("CARGO_MANIFEST_DIR"), "grant.mp", &today);
    assert_eq!(codec::decode::<Grant>(&stored).unwrap(), grant);
}
