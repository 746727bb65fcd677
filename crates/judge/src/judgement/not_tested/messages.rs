//! The users of a messaging service that the subscribers have not stood for.

use super::pass::Pass;
use super::text;
use crate::RunCheck;
use crate::delivery::resuming::faults_without_backlog;
use crate::delivery::{DeliveryGuarantee, MessageCheck};
use firedrill_record::history::deliveries::{Role, Subscriber, SubscriberEvent};

pub(super) fn offline_users(Pass { run, passed, .. }: &Pass) -> Option<String> {
    let guarantees = passed.iter().filter_map(|(check, _)| match check {
        RunCheck::Messages(MessageCheck::Delivery(check), _) => Some(check.guarantee),
        _ => None,
    });
    let forbids_losses = guarantees.map(|one| one != DeliveryGuarantee::AtMostOnce).max()?;
    let faults = Some(faults_without_backlog(run)).filter(|faults| !faults.is_empty())?;
    let subscriptions = run.subscriptions.as_ref()?;
    let all = subscriptions.subscribers.iter().chain(&subscriptions.additional);
    let offline: Vec<_> = all.filter(|one| one.role == Role::Offline).collect();
    let has_left =
        |one: &&Subscriber| one.events.iter().any(|(_, event)| *event == SubscriberEvent::Left);
    let reason = if offline.is_empty() {
        text::NO_OFFLINE_SUBSCRIBERS.into()
    } else if !forbids_losses {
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
