//! A cache of recent requests that an ACL has allowed. A client repeats the same request, and searching thousands of
//! ACLs costs about a tenth of a small produce request.

use super::Caller;
use kq_security::acl::{Operation, ResourceKind};

/// Number of entries. Each has one possible slot, and replaces the entry that was there.
const SLOTS: usize = 1_024;
/// Requests with longer texts are not cached, which bounds the memory.
const TEXT_BYTES_MAX: usize = 512;

#[derive(Debug)]
struct Entry {
    caller: Caller,
    operation: Operation,
    kind: ResourceKind,
    name: String,
}

/// Must be cleared whenever the ACLs may have changed.
#[derive(Debug, Default)]
pub(crate) struct AllowedCache {
    /// Empty until the first insertion.
    slots: Vec<Option<Entry>>,
}

impl AllowedCache {
    pub(crate) fn contains(&self, caller: &Caller, operation: Operation, kind: ResourceKind, name: &str) -> bool {
        self.slots.get(slot(caller, operation, name)).and_then(Option::as_ref).is_some_and(|entry| {
            (entry.operation, entry.kind) == (operation, kind)
                && entry.name == name
                && entry.caller.principal == caller.principal
                && entry.caller.host == caller.host
        })
    }

    pub(crate) fn insert(&mut self, caller: &Caller, operation: Operation, kind: ResourceKind, name: &str) {
        if name.len() + caller.principal.as_str().len() <= TEXT_BYTES_MAX {
            self.slots.resize_with(SLOTS, || None);
            let entry = Entry { caller: caller.clone(), operation, kind, name: name.to_owned() };
            self.slots[slot(caller, operation, name)] = Some(entry);
        }
    }

    pub(crate) fn clear(&mut self) {
        self.slots.clear();
    }
}

fn slot(caller: &Caller, operation: Operation, name: &str) -> usize {
    let bytes = name.bytes().chain(caller.principal.as_str().bytes()).chain(caller.host.bytes());
    let mix = |hash: usize, byte: u8| hash.wrapping_mul(31).wrapping_add(usize::from(byte));
    bytes.take(TEXT_BYTES_MAX).fold(operation as usize, mix) % SLOTS
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_security::principal::Principal;

    #[test]
    fn only_the_same_request_is_found() {
        let caller = |user: &str, host: &str| Caller { principal: Principal::user(user), host: host.to_owned() };
        let write = Operation::Write;
        let topic = ResourceKind::Topic;
        let mut cache = AllowedCache::default();
        cache.insert(&caller("Aa", "Aa"), write, topic, "Aa");
        assert!(cache.contains(&caller("Aa", "Aa"), write, topic, "Aa"));
        // "Aa" and "BB" have the same hash.
        assert!(!cache.contains(&caller("BB", "Aa"), write, topic, "Aa"));
        assert!(!cache.contains(&caller("Aa", "BB"), write, topic, "Aa"));
        assert!(!cache.contains(&caller("Aa", "Aa"), write, topic, "BB"));
        assert!(!cache.contains(&caller("Aa", "Aa"), Operation::Read, topic, "Aa"));
        assert!(!cache.contains(&caller("Aa", "Aa"), write, ResourceKind::TransactionalId, "Aa"));
        cache.clear();
        assert!(!cache.contains(&caller("Aa", "Aa"), write, topic, "Aa"));
    }
}
