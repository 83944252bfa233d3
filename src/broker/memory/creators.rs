//! [`Creators`]: the clients that create most of one kind of state, by the Space-Saving algorithm.
//!
//! A client is an address and a user, because short-lived ones often have a new client ID each time.

use kq_base::monitoring::log_message::shorten;
use std::net::IpAddr;

/// A client that creates more than one in this many is sure to be in the table.
const CREATORS_MAX: usize = 32;
const NAMED_MAX: usize = 3;
const NAME_CHARS_MAX: usize = 40;

#[derive(Debug, Default)]
pub(crate) struct Creators {
    table: Vec<Creator>,
    total: u64,
}

#[derive(Debug)]
struct Creator {
    ip: IpAddr,
    user: Box<str>,
    /// Like most of those that it has used, by the Boyer-Moore majority vote. Numbers in them do not count.
    client_id: Box<str>,
    votes: u64,
    count: u64,
    /// The part of the count that belongs to the client whose place it took.
    inherited: u64,
}

impl Creator {
    fn vote(&mut self, client_id: &str) {
        let is_letter = |byte: &u8| !byte.is_ascii_digit();
        if self.client_id.bytes().filter(is_letter).eq(client_id.bytes().filter(is_letter)) {
            self.votes += 1;
        } else if self.votes > 0 {
            self.votes -= 1;
        } else {
            self.client_id = client_id.into();
            self.votes = 1;
        }
    }
}

impl Creators {
    pub(crate) fn count(&mut self, ip: IpAddr, user: &str, client_id: &str) {
        self.total += 1;
        if let Some(known) = self.table.iter_mut().find(|known| known.ip == ip && *known.user == *user) {
            known.count += 1;
            known.vote(client_id);
            return;
        }

        let mut inherited = 0;
        if self.table.len() == CREATORS_MAX
            && let Some(least) = (0..CREATORS_MAX).min_by_key(|index| self.table[*index].count)
        {
            inherited = self.table.remove(least).count;
        }
        self.table.push(Creator {
            ip,
            user: user.into(),
            client_id: client_id.into(),
            votes: 1,
            count: inherited + 1,
            inherited,
        });
    }

    /// Describes the largest of those that have created at least a tenth. Their order does not change with their counts.
    pub(crate) fn describe(&self) -> Vec<String> {
        let own = |creator: &Creator| creator.count - creator.inherited;
        let larger = |creator: &Creator| self.table.iter().filter(|other| own(other) > own(creator)).count();
        let named = self.table.iter().filter(|it| own(it) * 10 >= self.total && larger(it) < NAMED_MAX);
        let describe = |it: &Creator| {
            let [client_id, user] = [&it.client_id, &it.user].map(|text| shorten(text, NAME_CHARS_MAX));
            format!("client {client_id:?} of {user:?} at {}", it.ip)
        };
        named.take(NAMED_MAX).map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heavy_client_is_found_among_many() {
        let mut creators = Creators::default();
        for number in 0..10_000_u32 {
            creators.count(IpAddr::from(number.to_be_bytes()), "User:app", "app");
            if number == 5_000 {
                creators.count(IpAddr::from([192, 0, 2, 1]), "User:etl", "innocent");
            } else if number > 5_000 {
                creators.count(IpAddr::from([192, 0, 2, 1]), "User:etl", "job\n1");
            }
        }
        assert_eq!(creators.describe(), [r#"client "job\n1" of "User:etl" at 192.0.2.1"#]);
        assert_eq!(creators.table.len(), CREATORS_MAX);
    }
}
