//! `kq ui`: its guards, the overview, and the error page for a lost broker. `tests/clients` covers the other pages.

use crate::broker::{brokers, kqd};
use crate::playground::{eventually, interrupt, run, start_several};
use crate::transcript::kq;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};

struct Console {
    process: Child,
    address: String,
    token: String,
}

impl Console {
    fn start(home: &str, args: &[&str]) -> Console {
        let mut process = kq(home).args(["ui", "-q"]).args(args).stdout(Stdio::piped()).spawn().unwrap();
        let mut url = String::new();
        BufReader::new(process.stdout.as_mut().unwrap()).read_line(&mut url).unwrap();
        let parts: Vec<&str> = url.split('/').collect();
        assert!(url.starts_with("http://127.0.0.1:"), "{url}");
        Console { process, address: parts[2].to_owned(), token: parts[3].to_owned() }
    }

    /// Sends a request without a body, and returns the status and the whole response.
    fn send(&self, line: &str, headers: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.write_all(format!("{line} HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n").as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        (response.split(' ').nth(1).unwrap().parse().unwrap(), response)
    }

    fn get(&self, page: &str) -> (u16, String) {
        self.send(&format!("GET /{}/{page}", self.token), &format!("Host: {}", self.address))
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn refusals_do_not_reveal_the_token() {
    let console = Console::start("none", &["-b", &kqd().address, "--read-only"]);
    let address = &console.address;
    let token = &console.token;
    let host = format!("Host: {address}");
    for (line, headers, reason) in [
        ("GET /".to_owned(), host.clone(), "token"),
        ("GET /style.css".to_owned(), host.clone(), "token"),
        (format!("GET /{token}/"), "Host: other.test".to_owned(), "localhost"),
        (format!("POST /{token}/topics"), format!("{host}\r\nOrigin: http://other.test"), "Origin header"),
    ] {
        let (status, response) = console.send(&line, &headers);
        assert!(status == 403 && response.contains(reason) && !response.contains(token.as_str()), "{response}");
    }
    let (status, response) =
        console.send(&format!("POST /{token}/topics"), &format!("{host}\r\nOrigin: http://{address}"));
    assert!(status == 403 && response.contains("without --read-only"), "{response}");
    let (status, response) = console.get("style.css");
    assert!(status == 200 && response.contains("content-security-policy: default-src 'none'"), "{response}");
    assert_eq!(console.get("no-such-page").0, 404);
}

#[test]
fn the_overview_works_on_any_broker_and_escapes_its_parameters() {
    for broker in brokers() {
        let console = Console::start("none", &["-b", &broker.address]);
        let (status, page) = console.get("?q=%22%3E%3Cmark%3E&notice=%3Cmark%3E");
        assert!(status == 200 && page.contains("The cluster is "), "{}: {page}", broker.name);
        assert!(page.contains("&quot;&gt;&lt;mark&gt;") && !page.contains("<mark>"), "{page}");
        assert!(!console.get("topics?notice=Deleted").1.contains("alert ok"));
        assert_eq!(console.get("?page=last").0, 400);
        assert!(console.get("topic?name=Call%20555").1.contains("&quot;Call 555&quot;"));
    }
}

#[test]
fn the_overview_explains_a_dead_broker_and_a_lost_cluster() {
    let home = "ui";
    let playground = start_several(home, "3");
    run(home, "topic create orders -p 3 --replication-factor 3");
    let console = Console::start(home, &[]);
    let shows = |texts: &[&str]| {
        let page = console.get("").1;
        texts.iter().all(|text| page.contains(text))
    };
    eventually("the cluster is healthy", || shows(&["The cluster is healthy", "topic?name=orders", ": leader"]));
    run(home, "playground kill 2");
    eventually("the broker is down", || shows(&["is unhealthy", "down: broker 2", ": out of sync"]));
    // Without a quorum, the metadata keeps the dead leader.
    run(home, "topic create spread -p 4 --replication-factor 2 --wait");
    run(home, "playground kill 3");
    eventually("the health is unknown", || console.get("topic?name=spread").1.contains("<strong>unknown</strong>"));
    assert_eq!(interrupt(playground).0, Some(0));
    let (status, page) = console.get("");
    assert!(status == 503 && page.contains("A broker is not responding"), "{page}");
}
