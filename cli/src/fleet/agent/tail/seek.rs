//! Finds the start position by scanning backwards, so that only the requested part of a long log is read.

use super::Filter;
use super::series::OpenLogFile;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// Returns the index in `files` (newest first) and the offset at which to start reading.
pub(crate) fn start(files: &[OpenLogFile], filter: &Filter<'_>) -> io::Result<(usize, u64)> {
    let question = filter.request;
    let mut wanted = question.lines.unwrap_or(usize::MAX);
    if question.lines.is_none() && question.since.is_none() {
        return Ok((files.len() - 1, 0));
    }
    let mut start = (0, files[0].file.metadata()?.len());
    for (at, open) in files.iter().enumerate() {
        let mut lines = ReverseLines { file: &open.file, begin: open.file.metadata()?.len(), held: Vec::new() };
        while wanted > 0
            && let Some((offset, line)) = lines.next()?
        {
            if filter.is_before_since(&line) {
                return Ok(start);
            }
            if filter.matches(&line) {
                start = (at, offset);
                wanted -= 1;
            }
        }
        if wanted == 0 {
            break;
        }
    }
    Ok(start)
}

/// Reads a file's lines in reverse order.
struct ReverseLines<'a> {
    file: &'a File,
    /// The file offset of the start of `held`.
    begin: u64,
    held: Vec<u8>,
}

impl ReverseLines<'_> {
    fn next(&mut self) -> io::Result<Option<(u64, Vec<u8>)>> {
        const BLOCK: u64 = 64 << 10;
        loop {
            let ends = self.held.len().saturating_sub(1);
            if let Some(before) = self.held[..ends].iter().rposition(|byte| *byte == b'\n') {
                let line = self.held.split_off(before + 1);
                return Ok(Some((self.begin + self.held.len() as u64, line)));
            }
            if self.begin == 0 {
                let line = std::mem::take(&mut self.held);
                return Ok((!line.is_empty()).then_some((0, line)));
            }
            let size = self.begin.min(BLOCK);
            let mut block = vec![0; size as usize];
            self.file.read_exact_at(&mut block, self.begin - size)?;
            block.append(&mut self.held);
            self.held = block;
            self.begin -= size;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::series::series;
    use super::super::{Level, Tail};
    use super::*;
    use std::path::Path;

    fn note(n: usize) -> String {
        let level = if n.is_multiple_of(10) { "WARN " } else { "INFO " };
        format!("2026-01-02T03:{:02}:{:02}.000Z {level} note {n}\n", n / 60 % 60, n % 60)
    }

    /// Checks the start position in three files of 1,000 lines each.
    fn check(dir: &Path, lines: Option<usize>, since: Option<usize>, level: Level, want: (usize, usize)) {
        let path = dir.join("server.log");
        let since = since.map(|n| note(n)[..24].to_owned());
        let question = Tail { path, lines, since, until: None, level, grep: None, follow: false, after: None };
        let files = series(&question.path).unwrap();
        let (at, offset) = start(&files, &Filter { request: &question, grep: None }).unwrap();
        let text = std::fs::read_to_string(dir.join(["server.log", "server.log.1", "server.log.2"][at])).unwrap();
        let line = text[offset as usize..].lines().next().unwrap_or_default();
        assert!(line.ends_with(&format!(" note {}", want.1)), "{line}, not {want:?}");
        assert_eq!(at, want.0);
    }

    #[test]
    fn the_last_lines_are_found_across_files() {
        let dir = tempfile::tempdir().unwrap();
        for (file, from) in [("server.log.2", 0), ("server.log.1", 1000), ("server.log", 2000)] {
            std::fs::write(dir.path().join(file), (from..from + 1000).map(note).collect::<String>()).unwrap();
        }
        check(dir.path(), Some(1), None, Level::Debug, (0, 2999));
        check(dir.path(), Some(1000), None, Level::Debug, (0, 2000));
        check(dir.path(), Some(1001), None, Level::Debug, (1, 1999));
        check(dir.path(), Some(150), None, Level::Warn, (1, 1500));
        check(dir.path(), Some(9999), None, Level::Debug, (2, 0));
        check(dir.path(), None, Some(500), Level::Debug, (2, 500));
        check(dir.path(), Some(10), Some(2995), Level::Debug, (0, 2995));
        check(dir.path(), None, None, Level::Debug, (2, 0));
    }
}
