//! Protocol state of one connection: version negotiation and matching of responses to requests.

use super::ClientError;
use crate::api::api_versions::{ApiVersions, ApiVersionsRequest, STALE_METADATA};
use crate::api::list_offsets::ListOffsets;
use crate::api::offset_commit::OffsetCommit;
use crate::api::produce::Produce;
use crate::api::{Api, read_throttle_time_ms};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Message, Reader, WireError, Writer};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::marker::PhantomData;

/// v5 only adds the expected cluster and node, which this client does not send, and costs a retry on older brokers.
const NEGOTIATION_VERSION: i16 = 4;

/// Earlier versions of Produce carry older record formats, which this client does not write.
const PRODUCE_VERSION_MIN: i16 = 3;

/// An inclusive range of API versions.
pub type Version = (i16, i16);

/// Outcome of an ApiVersions exchange.
#[derive(Debug, PartialEq, Eq)]
pub enum Handshake {
    /// Versions are negotiated and requests can be sent.
    Ready,
    /// The broker needs an older version: send this frame and pass the response to [`Connection::negotiated`]
    /// (KIP-511).
    Resend(Vec<u8>),
}

/// An in-flight request.
#[derive(Clone, Copy, Debug)]
struct Pending {
    correlation_id: i32,
    api_key: i16,
    version: i16,
    flexible: bool,
}

/// A connection to one broker. Encodes request frames and decodes responses.
#[derive(Debug)]
pub struct Connection {
    client_id: String,
    software: (String, String),
    next_correlation_id: i32,
    versions: Option<BTreeMap<i16, Version>>,
    has_stale_metadata: bool,
    pending: VecDeque<Pending>,
}

/// A response frame and the position of its body. [`Response::read`] decodes it, borrowing from the frame.
pub struct Response<A> {
    frame: Vec<u8>,
    body_at: usize,
    version: i16,
    api: PhantomData<A>,
}

impl<A: Api> fmt::Debug for Response<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} v{}, {} bytes", A::NAME, self.version, self.frame.len())
    }
}

impl<A: Api> Response<A> {
    /// Decodes the response body.
    ///
    /// # Errors
    /// [`ClientError::Wire`].
    pub fn read(&self) -> Result<A::Response<'_>, ClientError> {
        let body = self.frame.get(self.body_at..).unwrap_or_default();
        A::Response::read_prefix(body, self.version).map_err(|error| ClientError::Wire { api: A::NAME, error })
    }

    /// The API version of the response.
    pub fn version(&self) -> i16 {
        self.version
    }

    /// Length of the whole frame in bytes.
    pub fn frame_bytes(&self) -> usize {
        self.frame.len()
    }
}

impl Connection {
    /// Creates a connection. `software` is the client software name and version sent in ApiVersions (KIP-511). None of
    /// these may exceed [`STRING_BYTES_MAX`](kq_base::wire::STRING_BYTES_MAX), or the first frame is empty.
    pub fn new(client_id: &str, software: (&str, &str)) -> Self {
        Connection {
            client_id: client_id.into(),
            software: (software.0.into(), software.1.into()),
            next_correlation_id: 0,
            versions: None,
            has_stale_metadata: false,
            pending: VecDeque::new(),
        }
    }

    /// Returns the first frame to send: an ApiVersions request.
    pub fn negotiate(&mut self) -> Vec<u8> {
        self.negotiate_at(NEGOTIATION_VERSION)
    }

    fn negotiate_at(&mut self, version: i16) -> Vec<u8> {
        let software = self.software.clone();
        let request = ApiVersionsRequest {
            client_software_name: software.0.as_str().into(),
            client_software_version: software.1.as_str().into(),
            ..Default::default()
        };
        self.frame::<ApiVersions>(&request, version).unwrap_or_default()
    }

