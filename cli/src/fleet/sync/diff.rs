//! Unified diffs between a local text file and the host's copy.

use super::entry::Entry;
use super::op::Op;
use crate::fleet::agent::Link;
use std::fmt::Write;
use std::fs;
use std::io;
use std::path::Path;

/// Number of context lines.
const CONTEXT_LINES: usize = 3;
/// Above this number of line pairs, the differing region is shown as one replacement.
const PAIRS_MAX: usize = 4_000_000;

/// Fetches the host's copy of a file and returns the diff.
pub fn show(link: &mut Link, number: u32, from: &Path, entry: &Entry) -> io::Result<Option<String>> {
    link.send(&Op::Show(number).encode())?;
    link.flush()?;
    let mut old = Vec::new();
    link.receive(&mut old)?;
    let Ok(new) = fs::read(from) else { return Ok(None) };
    let path = entry.path.display().to_string();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    Ok(match (text(old), text(new)) {
        (Some(old), Some(new)) => unified(&path, &old, &new),
        _ => Some(format!("--- {path}\n+++ {path}\n(not text)\n")),
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DiffLine<'a> {
    Both(&'a str),
    Old(&'a str),
    New(&'a str),
}

/// The unified diff, or `None` if the texts are equal.
pub fn unified(path: &str, old: &str, new: &str) -> Option<String> {
    let lines =
        compared(&old.split_inclusive('\n').collect::<Vec<_>>(), &new.split_inclusive('\n').collect::<Vec<_>>());
    let differs: Vec<usize> = (0..lines.len()).filter(|at| !matches!(lines[*at], DiffLine::Both(_))).collect();
    let mut out = format!("--- {path}\n+++ {path}\n");
    let mut rest = differs.as_slice();
    while let Some(first) = rest.first() {
        let together = rest.windows(2).take_while(|pair| pair[1] - pair[0] <= 2 * CONTEXT_LINES).count() + 1;
        let (from, to) =
            (first.saturating_sub(CONTEXT_LINES), (rest[together - 1] + CONTEXT_LINES + 1).min(lines.len()));
        rest = &rest[together..];
        let count = |lines: &[DiffLine]| {
            let (old, new) = (
                |line: &&DiffLine| !matches!(line, DiffLine::New(_)),
                |line: &&DiffLine| !matches!(line, DiffLine::Old(_)),
            );
            (lines.iter().filter(old).count(), lines.iter().filter(new).count())
        };
        let (starts, lengths) = (count(&lines[..from]), count(&lines[from..to]));
        let start = |start: usize, length: usize| start + usize::from(length > 0);
        let _ = writeln!(
            out,
            "@@ -{},{} +{},{} @@",
            start(starts.0, lengths.0),
            lengths.0,
            start(starts.1, lengths.1),
            lengths.1
        );
        for line in &lines[from..to] {
            let (sign, text) = match line {
                DiffLine::Both(text) => (' ', text),
                DiffLine::Old(text) => ('-', text),
                DiffLine::New(text) => ('+', text),
            };
            let end = if text.ends_with('\n') { "" } else { "\n\\ No newline at end of file\n" };
            let _ = write!(out, "{sign}{text}{end}");
        }
    }
    (!differs.is_empty()).then_some(out)
}

/// Aligns the lines by their longest common subsequence.
fn compared<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<DiffLine<'a>> {
    let head = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let tail = old[head..].iter().rev().zip(new[head..].iter().rev()).take_while(|(a, b)| a == b).count();
    let (was, is) = (&old[head..old.len() - tail], &new[head..new.len() - tail]);
    let mut lines: Vec<DiffLine> = old[..head].iter().map(|line| DiffLine::Both(line)).collect();
    let (mut i, mut j) = (0, 0);
    if was.len().saturating_mul(is.len()) <= PAIRS_MAX {
        // The length of the longest common subsequence of each pair of suffixes.
        let width = is.len() + 1;
        let mut common = vec![0u32; (was.len() + 1) * width];
        for a in (0..was.len()).rev() {
            for b in (0..is.len()).rev() {
                common[a * width + b] = match was[a] == is[b] {
                    true => common[(a + 1) * width + b + 1] + 1,
                    false => common[(a + 1) * width + b].max(common[a * width + b + 1]),
                };
            }
        }
        while i < was.len() && j < is.len() {
            if was[i] == is[j] {
                lines.push(DiffLine::Both(was[i]));
                (i, j) = (i + 1, j + 1);
            } else if common[(i + 1) * width + j] >= common[i * width + j + 1] {
                lines.push(DiffLine::Old(was[i]));
                i += 1;
            } else {
                lines.push(DiffLine::New(is[j]));
                j += 1;
            }
        }
    }
    lines.extend(was[i..].iter().map(|line| DiffLine::Old(line)));
    lines.extend(is[j..].iter().map(|line| DiffLine::New(line)));
    lines.extend(old[old.len() - tail..].iter().map(|line| DiffLine::Both(line)));
    lines
}

#[cfg(test)]
mod tests {
    use super::unified;
    use expect_test::expect;

    #[test]
    fn differences_read_as_in_diff() {
        let old = "a=1\nb=2\nc=3\nd=4\ne=5\nf=6\ng=7\nh=8\ni=9\nj=10\nk=11\n";
        let new = "a=1\nb=two\nc=3\nd=4\ne=5\nf=6\ng=7\nh=8\ni=9\nj=10\nk=11\nl=12";
        expect![[r#"
            --- /f
            +++ /f
            @@ -1,5 +1,5 @@
             a=1
            -b=2
            +b=two
             c=3
             d=4
             e=5
            @@ -9,3 +9,4 @@
             i=9
             j=10
             k=11
            +l=12
            \ No newline at end of file
        "#]]
        .assert_eq(&unified("/f", old, new).unwrap());
        assert_eq!(unified("/f", old, old), None);
        assert!(unified("/f", "", "new\n").unwrap().contains("@@ -0,0 +1,1 @@\n+new\n"));
    }
}
