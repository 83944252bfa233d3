//! A log directory whose writes hang for longer than `log.dir.stall.timeout.ms`.

use crate::broker::{eventually, read_server_log};
use crate::client::{batch, produce};
use crate::setup::scratch;
use crate::slow_disk::{Delay, create_topics, delayed_writes, rename_data, start};
use kq::api::produce::Produce;

const HUNG_WRITES: Delay = Delay { calls: "pwrite64,pwritev,pwritev2", duration: "9s", cores: Some(2) };

#[test]
fn retries_to_a_hung_directory_stop_neither_another_directory_nor_a_shutdown() {
    let dir = scratch("hung-disk").canonicalize().unwrap();
    let broker = start(&dir, &HUNG_WRITES, &["log.dir.stall.timeout.ms=2000", "queued.max.request.bytes=4194304"]);
    let (mut fast, mut slow) = create_topics(std::slice::from_ref(&broker), std::slice::from_ref(&dir), &[]);
    rename_data(&dir, "stalled");
    slow.send::<Produce>(7, &produce("slow", 0, 1, &batch(&["hung"]))).unwrap();
    eventually("a write hangs", || delayed_writes(&dir).0 > 0);
    let files = broker.open_files();
    let large = batch(&[&"x".repeat(500_000)]);
    for _ in 0..40 {
        broker.client().send::<Produce>(7, &produce("slow", 0, 1, &large)).unwrap();
    }

    broker.wait_for_log("data is stalled");
    assert_eq!(fast.produce("fast", 0, -1, &large), (0, 1));
    // The network threads that have started meanwhile have descriptors too.
    eventually("the closed connections are released", || broker.open_files() < files + 15);
    assert_eq!(delayed_writes(&dir).1, 0, "the write has returned");
    assert_eq!(broker.stop(), Some(1));
    assert!(read_server_log(&dir).contains("cannot stop cleanly: log directory"));
}