    /// Handles the response to [`Connection::negotiate`]. `frame` excludes the length prefix.
    ///
    /// # Errors
    /// [`ClientError`] if the frame is not a valid ApiVersions response or the broker returns an error.
    pub fn negotiated(&mut self, frame: Vec<u8>) -> Result<Handshake, ClientError> {
        let mut answer = self.answer::<ApiVersions>(frame)?;
        let body = answer.frame.get(answer.body_at..).unwrap_or_default();
        // A broker that does not support the version responds in v0 with error 35 and, since Kafka 2.4, its version
        // ranges.
        let refused = body.starts_with(&ErrorCode::UnsupportedVersion.code().to_be_bytes());
        let request_version = answer.version;
        if refused {
            answer.version = 0;
        }
        let response = answer.read()?;
        let versions: BTreeMap<i16, Version> =
            response.api_keys.iter().map(|key| (key.api_key, (key.min_version, key.max_version))).collect_map();
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {
                self.versions = Some(versions);
                self.has_stale_metadata = response.supported_features.iter().any(|f| f.name == STALE_METADATA.name);
                Ok(Handshake::Ready)
            }
            ErrorCode::UnsupportedVersion if request_version > 0 => {
                let highest = versions.get(&ApiVersions::KEY).map_or(0, |range| range.1);
                Ok(Handshake::Resend(self.negotiate_at(highest.clamp(0, request_version - 1))))
            }
            code => Err(ClientError::Refused(code)),
        }
    }

    /// Whether the broker has said that its metadata may be stale.
    pub fn has_stale_metadata(&self) -> bool {
        self.has_stale_metadata
    }

    /// The broker's supported versions by API key, or `None` before negotiation.
    pub fn versions(&self) -> Option<&BTreeMap<i16, Version>> {
        self.versions.as_ref()
    }

    /// The highest version of `A` that both sides support.
    ///
    /// # Errors
    /// [`ClientError::NotServed`], [`ClientError::NoCommonVersion`].
    pub fn version_of<A: Api>(&self) -> Result<i16, ClientError> {
        let client_versions = client_versions::<A>();
        let broker_versions = self.versions.as_ref().and_then(|versions| versions.get(&A::KEY));
        let &broker_versions = broker_versions.ok_or(ClientError::NotServed { api: A::NAME })?;
        let highest = client_versions.1.min(broker_versions.1);
        if highest < client_versions.0.max(broker_versions.0) {
            return Err(ClientError::NoCommonVersion { api: A::NAME, ours: client_versions, theirs: broker_versions });
        }
        Ok(highest)
    }

    /// Encodes a length-prefixed request frame at the negotiated version. Responses must arrive in request order.
    ///
    /// # Errors
    /// Those of [`Connection::version_of`], or [`ClientError::Wire`] if a string is too long.
    /// [`ClientError::NoCommonVersion`] if the version lacks a field that the request needs. The connection stays
    /// usable.
    pub fn request<A: Api>(&mut self, request: &A::Request<'_>) -> Result<Vec<u8>, ClientError> {
        let version = self.version_of::<A>()?;
        self.frame::<A>(request, version)
    }

    /// Like [`Connection::request`], but capped at `version_max`. Use it for requests that identify topics by name when
    /// later versions require topic ids.
    ///
    /// # Errors
    /// See [`Connection::request`].
    pub fn request_up_to<A: Api>(
        &mut self,
        request: &A::Request<'_>,
        version_max: i16,
    ) -> Result<Vec<u8>, ClientError> {
        let version = self.version_of::<A>()?.min(version_max);
        self.frame::<A>(request, version)
    }

    /// Stops expecting a response to the last request (Produce with acks=0).
    pub fn forget_last(&mut self) {
        self.pending.pop_back();
    }

    /// Number of requests awaiting a response.
    pub fn in_flight(&self) -> usize {
        self.pending.len()
    }

    /// For how long the broker reads no further request after this response (KIP-219), in milliseconds. `frame` has no
    /// length prefix, and answers the in-flight request at `index`, counted from the oldest.
    pub fn throttle_time_ms(&self, index: usize, frame: &[u8]) -> u32 {
        let reported = self.pending.get(index).and_then(|due| read_throttle_time_ms(frame, due.api_key, due.version));
        reported.and_then(|ms| u32::try_from(ms).ok()).unwrap_or(0)
    }

    /// Matches the next frame (without its length prefix) to the oldest in-flight request, which must be an `A`.
    ///
    /// # Errors
    /// [`ClientError::OutOfOrder`], [`ClientError::Wire`].
    pub fn answer<A: Api>(&mut self, frame: Vec<u8>) -> Result<Response<A>, ClientError> {
        let wire = |error: WireError| ClientError::Wire { api: A::NAME, error };
        let got = Reader::new(&frame).i32().map_err(wire)?;
        let due = self.pending.pop_front();
        let Some(pending) = due.filter(|due| due.correlation_id == got && due.api_key == A::KEY) else {
            return Err(ClientError::OutOfOrder { expected: due.map(|due| due.correlation_id), got });
        };
        let mut reader = Reader::new(&frame);
        decode_response(&mut reader, A::KEY, pending.flexible).map_err(wire)?;
        let body_at = reader.position();
        Ok(Response { frame, body_at, version: pending.version, api: PhantomData })
    }

    fn frame<A: Api>(&mut self, request: &A::Request<'_>, version: i16) -> Result<Vec<u8>, ClientError> {
        if let Some(field) = A::dropped_field(request, version) {
            let (min, max) = client_versions::<A>();
            let theirs = self.versions.as_ref().and_then(|versions| versions.get(&A::KEY));
            return Err(ClientError::NoCommonVersion {
                api: field.description,
                ours: (min.max(field.versions.0), max.min(field.versions.1)),
                theirs: theirs.copied().unwrap_or((version, version)),
            });
        }
        let correlation_id = self.next_correlation_id;
        let writer = write_request::<A>(request, version, correlation_id, &self.client_id);
        writer.check().map_err(|error| ClientError::Wire { api: A::NAME, error })?;
        self.next_correlation_id = correlation_id.checked_add(1).unwrap_or(0);
        let flexible = version >= <A::Request<'_> as Message>::FLEXIBLE_FROM;
        self.pending.push_back(Pending { correlation_id, api_key: A::KEY, version, flexible });
        Ok(writer.into_bytes())
    }
}

fn client_versions<A: Api>() -> Version {
    let (min, max) = <A::Request<'_> as Message>::VERSIONS;
    let min = match A::KEY {
        Produce::KEY => PRODUCE_VERSION_MIN,
        // The lowest version is only served to old clients, and its fields have other meanings.
        ListOffsets::KEY | OffsetCommit::KEY => min + 1,
        _ => min,
    };
    (min, max)
}

/// Writes a request frame with its length prefix.
pub(super) fn write_request<A: Api>(
    request: &A::Request<'_>,
    version: i16,
    correlation_id: i32,
    client_id: &str,
) -> Writer {
    let flexible = version >= <A::Request<'_> as Message>::FLEXIBLE_FROM;
    let header =
        RequestHeader { api_key: A::KEY, api_version: version, correlation_id, client_id: Some(client_id.into()) };
    let mut writer = Writer::new();
    writer.u32(0);
    header.encode(&mut writer, flexible);
    request.write(&mut writer, version);
    let length = writer.len() - 4;
    writer.patch_u32(0, length as u32);
    writer
}
