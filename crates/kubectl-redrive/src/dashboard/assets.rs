//! Static files, embedded in the binary.

use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::LazyLock;

const FILES: [(&str, &str, &str); 10] = [
    (
        "style.css",
        "text/css; charset=utf-8",
        include_str!("../../assets/style.css"),
    ),
    (
        "queue.css",
        "text/css; charset=utf-8",
        include_str!("../../assets/queue.css"),
    ),
    (
        "edit.css",
        "text/css; charset=utf-8",
        include_str!("../../assets/edit.css"),
    ),
    (
        "icon.svg",
        "image/svg+xml",
        include_str!("../../assets/icon.svg"),
    ),
    (
        "live.js",
        "text/javascript",
        include_str!("../../assets/live.js"),
    ),
    (
        "messages.js",
        "text/javascript",
        include_str!("../../assets/messages.js"),
    ),
    (
        "timeline.js",
        "text/javascript",
        include_str!("../../assets/timeline.js"),
    ),
    (
        "edit.js",
        "text/javascript",
        include_str!("../../assets/edit.js"),
    ),
    (
        "htmx.js",
        "text/javascript",
        include_str!("../../assets/vendor/htmx.min.js"),
    ),
    (
        "idiomorph.js",
        "text/javascript",
        include_str!("../../assets/vendor/idiomorph-ext.min.js"),
    ),
];

/// Returns the asset's URL. It includes a hash of the files, so browsers can cache them.
pub fn url(name: &str) -> String {
    static VERSION: LazyLock<u64> =
        LazyLock::new(|| BuildHasherDefault::<DefaultHasher>::default().hash_one(FILES));
    format!("/assets/{name}?{:x}", *VERSION)
}

pub async fn serve(Path(name): Path<String>) -> Response {
    match FILES.into_iter().find(|file| file.0 == name) {
        Some((_, kind, text)) => (
            [("content-type", kind), ("cache-control", "max-age=86400")],
            text,
        )
            .into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
