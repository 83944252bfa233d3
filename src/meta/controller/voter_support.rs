//! The features that the quorum's voters support. Any voter may become the controller, and one that is not a broker
//! registers no features.

use kq_base::types::NodeId;

/// The voters' support for each feature that a controller must understand.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuorumSupport {
    pub commit_sets: VoterSupport,
    /// `kq broker demote --leave-isrs`.
    pub leave_isrs: VoterSupport,
}

/// Whether all voters support one feature.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VoterSupport {
    #[default]
    Complete,
    /// This voter has not been in contact.
    Unknown(NodeId),
    Lacking(NodeId),
}
