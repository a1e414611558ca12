//! The files of `web/`, which the program carries.

use axum::extract::Path;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};

/// Names the files, each with the type that its name says.
macro_rules! files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("web/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = files![
    "actions.js",
    "calls.js",
    "chart.js",
    "cluster.js",
    "dom.js",
    "format.js",
    "forms.js",
    "health.js",
    "icon.svg",
    "index.html",
    "main.js",
    "metrics.js",
    "pages/access.js",
    "pages/buckets.js",
    "pages/disks.js",
    "pages/events.js",
    "pages/jobs.js",
    "pages/overview.js",
    "pages/performance.js",
    "pages/servers.js",
    "pages/takedown.js",
    "pages/traffic.js",
    "pages/version.js",
    "pages/work.js",
    "pulse.js",
    "receipt.js",
    "resolution.js",
    "state.js",
    "steward.html",
    "steward/compare.js",
    "steward/delivery.js",
    "steward/inside.js",
    "steward/lineage.js",
    "steward/main.js",
    "steward/places.js",
    "steward/preview.js",
    "steward/readers.js",
    "steward/scan.js",
    "steward/sets.js",
    "steward/share.js",
    "steward/takedown.js",
    "steward/watch.js",
    "style.css",
    "ui.js",
];

pub(super) async fn file(Path(path): Path<String>) -> Response {
    find(&path)
}

pub(super) fn find(path: &str) -> Response {
    let Some((name, text)) = FILES.iter().find(|(name, _)| *name == path) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let kind = match name.rsplit_once('.') {
        Some((_, "html")) => "text/html; charset=utf-8",
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "js")) => "text/javascript; charset=utf-8",
        _ => "image/svg+xml",
    };
    ([(header::CONTENT_TYPE, kind)], *text).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The program carries every file of the folder.
    #[test]
    fn no_file_is_forgotten() {
        let web = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src/web");
        let mut there = Vec::new();
        for folder in ["", "pages/", "steward/"] {
            for file in std::fs::read_dir(web.join(folder)).unwrap() {
                let name = file.unwrap().file_name().into_string().unwrap();
                there.push(format!("{folder}{name}"));
            }
        }
        there.retain(|name| name.contains('.'));
        there.sort();
        let carried: Vec<&str> = FILES.iter().map(|(name, _)| *name).collect();
        assert_eq!(carried, there);
    }
}
