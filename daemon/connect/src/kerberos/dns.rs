//! Finds the KDCs of a realm in SRV records (RFC 4120, section 7.2.3). Every call blocks.

use super::kdc::{TIMEOUT, over_tcp, over_udp};
use super::key::nonce;
use super::read_file;
use kq_config::security::KerberosFile;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE, header_buffer};
use std::cmp::Reverse;
use std::error::Error;
use std::net::{SocketAddr, TcpStream};

const PORT: u16 = 53;
/// As in the C library.
const NAME_SERVERS_MAX: usize = 3;
const KDCS_MAX: usize = 16;

/// At least one `host:port`, in order of preference.
pub(crate) fn kdcs(realm: &str) -> Result<Vec<String>, String> {
    let (description, bytes) = read_file("resolver configuration", &KerberosFile::Default, "/etc/resolv.conf")?;
    let text = String::from_utf8_lossy(&bytes);
    let servers =
        text.lines().filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next()?.parse().ok());
    let mut why = format!("{description} has no name server");
    for server in servers.take(NAME_SERVERS_MAX).map(|ip| SocketAddr::new(ip, PORT)) {
        let mut answers =
            ["tcp", "udp"].into_iter().map(|protocol| query(server, &format!("_kerberos._{protocol}.{realm}")));
        match answers.find(|answer| !answer.as_ref().is_ok_and(Vec::is_empty)) {
            Some(Ok(kdcs)) => return Ok(kdcs),
            Some(Err(error)) => why = format!("the lookup at the name server {server} failed: {error}"),
            None => return Err("DNS has no _kerberos SRV record".to_owned()),
        }
    }
    Err(why)
}

fn query(server: SocketAddr, name: &str) -> Result<Vec<String>, Box<dyn Error>> {
    let mut request = Packet::new_query(nonce()? as u16);
    request.set_flags(PacketFlag::RECURSION_DESIRED);
    request.questions.push(Question::new(Name::new(name)?, TYPE::SRV.into(), CLASS::IN.into(), false));
    let bytes = request.build_bytes_vec()?;
    let mut response = over_udp(server, &bytes)?;
    if response.len() >= 4 && header_buffer::has_flags(&response, PacketFlag::TRUNCATION)? {
        response = over_tcp::<2>(TcpStream::connect_timeout(&server, TIMEOUT)?, &bytes)?;
    }
    let response = Packet::parse(&response)?;
    if response.id() != request.id() {
        return Err("the response belongs to another query".into());
    }
    if !matches!(response.rcode(), RCODE::NoError | RCODE::NameError) {
        return Err(format!("{:?}", response.rcode()).into());
    }
    let records = response
        .answers
        .iter()
        .filter_map(|answer| if let RData::SRV(record) = &answer.rdata { Some(record) } else { None });
    let mut records: Vec<_> = records.collect();
    records.sort_by_key(|record| (record.priority, Reverse(record.weight)));
    Ok(records.iter().take(KDCS_MAX).map(|record| format!("{}:{}", record.target, record.port)).collect())
}
