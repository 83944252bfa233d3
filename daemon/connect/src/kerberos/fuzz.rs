//! Gives each parser random mutations of a valid input. `KQ_FUZZ_SECONDS` makes the test run that long.

use super::context::Context;
use super::keytab::Keytab;
use super::krb5_conf::Krb5Conf;
use super::tests::{NOW, acceptor, cache, inline, keytab, token, valid};
use super::{kcm, key, ticket_cache, variable};
use kq_security::sasl::{GssAcceptor, GssContext};
use std::hash::{DefaultHasher, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

const ROUNDS_MIN: u64 = 200;
const CONF: &str = "[libdefaults]\nclockskew = 5m # é\n[realms]\nA = {\nkdc = a:1\n}\n[capaths]\nA = {\nB = C\n}\n";

/// Returns whether the input is valid.
type Parser<'a> = &'a dyn Fn(&[u8]) -> bool;

fn mutate(mut bytes: Vec<u8>, random: &mut DefaultHasher) -> Vec<u8> {
    let mut below = |end: usize| {
        random.write_u8(0);
        random.finish() as usize % end
    };
    for _ in 0..=below(4) {
        let at = below(bytes.len());
        let from = below(bytes.len());
        match below(8) {
            0 => bytes.truncate(at + 1),
            1 => drop(bytes.drain(at.min(from)..at.max(from))),
            2 => bytes = [&bytes[..at], &bytes[from..]].concat(),
            3 | 4 => bytes[at] = [0, 1, 0x7f, 0x80, 0x84, 0x88, 0xff][below(7)],
            _ => bytes[at] = below(256) as u8,
        }
    }
    bytes
}

#[test]
fn no_input_makes_a_parser_panic() {
    let (acceptor, _file) = acceptor();
    let conf = Krb5Conf::default();
    let credential = valid();
    let initiate = || Context::initiate(&credential, NOW * 1000, Default::default()).unwrap();
    let (mut client, first) = initiate();
    let server = acceptor.accept(0, &first, NOW).unwrap();
    let reply = server.reply.unwrap();
    client.verify_reply(&reply).unwrap();
    let parsers: [(Vec<u8>, Parser<'_>); 7] = [
        (keytab(&[("a/b", 1), ("c", 300)]), &|bytes| Keytab::load(&inline(bytes), &conf).is_ok()),
        (cache().0, &|bytes| ticket_cache::load(&inline(bytes), None, &conf, NOW).is_ok()),
        (CONF.into(), &|bytes| Krb5Conf::load(&inline(bytes)).is_ok()),
        (vec![0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0, 7], &|mut bytes| kcm::read_response(&mut bytes).is_ok()),
        (token(&credential, NOW), &|bytes| acceptor.accept(0, bytes, NOW).is_ok()),
        (reply, &|bytes| initiate().0.verify_reply(bytes).is_ok()),
        (client.wrap(b"choice").unwrap(), &|bytes| server.context.unwrap(bytes).is_ok()),
    ];
    assert!(parsers.iter().all(|(input, parse)| parse(input)));
    let seconds: u64 = variable("KQ_FUZZ_SECONDS").map_or(0, |text| text.parse().unwrap());
    let mut random = DefaultHasher::new();
    let start = Instant::now();
    let mut rounds = 0;
    random.write_u32(if seconds > 0 { key::nonce().unwrap() } else { 0 });
    while rounds < ROUNDS_MIN || start.elapsed().as_secs() < seconds {
        for (index, (input, parse)) in parsers.iter().enumerate() {
            let input = mutate(input.clone(), &mut random);
            assert!(catch_unwind(AssertUnwindSafe(|| parse(&input))).is_ok(), "parser {index}: {input:?}");
        }
        rounds += 1;
    }
    println!("{rounds} inputs for each parser");
}
