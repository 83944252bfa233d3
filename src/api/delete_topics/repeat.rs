//! Makes a repeated DeleteTopics request safe.
//!
//! A broker sends a request again if the controller changes or its response is lost. The first attempt may have deleted
//! the topic, and another client may have created one with the same name since. So a repeated request carries the id
//! that each name had when the request arrived, and deletes no other topic.
//!
//! The ids follow the body, where earlier releases ignore them: for each topic that the broker knew, its id, the length of
//! its name and the name; then the length of all that, and a marker.

use super::DeleteTopicsRequest;
use kq_base::types::Uuid;
use kq_meta::Image;
use std::collections::BTreeMap;

const MARKER: &[u8] = b"kq.repeated.deletion";

/// The id that each name had at the first attempt, if the broker knew such a topic.
pub(super) type FirstIds<'a> = BTreeMap<&'a [u8], Uuid>;

/// The bytes to append to a request when it is repeated. They are empty if it names no topic.
pub(super) fn suffix(image: &Image, request: &DeleteTopicsRequest<'_>) -> Vec<u8> {
    let names = request.topic_names.iter().chain(request.topics.iter().filter_map(|topic| topic.name.as_ref()));
    if names.clone().next().is_none() {
        return Vec::new();
    }
    let mut bytes = Vec::new();
    for topic in names.filter_map(|name| image.topic(name)) {
        bytes.extend(topic.id.0);
        bytes.push(u8::try_from(topic.name.len()).expect("a topic name has at most 249 bytes"));
        bytes.extend(topic.name.as_bytes());
    }
    bytes.extend((bytes.len() as u32).to_be_bytes());
    bytes.extend(MARKER);
    bytes
}

/// The ids at the end of a frame; `None` for a first attempt.
pub(super) fn first_ids(frame: &[u8]) -> Option<FirstIds<'_>> {
    let (rest, length) = frame.strip_suffix(MARKER)?.split_last_chunk()?;
    let mut entries = &rest[rest.len().checked_sub(u32::from_be_bytes(*length) as usize)?..];
    let mut ids = FirstIds::new();
    while let Some((id, [length, rest @ ..])) = entries.split_first_chunk() {
        let (name, rest) = rest.split_at_checked(usize::from(*length))?;
        ids.insert(name, Uuid(*id));
        entries = rest;
    }
    Some(ids)
}
