//! Tests of races between loopback addresses, with lookups whose results and durations the tests choose.

use super::TIMEOUT;
use crate::client::names::Lookup;
use crate::client::{ConnectError, Race};
use rustix::fd::OwnedFd;
use rustix::net::{AddressFamily, SocketType};
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

/// The last bytes of the addresses in [`Hosts`].
const OPEN: u8 = 1;
const ALSO_OPEN: u8 = 2;
const CLOSED: u8 = 3;
const FILTERED: u8 = 4;

/// A name, and four addresses that treat one port differently.
struct Hosts {
    name: &'static str,
    port: u16,
    _sockets: Vec<OwnedFd>,
}

fn address(host: u8, port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 85, host], port))
}

impl Hosts {
    fn new(name: &'static str) -> Hosts {
        let mut port = 0;
        let mut sockets: Vec<OwnedFd> = Vec::new();
        for (host, backlog) in [(OPEN, Some(16)), (ALSO_OPEN, Some(16)), (CLOSED, None), (FILTERED, Some(0))] {
            let socket = rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
            rustix::net::bind(&socket, &address(host, port)).unwrap();
            port = SocketAddr::try_from(rustix::net::getsockname(&socket).unwrap()).unwrap().port();
            if let Some(backlog) = backlog {
                rustix::net::listen(&socket, backlog).unwrap();
            }
            sockets.push(socket);
        }

        // Linux drops the packets for a listener whose accept queue is full.
        sockets.push(TcpStream::connect(address(FILTERED, port)).unwrap().into());
        // The first address is released last, so that another test cannot get the port too early.
        sockets.reverse();
        Hosts { name, port, _sockets: sockets }
    }

    /// A race whose lookup runs until its result is sent, and fails if the sender is dropped.
    fn slow_race(&self) -> (Race, Sender<Vec<u8>>) {
        let (sender, receiver) = channel::<Vec<u8>>();
        let lookup = Lookup::start_with(self.name, move || {
            let hosts = receiver.recv().map_err(io::Error::other)?;
            Ok(hosts.into_iter().map(|host| address(host, 0)).collect())
        });
        (Race::with_lookup(lookup, self.port), sender)
    }

    fn race(&self, hosts: &[u8]) -> Race {
        let (race, answer) = self.slow_race();
        answer.send(hosts.to_vec()).unwrap();
        race
    }

    #[track_caller]
    fn assert_winner(&self, race: &mut Race, host: u8) {
        let socket = race.wait(TIMEOUT, Some(Instant::now() + TIMEOUT / 2)).unwrap();
        assert_eq!(socket.peer_addr().unwrap(), address(host, self.port));
    }
}

fn failure(mut race: Race) -> (ErrorKind, bool) {
    match race.wait(Duration::from_millis(100), None) {
        Err(ConnectError::Failed { error, is_refused, .. }) => (error.kind(), is_refused),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_first_address_that_accepts_wins() {
    let hosts = Hosts::new("race.test");
    let all = [FILTERED, CLOSED, OPEN, ALSO_OPEN];
    let mut race = hosts.race(&all);
    hosts.assert_winner(&mut race, OPEN);
    assert_eq!(race.tried().len(), 3);
    hosts.assert_winner(&mut race, ALSO_OPEN);

    hosts.assert_winner(&mut hosts.race(&all).rotated(7), ALSO_OPEN);
    assert!(matches!(hosts.race(&all).wait(TIMEOUT, Some(Instant::now())), Err(ConnectError::Deadline)));
}

#[test]
fn the_last_good_addresses_outlast_failed_and_hanging_lookups() {
    let hosts = Hosts::new("outage.test");
    assert!(matches!(hosts.race(&[]).wait(TIMEOUT, None), Err(ConnectError::Unresolved(_))));
    hosts.assert_winner(&mut hosts.race(&[OPEN]), OPEN);

    let (mut failing, answer) = hosts.slow_race();
    drop(answer);
    hosts.assert_winner(&mut failing, OPEN);

    let (mut hanging, _answer) = hosts.slow_race();
    hosts.assert_winner(&mut hanging, OPEN);

    let (mut joining, answer) = hosts.slow_race();
    assert!(answer.send(Vec::new()).is_err(), "a second lookup is running");
    hosts.assert_winner(&mut joining, OPEN);
}

#[test]
fn a_name_that_moves_is_followed_although_the_old_address_accepts() {
    let hosts = Hosts::new("moved.test");
    for host in [OPEN, ALSO_OPEN] {
        hosts.assert_winner(&mut hosts.race(&[host]), host);
    }
}

#[test]
fn the_result_of_a_slow_lookup_joins_the_race() {
    let hosts = Hosts::new("slow.test");
    hosts.race(&[FILTERED]).await_lookup();

    let (mut race, answer) = hosts.slow_race();
    race.await_lookup();
    assert!(race.advance().unwrap().is_none());
    assert_eq!(race.tried(), [address(FILTERED, hosts.port)]);

    answer.send(vec![OPEN]).unwrap();
    hosts.assert_winner(&mut race, OPEN);
}

#[test]
fn a_refusal_counts_only_if_the_addresses_are_current_and_none_is_silent() {
    let hosts = Hosts::new("refused.test");
    assert_eq!(failure(hosts.race(&[CLOSED, FILTERED])), (ErrorKind::TimedOut, false));
    assert_eq!(failure(hosts.race(&[CLOSED])), (ErrorKind::ConnectionRefused, true));
    assert_eq!(failure(hosts.race(&[])), (ErrorKind::ConnectionRefused, false));
}
