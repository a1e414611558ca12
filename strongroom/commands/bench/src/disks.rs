//! The disks of all storage servers, at the same time.

use crate::servers::{Servers, all_at_once};
use gateway::{DiskBench, MeasuredDisk};
use serde::Serialize;
use types::profile::DiskClass;

#[derive(Default, Serialize)]
pub(crate) struct Disks {
    pub(crate) each: Vec<MeasuredDisk>,
    #[serde(skip)]
    pub(crate) failures: Vec<String>,
}

pub(crate) fn measure(servers: &Servers, seconds: u64) -> Disks {
    eprintln!(
        "disks: writing, reading and reading at random, {} s in all",
        3 * seconds
    );
    let answers = all_at_once(&servers.storage, |server| {
        server
            .api
            .post::<Vec<MeasuredDisk>>("/bench/disks", &DiskBench { seconds })
    });
    let mut disks = Disks::default();
    for (server, answer) in servers.storage.iter().zip(answers) {
        match answer {
            Ok(measured) => disks.each.extend(measured),
            Err(error) => disks
                .failures
                .push(format!("the disks of {}: {error:#}", server.name)),
        }
    }
    disks.each.sort_by_key(|disk| disk.disk);
    let failed = disks
        .each
        .iter()
        .filter_map(|it| Some(format!("{}: {}", it.disk, it.failure.as_ref()?)));
    disks.failures.extend(failed);
    disks
}

impl Disks {
    /// Those of a class that were measured.
    pub(crate) fn of_class(&self, class: DiskClass) -> impl Iterator<Item = &MeasuredDisk> {
        let each = self.each.iter();
        each.filter(move |disk| disk.class == class && disk.failure.is_none())
    }
}
