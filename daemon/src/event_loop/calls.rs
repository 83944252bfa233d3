//! The functions that the HTTP services [run on the loop](crate::http::calls).

use super::EventLoop;
use crate::http::Page;
use crate::http::calls::{HttpRoute, LocalNode};
use kq::engine::Status;
use kq_config::security::Mechanism;
use kq_security::acl::{Operation, ResourceKind};
use kq_security::principal::Principal;
use kq_security::sasl::scram::ScramCredential;
use kq_step::{FailedLogin, Input};
use rustix::fd::OwnedFd;
use tokio::sync::oneshot;

impl EventLoop {
    pub(super) fn run_calls(&mut self) {
        for call in std::mem::take(&mut self.executor.calls) {
            call(self);
        }
    }
}

impl LocalNode for EventLoop {
    fn is_serving(&self) -> bool {
        self.executor.ready && self.signals_seen == 0
    }

    fn status(&self) -> Status<'_> {
        self.node.status()
    }

    fn report_registry_error(&mut self, error: Option<String>) {
        self.step(Input::RegistryError(error));
    }

    fn serve(&mut self, route: HttpRoute, reply: oneshot::Sender<Page>) {
        match self.executor.http_response(route, &self.node) {
            Some(response) => _ = reply.send(response.into()),
            None => self.request_scrape(reply),
        }
    }

    fn begin_reload(&mut self, reply: oneshot::Sender<Page>) {
        self.request_reload(reply);
    }

    fn drain(&mut self) -> i64 {
        self.step(Input::Drain);
        self.node.status().undrained_records()
    }

    fn admit_own_connection(&mut self, socket: OwnedFd) {
        self.admit_trusted(socket);
    }

    fn scram_credentials(
        &self,
        user: &str,
        mechanisms: &[Mechanism],
    ) -> Option<Vec<(Mechanism, Option<ScramCredential>)>> {
        let credential = |mechanism: &Mechanism| (*mechanism, self.node.status().scram_credential(user, *mechanism));
        self.executor.ready.then(|| mechanisms.iter().map(credential).collect())
    }

    fn record_failed_login(&mut self, user: &str, host: &str, port: &str, scheme: &str, reason: &str) {
        self.step(Input::LoginFailed(&FailedLogin { user, host, port, scheme, reason }));
    }

    fn authorize(
        &mut self,
        caller: (&Principal, &str),
        right: (Operation, ResourceKind, &str),
        audit_as: Option<&'static str>,
    ) -> Option<bool> {
        let is_allowed = self.node.status().authorize(caller, right, audit_as);
        if is_allowed == Some(false) && audit_as.is_some() {
            self.step(Input::Tick);
        }
        is_allowed
    }
}
