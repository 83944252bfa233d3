//! [`Startup`]: what this process learns of its earlier run, and when.

#[derive(Debug, Default)]
pub(super) struct Startup {
    /// The number of logs that startup still waits for.
    pending_opens: Option<usize>,
    has_unclean_log: bool,
    is_registered: bool,
}

impl Startup {
    /// The count begins at one, so that it cannot reach zero before all logs are requested.
    pub fn begin_opens(&mut self) {
        self.pending_opens = Some(1);
    }

    pub fn open_requested(&mut self) {
        if let Some(pending) = &mut self.pending_opens {
            *pending += 1;
        }
    }

    /// Counts a log as opened or failed. Returns whether it was the last one that startup waits for.
    #[must_use]
    pub fn open_ended(&mut self) -> bool {
        if let Some(pending) = &mut self.pending_opens {
            *pending -= 1;
        }
        self.pending_opens.take_if(|pending| *pending == 0).is_some()
    }

    pub fn unclean_log_found(&mut self) {
        self.has_unclean_log = true;
    }

    pub fn stopped_cleanly(&self) -> bool {
        !self.has_unclean_log
    }

    pub fn registration_replayed(&mut self) {
        self.is_registered = true;
    }

    /// Whether this process's registration has been replayed, so that later leader epochs belong to it.
    pub fn is_registered(&self) -> bool {
        self.is_registered
    }
}
