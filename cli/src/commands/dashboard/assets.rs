//! The files of `cli/web`, compiled into the program.

use std::{borrow::Cow, env, fs, path::Path};

use axum::{Router, routing::get};

macro_rules! files {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../../../web/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = files![
    "index.html",
    "icon.svg",
    "base.css",
    "views.css",
    "api.js",
    "app.js",
    "ui.js",
    "views/account.js",
    "views/actions.js",
    "views/compare.js",
    "views/config.js",
    "views/configs.js",
    "views/coordination.js",
    "views/evidence.js",
    "views/history.js",
    "views/pods.js",
    "views/rollout.js",
    "views/search.js",
    "views/values.js",
    "views/workload.js",
    "vendor/diff.js",
    "vendor/hooks.js",
    "vendor/htm.js",
    "vendor/preact.js",
    "vendor/LICENSES.txt",
];

pub fn routes() -> Router {
    FILES
        .iter()
        .fold(Router::new(), |router, &(name, compiled)| {
            let serve = move || async move {
                let text = from_disk(name).map_or(Cow::Borrowed(compiled), Cow::Owned);
                ([("content-type", media_type(name))], text)
            };
            router.route(
                &format!("/{}", name.trim_end_matches("index.html")),
                get(serve),
            )
        })
}

/// Lets a debug build show a changed file without being compiled again.
fn from_disk(name: &str) -> Option<String> {
    let folder = env::var_os("QUORATE_WEB").filter(|_| cfg!(debug_assertions))?;
    fs::read_to_string(Path::new(&folder).join(name)).ok()
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    }
}
