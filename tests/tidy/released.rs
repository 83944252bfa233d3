//! Code written against release 0.1.0 still compiles and works with the items that the broker no longer uses.

#![allow(deprecated, reason = "the deprecated items are the subject")]

use kq::error::ErrorCode;
use kq::parked::{Parked, Part, Then, Waiting};

/// Fails to compile if an alias of the API, the broker or the group coordinator leaves its released path.
#[allow(unused_imports, reason = "the paths are the subject")]
mod broker_aliases {
    use kq::api::{At, fetch::ends_ask};
    use kq::broker::{Ask, Gaps, Hosted, KeptFrame, Line, Living, Named, Places, Seen, Sequenced, agrees, parting};
    use kq::group::{Kept, NO_OWN, OwnSettings, offsets::gone};
}

fn ignore<T: 'static>() -> Then<T> {
    Box::new(|_, _, _| {})
}

/// The match is exhaustive, so a new variant fails to compile, as it would in a user's program.
fn name(waiting: &Waiting) -> &'static str {
    match waiting {
        Waiting::All { .. } => "all",
        Waiting::Any { .. } => "any",
        Waiting::Answer(_) => "answer",
        Waiting::Group(_) => "group",
        Waiting::Meta(_) => "meta",
    }
}

#[test]
fn parked_requests_leave_when_complete_or_due() {
    let mut parked = Parked::default();
    let all = parked.put(Waiting::All { parts: vec![Part::Open; 2], open: 2, then: ignore() }, Some(10));
    let any = parked.put(Waiting::Any { logs: Vec::new(), then: ignore::<kq::parked::Woken>() }, Some(20));
    let answer = parked.put(Waiting::Answer(ignore::<kq::event::Answer>()), None);
    let group = parked.put(Waiting::Group(ignore::<kq::broker::GroupResult>()), None);
    let meta = parked.put(Waiting::Meta(ignore::<Option<kq::meta::Reply>>()), None);
    assert_eq!(parked.all(), [all, any, answer, group, meta]);
    assert_eq!(parked.fetches(), [any]);
    assert_eq!((parked.len(), parked.deadline()), (5, Some(10)));

    let failed = Part::Failed(ErrorCode::RequestTimedOut);
    assert!(parked.settle(all, 1, failed).is_none());
    assert_eq!(parked.settle(all, 0, Part::Done).map(|(parts, _)| parts), Some(vec![Part::Done, failed]));
    assert!(!parked.holds(all));

    assert!(parked.take_due(19).is_none());
    assert_eq!(parked.take_due(20).map(|(token, waiting)| (token, name(&waiting))), Some((any, "any")));
    let rest = [answer, group, meta].map(|token| parked.take(token).as_ref().map(name));
    assert_eq!(rest, [Some("answer"), Some("group"), Some("meta")]);
    assert!(parked.is_empty());
}
