//! `kq push` between a real kqd and a local receiver that is slow, fails and restarts.

use crate::group::{command, run, run_with_stdin};
use crate::queue::{BEYOND_LOCK, broker, fill, wait_until, without_dead_letters};
use crate::receiver::{Receiver, Request};
use crate::transcript::{check_without_broker, scratch};
use aws_lc_rs::hmac;
use expect_test::expect;
use rustix::process::{Pid, Signal, kill_process};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize};
use std::thread::sleep;
use std::time::Duration;

const KEY: &str = "a key for tests";

/// A running `kq push` whose group is named after its topic. It is killed when dropped.
struct Push(Child, PathBuf);

impl Push {
    fn start(topic: &str, receiver: &Receiver, flags: &str) -> Push {
        Push::spawn(&mut Push::command(topic, receiver, flags))
    }

    fn command(topic: &str, receiver: &Receiver, flags: &str) -> Command {
        let url = receiver.url();
        let line = format!("push -t {topic} -g {topic} --url {url} --from-beginning --max-backoff 40ms {flags}");
        command(broker(), &line)
    }

    fn spawn(command: &mut Command) -> Push {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let path = file(&format!("stderr-{}", STARTED.fetch_add(1, SeqCst)), b"");
        let stderr = std::fs::File::create(&path).expect("create a file for stderr");
        Push(command.env("KEY", KEY).stderr(stderr).spawn().expect("run kq"), path)
    }

    fn stderr(&self) -> String {
        std::fs::read_to_string(&self.1).expect("read stderr")
    }

    fn wait_for(&self, message: &str) {
        wait_until(&format!("kq push prints `{message}`"), &mut || self.stderr().contains(message));
    }

    /// Sends SIGTERM, expects exit code 0, and returns stderr.
    fn stop(mut self) -> String {
        kill_process(Pid::from_child(&self.0), Signal::TERM).expect("send SIGTERM");
        assert!(self.0.wait().expect("wait for kq").success(), "{}", self.stderr());
        self.stderr()
    }

    /// Resident memory that is not backed by a file, in KiB.
    fn memory_kib(&self) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0.id())).expect("the process status");
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("RssAnon");
        line.trim().trim_end_matches(" kB").parse().expect("a number")
    }
}

