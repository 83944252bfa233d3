//! Which listener of a quorum's node serves the APIs that only nodes may send.

use crate::probes::{CLUSTER_ACTION, NO_AUTHORIZER, SUPER_USER, check_internal_apis};
use crate::setup::ports;

#[test]
fn with_a_quorum_only_the_controller_listener_serves_internal_apis() {
    for rights in [NO_AUTHORIZER, CLUSTER_ACTION, SUPER_USER] {
        let dir = tempfile::tempdir().unwrap();
        let [client, internal, controller] = ports();
        let voters = format!("controller.quorum.voters=1@127.0.0.1:{controller}");
        let listeners = [("CLIENT", client, false), ("INTERNAL", internal, false), ("CONTROLLER", controller, true)];
        check_internal_apis(dir.path(), &[&[voters.as_str()], rights].concat(), &listeners);
    }
}
