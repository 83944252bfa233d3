//! Routes, their handlers and the handlers' replies.

use super::request::{Request, encode};
use axum::http::Method;
use kq_cli_base::failure::Failure;
use kq_client::connection::Kafka;
use minijinja::Value;

/// Runs on a worker thread and may block. The client has a new deadline and the current brokers, but no topics. A
/// failure becomes the error page.
pub(crate) type Handler = fn(&Request, &mut Kafka) -> Result<Reply, Failure>;

pub(crate) struct Route {
    pub method: Method,
    /// The part of the path after the token, without slashes.
    pub path: &'static str,
    pub handler: Handler,
}

impl Route {
    /// A route that must not change the cluster, because `--read-only` allows it.
    pub(crate) const fn get(path: &'static str, handler: Handler) -> Route {
        Route { method: Method::GET, path, handler }
    }

    /// A route that changes the cluster.
    pub(crate) const fn post(path: &'static str, handler: Handler) -> Route {
        Route { method: Method::POST, path, handler }
    }
}

#[derive(Clone)]
pub(crate) enum Reply {
    Page {
        template: &'static str,
        context: Value,
    },
    Redirect {
        /// A relative URL with a query, which may be empty.
        url: String,
        notice: String,
    },
    /// A file that the browser saves. Its name must need no quoting.
    Download {
        name: String,
        content_type: &'static str,
        body: Vec<u8>,
    },
}

impl Reply {
    /// Renders a template with a context from `minijinja::context!`.
    pub(crate) fn page(template: &'static str, context: Value) -> Reply {
        Reply::Page { template, context }
    }

    /// Sends the browser to a page after a change. The layout shows `notice` above that page.
    pub(crate) fn redirect(path: &str, query: &[(&str, &str)], notice: &str) -> Reply {
        Reply::Redirect { url: format!("./{path}?{}", encode(query)), notice: notice.to_owned() }
    }
}
