//! The findings about offline subscribers, late joiners, histories and cursors. Each run is a changed copy of one in
//! which a node is down from 2 s to 4 s.

use super::deliveries::recorded;
use crate::{Code, Finding, Spec};
use firedrill_record::history::deliveries::{
    Cursor, DAMAGED, Delivery, Entry, Listing, Role, Stored, SubscriberEvent, Subscriptions,
};
use firedrill_record::history::{Call, Message, Record};
use firedrill_testkit::records::{ms, unknown};
use std::sync::Arc;

/// The messages of channel 0, one every 500 ms from 100 ms.
fn messages(record: &Record) -> Vec<Message> {
    let of_channel = |call: &Call| match *call {
        Call::Append { key: 0, message } => Some(message),
        _ => None,
    };
    record.operations.iter().filter_map(|operation| of_channel(&operation.call)).collect()
}

fn judge(check: &str, change: impl FnOnce(&mut Subscriptions, &[Message], &mut Record)) -> Finding {
    let mut run = recorded("ok--resumed-after-a-kill");
    let mut all = Arc::unwrap_or_clone(run.subscriptions.take().unwrap());
    let messages = messages(&run);
    change(&mut all, &messages, &mut run);
    run.subscriptions = Some(Arc::new(all));
    serde_json::from_str::<Spec>(&format!(r#"{{"delivery": {{"within": "1s"{check}}}}}"#))
        .unwrap()
        .check(&run)
}

fn subscribed() -> SubscriberEvent {
    SubscriberEvent::Subscribed { node: None }
}

/// Adds a subscriber that is away from 1 s to 5 s, and never gets the messages at these positions.
fn add_offline(
    all: &mut Subscriptions,
    messages: &[Message],
    lost: std::ops::Range<usize>,
    gap: Option<SubscriberEvent>,
) {
    all.add(Entry::Additional { key: 0, role: Role::Offline });
    let one = &mut all.additional[0];
    one.events =
        vec![(ms(1.0), subscribed()), (ms(1e3), SubscriberEvent::Left), (ms(5e3), subscribed())];
    one.events.extend(gap.map(|gap| (ms(5e3), gap)));
    for (position, message) in messages.iter().enumerate().filter(|(at, _)| !lost.contains(at)) {
        let at = 120.0 + 500.0 * position as f64;
        one.deliveries.push(Delivery::new(
            ms(if (1e3..5e3).contains(&at) { 5_010.0 } else { at }),
            0,
            *message,
        ));
    }
}

fn store(all: &mut Subscriptions, stored: Stored) {
    all.stored.push(Listing::new(0, stored));
}

fn gap() -> Option<SubscriberEvent> {
    Some(SubscriberEvent::Gap("trimmed".into()))
}

fn cursors(all: &mut Subscriptions, messages: &[Message], text: impl Fn(usize) -> usize) {
    let cursor = |(at, message): (usize, &Message)| {
        Cursor::new(1, ms(120.0 + 500.0 * at as f64), *message, text(at).to_string())
    };
    all.cursors = messages.iter().enumerate().map(cursor).collect();
}

fn withhold(all: &mut Subscriptions, messages: &[Message], record: &mut Record) {
    record.operations[20].outcome = unknown();
    all.subscribers[0].deliveries.retain(|delivery| delivery.message != messages[10]);
}

pub(super) fn all() -> Vec<Finding> {
    vec![
        judge("", |all, sent, _| add_offline(all, sent, 2..4, None)),
        judge(r#", "announced_gaps": 0"#, |all, sent, _| add_offline(all, sent, 2..4, gap())),
        judge("", |all, sent, _| {
            add_offline(all, sent, 2..4, gap());
            let filled = SubscriberEvent::Filled { from: ms(5_001.0), messages: sent[3..].into() };
            all.additional[0].events.push((ms(5_020.0), filled));
            store(all, Stored::All(sent.into()));
        }),
        judge("", |all, sent, _| store(all, Stored::All(sent[3..].into()))),
        judge("", |all, sent, _| store(all, Stored::Cut(sent[6..].into()))),
        judge("", |all, _, _| store(all, Stored::Unreadable("status 500".into()))),
        judge("", |all, _, _| {
            all.add(Entry::Additional { key: 0, role: Role::LateJoiner });
            let refused =
                SubscriberEvent::Disconnected { reason: "status 500".into(), is_local: false };
            all.additional[0].events =
                vec![(ms(5e3), SubscriberEvent::Connecting), (ms(5_010.0), refused)];
        }),
        judge("", |all, sent, _| cursors(all, sent, |at| if at == 9 { 1 } else { at })),
        judge(r#", "order": "total""#, withhold),
        judge("", |_, _, run| run.operations[8..10].iter_mut().for_each(|o| o.outcome = unknown())),
    ]
}

#[test]
fn correct_systems_still_pass() {
    let at_most_once = r#", "order": "total", "guarantee": "at-most-once""#;
    for (name, finding) in [
        ("resumes", judge("", |all, sent, _| add_offline(all, sent, 0..0, None))),
        ("is no member", judge("", |all, sent, _| add_offline(all, sent, 0..99, None))),
        ("may lose", judge(at_most_once, |all, sent, _| add_offline(all, sent, 2..4, None))),
        ("expires", judge("", |all, sent, _| store(all, Stored::Newest(sent[3..].into())))),
        ("shares cursors", judge("", |all, sent, _| cursors(all, sent, |at| at % 2))),
        ("has no total order", judge("", withhold)),
        ("may lose a part", judge(at_most_once, withhold)),
    ] {
        assert_eq!(
            (finding.code, finding.figures["missed_messages"]),
            (Code::Ok, 0.0),
            "{name}: {finding:?}"
        );
    }
}

#[test]
fn history_is_judged_like_a_subscriber() {
    type Change = fn(&mut Listing, &mut Vec<Message>);
    let once = r#", "guarantee": "exactly-once""#;
    let total = r#", "order": "total""#;
    let rows: [(&str, Change, &str); 7] = [
        (total, |_, _| {}, "delivered to"),
        (once, |_, all| all.push(all[3]), "the history of channel 0 on n2 has message 0-0-3 twice"),
        ("", |_, all| all.swap(3, 4), "has message 0-0-3 after the later message 0-0-4"),
        (total, |_, all| all.swap(3, 4), "on n2 has message 0-0-4 before message 0-0-3"),
        ("", |_, all| all[3].sequence = 99, "has message 0-0-99, which was never sent"),
        ("", |_, all| _ = all.remove(3), "the history of channel 0 on n2 lacks message 0-0-3"),
        ("", |one, _| one.strays.push(DAMAGED), "has a damaged text"),
    ];
    for (check, change, text) in rows {
        let finding = judge(check, |all, sent, _| {
            let mut listing = Listing::new(0, Stored::All(vec![]));
            let mut messages = sent.to_vec();
            change(&mut listing, &mut messages);
            listing.node = Some("n2".into());
            listing.stored = Stored::All(messages);
            store(all, Stored::All(sent.into()));
            all.stored.push(listing);
        });
        assert!(format!("{finding:?}").contains(text), "{text}: {finding:?}");
        assert_eq!(finding.code == Code::Ok, text == "delivered to", "{finding:?}");
    }
}

#[test]
fn history_that_does_not_grow_is_complete_if_another_one_is_longer() {
    let code = |node: &str| {
        let finding = judge("", |all, sent, _| {
            let mut frozen = Listing::new(0, Stored::Cut(sent[..5].into()));
            frozen.node = Some(node.into());
            store(all, Stored::All(sent.into()));
            all.stored.push(frozen);
        });
        finding.code
    };
    assert_eq!(["n2", "standby"].map(code), [Code::LostMessage, Code::Ok]);
}

#[test]
fn histories_that_are_all_cut_prove_no_loss() {
    let finding = judge("", |all, sent, _| {
        store(all, Stored::Cut(sent[5..].into()));
        all.stored.push(Listing::new(0, Stored::Cut(sent[6..].into())));
    });
    assert_eq!(finding.code, Code::HistoryUnread);
}

#[test]
fn disconnection_after_the_load_is_harmless_with_all_messages() {
    let finding = judge("", |all, _, _| {
        let closed = SubscriberEvent::Disconnected { reason: "expired".into(), is_local: false };
        all.subscribers[0].events.push((ms(30_000.0), closed));
        all.drained = Some(ms(60_000.0));
    });
    assert_eq!(finding.code, Code::Ok);
}

#[test]
fn gap_must_be_filled_in_time() {
    let with = |at, event: fn(&[Message]) -> SubscriberEvent| {
        judge("", |all, sent, _| {
            add_offline(all, sent, 2..4, gap());
            all.additional[0].events.push((ms(at), event(sent)));
            store(all, Stored::All(sent.into()));
        })
    };
    let filled =
        |sent: &[Message]| SubscriberEvent::Filled { from: ms(5_001.0), messages: sent.into() };
    assert_eq!([5_900.0, 6_100.0].map(|at| with(at, filled).code), [Code::Ok, Code::LateMessage]);
    let refused = with(5_020.0, |_| SubscriberEvent::NotFilled("status 403".into()));
    assert_eq!(refused.code, Code::LostMessage);
    assert!(refused.evidence[0].contains("could not be read: status 403"), "{refused:?}");
}

#[test]
fn findings_are_described() {
    let describe = |finding: Finding| {
        let example = finding.evidence.into_iter().find(|line| !line.starts_with("lag"));
        format!(
            "{}: {}\n{}",
            finding.code,
            finding.summary,
            example.map(|line| format!("    {line}\n")).unwrap_or_default()
        )
    };
    insta::assert_snapshot!(all().into_iter().map(describe).collect::<String>(), @r"
    missed-message: 2 messages missed by 1 offline subscriber; in all 32 acknowledged messages for 4 subscribers
        offline subscriber 4 (went away at 1.00 s, back at 5.00 s) never received message 0-0-2; publisher 0 sent it via n2 at 1.10 s, acknowledged at 1.11 s (900 ms before fault 1: kill n1)
    ok: 32 acknowledged messages delivered to 4 subscribers at least once, in each publisher's order, within 1s, except as allowed: 1 announced gap for offline or new subscribers; lag p99: steady 20 ms, faulted 410 ms, recovered 20 ms
    lost-message: 1 message in gaps that the history did not fill; in all 32 acknowledged messages for 4 subscribers; allowed: 1 announced gap for offline or new subscribers
        offline subscriber 4 (went away at 1.00 s, back at 5.00 s) missed message 0-0-2 in an announced gap, and the history lacked it; publisher 0 sent it via n2 at 1.10 s, acknowledged at 1.11 s (900 ms before fault 1: kill n1)
    lost-message: 3 messages missing from the server's history; in all 32 acknowledged messages for 4 subscribers
        the history of channel 0 lacks message 0-0-0; publisher 0 sent it via n2 at 0.10 s, acknowledged at 0.11 s (1.90 s before fault 1: kill n1)
    history-unread: the history of channel 0 lacks messages, but it seems cut at 10, because a further one does not make it longer; add or correct `next`, or raise the limit in the request
    history-unread: the history of channel 0 could not be read: status 500
    not-reconnected: new subscribers could not join 1 channel; in all 32 acknowledged messages for 4 subscribers
        new subscriber 4 could not join channel 0 after 5.00 s; last error: status 500 (1.00 s after the heal of fault 1: kill n1)
    cursor-reused: 1 message with the cursor of an earlier one; in all 32 acknowledged messages for 4 subscribers
        subscriber 1 (connected to n2) received message 0-0-9 with the cursor 1, which had named message 0-0-1; publisher 0 sent it via n2 at 4.60 s, acknowledged at 4.61 s (600 ms after the heal of fault 1: kill n1)
    orders-differ: 1 message of unknown outcome received by only some subscribers; in all 31 acknowledged messages for 4 subscribers
        subscriber 0 (connected to n2) never received message 0-0-10, which others did; publisher 0 sent it via n2 at 5.10 s, outcome unknown (1.10 s after the heal of fault 1: kill n1)
    resume-untested: subscribers were disconnected, but no message was acknowledged while one was away, so resuming is untested; raise `rate` or `reconnect.backoff`, set `offline`, or allow losses with `guarantee: at-most-once`
    ");
}
