//! `strongroom console`: the cluster and its data sets in a browser, served by the user's own machine.
//!
//! ```text
//! browser --http, loopback--> guard --> files     what the pages consist of, in web/
//!                                  |--> commands  the operators' pages: the reports of `strongroom status` and others
//!                                  |--> pulse     whether the cluster answers now
//!                                  `--> calls/    all that has names of objects: in bodies, so in no address
//! ```
//!
//! The console can do what its user's commands can, with the same certificate or access key. So the servers need no
//! further port, and no key reaches the browser. There is no build step: the program carries the files of `web/` as they are.

// For its `eprintln!`, which escapes what could steer a terminal.
#[macro_use]
extern crate host;

mod calls;
mod commands;
mod files;
mod guard;
mod pulse;

use anyhow::{Context, Result, ensure};
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Router, middleware};
use cli::client::cluster::Cluster;
use commands::Commands;
use guard::Guard;
use host::files::{FileAccess, write};
use host::shutdown_signal::ShutdownSignal;
use host::stdout::write_line;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use tokio::net::TcpListener;
use types::server_names::shell_word;

#[derive(clap::Args)]
pub struct Options {
    /// Only print the link
    #[arg(long)]
    no_browser: bool,
    #[command(flatten)]
    cluster: Cluster,
}

/// Serves the console until a signal.
pub fn run(options: &Options) -> Result<()> {
    ensure!(
        !options.cluster.json,
        "the console prints no JSON; leave out --json"
    );
    // Missing settings are an error here, not on every page.
    if options.cluster.is_named() {
        options.cluster.connection_file()?;
    } else {
        calls::s3().context("the console needs your AWS settings or login, or an operator's connection file with --cluster")?;
    }
    host::runtime::block_on(serve(options))
}

async fn serve(options: &Options) -> Result<()> {
    let mut signal = ShutdownSignal::new()?;
    let listener = TcpListener::bind(SocketAddrV4::new(random_loopback()?, 0))
        .await
        .context("opening a local port")?;
    let address = listener.local_addr()?;
    let guard = Arc::new(Guard::new(
        address,
        &random_text()?[..16],
        random_text()?,
        random_text()?,
    ));
    let [link, far_link] = guard.links();
    write_line(&format!("console  {link}"))?;
    write_line("The link works once. Stop with Ctrl-C")?;
    write_line(&format!(
        "\nFor a browser on another machine, run there:\n  {}\nand open\n  {far_link}",
        tunnel(address)
    ))?;
    // It is deleted when the console stops.
    let _pointer = match options.no_browser {
        true => None,
        false => Some(open_browser(&link)?),
    };
    let served = axum::serve(listener, router(guard, &options.cluster)).into_future();
    tokio::select! {
        served = served => served.context("serving the console"),
        () = signal.received() => Ok(()),
    }
}

fn router(guard: Arc<Guard>, cluster: &Cluster) -> Router {
    let router = match cluster.is_named() {
        true => Router::new()
            .route("/command", get(commands::read).post(commands::change))
            .with_state(Arc::new(Commands::new(cluster)))
            .route("/", get(async || files::find("index.html"))),
        false => Router::new().route("/", get(async || files::find("steward.html"))),
    };
    router
        .merge(calls::router(cluster))
        .merge(pulse::router(cluster))
        .route("/{*path}", get(files::file))
        .fallback(|| async { StatusCode::NOT_FOUND })
        .layer(middleware::from_fn_with_state(guard, guard::check))
}

/// If another program has the port over there, it would get the link. So ssh must end then.
fn tunnel(address: SocketAddr) -> String {
    let user = std::env::var("USER").map_or(String::new(), |it| it + "@");
    let machine = std::fs::read_to_string("/proc/sys/kernel/hostname");
    let login = shell_word(&(user + machine.as_deref().map_or("HOST", str::trim)));
    format!(
        "ssh -N -o ExitOnForwardFailure=yes -L {}:{address} {login}",
        address.port()
    )
}

/// An address of this machine that no other server uses. Browsers send a cookie to every port of the address that has
/// set it, and other people's servers may listen at 127.0.0.1.
fn random_loopback() -> Result<Ipv4Addr> {
    let mut drawn = [0; 3];
    getrandom::fill(&mut drawn).map_err(std::io::Error::other)?;
    let [b, c, d] = drawn;
    // Neither 127.0.0.1 nor a broadcast address.
    Ok(Ipv4Addr::new(127, b.max(1), c, d.clamp(1, 254)))
}

fn random_text() -> Result<String> {
    let mut drawn = [0; 32];
    getrandom::fill(&mut drawn).map_err(std::io::Error::other)?;
    Ok(hex::encode(drawn))
}

/// A file that leads to the console. Other users of the machine see a browser's arguments, so the link is not one of
/// them.
struct Pointer(PathBuf);

impl Drop for Pointer {
    fn drop(&mut self) {
        // If it is gone, that is what was wanted.
        drop(std::fs::remove_file(&self.0));
    }
}

fn open_browser(link: &str) -> Result<Pointer> {
    let folder = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let folder = folder.filter(|folder| folder.is_dir());
    let folder = folder.unwrap_or_else(std::env::temp_dir);
    let pointer = Pointer(folder.join(format!("strongroom-console-{}.html", random_text()?)));
    let page = format!(
        "<!doctype html><meta charset=utf-8><title>Strongroom</title>\
         <meta http-equiv=refresh content=\"0;url={link}\"><a href=\"{link}\">Open the console</a>\n"
    );
    write(&pointer.0, page.as_bytes(), FileAccess::Private)?;
    start_browser(&pointer.0);
    Ok(pointer)
}

/// Whether a browser opens is not known: the link is on the terminal, too.
fn start_browser(page: &Path) {
    let mut browser = std::process::Command::new("xdg-open");
    browser.arg(page).stdin(Stdio::null());
    let started = browser.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    match started {
        // It ends once the browser has the page.
        Ok(mut opener) => drop(std::thread::spawn(move || opener.wait())),
        Err(_) => eprintln!("strongroom: no browser was found; open the link above"),
    }
}
