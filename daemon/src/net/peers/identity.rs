//! Asks a broker whether it is the expected node of this cluster (KIP-1242). Another one may have taken over its address.

use kq::api::Api;
use kq::api::api_versions::{ApiVersions, ApiVersionsRequest};
use kq_base::types::{ErrorCode, NodeId};
use kq_base::wire::header::RequestHeader;
use kq_base::wire::{Message, Writer};
use kq_connect::client::NODE_CLIENT_ID;

const VERSION: i16 = 5;

/// The frame of the question, without its length.
pub(crate) fn request(cluster_id: &str, node_id: NodeId) -> Vec<u8> {
    let mut writer = Writer::new();
    let client_id = Some(NODE_CLIENT_ID.into());
    RequestHeader { api_key: ApiVersions::KEY, api_version: VERSION, correlation_id: 0, client_id }
        .encode(&mut writer, true);
    let request = ApiVersionsRequest {
        client_software_name: "kqd".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        cluster_id: Some(cluster_id.into()),
        node_id,
    };
    request.write(&mut writer, VERSION);
    writer.into_bytes()
}

/// # Errors
/// The response comes from another node.
pub(crate) fn check(response: &[u8]) -> Result<(), String> {
    // The error code follows the correlation id.
    match response.get(4..6) == Some(&ErrorCode::RebootstrapRequired.code().to_be_bytes()) {
        true => Err("another broker answers at that address (hint: check DNS and advertised.listeners)".to_owned()),
        false => Ok(()),
    }
}
