//! Unified diffs between texts.

use similar::{Algorithm, DiffOp, DiffTag, capture_diff_slices_deadline, group_diff_ops};
use std::fmt::Write;
use std::time::{Duration, Instant};

/// Number of context lines.
const CONTEXT_LINES: usize = 3;
/// After this time, the regions that are not yet aligned are shown as whole replacements.
const DIFF_TIME_MAX: Duration = Duration::from_millis(500);

/// The unified diff of two named texts, or `None` if the texts are equal.
pub fn unified([old_name, new_name]: [&str; 2], old: &str, new: &str) -> Option<String> {
    if old == new {
        return None;
    }
    // The text API of `similar` would also end lines at a lone CR, and omit a length of 1 from hunk headers.
    let old: Vec<&str> = old.split_inclusive('\n').collect();
    let new: Vec<&str> = new.split_inclusive('\n').collect();
    let deadline = Instant::now() + DIFF_TIME_MAX;
    let ops = capture_diff_slices_deadline(Algorithm::Myers, old.as_slice(), new.as_slice(), Some(deadline));
    let mut out = format!("--- {old_name}\n+++ {new_name}\n");
    for hunk in group_diff_ops(ops, CONTEXT_LINES) {
        write_header(&mut out, &hunk);
        for op in &hunk {
            if op.tag() == DiffTag::Equal {
                write_lines(&mut out, ' ', &old[op.old_range()]);
            } else {
                write_lines(&mut out, '-', old.get(op.old_range()).unwrap_or_default());
                write_lines(&mut out, '+', new.get(op.new_range()).unwrap_or_default());
            }
        }
    }
    Some(out)
}

fn write_header(out: &mut String, hunk: &[DiffOp]) {
    // Only a hunk at the start of the file has no leading context.
    let (old_start, new_start) = match hunk.first() {
        Some(&DiffOp::Equal { old_index, new_index, .. }) => (old_index, new_index),
        _ => (0, 0),
    };
    let range = |start: usize, length: usize| format!("{},{length}", start + usize::from(length > 0));
    let old = range(old_start, hunk.iter().map(|op| op.old_range().len()).sum());
    let new = range(new_start, hunk.iter().map(|op| op.new_range().len()).sum());
    let _ = writeln!(out, "@@ -{old} +{new} @@");
}

fn write_lines(out: &mut String, sign: char, lines: &[&str]) {
    for line in lines {
        let end = if line.ends_with('\n') { "" } else { "\n\\ No newline at end of file\n" };
        let _ = write!(out, "{sign}{line}{end}");
    }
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
        .assert_eq(&unified(["/f"; 2], old, new).unwrap());
        assert_eq!(unified(["/f"; 2], old, old), None);
        assert!(unified(["/f"; 2], "", "new\n").unwrap().contains("@@ -0,0 +1,1 @@\n+new\n"));
    }

    #[test]
    fn large_unrelated_files_are_one_replacement() {
        let lines = |prefix: &str| (0..100_000).map(|n| format!("{prefix}{n}\n")).collect::<String>();
        let diff = unified(["/f"; 2], &lines("a"), &lines("b")).unwrap();
        assert!(diff.starts_with("--- /f\n+++ /f\n@@ -1,100000 +1,100000 @@\n-a0\n"));
        assert_eq!(diff.lines().count(), 200_003);
    }
}
