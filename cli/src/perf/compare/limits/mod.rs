//! Hardware baselines: the best this machine's sockets, page cache and disk can do for the same bytes without a broker.

mod echo;

use super::child::check_interrupt;
use super::disk::recreate_dir;
use super::measure::Measure;
use super::plan::Baseline;
use super::report::Limit;
use crate::compare::bench::Bench;
use crate::histogram::Histogram;
use kq_cli_base::failure::Failure;
use rustix::net::sockopt::set_tcp_nodelay;
use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Duration of each measurement.
const TIME: Duration = Duration::from_secs(1);
/// Writes wrap around to the start of the file at this size.
const FILE_BYTES_MAX: u64 = 1 << 30;
/// Size of the read buffer.
const READ_BYTES: usize = 256 << 10;
/// The request that triggers each send.
const REQUEST: [u8; 64] = [7; 64];
/// Size of the file that is sent.
const SENT_FILE_BYTES: u64 = 64 << 20;
const MB: f64 = 1_048_576.0;

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::new("LIMIT", "cannot measure the hardware baseline").because(error)
}

/// Returns both ends of a loopback connection.
fn pair() -> Result<(TcpStream, TcpStream), Failure> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(failed)?;
    let near = TcpStream::connect(listener.local_addr().map_err(failed)?).map_err(failed)?;
    let (far, _) = listener.accept().map_err(failed)?;
    for stream in [&near, &far] {
        set_tcp_nodelay(stream, true).map_err(failed)?;
        for time in [TcpStream::set_read_timeout, TcpStream::set_write_timeout] {
            time(stream, Some(TIME * 5)).map_err(failed)?;
        }
    }
    Ok((near, far))
}

fn join_thread(thread: JoinHandle<()>) -> Result<(), Failure> {
    thread.join().map_err(|_| failed("a thread panicked"))
}

/// Measures the baseline `bound` in units of `measure`.
///
/// # Errors
/// Fails on socket or file errors, or if the user interrupts.
pub fn measure(bench: &Bench<'_>, bound: Baseline, measure: Measure) -> Result<Limit, Failure> {
    check_interrupt(&bench.stop)?;
    let dir = bench.work.join("limit");
    recreate_dir(&dir)?;
    let limit = |about: String, value: f64| Limit { about, measure, value };
    let found = match bound {
        Baseline::Echo { request_bytes, answer_bytes, connections, in_flight } => {
            let rate = echo::requests_per_sec((request_bytes, answer_bytes), connections, in_flight, TIME)?;
            limit(format!("sockets only, {request_bytes} B requests and {answer_bytes} B responses"), rate)
        }
        Baseline::Copy(bytes) => {
            limit(format!("socket to page cache, {bytes} B per send"), measure_copy(&dir.join("data"), bytes)?)
        }
        Baseline::Send(bytes) => {
            limit(format!("cached file to socket, {bytes} B per request"), measure_sendfile(&dir.join("data"), bytes)?)
        }
        Baseline::Sync { bytes, at_once, files } => {
            let synced = measure_sync(&dir, bytes, at_once, files)?;
            let how = if files == 1 { "fdatasync".to_string() } else { format!("syncfs over {files} files") };
            limit(format!("append {at_once} × {bytes} B, then {how}"), synced.in_units_of(measure))
        }
    };
    let _ = std::fs::remove_dir_all(&dir);
    Ok(found)
}

fn measure_copy(path: &Path, bytes: u32) -> Result<f64, Failure> {
    let (mut near, mut far) = pair()?;
    let sender = std::thread::spawn(move || {
        let chunk = vec![0x5a; bytes as usize];
        let until = Instant::now() + TIME;
        while Instant::now() < until && near.write_all(&chunk).is_ok() {}
    });
    let file = File::create(path).map_err(failed)?;
    let mut buffer = vec![0; READ_BYTES];
    let mut total = 0u64;
    let began = Instant::now();
    loop {
        let got = far.read(&mut buffer).map_err(failed)?;
        if got == 0 {
            break;
        }
        file.write_all_at(&buffer[..got], total % FILE_BYTES_MAX).map_err(failed)?;
        total += got as u64;
    }
    let rate = total as f64 / MB / began.elapsed().as_secs_f64();
    join_thread(sender).map(|()| rate)
}

