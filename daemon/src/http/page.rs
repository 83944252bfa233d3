//! A complete response with a fixed status line.

use axum::Extension;
use axum::body::Bytes;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use hyper::ext::ReasonPhrase;

/// Status line, content type and body of a response.
pub(crate) type HttpResponse = (&'static str, &'static str, String);

/// A response that the requests of one scrape can share.
#[derive(Clone)]
pub(crate) struct Page {
    status: &'static str,
    content_type: &'static str,
    body: Bytes,
}

impl From<HttpResponse> for Page {
    fn from((status, content_type, body): HttpResponse) -> Page {
        Page { status, content_type, body: body.into() }
    }
}

impl IntoResponse for Page {
    fn into_response(self) -> Response {
        let (code, reason) = self.status.split_once(' ').expect("a status line has a code and a reason");
        let status = StatusCode::from_bytes(code.as_bytes()).expect("a status line starts with a code");
        let reason = ReasonPhrase::from_static(reason.as_bytes());
        (status, Extension(reason), [(CONTENT_TYPE, self.content_type)], self.body).into_response()
    }
}
