//! Log directory ids of replicas (KIP-858), including Kafka's three reserved values.

use kq_base::types::Uuid;

/// The replica's directory was chosen before assignments were recorded.
pub const MIGRATING: Uuid = Uuid::ZERO;
/// The replica has no directory yet, as far as the controller knows.
pub const UNASSIGNED: Uuid = reserved_id(1);
/// The replica is in an unspecified offline directory.
pub const LOST: Uuid = reserved_id(2);

/// Whether `dir` is online, given the broker's `online` directories. If the broker lists none, all count as online.
pub fn is_online(dir: Uuid, online: &[Uuid]) -> bool {
    match dir {
        MIGRATING | UNASSIGNED => true,
        LOST => false,
        dir => online.is_empty() || online.contains(&dir),
    }
}

/// Whether `dir` is a real directory id and not a reserved value.
pub fn is_known(dir: Uuid) -> bool {
    ![MIGRATING, UNASSIGNED, LOST].contains(&dir)
}

const fn reserved_id(number: u8) -> Uuid {
    let mut bytes = [0; 16];
    bytes[15] = number;
    Uuid(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_is_online_if_its_directory_is() {
        let a = Uuid([7; 16]);
        let b = Uuid([8; 16]);
        assert!(is_online(a, &[a]) && !is_online(a, &[b]) && is_online(a, &[]));
        assert!(is_online(UNASSIGNED, &[b]) && is_online(MIGRATING, &[b]) && !is_online(LOST, &[]));
        assert!(is_known(a) && !is_known(LOST) && !is_known(UNASSIGNED) && !is_known(MIGRATING));
        assert_eq!(LOST.to_text(), "AAAAAAAAAAAAAAAAAAAAAg");
    }
}
