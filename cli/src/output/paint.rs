//! Colours that distinguish output from different sources.

/// A colour, or none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Paint(Option<u8>);

impl Paint {
    /// The colour for the source with index `index`. Adjacent indexes get different colours.
    pub(crate) fn of(index: usize, colored: bool) -> Paint {
        const CODES: [u8; 6] = [36, 33, 32, 35, 34, 31];
        Paint(colored.then(|| CODES[index % CODES.len()]))
    }

    /// Applies the colour to `text`.
    pub(crate) fn text(self, text: &str) -> String {
        self.0.map_or_else(|| text.to_owned(), |code| format!("\x1b[{code}m{text}\x1b[0m"))
    }
}
