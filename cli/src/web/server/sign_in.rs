//! The login page, and the requests that start and end a session.

use super::{Console, read_params};
use crate::web::guard::Refusal;
use crate::web::login::Login;
use crate::web::request::Request;
use crate::web::templates::asset;
use axum::extract;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use minijinja::context;
use std::net::IpAddr;
use std::time::Instant;

pub(super) const LOGIN_PATH: &str = "/login";
pub(super) const LOGOUT_PATH: &str = "/logout";

/// Refuses a client after too many failed logins. The right password is refused too, or the response would still confirm a
/// guess.
pub(super) fn limit(console: &Console, peer: IpAddr) -> Option<Response> {
    let wait = console.login_limit().wait(peer, Instant::now())?;
    let seconds = wait.as_millis().div_ceil(1000).to_string();
    let message = format!("too many failed logins from {peer}; try again in {seconds} s");
    Some((StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, seconds)], message).into_response())
}

/// Responds to a request that has neither a session nor the credentials.
pub(super) fn ask(console: &Console, peer: IpAddr, request: &extract::Request) -> Response {
    let headers = request.headers();
    if headers.contains_key(header::AUTHORIZATION) {
        console.login_limit().record_failure(peer, Instant::now());
    }
    let login = console.guard.login().expect("only a console with a login asks for one");
    let page = login.strip_root(request.uri().path()).trim_start_matches('/');

    if text(headers, header::ACCEPT).contains("text/html") {
        if request.method() == Method::POST {
            return login_page(console, "", "", "The session has ended, so nothing was changed.");
        }
        let next = format!("{page}?{}", request.uri().query().unwrap_or_default());
        return login_page(console, "", next.trim_end_matches('?'), "");
    }
    // A page has sent this request, and a challenge would open the browser's own dialog.
    if headers.contains_key(header::REFERER) {
        return match asset(page) {
            Some((content_type, content)) => ([(header::CONTENT_TYPE, content_type)], content).into_response(),
            None => (StatusCode::UNAUTHORIZED, "the session has ended; reload the page to sign in").into_response(),
        };
    }
    let challenge = [(header::WWW_AUTHENTICATE, r#"Basic realm="kq", charset="UTF-8""#)];
    (StatusCode::UNAUTHORIZED, challenge, Refusal::Login.message()).into_response()
}

/// Responds to a request for [`LOGIN_PATH`] or [`LOGOUT_PATH`].
pub(super) async fn respond(console: &Console, login: &Login, peer: IpAddr, request: extract::Request) -> Response {
    if request.method() != Method::POST {
        return Redirect::to(login.root()).into_response();
    }
    let origin = text(request.headers(), header::ORIGIN).to_owned();
    if !login.is_own_origin(&origin, text(request.headers(), header::HOST)) {
        return (StatusCode::FORBIDDEN, Refusal::Origin.message()).into_response();
    }
    if login.strip_root(request.uri().path()) == LOGOUT_PATH {
        login.sessions.end(request.headers());
        return Redirect::to(login.root()).into_response();
    }

    let params = read_params(request).await.unwrap_or_default();
    // Other attempts may have failed while the body arrived.
    if let Some(refusal) = limit(console, peer) {
        return refusal;
    }
    let form = Request { params, ..Request::default() };
    let [user, password, next] = ["user", "password", "next"].map(|name| form.get(name).unwrap_or_default());
    if !login.matches(format!("{user}:{password}").as_bytes()) {
        console.login_limit().record_failure(peer, Instant::now());
        return login_page(console, user, next, "The name or the password is wrong.");
    }
    match login.sessions.start(login.root(), origin.starts_with("https://"), Instant::now()) {
        Ok(cookie) => ([(header::SET_COOKIE, cookie)], Redirect::to(&login.destination(next))).into_response(),
        Err(failure) => (StatusCode::INTERNAL_SERVER_ERROR, failure.message).into_response(),
    }
}

/// The form is not registered, so that anonymous requests cannot displace those of users.
fn login_page(console: &Console, user: &str, next: &str, problem: &str) -> Response {
    let template = console.templates.get_template("login.html");
    match template.and_then(|template| template.render(context! { user, next, problem })) {
        Ok(html) => (StatusCode::UNAUTHORIZED, Html(html)).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

fn text(headers: &HeaderMap, name: HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
