//! `strongroom crypto status`: which cryptography this program uses. A FIPS build does not start without its module.

use anyhow::{Result, ensure};
use cli::output::display::table;
use cli::output::json_text::write_json;
use host::stdout::write_line;
use serde_json::json;

#[derive(clap::Args)]
pub struct Options {
    #[command(subcommand)]
    action: Action,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Show the modules, and what does not go through them
    Status,
}

/// What other libraries compute.
const OUTSIDE: [(&str, &str); 4] = [
    (
        "signatures of S3 requests",
        "HMAC-SHA-256, by sha2 and hmac",
    ),
    (
        "digests of certificates, labels and snapshots",
        "SHA-256, by sha2 and ring",
    ),
    (
        "checksums of chunks, and the chain of the audit trail",
        "BLAKE3",
    ),
    ("ETags", "MD5"),
];

pub fn run(options: &Options) -> Result<()> {
    let Action::Status = options.action;
    let (is_fips, tls) = (seal::provider::is_fips(), ca::provider::get());
    let data = seal::provider::fastest().name();
    let suites: Vec<String> = tls
        .cipher_suites
        .iter()
        .map(|suite| format!("{:?}", suite.suite()))
        .collect();
    if options.json {
        let outside = OUTSIDE.map(|(what, by)| json!({ "for": what, "by": by }));
        return write_json(&json!({
            "fips": is_fips,
            "tls_fips": tls.fips(),
            "object_data": data,
            "tls": suites,
            "tls_ring": ca::provider::uses_ring(),
            "outside": outside,
        }));
    }
    let module = match is_fips {
        true => "AWS-LC, FIPS module, in FIPS mode",
        false => "AWS-LC, not validated",
    };
    let records = match ca::provider::uses_ring() {
        true => ", with the AES suites of TLS 1.3 by ring",
        false => "",
    };
    let own = [
        (
            "keys and metadata",
            format!("AES-256-GCM, HKDF, HMAC, by {module}"),
        ),
        (
            "object data",
            format!(
                "AES-256-GCM, by {data} by default; `strongroom status` shows a gateway's choice"
            ),
        ),
        (
            "TLS",
            format!("by {module}{records}: {}", suites.join(", ")),
        ),
    ];
    let outside = OUTSIDE.map(|(what, by)| (what, by.to_owned()));
    let rows = own.into_iter().chain(outside);
    let rows: Vec<_> = rows.map(|(what, by)| vec![what.to_owned(), by]).collect();
    write_line(&table(&rows))
}

/// Fails in a FIPS build whose module is not in FIPS mode, or whose TLS would offer something that is not approved.
pub fn require_fips() -> Result<()> {
    if cfg!(feature = "fips") {
        ensure!(
            seal::provider::is_fips() && ca::provider::get().fips(),
            "this is a FIPS build, and its cryptographic module is not in FIPS mode"
        );
    }
    Ok(())
}