impl Drop for Push {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn file(name: &str, content: &[u8]) -> PathBuf {
    std::fs::create_dir_all(scratch("push-files")).expect("create a directory");
    let path = scratch("push-files").join(name);
    std::fs::write(&path, content).expect("write a file");
    path
}

/// The number of distinct bodies that the receiver has accepted.
fn delivered(receiver: &Receiver) -> usize {
    receiver.answered(200).into_iter().map(|request| request.body).collect::<BTreeSet<_>>().len()
}

fn assert_drained(topic: &str) {
    assert_eq!(run(broker(), &format!("console-consumer -t {topic} --queue {topic} --timeout-ms 300")), "");
}

#[test]
fn every_record_arrives_although_the_receiver_is_slow_fails_and_restarts() {
    fill("rough", 3, 200);
    let requests = AtomicUsize::new(0);
    let mut receiver = Receiver::start(move |_| {
        sleep(Duration::from_millis(10));
        match requests.fetch_add(1, SeqCst) {
            40..=44 => 500,
            60 => 429,
            70 => 408,
            80 => 307,
            _ => 200,
        }
    });
    let push = Push::start("rough", &receiver, "--max-in-flight 4");
    wait_until("half of the records have arrived", &mut || delivered(&receiver) >= 100);
    receiver.stop();

    // The outage is longer than the locks, and 16 MiB arrive during it.
    let before_kib = push.memory_kib();
    let padding = "x".repeat(256 << 10);
    let backlog: Vec<String> = (0..64).map(|number| format!("{number}{padding}\n")).collect();
    run_with_stdin(broker(), "console-producer -t rough -q", &backlog.concat());
    sleep(BEYOND_LOCK);
    let after_kib = push.memory_kib();
    assert!(after_kib < before_kib + (10 << 10), "memory grew from {before_kib} to {after_kib} KiB");

    receiver.listen();
    wait_until("all records have arrived", &mut || delivered(&receiver) == 264);
    let stderr = push.stop();
    assert!(stderr.ends_with("Delivered 264 records and rejected 0\n"), "{stderr}");
    let accepted = receiver.answered(200);
    assert!(accepted.iter().all(|request| request.headers["kq-delivery-count"] == "1" && request.path == "/in"));
    assert!((2..=4).contains(&receiver.in_flight_max()), "{} requests at once", receiver.in_flight_max());
    assert_drained("rough");
}

#[test]
fn a_killed_instance_loses_nothing_and_a_stopped_one_finishes_its_request() {
    fill("handover", 1, 30);
    let is_blocked = Arc::new(AtomicBool::new(true));
    let blocks = Arc::clone(&is_blocked);
    let stuck = Receiver::start(move |_| {
        wait_until("the test lets the receiver answer", &mut || !blocks.load(SeqCst));
        200
    });
    let killed = Push::start("handover", &stuck, "");
    wait_until("the first instance has a request in flight", &mut || stuck.in_flight() == 1);
    let stopped = Push::start("handover", &stuck, "");
    wait_until("both instances have a request in flight", &mut || stuck.in_flight() == 2);
    drop(killed);
    kill_process(Pid::from_child(&stopped.0), Signal::TERM).expect("send SIGTERM");
    sleep(Duration::from_millis(300));
    is_blocked.store(false, SeqCst);
    let stderr = stopped.stop();
    assert!(!stderr.contains("Delivered 0 "), "{stderr}");

    let receiver = Receiver::start(|_| 200);
    let push = Push::start("handover", &receiver, "");
    let bodies = |receiver: &Receiver| receiver.answered(200).into_iter().map(|request| request.body);
    // The killed instance never learned that record 0 arrived, so it is delivered again.
    wait_until("all records have arrived", &mut || {
        bodies(&receiver).chain(bodies(&stuck).filter(|body| body != "0")).collect::<BTreeSet<_>>().len() == 30
    });
    push.stop();
    assert_eq!(delivered(&stuck) - 1 + delivered(&receiver), 30);
}

#[test]
fn refused_and_always_failing_records_of_a_batch_become_dead_letters() {
    run(broker(), "topic create dlq.mixed -p 1 -c errors.deadletterqueue.group.enable=true --wait -q");
    let configs = "errors.deadletterqueue.topic.name=dlq.mixed errors.deadletterqueue.copy.record.enable=true";
    run(broker(), &format!("config set group mixed {configs}"));
    fill("mixed", 1, 200);
    let values = |request: &Request| -> Vec<String> {
        let value = |line| serde_json::from_str::<serde_json::Value>(line).unwrap()["value"].as_str().map(String::from);
        request.body.lines().filter_map(value).collect()
    };
    let receiver = Receiver::start(move |request| match values(request) {
        values if values.iter().any(|value| value == "3") => 422,
        values if values.iter().any(|value| value == "17") => 500,
        _ => 200,
    });
    let push = Push::start("mixed", &receiver, "--batch 10");
    let dead_letters = run(broker(), "console-consumer -t dlq.mixed --from-beginning -n 2 --timeout-ms 60000");
    assert_eq!(dead_letters.lines().collect::<BTreeSet<_>>(), BTreeSet::from(["17", "3"]));
    let batch_sizes = || receiver.answered(200).iter().map(|request| values(request).len()).collect::<Vec<_>>();
    wait_until("the other records have arrived", &mut || batch_sizes().iter().sum::<usize>() == 198);
    assert_eq!(batch_sizes().into_iter().max(), Some(10));
    assert!(push.stop().ends_with("Delivered 198 records and rejected 2\n"));
    assert_drained("mixed");
}

/// A receiver that answers every request with the current status.
fn switchable_receiver(first: u16) -> (Receiver, Arc<AtomicU16>) {
    let status = Arc::new(AtomicU16::new(first));
    let current = Arc::clone(&status);
    (Receiver::start(move |_| current.load(SeqCst)), status)
}

fn assert_first_deliveries(receiver: &Receiver) {
    assert!(receiver.answered(200).iter().all(|request| request.headers["kq-delivery-count"] == "1"));
}

#[test]
fn a_status_that_every_record_gets_uses_no_attempt() {
    fill("misrouted", 1, 20);
    without_dead_letters("misrouted");
    let (receiver, status) = switchable_receiver(401);
    let push = Push::start("misrouted", &receiver, "--max-hold 10ms");
    push.wait_for("no attempts are used: the receiver answered 401 Unauthorized (check the credentials");
    for next in [403, 404, 405, 408, 421, 425, 500, 400, 413] {
        status.store(next, SeqCst);
        wait_until("the status was seen repeatedly", &mut || receiver.answered(next).len() >= 4);
    }
    status.store(200, SeqCst);
    wait_until("all records have arrived", &mut || delivered(&receiver) == 20);
    let stderr = push.stop();
    assert!(stderr.contains("group misrouted has no dead-letter topic"), "{stderr}");
    assert!(stderr.ends_with("Delivery has resumed\nDelivered 20 records and rejected 0\n"), "{stderr}");
    assert_first_deliveries(&receiver);
}

#[test]
fn restarts_during_an_outage_use_no_attempt() {
    fill("restarted", 1, 10);
    run(broker(), "config set group restarted share.delivery.count.limit=2");
    let (receiver, status) = switchable_receiver(404);
    for is_killed in [false, true, false, true] {
        let push = Push::start("restarted", &receiver, "");
        push.wait_for("delivery is paused");
        if !is_killed {
            push.stop();
        }
    }
    status.store(200, SeqCst);
    let push = Push::start("restarted", &receiver, "");
    wait_until("all records have arrived", &mut || delivered(&receiver) == 10);
    push.stop();
    assert_first_deliveries(&receiver);
}

#[test]
fn a_demand_for_a_client_certificate_in_tls_13_pauses_delivery() {
    let identity = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add(identity.cert.der().clone()).unwrap();
    let demands = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build().unwrap();
    let [strict, repaired] = [demands, WebPkiClientVerifier::no_client_auth()].map(|verifier| {
        let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let builder = builder.with_protocol_versions(&[&rustls::version::TLS13]).unwrap();
        builder
            .with_client_cert_verifier(verifier)
            .with_single_cert(vec![identity.cert.der().clone()], key.into())
            .unwrap()
    });
    fill("guarded", 1, 1);
    let receiver = Receiver::start(|_| 200);
    receiver.set_tls(strict);
    let trusted = file("receiver.pem", identity.cert.pem().as_bytes());
    let push = Push::spawn(Push::command("guarded", &receiver, "--max-hold 10ms -v").env("SSL_CERT_FILE", trusted));
    push.wait_for("delivery is paused");
    push.wait_for("CertificateRequired");
    receiver.set_tls(repaired);
    wait_until("the record has arrived", &mut || delivered(&receiver) == 1);
    push.stop();
    assert_first_deliveries(&receiver);
}

#[test]
fn an_option_names_the_statuses_that_reject() {
    fill("picky", 1, 10);
    without_dead_letters("picky");
    let receiver = Receiver::start(|request| if request.body == "2" { 404 } else { 200 });
    let push = Push::start("picky", &receiver, "--reject-status 404,422 --max-in-flight 1 --drop-failed");
    push.wait_for(
        "picky-0 at offset 2 rejected and dropped: the receiver answered 404 Not Found; the group has no dead-letter topic",
    );
    wait_until("the other records have arrived", &mut || delivered(&receiver) == 9);
    assert!(push.stop().ends_with("Delivered 9 records and rejected 1\n"));
}

#[test]
fn a_record_that_blocks_its_partition_uses_up_its_attempts() {
    fill("blocked", 1, 120);
    run(broker(), "config set group blocked share.delivery.count.limit=2 share.partition.max.record.locks=100");
    let receiver = Receiver::start(|request| if request.body == "0" { 403 } else { 200 });
    let push = Push::start("blocked", &receiver, "--max-hold 100ms");
    wait_until("the other records have arrived", &mut || delivered(&receiver) == 119);
    let stderr = push.stop();
    assert!(stderr.contains("blocked-0 at offset 0 released after delivery 1"), "{stderr}");
    assert!(stderr.contains("blocked-0 at offset 0 dropped after delivery 2"), "{stderr}");
}

#[test]
fn under_key_order_a_failing_record_ends_and_an_outage_uses_no_attempt() {
    for (status, flags) in [(400, ""), (500, "--retry-backoff 10ms"), (403, "")] {
        let topic = format!("one-key-{status}");
        run(broker(), &format!("topic create {topic} -p 1 --wait -q"));
        run_with_stdin(broker(), &format!("console-producer -t {topic} --key k -q"), "bad\ngood\n");
        run(broker(), &format!("topic create dlq.{topic} -p 1 -c errors.deadletterqueue.group.enable=true --wait -q"));
        run(broker(), &format!("config set group {topic} errors.deadletterqueue.topic.name=dlq.{topic}"));
        run(broker(), &format!("config set group {topic} share.delivery.count.limit=2"));
        let requests = AtomicUsize::new(0);
        let receiver = Receiver::start(move |request| {
            if request.body == "bad" {
                return status;
            }
            [429, 502, 503, 504].get(requests.fetch_add(1, SeqCst) / 3).copied().unwrap_or(200)
        });
        let push = Push::start(&topic, &receiver, &format!("--ordering key --max-hold 10ms {flags}"));
        wait_until("the next record has arrived", &mut || delivered(&receiver) == 1);
        let stderr = push.stop();
        assert!(stderr.contains("at offset 0 dropped after delivery 2"), "{stderr}");
        assert_eq!(receiver.answered(200)[0].headers["kq-delivery-count"], "1");
    }
}

#[test]
fn under_key_order_a_broken_receiver_loses_nothing_without_a_dead_letter_topic() {
    for (status, flags) in [(400, ""), (500, "--retry-backoff 10ms"), (403, "")] {
        let topic = format!("kept-key-{status}");
        run(broker(), &format!("topic create {topic} -p 1 --wait -q"));
        run_with_stdin(broker(), &format!("console-producer -t {topic} --key k -q"), "first\nsecond\n");
        without_dead_letters(&topic);
        run(broker(), &format!("config set group {topic} share.delivery.count.limit=2"));
        let requests = AtomicUsize::new(0);
        let receiver = Receiver::start(move |_| if requests.fetch_add(1, SeqCst) < 25 { status } else { 200 });
        let push = Push::start(&topic, &receiver, &format!("--ordering key --max-hold 10ms {flags}"));
        push.wait_for("fix that, or set the group config");
        wait_until("both records have arrived", &mut || delivered(&receiver) == 2);
        assert!(push.stop().ends_with("Delivered 2 records and rejected 0\n"));
        assert_eq!(receiver.answered(200)[0].headers["kq-delivery-count"], "1");
    }
}

#[test]
fn a_large_batch_is_not_downloaded_for_every_few_records() {
    const RECORDS: usize = 1000;
    run(broker(), "topic create bulky -p 1 --wait -q");
    let lines: Vec<String> = (0..RECORDS).map(|number| format!("{number:0900}\n")).collect();
    let produce = "console-producer -t bulky -q --batch-size 1000000 -X linger.ms=10000";
    run_with_stdin(broker(), produce, &lines.concat());
    let receiver = Receiver::start(|_| 200);
    let push = Push::start("bulky", &receiver, "-vv");
    wait_until("all records have arrived", &mut || delivered(&receiver) == RECORDS);
    let stderr = push.stop();
    let size = |line: &str| line.split_once("-> ShareFetch v2, ")?.1.strip_suffix(" bytes")?.parse::<usize>().ok();
    let downloads = stderr.lines().filter_map(size).sum::<usize>() / (RECORDS * 900);
    assert_eq!(downloads, 1);
}

/// Checks that the request is signed with [`KEY`], and returns the signed header lines.
fn verify_signature(Request { mut headers, body, .. }: Request) -> String {
    let signature = headers.remove("kq-signature").expect("a signature");
    let (time, digest) = signature.trim_start_matches("t=").split_once(",v1=").expect("t=TIME,v1=DIGEST");
    headers.retain(|name, _| name.starts_with("kq-"));
    let lines = headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect::<Vec<_>>().concat();
    let key = hmac::Key::new(hmac::HMAC_SHA256, KEY.as_bytes());
    let tag = hmac::sign(&key, format!("{time}\n{lines}\n{body}").as_bytes());
    assert_eq!(digest, tag.as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat());
    lines
}

#[test]
fn a_request_has_encoded_headers_and_a_signature() {
    run(broker(), "topic create signed -p 1 -c retention.ms=-1 --wait -q");
    let record = r#"{"key":"k\r\nX: é","value":"body","timestamp":5,"headers":[{"key":"a b","value":"1&2"}]}"#;
    run_with_stdin(broker(), "console-producer -t signed --input json -q", &format!("{record}\n"));
    let receiver = Receiver::start(|_| 200);
    let push = Push::start("signed", &receiver, "--hmac-env KEY -H Authorization:token -H Content-Type:text/plain -vv");
    wait_until("the record has arrived", &mut || delivered(&receiver) == 1);
    let stderr = push.stop();
    assert!(!stderr.contains(KEY) && !stderr.contains("token"), "{stderr}");

    let request = receiver.answered(200).remove(0);
    assert_eq!([&request.headers["authorization"], &request.headers["content-type"]], ["token", "text/plain"]);
    expect![[r#"
        kq-delivery-count:1
        kq-headers:a%20b=1%262
        kq-key:k%0D%0AX%3A%20%C3%A9
        kq-offset:0
        kq-partition:0
        kq-timestamp:5
        kq-topic:signed
    "#]]
    .assert_eq(&verify_signature(request));
}

#[test]
fn a_byte_order_mark_is_not_part_of_the_key_or_of_a_header() {
    fill("marked-files", 1, 1);
    let key = file("key", format!("\u{feff}{KEY}\r\n\r\n").as_bytes());
    let headers = file("headers", "\u{feff}Authorization: Bearer x\r\n".as_bytes());
    let receiver = Receiver::start(|_| 200);
    let mut command = Push::command("marked-files", &receiver, "");
    let push = Push::spawn(command.arg("--hmac-file").arg(key).arg("--header-file").arg(headers));
    wait_until("the record has arrived", &mut || delivered(&receiver) == 1);
    push.stop();
    let request = receiver.answered(200).remove(0);
    assert_eq!(request.headers["authorization"], "Bearer x");
    verify_signature(request);
}

#[test]
fn invalid_flags_are_refused_without_showing_secrets() {
    check_without_broker(
        "push",
        "push -t t -g g --url ftp://127.0.0.1/secret
         push -t t -g g --url http://user:secret@127.0.0.1/
         push -t t -g g --url http://127.0.0.1/ -H 'Bearer secret'
         push -t t -g g --url http://127.0.0.1/ -H 'Kq-Offset: 1'
         push -t t -g g --url http://127.0.0.1/ --hmac-env secret",
        expect![[r#"
            $ kq push -t t -g g --url ftp://127.0.0.1/secret
            ! error: --url: expected an http:// or https:// URL
            exit 2
            $ kq push -t t -g g --url http://user:secret@127.0.0.1/
            ! error: --url contains credentials, which other users can see in the process list
            !   hint:  put an Authorization header in a file, and pass it with --header-file
            exit 2
            $ kq push -t t -g g --url http://127.0.0.1/ -H 'Bearer secret'
            ! error: --header: expected NAME: VALUE
            exit 2
            $ kq push -t t -g g --url http://127.0.0.1/ -H 'Kq-Offset: 1'
            ! error: --header: kq-offset is reserved for kq
            exit 2
            $ kq push -t t -g g --url http://127.0.0.1/ --hmac-env secret
            ! error: --hmac-env: no environment variable has this name
            !   hint:  pass the name of the variable, not its value
            exit 2
        "#]],
    );
}

#[test]
fn a_record_that_alone_fails_waits_on_the_broker() {
    fill("patient", 1, 30);
    let fails = |request: &Request| request.body == "3" && request.headers["kq-delivery-count"] == "1";
    let receiver = Receiver::start(move |request| if fails(request) { 500 } else { 200 });
    let push = Push::start("patient", &receiver, "--retry-backoff 200ms --max-in-flight 1");
    wait_until("all records have arrived", &mut || delivered(&receiver) == 30);
    let stderr = push.stop();
    assert!(stderr.ends_with("Delivered 30 records and rejected 0\n"), "{stderr}");
}
