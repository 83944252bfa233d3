//! Groups hosts with identical output, and diffs the groups.

use super::state::CapturedOutput;
use kq_base::collections::SharedSort;
use std::collections::BTreeMap;

/// Groups hosts by output, largest group first. Hosts, and groups of equal size, keep their order.
pub fn folded<'a>(
    calls: impl Iterator<Item = (&'a str, &'a CapturedOutput)>,
) -> Vec<(Vec<&'a str>, &'a CapturedOutput)> {
    let mut indexes: BTreeMap<&CapturedOutput, usize> = BTreeMap::new();
    let mut groups: Vec<(Vec<&str>, &CapturedOutput)> = Vec::new();
    for (host, output) in calls {
        let at = *indexes.entry(output).or_insert(groups.len());
        match groups.get_mut(at) {
            Some((hosts, _)) => hosts.push(host),
            None => groups.push((vec![host], output)),
        }
    }
    groups.shared_sort_by_key(|(hosts, _)| std::cmp::Reverse(hosts.len()));
    groups
}

/// Returns the lines that are only in the first (`-`) or only in the second (`+`) text.
pub fn differences(first: &[u8], second: &[u8]) -> Vec<u8> {
    /// Maximum line pairs to compare. Above it, everything between the first and last difference is reported as
    /// changed.
    const PAIRS_MAX: usize = 4 << 20;
    let lines = |text| <[u8]>::split(text, |byte| *byte == b'\n').collect::<Vec<_>>();
    let mut a = &lines(first)[..];
    let mut b = &lines(second)[..];
    while let ([x, a_rest @ ..], [y, b_rest @ ..]) = (a, b)
        && x == y
    {
        a = a_rest;
        b = b_rest;
    }
    while let ([a_rest @ .., x], [b_rest @ .., y]) = (a, b)
        && x == y
    {
        a = a_rest;
        b = b_rest;
    }
    // common[i][j] is the length of the longest common subsequence of a[i..] and b[j..].
    let width = b.len() + 1;
    let exact = a.len().saturating_mul(b.len()) <= PAIRS_MAX;
    let mut common = vec![0u32; if exact { (a.len() + 1) * width } else { 0 }];
    for i in (0..a.len()).rev().filter(|_| exact) {
        for j in (0..b.len()).rev() {
            common[i * width + j] = match a[i] == b[j] {
                true => common[(i + 1) * width + j + 1] + 1,
                false => common[(i + 1) * width + j].max(common[i * width + j + 1]),
            };
        }
    }
    let mut i = 0;
    let mut j = 0;
    let mut out = Vec::new();
    let mut push_line = |sign: &[u8], line: &[u8]| [sign, line, b"\n"].into_iter().for_each(|part| out.extend(part));
    while i < a.len() || j < b.len() {
        if exact && i < a.len() && j < b.len() && a[i] == b[j] {
            i += 1;
            j += 1;
        } else if i < a.len() && (j == b.len() || !exact || common[(i + 1) * width + j] >= common[i * width + j + 1]) {
            push_line(b"- ", a[i]);
            i += 1;
        } else {
            push_line(b"+ ", b[j]);
            j += 1;
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identical_output_is_grouped() {
        let output = |text: &str| CapturedOutput { out: text.into(), err: Vec::new() };
        let all = [("a", output("x")), ("b", output("y")), ("c", output("y"))];
        let groups = folded(all.iter().map(|(host, output)| (*host, output)));
        assert_eq!(groups, [(vec!["b", "c"], &all[1].1), (vec!["a"], &all[0].1)]);
    }

    #[test]
    fn only_what_differs_is_shown() {
        let check = |a: &str, b: &str, want: &str| {
            assert_eq!(String::from_utf8(differences(a.as_bytes(), b.as_bytes())).unwrap(), want);
        };
        check("a\nb\nc\n", "a\nb\nc\n", "");
        check("a\nb\nc\n", "a\nx\nc\n", "- b\n+ x\n");
        check("a\nb\nc\nd\n", "b\nc\ne\nd\n", "- a\n+ e\n");
        check("", "new\n", "+ new\n");
    }
}
