//! Redirects paths such as `//health` to their canonical form, as Go's router does. Clients send them when they append a
//! path to an endpoint that ends with a slash.

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};

/// Middleware for every HTTP port. The redirect has status 307, so that clients repeat a POST with its body.
pub async fn redirect_to_clean_path(request: Request, next: Next) -> Response {
    let uri = request.uri();
    let cleaned = clean(uri.path());
    if cleaned == uri.path() || !uri.path().starts_with('/') {
        return next.run(request).await;
    }
    let query = uri.query().map_or_else(String::new, |query| format!("?{query}"));
    // Browsers read `/\host` as another site.
    Redirect::temporary(&(cleaned.replace('\\', "%5C") + &query)).into_response()
}

/// Resolves empty segments, `.` and `..`. A trailing slash stays.
fn clean(path: &str) -> String {
    let mut segments: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => segments.truncate(segments.len().saturating_sub(1)),
            name => segments.push(name),
        }
    }
    if path.ends_with('/') {
        segments.push("");
    }
    format!("/{}", segments.join("/"))
}
