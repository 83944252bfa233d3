//! Pipes with an idle timeout. A read or write that makes no progress in time fails with [`ErrorKind::TimedOut`].

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read, Write};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// An idle timeout shared by all pipes of a process. It is adjusted for each request.
#[derive(Clone, Debug)]
pub struct IdleTimeout(Arc<AtomicU64>);

impl IdleTimeout {
    pub fn new(silence: Duration) -> IdleTimeout {
        let timeout = IdleTimeout(Arc::default());
        timeout.set(silence);
        timeout
    }

    pub fn set(&self, silence: Duration) {
        self.0.store(u64::try_from(silence.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub fn get(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }
}

/// One end of a pipe, with a timeout. The other end stays blocking.
pub struct TimeoutPipe<P> {
    pipe: P,
    timeout: IdleTimeout,
}

impl<P: AsFd> TimeoutPipe<P> {
    /// Wraps `pipe` and makes it non-blocking.
    ///
    /// # Errors
    /// The pipe's flags cannot be changed.
    pub fn new(pipe: P, timeout: &IdleTimeout) -> io::Result<TimeoutPipe<P>> {
        fcntl_setfl(&pipe, fcntl_getfl(&pipe)? | OFlags::NONBLOCK)?;
        Ok(TimeoutPipe { pipe, timeout: timeout.clone() })
    }

    fn wait(&self, ready: PollFlags) -> io::Result<()> {
        let silence = self.timeout.get();
        let most = Timespec { tv_sec: silence.as_secs() as i64, tv_nsec: i64::from(silence.subsec_nanos()) };
        match poll(&mut [PollFd::new(&self.pipe, ready)], Some(&most)) {
            Ok(0) => Err(io::Error::new(ErrorKind::TimedOut, format!("no activity for {silence:?}"))),
            Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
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
    fn writes_time_out_when_the_pipe_is_full() {
        let (_far, writer) = io::pipe().unwrap();
        let mut writer = TimeoutPipe::new(writer, &IdleTimeout::new(Duration::from_millis(20))).unwrap();
        assert_eq!(writer.write_all(&vec![0; 4 << 20]).unwrap_err().kind(), ErrorKind::TimedOut);
    }
}
