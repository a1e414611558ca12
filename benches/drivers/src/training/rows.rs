//! What is compared: the data of each row, the script that measures it, and its clients.

/// Clients that do the same work, in turns.
pub(super) struct Row {
    /// For `--rows`. Several rows may have the same name.
    pub(super) name: &'static str,
    /// A script that stores the data, and its arguments.
    pub(super) fill: &'static [&'static str],
    pub(super) script: Script,
    /// Each of these is divided by each of `others`.
    pub(super) ours: &'static [&'static str],
    pub(super) others: &'static [&'static str],
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Script {
    /// Random samples of the row's name, for some seconds.
    Samples,
    /// One epoch of token windows.
    Windows,
    /// One epoch of another program's format, by this script. It needs the tools of the formats.
    Format(&'static str),
    /// The first batch of a large data set.
    FirstBatch,
    /// One save and one load.
    Checkpoint,
}

pub(super) const ROWS: [Row; 13] = [
    samples("small", &["data.py", "small"], BATCHES, SINGLE),
    samples("small", &[], &["loader"], &["connector"]),
    samples("shards", &["data.py", "shards"], BATCHES, SINGLE),
    samples("shards", &[], &["loader"], &["webdataset"]),
    samples("large", &["data.py", "large"], IN_PLACE, SINGLE),
    samples("volumes", &["data.py", "volumes"], IN_PLACE, &["obstore"]),
    Row {
        name: "billion",
        fill: &["first_batch.py", "fill"],
        script: Script::FirstBatch,
        ours: &["1000000000"],
        others: &["100000000"],
    },
    Row {
        name: "mixture",
        fill: &["windows.py", "fill"],
        script: Script::Windows,
        ours: &["mixture"],
        others: &["strongroom"],
    },
    Row {
        name: "tokens",
        fill: &["windows.py", "fill", "mosaic", "litdata"],
        script: Script::Windows,
        ours: &["memory", "runs", "strongroom"],
        others: &["mosaic", "litdata"],
    },
    Row {
        name: "compressed",
        fill: &["compressed.py", "fill"],
        script: Script::Format("compressed.py"),
        ours: &["strongroom"],
        others: &["datasets"],
    },
    Row {
        name: "mds",
        fill: &["mds.py", "fill"],
        script: Script::Format("mds.py"),
        ours: &["strongroom"],
        others: &["mosaic"],
    },
    Row {
        name: "mds",
        fill: &[],
        script: Script::Format("mds.py"),
        ours: &["strongroom-zstd"],
        others: &["mosaic-zstd"],
    },
    Row {
        name: "checkpoint",
        fill: &[],
        script: Script::Checkpoint,
        ours: &["strongroom"],
        others: &["connector"],
    },
];

const BATCHES: &[&str] = &["strongroom"];
const IN_PLACE: &[&str] = &["buffers", "strongroom"];
const SINGLE: &[&str] = &["boto3", "obstore"];

impl Row {
    /// The script and the arguments of one measurement.
    pub(super) fn measurement(&self, client: &str, seconds: u32, seed: usize) -> Vec<String> {
        let (seconds, seed) = (seconds.to_string(), seed.to_string());
        let words: &[&str] = match self.script {
            Script::Samples => &["clients.py", client, self.name, &seconds, &seed],
            Script::Windows => &["windows.py", client, &seed],
            Script::Format(script) => &[script, client, &seed],
            Script::FirstBatch => &["first_batch.py", client],
            Script::Checkpoint => &["checkpoints.py", client],
        };
        words.iter().map(|&word| word.to_owned()).collect()
    }
}

const fn samples(
    name: &'static str,
    fill: &'static [&'static str],
    ours: &'static [&'static str],
    others: &'static [&'static str],
) -> Row {
    Row {
        name,
        fill,
        script: Script::Samples,
        ours,
        others,
    }
}
