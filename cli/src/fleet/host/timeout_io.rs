//! Pipes with an idle timeout. A read or write that makes no progress in time fails with [`ErrorKind::TimedOut`].

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Interval between checks of the cancel flag.
const CANCEL_INTERVAL: Duration = Duration::from_millis(50);

/// An idle timeout shared by all pipes of a process. It is adjusted for each request.
#[derive(Clone, Debug)]
pub(crate) struct IdleTimeout(Arc<Mutex<Limits>>);

#[derive(Clone, Debug)]
struct Limits {
    silence: Duration,
    cancel: Option<Arc<AtomicBool>>,
}

impl IdleTimeout {
    pub(crate) fn new(silence: Duration) -> IdleTimeout {
        IdleTimeout(Arc::new(Mutex::new(Limits { silence, cancel: None })))
    }

    pub(crate) fn set(&self, silence: Duration) {
        self.limits().silence = silence;
    }

    pub(crate) fn get(&self) -> Duration {
        self.limits().silence
    }

    /// Makes waits fail early once `cancel` is set.
    pub(crate) fn cancel_on(&self, cancel: Option<Arc<AtomicBool>>) {
        self.limits().cancel = cancel;
    }

    fn limits(&self) -> MutexGuard<'_, Limits> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One end of a pipe, with a timeout. The other end stays blocking.
pub(crate) struct TimeoutPipe<P> {
    pipe: P,
    timeout: IdleTimeout,
}

impl<P: AsFd> TimeoutPipe<P> {
    /// Wraps `pipe` and makes it non-blocking.
    ///
    /// # Errors
    /// The pipe's flags cannot be changed.
    pub(crate) fn new(pipe: P, timeout: &IdleTimeout) -> io::Result<TimeoutPipe<P>> {
        fcntl_setfl(&pipe, fcntl_getfl(&pipe)? | OFlags::NONBLOCK)?;
        Ok(TimeoutPipe { pipe, timeout: timeout.clone() })
    }

    fn wait(&self, ready: PollFlags) -> io::Result<()> {
        let Limits { silence, cancel } = self.timeout.limits().clone();
        let began = Instant::now();
        loop {
            if cancel.as_ref().is_some_and(|cancel| cancel.load(Ordering::SeqCst)) {
                // Not `ErrorKind::Interrupted`, which readers retry.
                return Err(io::Error::other("cancelled"));
            }
            let left = silence.saturating_sub(began.elapsed());
            let pause = if cancel.is_some() { left.min(CANCEL_INTERVAL) } else { left };
            let tv_sec = i64::try_from(pause.as_secs()).unwrap_or(i64::MAX);
            let most = Timespec { tv_sec, tv_nsec: i64::from(pause.subsec_nanos()) };
            match poll(&mut [PollFd::new(&self.pipe, ready)], Some(&most)) {
                Ok(0) if pause < left => {}
                Ok(0) => return Err(io::Error::new(ErrorKind::TimedOut, format!("no activity for {silence:?}"))),
                Ok(_) | Err(rustix::io::Errno::INTR) => return Ok(()),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

impl Read for TimeoutPipe<PipeReader> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.pipe.read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.wait(PollFlags::IN)?,
                read => return read,
            }
        }
    }
}

impl Write for TimeoutPipe<PipeWriter> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            match self.pipe.write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.wait(PollFlags::OUT)?,
                written => return written,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_succeed_in_time_and_time_out_when_idle() {
        let (reader, mut far) = io::pipe().unwrap();
        let timeout = IdleTimeout::new(Duration::from_secs(60));
        let mut reader = TimeoutPipe::new(reader, &timeout).unwrap();
        let writer = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_millis(30));
            far.write_all(b"word").unwrap();
            far
        });
        let mut word = [0; 4];
        reader.read_exact(&mut word).unwrap();
        let far = writer.join().unwrap();
        timeout.set(Duration::from_millis(20));
        assert_eq!(reader.read(&mut word).unwrap_err().kind(), ErrorKind::TimedOut);
        drop(far);
        assert_eq!(reader.read(&mut word).unwrap(), 0);
    }

    #[test]
    fn the_cancel_flag_ends_a_wait() {
        let (reader, _far) = io::pipe().unwrap();
        let timeout = IdleTimeout::new(2 * CANCEL_INTERVAL);
        let cancel = Arc::new(AtomicBool::new(false));
        timeout.cancel_on(Some(Arc::clone(&cancel)));
        let mut reader = TimeoutPipe::new(reader, &timeout).unwrap();
        assert_eq!(reader.read(&mut [0]).unwrap_err().kind(), ErrorKind::TimedOut);
        cancel.store(true, Ordering::SeqCst);
        assert_eq!(reader.read_exact(&mut [0]).unwrap_err().kind(), ErrorKind::Other);
    }

    #[test]
    fn writes_time_out_when_the_pipe_is_full() {
        let (_far, writer) = io::pipe().unwrap();
        let mut writer = TimeoutPipe::new(writer, &IdleTimeout::new(Duration::from_millis(20))).unwrap();
        assert_eq!(writer.write_all(&vec![0; 4 << 20]).unwrap_err().kind(), ErrorKind::TimedOut);
    }
}
