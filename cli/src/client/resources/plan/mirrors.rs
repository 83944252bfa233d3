//! Guards for the resources that mirrors copy. Brokers identify mirrored topics, but not the other copied resources.

use super::{Options, Plan};
use crate::admin::mirror::Selection;
use crate::admin::mirror::state::{Mirror, TopicState};
use crate::resources::Kind;
use crate::resources::change::Action;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use std::collections::BTreeMap;

/// The topics that mirrors copy into this cluster, each with its mirror.
pub(crate) fn topics(mirrors: &[Mirror]) -> BTreeMap<&str, &str> {
    let all = mirrors.iter().flat_map(|mirror| mirror.topics.iter().map(move |topic| (topic, mirror)));
    all.filter(|(topic, _)| topic.state != TopicState::Stopped)
        .map(|(topic, mirror)| (&*topic.name, &*mirror.name))
        .collect_map()
}

/// The mirror that may have copied any resource of this kind.
fn copier(mirrors: &[Mirror], kind: Kind) -> Option<&str> {
    let found = mirrors.iter().filter(|mirror| !mirror.is_stopped()).find(|mirror| {
        let is_on =
            |name: &str, default| mirror.settings.get(name).map_or(default, |it| it.eq_ignore_ascii_case("true"));
        match kind {
            Kind::Acl => is_on(kq_config::declared!(Mirror, "acls.enable"), false),
            Kind::User => is_on(kq_config::declared!(Mirror, "users.enable"), false),
            Kind::Quota => is_on(kq_config::declared!(Mirror, "quotas.enable"), true),
            Kind::Group => true,
            // A topic has its own guard, and a mirrored registry is read-only.
            Kind::Topic | Kind::Schema => false,
        }
    });
    found.map(|mirror| mirror.name.as_str())
}

/// The options without the pruning of the kinds that a mirror copies.
pub(crate) fn limit_pruning(mirrors: &[Mirror], options: &Options, plan: &mut Plan) -> Options {
    let mut options = options.clone();
    if let Some((kinds, _)) = &mut options.prune {
        kinds.retain(|kind| {
            let warning = |mirror| format!("no {} is pruned while the mirror {mirror} copies them", kind.noun());
            copier(mirrors, *kind).map(|mirror| plan.warnings.push(warning(mirror))).is_none()
        });
    }
    options
}

/// Warns of the changes that a mirror may undo, or that get in its way.
pub(crate) fn warn(mirrors: &[Mirror], plan: &mut Plan) -> Result<(), Failure> {
    for (kind, mirror) in Kind::ALL.into_iter().filter_map(|kind| Some((kind, copier(mirrors, kind)?))) {
        let mut changes = plan.changes.iter().filter(|change| change.kind == kind);
        if changes.any(|it| it.action == Action::Delete || it.fields.iter().any(|field| field.after.is_none())) {
            let noun = if kind == Kind::Group { "group setting" } else { kind.noun() };
            plan.warnings.push(format!(
                "the mirror {mirror} brings back each removed {noun} that its source has: remove it there too"
            ));
        }
    }
    for mirror in mirrors.iter().filter(|mirror| !mirror.is_stopped()) {
        let selection = Selection::of_topics(&mirror.settings)?;
        let new = plan.changes.iter().filter(|change| (change.kind, change.action) == (Kind::Topic, Action::Create));
        let names: Vec<&str> = new.map(|change| &*change.name).filter(|name| selection.contains(name)).collect();
        if !names.is_empty() {
            let names = excerpt(&names.join(", "));
            plan.warnings
                .push(format!("the mirror {} cannot copy these topics once they exist here: {names}", mirror.name));
        }
    }
    Ok(())
}
