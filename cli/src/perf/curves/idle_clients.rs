//! Creates background state on a broker: many idle connections, or many producer IDs.

use super::super::frame::{FixedFields, Producer, Template, error_at};
use super::super::outbox::Outbox;
use kq::api::Api;
use kq::api::api_versions::ApiVersions;
use kq::client::frame_length;
use kq_base::record::{Builder, Codec};
use kq_base::types::ErrorCode;
use kq_base::wire::Writer;
use kq_base::wire::header::RequestHeader;
use kq_cli_base::failure::Failure;
use kq_client::connection::PRODUCE_VERSION_MAX;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of in-flight requests.
const IN_FLIGHT_MAX: u32 = 50;
/// Producer IDs start far above those that the broker allocates.
const FIRST_ID: i64 = 1 << 40;
/// Maximum size of the response to a small request.
const ANSWER_BYTES_MAX: usize = 64 << 10;

fn failed(what: &'static str) -> impl Fn(std::io::Error) -> Failure {
    move |error| Failure::new("CROWD", what).because(error)
}

fn connect(address: SocketAddr) -> Result<TcpStream, Failure> {
    let what = "cannot connect; check that `ulimit -n` allows enough connections";
    let stream = TcpStream::connect(address).map_err(failed(what))?;
    stream.set_read_timeout(Some(TIMEOUT)).map_err(failed(what))?;
    stream.set_nodelay(true).map_err(failed(what))?;
    Ok(stream)
}

fn read_response(stream: &mut TcpStream) -> Result<Vec<u8>, Failure> {
    let mut prefix = [0; 4];
    let what = "no response from the broker";
    stream.read_exact(&mut prefix).map_err(failed(what))?;
    let length = frame_length(prefix)?;
    if length > ANSWER_BYTES_MAX {
        return Err(Failure::new("BAD_ANSWER", format!("response too large: {length} bytes")));
    }
    let mut frame = vec![0; length];
    stream.read_exact(&mut frame).map_err(failed(what))?;
    Ok(frame)
}

/// Opens `count` connections that send one ApiVersions request and then stay idle.
///
/// # Errors
/// Fails if the system or the broker does not allow that many connections.
pub(crate) fn open_idle_connections(address: SocketAddr, count: u32) -> Result<Vec<TcpStream>, Failure> {
    let header =
        RequestHeader { api_key: ApiVersions::KEY, api_version: 0, correlation_id: 1, client_id: Some("idle".into()) };
    let mut writer = Writer::new();
    writer.u32(0);
    header.encode(&mut writer, false);
    let length = writer.len() - 4;
    writer.patch_u32(0, u32::try_from(length).unwrap_or(0));
    let hello = writer.into_bytes();
    let open = |_| {
        let mut stream = connect(address)?;
        stream.write_all(&hello).map_err(failed("cannot send a request to the broker"))?;
        read_response(&mut stream).map(|_| stream)
    };
    (0..count).map(open).collect()
}

/// Writes one record from each of `count` idempotent producers, so that the broker holds state for them.
///
/// # Errors
/// Fails if a write is rejected.
pub(crate) fn register_producers(address: SocketAddr, topic: &str, count: u32) -> Result<(), Failure> {
    let fixed = FixedFields {
        topic: topic.into(),
        client_id: "crowd".into(),
        acks: -1,
        timeout_ms: 30_000,
        version: PRODUCE_VERSION_MAX,
    };
    let mut builder = Builder::new(Codec::None, None);
    builder.push(kq_cli_base::time::now_ms(), None, Some(b"once"), &[]);
    let mut template = Template::new(&fixed, builder.finish(), 1, 4);
    let error_at = error_at(topic, fixed.version);
    let mut stream = connect(address)?;
    let mut out = Outbox::default();
    let mut sent = 0;
    while sent < count {
        let now = IN_FLIGHT_MAX.min(count - sent);
        for n in sent..sent + now {
            let producer = Producer { id: FIRST_ID + i64::from(n), epoch: 0, sequence: 0 };
            template.put(i32::try_from(n).unwrap_or(0), 0, Some(producer), &mut out);
        }
        while !out.write(&mut stream).map_err(failed("cannot send a request to the broker"))? {}
        for _ in 0..now {
            let frame = read_response(&mut stream)?;
            let code =
                frame.get(error_at..).and_then(|rest| rest.first_chunk::<2>()).map(|code| i16::from_be_bytes(*code));
            match code {
                Some(0) => {}
                Some(code) => {
                    return Err(Failure::from_error_code(
                        ErrorCode::from_code(code),
                        "first write of a new producer",
                        None,
                    ));
                }
                None => return Err(Failure::new("BAD_ANSWER", "truncated Produce response for a new producer")),
            }
        }
        sent += now;
    }
    Ok(())
}
