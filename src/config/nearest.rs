//! Suggests the closest known name for a mistyped one.

/// Maximum edit distance for a suggestion. Swapping adjacent characters counts as one edit.
const EDITS_MAX: usize = 4;
/// Longer input is not treated as a typo.
const NAME_BYTES_MAX: usize = 128;

/// Returns the closest known name, if it is close enough to be a likely typo.
pub fn nearest(name: &str, known: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    if name.len() > NAME_BYTES_MAX {
        return None;
    }
    let plain = |text: &str| text.to_ascii_lowercase().replace(['_', '-'], ".");
    let wanted = plain(name);
    let near = known.map(|candidate| (strsim::osa_distance(&wanted, candidate), candidate)).min()?;
    (near.0 <= EDITS_MAX.min(1 + wanted.len() / 4)).then_some(near.1)
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn suggests_the_nearest_name() {
        let known = || ["log.retention.hours", "log.retention.bytes", "num.partitions"].into_iter();
        assert_eq!(nearest("log.retention.hour", known()), Some("log.retention.hours"));
        assert_eq!(nearest("num_partitions", known()), Some("num.partitions"));
        assert_eq!(nearest("num.partitoins", known()), Some("num.partitions"));
        assert_eq!(nearest("Log.Retention.Bytes", known()), Some("log.retention.bytes"));
        assert_eq!(nearest("colour", known()), None);
        assert_eq!(nearest("", known()), None);
        assert_eq!(nearest(&"x".repeat(100_000), known()), None);
    }
}
