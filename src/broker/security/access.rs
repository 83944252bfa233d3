//! The rights of one caller, according to the committed ACLs.

use super::audit::Quoted;
use crate::broker::context::NodeState;
use kq_meta::Image;
use kq_security::acl::{CLUSTER_NAME, Operation, ResourceKind};
use kq_security::authorizer::Decision;
use kq_security::principal::Principal;
use std::cell::Cell;

/// The client on whose behalf a request is handled.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub principal: Principal,
    /// The client's address as text.
    pub host: String,
}

/// Checks a caller's rights. Without an authorizer it allows everything.
pub(crate) struct Access<'a> {
    state: &'a NodeState,
    caller: &'a Caller,
    /// The API's name for the audit log, and the listener that received the request.
    request: Option<(&'static str, usize)>,
    denials: Cell<usize>,
}

impl<'a> Access<'a> {
    pub(crate) fn new(state: &'a NodeState, caller: &'a Caller) -> Self {
        Access { state, caller, request: None, denials: Cell::new(0) }
    }

    /// Names the request that is being authorized.
    pub(crate) fn for_request(self, api: &'static str, listener: usize) -> Self {
        Access { request: Some((api, listener)), ..self }
    }

    pub(crate) fn principal(&self) -> &'a Principal {
        &self.caller.principal
    }

    pub(crate) fn image(&self) -> &'a Image {
        &self.state.image
    }

    /// Whether the request named by [`Access::for_request`] arrived on a controller listener.
    pub(crate) fn is_on_controller_listener(&self) -> bool {
        self.request.is_some_and(|(_, listener)| self.state.settings.is_controller_listener(listener))
    }

    /// Whether decisions for this caller are final. Until the ACLs are loaded, that holds only for super users, and
    /// everyone else is denied.
    pub(crate) fn can_decide(&self) -> bool {
        let authorizer = self.state.settings.security.authorizer.as_ref();
        self.state.are_acls_loaded
            || authorizer.is_none_or(|settings| settings.super_users.contains(self.caller.principal.as_str()))
    }

    /// Whether the operation is allowed. A denial is written to the audit log.
    pub(crate) fn allows(&self, operation: Operation, kind: ResourceKind, name: &str) -> bool {
        let is_allowed = self.permits(operation, kind, name);
        if !is_allowed {
            self.record_denial(operation, kind, name);
        }
        is_allowed
    }

    /// As [`Access::allows`], without the audit log: for filters, and for the first of two alternative rights.
    pub(crate) fn permits(&self, operation: Operation, kind: ResourceKind, name: &str) -> bool {
        let Some(settings) = &self.state.settings.security.authorizer else { return true };
        if !self.can_decide() {
            return false;
        }
        // In a cluster, an Envelope could name this principal.
        if self.caller.principal.is_daemon() && !self.state.settings.cluster.is_cluster() {
            return true;
        }
        let mut allowed = self.state.allowed.borrow_mut();
        if allowed.contains(self.caller, operation, kind, name) {
            return true;
        }
        let Caller { principal, host } = self.caller;
        let decision = self.state.image.acls().decide(settings, principal.as_str(), host, operation, kind, name);
        // Other decisions depend on the settings too.
        if matches!(decision, Decision::Allowed(_)) {
            allowed.insert(self.caller, operation, kind, name);
        }
        decision.is_allowed()
    }

    pub(crate) fn allows_cluster(&self, operation: Operation) -> bool {
        self.allows(operation, ResourceKind::Cluster, CLUSTER_NAME)
    }

    pub(crate) fn permits_cluster(&self, operation: Operation) -> bool {
        self.permits(operation, ResourceKind::Cluster, CLUSTER_NAME)
    }

    /// Whether the operation is allowed on at least one resource of this kind. A denial is written to the audit log.
    pub(crate) fn allows_any(&self, operation: Operation, kind: ResourceKind) -> bool {
        let Some(settings) = &self.state.settings.security.authorizer else { return true };
        let Caller { principal, host } = self.caller;
        let is_allowed = self.can_decide()
            && self.state.image.acls().allows_any(settings, principal.as_str(), host, operation, kind);
        if !is_allowed {
            self.record_denial(operation, kind, "*");
        }
        is_allowed
    }

    /// The allowed operations on a resource, as a bit set by operation code (KIP-430).
    pub(crate) fn operations(&self, kind: ResourceKind, name: &str) -> i32 {
        let allowed = kind.operations().iter().filter(|operation| self.permits(**operation, kind, name));
        allowed.fold(0, |bits, operation| bits | (1 << operation.code()))
    }

    pub(crate) fn has_denied(&self) -> bool {
        self.denials.get() > 0
    }

    /// Writes an admin change to the audit log, with the number of denials so far.
    pub(crate) fn record_change(&self, change: &str) {
        let line = || format!("audit: change {} denials={} {change}", self.origin(), self.denials.get());
        self.state.audit.borrow_mut().changes.record(self.state.now, line);
    }

    fn record_denial(&self, operation: Operation, kind: ResourceKind, name: &str) {
        self.denials.set(self.denials.get() + 1);
        let operation = operation.name();
        let kind = kind.name();
        let name = Quoted(name);
        let line = || format!("audit: denied {} operation={operation} resource={kind} name={name}", self.origin());
        self.state.audit.borrow_mut().denials.record(self.state.now, line);
    }

    fn origin(&self) -> String {
        let api = self.request.map(|(api, _)| format!(" api={api}")).unwrap_or_default();
        format!("principal={} host={}{api}", Quoted(self.caller.principal.as_str()), self.caller.host)
    }
}
