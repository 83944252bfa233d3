//! [`OpenFiles`]: the few closed segments of a log whose files are kept open for reading.

use kq_base::types::Offset;

const OPEN_SEGMENTS_MAX: usize = 4;

/// Each file with its segment's base offset, least recently used first.
#[derive(Clone)]
pub(super) struct OpenFiles<F>(Vec<(Offset, F)>);

impl<F: Clone> OpenFiles<F> {
    pub(crate) fn new() -> Self {
        OpenFiles(Vec::new())
    }

    pub(crate) fn get(&mut self, base: Offset) -> Option<F> {
        let at = self.0.iter().position(|(open, _)| *open == base)?;
        let entry = self.0.remove(at);
        let file = entry.1.clone();
        self.0.push(entry);
        Some(file)
    }

    pub(crate) fn insert(&mut self, base: Offset, file: F) {
        if self.0.len() >= OPEN_SEGMENTS_MAX {
            self.0.remove(0);
        }
        self.0.push((base, file));
    }

    pub(crate) fn close_below(&mut self, base: Offset) {
        self.0.retain(|(open, _)| *open >= base);
    }

    pub(crate) fn close_from(&mut self, base: Offset) {
        self.0.retain(|(open, _)| *open < base);
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}
