//! The console's pages for everything but the overview.

mod acls;
mod brokers;
mod clients;
mod dead_letters;
mod group_reset;
mod groups;
mod messages;
mod mirrors;
mod payload;
mod produce;
mod quorum;
mod quotas;
mod reassignments;
mod record_decoding;
mod record_export;
mod records;
mod schema_changes;
mod schemas;
mod settings;
mod topic_consumers;
mod topic_settings;
mod topic_storage;
mod topic_trim;
mod topics;
mod transactions;
mod users;

pub(crate) use topics::topic_counts;

use super::request::Request;
use super::route::Route;
use std::time::Duration;

/// Time limit for the numbers that a page can do without, such as offsets in a list. It keeps the page usable while a
/// broker is unreachable.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for a list that is sorted by such numbers, which needs those of all its pages.
const SORTING_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) const ROUTES: &[Route] = &[
    Route::get("broker", brokers::show),
    Route::get("broker-settings", brokers::list_settings),
    Route::get("quorum", quorum::show),
    Route::get("reassignments", reassignments::list),
    Route::get("topics", topics::list),
    Route::get("topic", topics::partitions),
    Route::get("topic-new", topics::creation_form),
    Route::post("topic-create", topics::create),
    Route::post("topic-grow", topics::add_partitions),
    Route::post("topic-trim", topic_trim::trim),
    Route::post("topic-delete", topics::delete),
    Route::get("topic-consumers", topic_consumers::list),
    Route::get("topic-clients", clients::of_topic),
    Route::get("topic-settings", topic_settings::list),
    Route::post("topic-configure", topic_settings::change),
    Route::get("records", records::browse),
    Route::get("record", records::show),
    Route::post("record-produce", produce::produce),
    Route::get("record-sample", produce::sample_form),
    Route::post("record-resend", produce::resend),
    Route::get("records-export", record_export::export),
    Route::get("schemas", schemas::list),
    Route::get("schema", schemas::show),
    Route::get("schema-diff", schemas::compare),
    Route::get("schema-new", schema_changes::form),
    Route::post("schema-register", schema_changes::register),
    Route::post("schema-compatibility", schema_changes::set_compatibility),
    Route::get("groups", groups::list),
    Route::get("group", groups::lag),
    Route::get("group-members", groups::members),
    Route::get("group-tasks", groups::tasks),
    Route::post("group-delete", groups::delete),
    Route::get("group-reset", group_reset::preview),
    Route::post("group-commit", group_reset::commit),
    Route::get("group-dead-letters", dead_letters::list),
    Route::post("group-redrive", dead_letters::redrive),
    Route::get("transactions", transactions::list),
    Route::get("transaction", transactions::show),
    Route::post("transaction-abort", transactions::abort),
    Route::get("mirrors", mirrors::list),
    Route::get("mirror", mirrors::show),
    Route::post("mirror-pause", mirrors::pause),
    Route::post("mirror-resume", mirrors::resume),
    Route::get("users", users::list),
    Route::get("user", users::show),
    Route::post("user-create", users::create),
    Route::post("user-password", users::change_password),
    Route::post("user-delete", users::delete),
    Route::get("acls", acls::list),
    Route::get("acl", acls::show),
    Route::post("acl-add", acls::add),
    Route::post("acl-remove", acls::remove),
    Route::get("clients", clients::list),
    Route::get("quotas", quotas::list),
    Route::post("quota-set", quotas::set),
    Route::post("quota-remove", quotas::remove),
];

macro_rules! templates {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("templates/", $name)))),*] };
}

pub(crate) const TEMPLATES: &[(&str, &str)] = templates![
    "acl.html",
    "acls.html",
    "broker.html",
    "broker_settings.html",
    "clients.html",
    "dead_letters.html",
    "group.html",
    "group_members.html",
    "group_reset.html",
    "group_tasks.html",
    "groups.html",
    "mirror.html",
    "mirrors.html",
    "parts.html",
    "quorum.html",
    "quotas.html",
    "reassignments.html",
    "record.html",
    "record_parts.html",
    "record_sample.html",
    "records.html",
    "schema.html",
    "schema_diff.html",
    "schema_new.html",
    "schemas.html",
    "topic.html",
    "topic_consumers.html",
    "topic_new.html",
    "topic_loss.html",
    "topic_settings.html",
    "topic_storage.html",
    "topic_trim.html",
    "topics.html",
    "transaction.html",
    "transactions.html",
    "user.html",
    "users.html",
];

/// Whether the text contains the request's search term, ignoring case.
fn matches_search(request: &Request, text: &str) -> bool {
    request.get("q").is_none_or(|term| text.to_lowercase().contains(&term.trim().to_lowercase()))
}
