//! Nothing goes around the permissions of `removal`.

use crate::none;
use crate::tree::{code, rust};

/// Each call or implementation, with the start of the only paths that may have it.
const RESERVED: [(&str, &str); 2] =
    [("CommittedLog for", "src/broker/replica_manager/cleanup.rs"), ("store.delete(", "src/remote/delete.rs")];

#[test]
fn records_are_removed_only_with_evidence() {
    let mut wrong = Vec::new();
    for file in rust().iter().filter(|file| file.path.starts_with("src/") && !file.path.contains("/tests")) {
        let code = code(&file.text);
        let found = RESERVED.iter().filter(|(call, owner)| code.contains(call) && !file.path.starts_with(owner));
        wrong.extend(found.map(|(call, _)| format!("{}: {call}", file.path)));
    }
    none(&wrong, "use a constructor in src/log/removal that takes the evidence");
}
