//! Removes the denied items from a request, and merges their errors into the handler's response.

use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use std::collections::BTreeSet;

/// The response entries of denied items, each with the number of allowed items before it. It allocates only if an item
/// is denied.
pub(super) struct Denied<R>(Vec<(usize, R)>);

impl<R> Denied<R> {
    /// Removes the items for which `denial` returns a response entry.
    pub(crate) fn remove<T>(items: &mut Vec<T>, mut denial: impl FnMut(&T) -> Option<R>) -> Denied<R> {
        let mut entries = Vec::new();
        let mut allowed = 0;
        items.retain(|item| match denial(item) {
            Some(entry) => {
                entries.push((allowed, entry));
                false
            }
            None => {
                allowed += 1;
                true
            }
        });
        Denied(entries)
    }

    /// Removes the names that are not allowed. Each gets one entry, so that repeats cannot inflate the response.
    pub(crate) fn remove_names(
        names: &mut Vec<Str<'_>>,
        is_allowed: impl Fn(&str) -> bool,
        entry: impl Fn(Str<'static>) -> R,
    ) -> Denied<R> {
        let Denied(removed) = Denied::<String>::remove(names, |name| (!is_allowed(name)).then(|| name.to_string()));
        let mut seen = BTreeSet::new();
        let distinct = removed.into_iter().filter(|(_, name)| seen.insert(name.clone()));
        Denied(distinct.map(|(position, name)| (position, entry(name.into()))).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn into_entries(self) -> Vec<R> {
        self.0.into_iter().map(|(_, entry)| entry).collect()
    }

    /// Inserts the entries among the handler's results, in the order of the request.
    pub(crate) fn restore(self, results: &mut Vec<R>) {
        let mut handled = std::mem::take(results).into_iter();
        let mut taken = 0;
        for (position, entry) in self.0 {
            results.extend(handled.by_ref().take(position - taken));
            results.push(entry);
            taken = position;
        }
        results.extend(handled);
    }
}

/// The verdict of an API whose response is a list with an entry for each item of the request. `$allowed` is the
/// request's list after the removal. The handler does not run if every item is denied.
macro_rules! verdict {
    ($api:ty, $denied:ident, $allowed:expr, $response:ident.$list:ident) => {
        if $denied.is_empty() {
            Verdict::Allow
        } else if $allowed.is_empty() {
            Verdict::Refuse($response { $list: $denied.into_entries(), ..Default::default() })
        } else {
            Verdict::Amend(amend::<$api>(move |_, response| $denied.restore(&mut response.$list)))
        }
    };
}
pub(super) use verdict;

/// Copies a name so that it can outlive the request's frame.
pub(super) fn owned(name: &str) -> Str<'static> {
    Str::Owned(name.to_owned())
}

/// The default message of an authorization error, which clients display.
pub(super) fn message(code: ErrorCode) -> Option<Str<'static>> {
    let text = match code {
        ErrorCode::TopicAuthorizationFailed => "Topic authorization failed.",
        ErrorCode::GroupAuthorizationFailed => "Group authorization failed.",
        ErrorCode::TransactionalIdAuthorizationFailed => "Transactional Id authorization failed.",
        ErrorCode::ClusterAuthorizationFailed => "Cluster authorization failed.",
        _ => return None,
    };
    Some(Str::Borrowed(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denied_names_return_to_their_positions_once() {
        let mut names: Vec<Str<'_>> = ["x", "a", "y", "x", "b", "z"].map(Str::Borrowed).into();
        let denied = Denied::remove_names(&mut names, |name| name < "x", |name| name.to_uppercase());
        assert_eq!(names, ["a", "b"]);
        let mut results = vec!["a".to_owned(), "b".to_owned()];
        denied.restore(&mut results);
        assert_eq!(results, ["X", "a", "Y", "b", "Z"]);
    }

    #[test]
    fn entries_survive_a_handler_that_drops_items() {
        let denied = Denied::remove(&mut vec![1, 1, 1, -2], |item: &i32| (*item < 0).then_some(*item));
        let mut results = vec![1];
        denied.restore(&mut results);
        assert_eq!(results, [1, -2]);
    }
}
