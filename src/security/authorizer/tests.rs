//! Access decisions and ACL filters.

use super::*;
use crate::acl::{ANY, MATCH};
use std::collections::BTreeSet;

/// Parses `PERMISSION USER HOST OPERATION TOPIC`. A topic that ends in `+` is a prefix.
fn acl(line: &str) -> Acl {
    let words: Vec<&str> = line.split_whitespace().collect();
    Acl {
        kind: ResourceKind::Topic,
        pattern: if words[4].ends_with('+') { PatternType::Prefixed } else { PatternType::Literal },
        name: words[4].trim_end_matches('+').to_owned(),
        principal: format!("User:{}", words[1]),
        host: words[2].to_owned(),
        operation: Operation::from_name(words[3]).unwrap(),
        permission: Permission::from_name(words[0]).unwrap(),
    }
}

fn acls(lines: &str) -> Acls {
    lines.split_terminator(';').map(acl).collect()
}

fn settings(allow_if_no_acl: bool) -> AuthorizerSettings {
    AuthorizerSettings { super_users: BTreeSet::from(["User:root".to_owned()]), allow_if_no_acl }
}

/// `request` is `USER HOST OPERATION TOPIC`.
fn allows(acls: &Acls, allow_if_no_acl: bool, request: &str) -> bool {
    let Acl { principal, host, operation, kind, name, .. } = acl(&format!("allow {request}"));
    acls.decide(&settings(allow_if_no_acl), &principal, &host, operation, kind, &name).is_allowed()
}

#[test]
fn saved_records_need_the_right_to_read_their_topic_too() {
    for (lines, allow_if_no_acl, expected) in [
        ("allow a * read t+", false, true),
        ("allow a * read t", false, false),
        ("allow a * read t.unreplicated", false, false),
        ("allow a * read *; deny a * read t", false, false),
        ("allow b * read t", true, false),
        ("", true, true),
    ] {
        assert_eq!(allows(&acls(lines), allow_if_no_acl, "a h read t.unreplicated"), expected, "{lines}");
    }
}

#[test]
fn decisions_follow_kafkas_order_and_implications() {
    for (lines, request, expected) in [
        ("", "a h read t", false),
        ("deny * * all *", "root h read t", true),
        ("allow a * read t", "a h read t", true),
        ("allow a * read t", "b h read t", false),
        ("allow a * read t", "a h write t", false),
        ("allow a * read t", "a h read t2", false),
        ("allow * * all *", "a h alter-configs t", true),
        ("allow a * read t; deny * * all *", "a h read t", false),
        ("allow a * all *; deny a * read t+", "a h read t2", false),
        ("allow a * read *+", "a h read t", false),
        ("allow a * read t", "a h describe t", true),
        ("allow a * write t", "a h describe t", true),
        ("allow a * delete t", "a h describe t", true),
        ("allow a * alter t", "a h describe t", true),
        ("allow a * create t", "a h describe t", false),
        ("allow a * AlterConfigs t", "a h DESCRIBE_CONFIGS t", true),
        ("allow a * describe t; deny a * read t", "a h describe t", true),
        ("allow a * read t; deny a * describe t", "a h read t", true),
        ("allow a 10.0.0.1 read t", "a 10.0.0.1 read t", true),
        ("allow a 10.0.0.1 read t", "a 10.0.0.2 read t", false),
        ("allow a 10.0.0.1 read t", "a ::ffff:10.0.0.1 read t", true),
        ("allow a * read t; deny a 0:0:0:0:0:0:0:1 read t", "a ::1 read t", false),
    ] {
        assert_eq!(allows(&acls(lines), false, request), expected, "{lines}: {request}");
    }
    let for_groups = Acls::from_iter([Acl { kind: ResourceKind::Group, ..acl("allow a * read t") }]);
    assert!(!allows(&for_groups, false, "a h read t"));
}

#[test]
fn everyone_is_allowed_only_while_no_acl_covers_the_resource() {
    for (lines, expected) in
        [("", true), ("deny a * all u", true), ("allow b * write t", false), ("deny b * read t+", false)]
    {
        assert_eq!(allows(&acls(lines), true, "a h read t"), expected, "{lines}");
    }
}

#[test]
fn the_index_finds_every_prefix() {
    let names = ["a", "aa", "ab", "aba", "abb", "abé", "abè", "abéa", "b", "é"];
    for mask in 0..1_u32 << names.len() {
        let present = || names.iter().enumerate().filter(|(at, _)| mask & (1 << at) != 0).map(|(_, name)| *name);
        let acls: Acls = present().map(|name| acl(&format!("allow a * read {name}+"))).collect();
        for name in names {
            let by_name = acls.by_name(ResourceKind::Topic, PatternType::Prefixed);
            let expected = present().filter(|prefix| name.starts_with(*prefix)).count();
            assert_eq!(Prefixes { by_name, rest: name }.count(), expected, "{mask:b} {name}");
        }
    }
}

#[test]
fn removing_one_acl_of_a_resource_leaves_the_others_in_force() {
    let mut all = acls("allow * * read t; deny a * read t; deny b * read t");
    all.remove(&acl("deny a * read t"));
    assert!(allows(&all, false, "a h read t") && !allows(&all, false, "b h read t"));
    all.remove(&acl("deny b * read t"));
    all.remove(&acl("allow * * read t"));
    assert_eq!(all, Acls::default());
}

#[test]
fn any_resource_needs_an_allow_that_no_deny_covers() {
    for (lines, allow_if_no_acl, expected) in [
        ("", false, false),
        ("", true, true),
        ("allow b * write *", true, false),
        ("allow a * write t", false, true),
        ("allow a * read t", false, false),
        ("allow a * write t; deny a * write t", false, false),
        ("allow a * write t+; deny a * write t", false, true),
        ("allow a * write tu; deny * * all t+", false, false),
        ("allow a * write t+; deny a * write tu+", false, true),
        ("allow a * write *; deny a * write t+", false, true),
        ("allow a * write t; deny a * write *", true, false),
    ] {
        let settings = settings(allow_if_no_acl);
        let allowed = acls(lines).allows_any(&settings, "User:a", "h", Operation::Write, ResourceKind::Topic);
        assert_eq!(allowed, expected, "{lines}");
    }
}

#[test]
fn filters_select_by_pattern_type() {
    let all = acls("allow a * read tu; allow * * read *; allow a * read t+; allow b * read tu+; allow a * read v");
    let count = |pattern: i8, name: Option<&str>, principal: Option<&str>| {
        let filter = AclFilter { name, principal, ..AclFilter::from_codes(ANY, pattern, ANY, ANY).unwrap() };
        all.candidates(&filter).into_iter().filter(|acl| filter.matches(acl)).count()
    };
    assert_eq!([ANY, MATCH, 3, 4].map(|pattern| count(pattern, None, None)), [5, 5, 3, 2]);
    assert_eq!([ANY, MATCH, 3, 4].map(|pattern| count(pattern, Some("tu"), None)), [2, 4, 1, 1]);
    assert_eq!([ANY, MATCH, 3, 4].map(|pattern| count(pattern, Some("tu"), Some("User:a"))), [1, 2, 1, 0]);
    assert_eq!(AclFilter::from_codes(0, ANY, ANY, ANY), Err("Unknown patternFilter."));
    assert_eq!(AclFilter::from_codes(ANY, ANY, 99, ANY), Err("Unknown entryFilter."));
}
