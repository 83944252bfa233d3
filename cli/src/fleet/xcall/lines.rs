//! Splits a command's output into whole lines, and finds the end marker in it.
//!
//! Neither the exit nor the end of a stream shows that a command's output has arrived: the exit status overtakes output
//! in transit, and a background process can hold a stream open. So the wrapper prints a marker after the command.

/// Maximum bytes buffered while waiting for the end of a line.
const LINE_MAX: usize = 64 << 10;

/// A part of a stream.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Piece {
    /// Whole lines, except before a marker, at the end of the stream, and within a very long line.
    Lines(Vec<u8>),
    Marker,
}

/// The splitter of one stream.
pub(crate) struct Splitter {
    /// Its only newline is its last byte.
    marker: Vec<u8>,
    held: Vec<u8>,
}

impl Splitter {
    pub(crate) fn new(marker: &str) -> Splitter {
        Splitter { marker: marker.as_bytes().to_vec(), held: Vec::new() }
    }

    /// Adds the result of a read, which is empty at the end of the stream. Returns the pieces that are complete.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Vec<Piece> {
        self.held.extend_from_slice(bytes);
        let whole = match self.held.iter().rposition(|byte| *byte == b'\n') {
            _ if bytes.is_empty() => self.held.len(),
            Some(last) => last + 1,
            // The last bytes may be the start of a marker.
            None if self.held.len() >= LINE_MAX + self.marker.len() => self.held.len() - self.marker.len(),
            None => 0,
        };
        let mut pieces = Vec::new();
        let mut lines = Vec::with_capacity(whole);
        for line in self.held[..whole].split_inclusive(|byte| *byte == b'\n') {
            let before_marker = line.strip_suffix(self.marker.as_slice());
            lines.extend_from_slice(before_marker.unwrap_or(line));
            if before_marker.is_some() {
                pieces.extend([Piece::Lines(std::mem::take(&mut lines)), Piece::Marker]);
            }
        }
        self.held.drain(..whole);
        pieces.push(Piece::Lines(lines));
        pieces.retain(|piece| !matches!(piece, Piece::Lines(lines) if lines.is_empty()));
        pieces
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKER: &str = "\x1eend\n";

    fn lines(text: &str) -> Piece {
        Piece::Lines(text.as_bytes().to_vec())
    }

    #[test]
    fn a_marker_completes_the_last_line_and_is_removed() {
        let mut splitter = Splitter::new(MARKER);
        assert_eq!(splitter.push(b"one\ntwo\x1een"), [lines("one\n")]);
        assert_eq!(
            splitter.push(b"d\n\x1eend\nthree\nfour"),
            [lines("two"), Piece::Marker, Piece::Marker, lines("three\n")]
        );
        assert_eq!(splitter.push(b""), [lines("four")]);
    }

    #[test]
    fn a_long_line_is_not_cut_within_a_marker() {
        let text = "x".repeat(LINE_MAX + MARKER.len());
        for cut in 0..MARKER.len() {
            let mut splitter = Splitter::new(MARKER);
            let (start, end) = MARKER.split_at(cut);
            assert_eq!(splitter.push(format!("{text}{start}").as_bytes()), [lines(&text[..LINE_MAX + cut])]);
            assert_eq!(splitter.push(end.as_bytes()), [lines(&text[LINE_MAX + cut..]), Piece::Marker]);
        }
    }
}
