//! Rights on subjects. The ACLs of a topic apply to its subjects, so a producer or consumer needs no further ones.

use crate::http::calls::{LocalNode, LoopHandle};
use kq_registry::Error;
use kq_registry::api::{Access, Right};
use kq_security::acl::{CLUSTER_NAME, Operation, ResourceKind};
use kq_security::principal::Principal;
use std::sync::Arc;
use tokio::runtime::Handle;

/// The most subjects that the event loop checks in one call.
const SUBJECTS_PER_CALL_MAX: usize = 500;

/// The ACLs for one client. Its methods block, and must run on the runtime's blocking pool.
pub(crate) struct Acls {
    event_loop: LoopHandle,
    principal: Principal,
    host: String,
}

impl Acls {
    pub(crate) fn new(event_loop: LoopHandle, principal: Principal, host: String) -> Acls {
        Acls { event_loop, principal, host }
    }

    fn check(
        &self,
        (operation, kind): (Operation, ResourceKind),
        names: Vec<String>,
        audit_as: Option<&'static str>,
    ) -> Result<Vec<bool>, Error> {
        let principal = self.principal.clone();
        let host = self.host.clone();
        let check = move |node: &mut dyn LocalNode| {
            let one = |name: &String| node.authorize((&principal, &host), (operation, kind, name), audit_as);
            names.iter().map(one).collect::<Option<Vec<bool>>>()
        };
        let answers = Handle::current().block_on(self.event_loop.ask(check)).ok().flatten();
        answers.ok_or_else(|| Error::new(503, "The broker cannot check rights at present."))
    }
}

impl Access for Acls {
    fn allows(&self, right: Right, subject: Option<&str>) -> Result<bool, Error> {
        let operation = match right {
            // Kafka grants it with the right to read, write, delete or alter the topic.
            Right::Read => Operation::Describe,
            Right::Register => Operation::Write,
            Right::Delete => Operation::Delete,
            Right::Configure => Operation::AlterConfigs,
        };
        let (kind, name) =
            subject.map_or((ResourceKind::Cluster, CLUSTER_NAME), |it| (ResourceKind::Topic, topic_of(it)));
        Ok(self.check((operation, kind), vec![name.to_owned()], Some("SchemaRegistry"))? == [true])
    }

    fn readable(&self, subjects: &[Arc<str>]) -> Result<Vec<bool>, Error> {
        let mut answers = Vec::with_capacity(subjects.len());
        for chunk in subjects.chunks(SUBJECTS_PER_CALL_MAX) {
            let topics = chunk.iter().map(|subject| topic_of(subject).to_owned()).collect();
            answers.extend(self.check((Operation::Describe, ResourceKind::Topic), topics, None)?);
        }
        Ok(answers)
    }
}

/// The topic of `TOPIC-key` and `TOPIC-value`. Any other subject counts as a topic of its own name.
fn topic_of(subject: &str) -> &str {
    subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key")).unwrap_or(subject)
}
