//! A ZooKeeper ensemble as one state machine: versioned znodes, sessions with ephemeral nodes, and watches. Requests
//! are answered immediately and in one order. The caller simulates delay, loss and expiry.

use super::{ZkCreateMode, ZkError, ZkEvent, ZkOp, ZkRequest, ZkResponse};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct Tree {
    /// All nodes, by path.
    pub nodes: BTreeMap<String, Node>,
    sessions: BTreeSet<i64>,
    last_session: i64,
    watches: BTreeMap<String, BTreeSet<i64>>,
    fired: Vec<(i64, String)>,
}

/// A znode.
#[derive(Clone)]
pub struct Node {
    pub data: Vec<u8>,
    version: i32,
    owner: i64,
}

impl Tree {
    /// Opens a session.
    pub fn open(&mut self) -> i64 {
        self.last_session += 1;
        self.sessions.insert(self.last_session);
        self.last_session
    }

    /// Whether a session is open.
    pub fn is_alive(&self, session: i64) -> bool {
        self.sessions.contains(&session)
    }

    /// Expires a session and removes its watches and ephemeral nodes.
    pub fn expire(&mut self, session: i64) {
        self.sessions.remove(&session);
        self.watches.values_mut().for_each(|sessions| {
            sessions.remove(&session);
        });
        let gone: Vec<String> =
            self.nodes.iter().filter(|(_, node)| node.owner == session).map(|(path, _)| path.clone()).collect();
        for path in gone {
            self.nodes.remove(&path);
            self.fire(&path);
        }
    }

    /// Handles a request of an open session.
    pub fn ask(&mut self, session: i64, request: &ZkRequest) -> Option<ZkEvent> {
        assert!(self.is_alive(session), "request on an expired session");
        let (id, result) = match request {
            ZkRequest::Begin => return None,
            ZkRequest::Read { id, path } => (*id, Ok(self.found(path))),
            ZkRequest::Watch { id, path } => {
                self.watches.entry(path.clone()).or_default().insert(session);
                (*id, Ok(self.found(path)))
            }
            ZkRequest::List { id, path } => {
                let start = format!("{path}/");
                let below = self.nodes.range(start.clone()..).take_while(|(name, _)| name.starts_with(&start));
                let names = below.map(|(name, _)| name[start.len()..].to_owned());
                (*id, Ok(ZkResponse::Names(names.filter(|name| !name.contains('/')).collect())))
            }
            ZkRequest::Write { id, changes } => (*id, self.write(session, changes).map(|()| ZkResponse::Written)),
        };
        Some(ZkEvent::Answer { id, result })
    }

    /// Returns the session and path of each watch that fired since the last call.
    pub fn take_fired(&mut self) -> Vec<(i64, String)> {
        std::mem::take(&mut self.fired)
    }

    fn found(&self, path: &str) -> ZkResponse {
        match self.nodes.get(path) {
            Some(Node { data, version, owner }) => {
                ZkResponse::Node { data: data.clone(), version: *version, owner: *owner }
            }
            None => ZkResponse::Nothing,
        }
    }

    fn write(&mut self, session: i64, changes: &[ZkOp]) -> Result<(), ZkError> {
        let mut undo: Vec<(String, Option<Node>)> = Vec::new();
        for change in changes {
            let outcome = self.change(session, change, &mut undo);
            if outcome.is_err() {
                for (path, node) in undo.into_iter().rev() {
                    match node {
                        Some(node) => self.nodes.insert(path, node),
                        None => self.nodes.remove(&path),
                    };
                }
                return outcome;
            }
        }
        undo.iter().for_each(|(path, _)| self.fire(path));
        Ok(())
    }

    fn change(&mut self, session: i64, change: &ZkOp, undo: &mut Vec<(String, Option<Node>)>) -> Result<(), ZkError> {
        match change {
            ZkOp::Check { path, version } => {
                let node = self.nodes.get(path).ok_or(ZkError::Missing)?;
                if [-1, node.version].contains(version) { Ok(()) } else { Err(ZkError::Version) }
            }
            ZkOp::Make { path, data, life } => {
                let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
                if self.nodes.contains_key(path) {
                    return Err(ZkError::Exists);
                }
                if !parent.is_empty() && !self.nodes.contains_key(parent) {
                    return Err(ZkError::Missing);
                }
                let owner = if *life == ZkCreateMode::Session { session } else { 0 };
                undo.push((path.clone(), None));
                self.nodes.insert(path.clone(), Node { data: data.clone(), version: 0, owner });
                Ok(())
            }
            ZkOp::Set { path, data, version } => {
                let node = self.nodes.get_mut(path).ok_or(ZkError::Missing)?;
                if *version != -1 && node.version != *version {
                    return Err(ZkError::Version);
                }
                undo.push((path.clone(), Some(node.clone())));
                node.data = data.clone();
                node.version += 1;
                Ok(())
            }
            ZkOp::Remove { path } => {
                let start = format!("{path}/");
                if self.nodes.range(start.clone()..).next().is_some_and(|(name, _)| name.starts_with(&start)) {
                    return Err(ZkError::Other("not empty".to_owned()));
                }
                let node = self.nodes.remove(path).ok_or(ZkError::Missing)?;
                undo.push((path.clone(), Some(node)));
                Ok(())
            }
        }
    }

    fn fire(&mut self, path: &str) {
        let sessions = self.watches.remove(path).unwrap_or_default();
        self.fired.extend(sessions.into_iter().map(|session| (session, path.to_owned())));
    }
}