fn measure_sendfile(path: &Path, bytes: u32) -> Result<f64, Failure> {
    let file = File::create_new(path).map_err(failed)?;
    file.write_all_at(&vec![0x5a; SENT_FILE_BYTES as usize], 0).map_err(failed)?;
    let file = File::open(path).map_err(failed)?;
    let (mut near, mut far) = pair()?;
    let server = std::thread::spawn(move || {
        let mut ask = REQUEST;
        let mut at = 0u64;
        while far.read_exact(&mut ask).is_ok() {
            let mut left = bytes as usize;
            at = if at + u64::from(bytes) > SENT_FILE_BYTES { 0 } else { at };
            while left > 0 {
                match rustix::fs::sendfile(&far, &file, Some(&mut at), left) {
                    Ok(0) | Err(_) => return,
                    Ok(got) => left -= got,
                }
            }
        }
    });
    let mut buffer = vec![0; bytes as usize];
    let mut total = 0u64;
    let began = Instant::now();
    while began.elapsed() < TIME {
        near.write_all(&REQUEST).and_then(|()| near.read_exact(&mut buffer)).map_err(failed)?;
        total += u64::from(bytes);
    }
    let rate = total as f64 / MB / began.elapsed().as_secs_f64();
    drop(near);
    join_thread(server).map(|()| rate)
}

/// Results of the group commit (append, then sync) baseline.
struct SyncResult {
    commits: Histogram,
    requests_per_sec: f64,
    mb_per_sec: f64,
}

impl SyncResult {
    fn in_units_of(&self, measure: Measure) -> f64 {
        match measure {
            Measure::RequestsPerSec => self.requests_per_sec,
            Measure::MbPerSec => self.mb_per_sec,
            Measure::P99 | Measure::SyncedP99 => self.commits.quantile_ms(0.99),
            _ => self.commits.quantile_ms(0.5),
        }
    }
}

fn measure_sync(dir: &Path, bytes: u32, at_once: u32, files: u32) -> Result<SyncResult, Failure> {
    let folder = File::open(dir).map_err(failed)?;
    let open = |index: u32| File::create(dir.join(index.to_string())).map_err(failed);
    let mut logs = (0..files.max(1)).map(open).collect::<Result<Vec<File>, Failure>>()?;
    let together = if files == 1 { bytes * at_once } else { bytes };
    let chunk = vec![0x5a; together as usize];
    let appends = if files == 1 { 1 } else { at_once };
    let mut commits = Histogram::default();
    let mut turn = 0usize;
    let began = Instant::now();
    while began.elapsed() < TIME {
        let start = Instant::now();
        for _ in 0..appends {
            let count = logs.len();
            logs[turn % count].write_all(&chunk).map_err(failed)?;
            turn += 1;
        }
        match files {
            1 => logs[0].sync_data().map_err(failed)?,
            _ => rustix::fs::syncfs(&folder).map_err(failed)?,
        }
        commits.add(start.elapsed(), 1);
    }
    let rate = commits.count() as f64 / began.elapsed().as_secs_f64();
    let requests_per_sec = rate * f64::from(at_once);
    Ok(SyncResult { commits, requests_per_sec, mb_per_sec: requests_per_sec * f64::from(bytes) / MB })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values depend on the machine, so this only checks that each measurement finishes with a positive result.
    #[test]
    fn every_limit_can_be_measured() {
        let dir = tempfile::tempdir().unwrap();
        assert!(measure_copy(&dir.path().join("a"), 16_384).unwrap() > 0.0);
        assert!(measure_sendfile(&dir.path().join("b"), 65_536).unwrap() > 0.0);
        let found = measure_sync(dir.path(), 200, 8, 1).unwrap();
        assert!(found.in_units_of(Measure::RequestsPerSec) > 0.0 && found.in_units_of(Measure::P50) > 0.0);
        assert!(measure_sync(dir.path(), 200, 8, 4).unwrap().in_units_of(Measure::MbPerSec) > 0.0);
    }
}
