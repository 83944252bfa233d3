//! Which nodes vote in the metadata quorum, so that it survives the loss of a rack. Health checks and the CLI share these
//! rules. A node without a rack shares its failures with no other.

use std::collections::{BTreeMap, BTreeSet};

/// The smallest quorum that survives the loss of a voter. It is also the fewest racks with which it survives any rack.
pub const VOTERS_MIN: usize = 3;
/// More voters only slow down metadata changes.
pub const VOTERS_MAX: usize = 5;

/// A rack without which the quorum has no majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VitalRack<'a> {
    pub name: &'a str,
    pub voters: usize,
    pub all_voters: usize,
}

impl<'a> VitalRack<'a> {
    /// Finds the rack with the most voters, if the others are no majority.
    pub(crate) fn among(voters: &[Option<&'a str>]) -> Option<VitalRack<'a>> {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for rack in voters.iter().flatten() {
            *counts.entry(rack).or_default() += 1;
        }
        let (name, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        (2 * count >= voters.len()).then_some(VitalRack { name, voters: count, all_voters: voters.len() })
    }

    /// The same, but only if another choice among the racks of `nodes` would survive the loss of any rack.
    pub fn avoidable(voters: &[Option<&'a str>], nodes: &[Option<&str>]) -> Option<VitalRack<'a>> {
        let racks: BTreeSet<&str> = nodes.iter().flatten().copied().collect();
        VitalRack::among(voters).filter(|_| racks.len() >= VOTERS_MIN)
    }

    pub fn cause(&self) -> String {
        let VitalRack { name, voters, all_voters } = self;
        let name = name.escape_debug();
        format!("rack {name} holds {voters} of the {all_voters} voters, so its loss would stop the metadata quorum")
    }
}

/// Chooses up to `count` more voters, each from the rack that has the fewest. Returns their indexes in `candidates`.
///
/// It chooses fewer if that keeps a rack from becoming vital, or from staying so.
pub fn choose_voters(voters: &[Option<&str>], candidates: &[Option<&str>], count: usize) -> Vec<usize> {
    let mut all = voters.to_vec();
    let mut chosen: Vec<usize> = Vec::new();
    for _ in 0..count {
        let in_rack = |index: &usize| all.iter().filter(|rack| rack.is_some() && **rack == candidates[*index]).count();
        let Some(next) = (0..candidates.len()).filter(|index| !chosen.contains(index)).min_by_key(in_rack) else {
            break;
        };
        all.push(candidates[next]);
        chosen.push(next);
    }

    let is_safe = |added: &usize| {
        let size = voters.len() + added;
        size >= VOTERS_MIN && VitalRack::among(&all[..size]).is_none()
    };
    chosen.truncate((0..=chosen.len()).rfind(is_safe).unwrap_or(chosen.len()));
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a rack, and a dash is none.
    fn racks(letters: &str) -> Vec<Option<&str>> {
        (0..letters.len()).map(|at| Some(&letters[at..=at]).filter(|rack| *rack != "-")).collect()
    }

    #[test]
    fn voters_are_spread_over_the_racks() {
        for (voters, candidates, count, expected) in [
            ("", "aabbcc", 3, &[0, 2, 4][..]),
            ("abc", "aabbcc", 2, &[0, 2]),
            ("abc", "aa", 2, &[]),
            ("abc", "ad", 2, &[1, 0]),
            ("aaa", "aab", 2, &[2, 0]),
            ("", "aaaaaabc", 5, &[0, 6, 7]),
            ("---", "---", 2, &[0, 1]),
            ("-", "-", 4, &[0]),
        ] {
            assert_eq!(choose_voters(&racks(voters), &racks(candidates), count), expected, "{voters} {candidates}");
        }
    }

    #[test]
    fn a_vital_rack_is_reported_if_there_is_a_choice() {
        for (voters, nodes, expected) in [
            ("abcaa", "abcaabbcc", Some("a")),
            ("abca", "abca", Some("a")),
            ("abcab", "abcab", None),
            ("aab", "aabb", None),
            ("---", "abc", None),
        ] {
            let found = VitalRack::avoidable(&racks(voters), &racks(nodes));
            assert_eq!(found.map(|rack| rack.name), expected, "{voters}");
        }
    }
}
