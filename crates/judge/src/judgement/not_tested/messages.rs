//! The users of a messaging service that the subscribers have not stood for.

use super::pass::Pass;
use super::text;
use crate::Spec;
use crate::delivery::DeliveryGuarantee;
use crate::delivery::resuming::faults_without_backlog;
use firedrill_record::history::deliveries::{Role, Subscriber, SubscriberEvent};

/// Says why a passed `delivery` check shows nothing about users who are offline during a fault.
pub(super) fn offline_users(Pass { run, passed, .. }: &Pass) -> Option<String> {
    let guarantees: Vec<DeliveryGuarantee> = passed
        .iter()
        .filter_map(|(check, _)| match &check.spec {
            Spec::Delivery(check) => Some(check.guarantee),
            _ => None,
        })
        .collect();
    if guarantees.is_empty() {
        return None;
    }
    let faults = faults_without_backlog(run);
    if faults.is_empty() {
        return None;
    }
    let subscriptions = run.subscriptions.as_ref()?;
    let offline: Vec<_> = subscriptions
        .subscribers
        .iter()
        .chain(&subscriptions.additional)
        .filter(|one| one.role == Role::Offline)
        .collect();
    let allows_losses = guarantees.iter().all(|one| *one == DeliveryGuarantee::AtMostOnce);
    let has_left =
        |one: &&Subscriber| one.events.iter().any(|(_, event)| *event == SubscriberEvent::Left);
    let reason = if offline.is_empty() {
        text::NO_OFFLINE_SUBSCRIBERS.into()
    } else if allows_losses {
        return None;
    } else if offline.iter().all(|one| one.deliveries.is_empty()) {
        text::OFFLINE_SUBSCRIBERS_REFUSED.into()
    } else if !offline.iter().any(has_left) {
        text::NO_CURSOR.into()
    } else {
        text::no_backlog(&faults)
    };
    Some(format!("users who are offline during a fault: {reason}"))
}

pub(super) fn event_source(Pass { run, .. }: &Pass) -> Option<String> {
    let rejection = |one: &Subscriber| {
        one.events.iter().find_map(|(_, event)| match event {
            SubscriberEvent::Rejected(status) => Some(*status),
            _ => None,
        })
    };
    let subscribers = &run.subscriptions.as_ref()?.subscribers;
    let statuses: Vec<_> = subscribers.iter().filter_map(rejection).collect();
    Some(text::event_source(statuses.len(), subscribers.len(), *statuses.first()?))
}
