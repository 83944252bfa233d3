//! Writes lists of hosts as the ranges that `-N` reads, such as `kq[1-3,7]`.

/// A host name around its last number.
#[derive(Clone, Copy)]
struct Numbered<'a> {
    before: &'a str,
    digits: &'a str,
    after: &'a str,
}

impl<'a> Numbered<'a> {
    fn of(host: &'a str) -> Option<Numbered<'a>> {
        let end = host.rfind(|c: char| c.is_ascii_digit())? + 1;
        let before = host[..end].trim_end_matches(|c: char| c.is_ascii_digit());
        let digits = &host[before.len()..end];
        let is_plain = !host.contains([':', '[']) && digits.parse::<u32>().is_ok();
        is_plain.then_some(Numbered { before, digits, after: &host[end..] })
    }
}

/// Keeps the order of the hosts.
pub fn host_ranges(hosts: &[&str]) -> String {
    let affixes = |host| Numbered::of(host).map(|name| (name.before, name.after));
    let alike = hosts.chunk_by(|a, b| affixes(a).is_some() && affixes(a) == affixes(b));
    let patterns = alike.map(|hosts| {
        let names: Vec<Numbered<'_>> = hosts.iter().filter_map(|host| Numbered::of(host)).collect();
        match names.as_slice() {
            [Numbered { before, after, .. }, _, ..] => format!("{before}[{}]{after}", number_ranges(&names)),
            _ => hosts[0].to_owned(),
        }
    });
    patterns.collect::<Vec<_>>().join(",")
}

fn number_ranges(names: &[Numbered<'_>]) -> String {
    let mut ranges: Vec<(&str, &str)> = Vec::new();
    for name in names {
        // A range pads its numbers to the width of its first one.
        let successor = |(first, last): (&str, &str)| {
            last.parse::<u64>().map(|last| format!("{:0width$}", last + 1, width = first.len()))
        };
        match ranges.last_mut() {
            Some(range) if successor(*range).is_ok_and(|next| next == name.digits) => range.1 = name.digits,
            _ => ranges.push((name.digits, name.digits)),
        }
    }
    let text = |(first, last): (&str, &str)| if first == last { first.to_owned() } else { format!("{first}-{last}") };
    ranges.into_iter().map(text).collect::<Vec<_>>().join(",")
}

/// Groups the hosts that have equal results, in the order of each result's first host.
pub fn group_hosts<'a, T: PartialEq>(results: impl IntoIterator<Item = (&'a str, T)>) -> Vec<(Vec<&'a str>, T)> {
    let mut groups: Vec<(Vec<&str>, T)> = Vec::new();
    for (host, result) in results {
        match groups.iter_mut().find(|(_, known)| *known == result) {
            Some((hosts, _)) => hosts.push(host),
            None => groups.push((vec![host], result)),
        }
    }
    groups
}

/// Each result with its host. With `folds`, equal results appear once, with the range of their hosts.
pub fn by_hosts<'a, T: PartialEq>(results: impl Iterator<Item = (&'a str, T)>, folds: bool) -> Vec<(String, T)> {
    if folds {
        group_hosts(results).into_iter().map(|(hosts, result)| (host_ranges(&hosts), result)).collect()
    } else {
        results.map(|(host, result)| (host.to_owned(), result)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::expand_hosts;

    #[test]
    fn ranges_read_back_as_the_same_hosts() {
        for pattern in [
            "kq1",
            "kq[1-3,7,9-11]",
            "kq[2-40,1]",
            "kq[08-10].a,kq[1-2].b,local",
            "kq[9,010]",
            "10.0.0.[1-2],10.0.1.1",
            "fd00::1,fd00::2",
        ] {
            let hosts = expand_hosts(&[pattern.to_owned()]).unwrap();
            assert_eq!(host_ranges(&hosts.iter().map(String::as_str).collect::<Vec<_>>()), pattern);
        }
    }
}
