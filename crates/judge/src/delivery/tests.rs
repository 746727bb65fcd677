//! Compares `delivery` with a naive check, on correct runs with one planted fault. `wording::deliveries` has the
//! recorded runs.

use std::collections::BTreeSet;

use proptest::prelude::*;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::{Finding, RunCheck, Spec, Verdict};
use firedrill_record::history::deliveries::{Delivery, Entry, Subscriber, SubscriberEvent};
use firedrill_record::history::deploys::DeployStep;
use firedrill_record::history::{Call, FaultSpan, Message, Operation, Outcome};
use firedrill_testkit::records::{add, cases, done, kill, ms, record, unknown, whole};
use std::sync::Arc;

const LOAD_MS: f64 = 8000.0;

/// A run without a problem: each subscriber loses its connection during the fault, and then catches up.
fn correct_run(random: &mut ChaCha8Rng) -> Record {
    let keys = random.random_range(1..3);
    let each = random.random_range(2..5);
    let mut record = record(MODEL);
    whole(&mut record, LOAD_MS);
    record.faults.push(kill(0, ms(2000.0), ms(3000.0)));
    for index in 0..79 {
        let key = index % keys;
        let message = Message { sender: key * 3 + random.random_range(0..3), sequence: index };
        let outcome = match random.random_range(0..12) {
            0 if (10..40).contains(&index) => unknown(),
            1 if (10..40).contains(&index) => Outcome::Fail("refused".into()),
            _ => done(),
        };
        let sent = f64::from(index + 1) * 100.0;
        add(&mut record, 0, Call::Append { key, message }, ms(sent), ms(sent + 30.0), outcome);
    }
    let mut all = Subscriptions::default();
    all.add(Entry::Subscribers { keys, each });
    all.drained = Some(ms(LOAD_MS + 3000.0));
    for subscriber in &mut all.subscribers {
        let lost = ms(2005.0);
        let back = ms(f64::from(random.random_range(28..45)) * 100.0 + 5.0);
        let subscribed = SubscriberEvent::Subscribed { node: None };
        let closed = SubscriberEvent::Disconnected { reason: "closed".into(), is_local: false };
        subscriber.events = vec![(ms(1.0), subscribed.clone()), (lost, closed), (back, subscribed)];
        for operation in &record.operations {
            let (key, message) = published(operation);
            let at = operation.invoked + Duration::from_millis(random.random_range(10..60));
            let at = if (lost..back).contains(&at) { back } else { at };
            let arrives = operation.outcome.is_ok()
                || operation.outcome == unknown() && message.sequence % 2 == 0;
            if key == subscriber.key && arrives {
                subscriber.deliveries.push(Delivery::new(at, key, message));
            }
        }
    }
    let mut run = record;
    run.subscriptions = Some(Arc::new(all));
    run
}

fn published(operation: &Operation) -> (u32, Message) {
    let Call::Append { key, message } = operation.call else { panic!("{operation:?}") };
    (key, message)
}

fn plant(record: &mut Record, fault: u8, random: &mut ChaCha8Rng) {
    let subscribers = &mut record.subscriptions.as_mut().map(Arc::make_mut).unwrap().subscribers;
    let number = random.random_range(0..subscribers.len());
    let Subscriber { deliveries, events, .. } = &mut subscribers[number];
    let index = random.random_range(1..deliveries.len() - 4);
    let chosen = deliveries[index];
    let other = &record.operations[random.random_range(0..79)];
    match fault {
        0 => subscribers
            .iter_mut()
            .for_each(|s| s.deliveries.retain(|d| d.message != chosen.message)),
        1 => _ = deliveries.remove(index),
        2 => deliveries.push(Delivery::new(
            chosen.at + Duration::from_millis(700),
            chosen.key,
            chosen.message,
        )),
        3 => deliveries[index].at = chosen.at + Duration::from_millis(random.random_range(0..2000)),
        4 => deliveries.push(Delivery::new(
            chosen.at,
            chosen.key,
            Message { sender: 99, sequence: 0 },
        )),
        // Any message: one that was refused, one of another channel, or a duplicate.
        5 => {
            let (key, message) = published(other);
            deliveries.push(Delivery::new(other.invoked + Duration::from_millis(70), key, message));
        }
        6 => {
            events.pop();
            deliveries.retain(|delivery| delivery.at < ms(2005.0));
        }
        // A gap, which is announced at its end or at any other time.
        7 => {
            deliveries.drain(index..index + 3);
            let at = if random.random() { deliveries[index].at } else { other.invoked };
            events.push((at, SubscriberEvent::Gap("limited".into())));
            events.sort_by_key(|(at, _)| *at);
        }
        _ => {}
    }
    let Subscriber { deliveries, events, .. } = &mut subscribers[number];
    let back =
        events.iter().rfind(|(_, event)| matches!(event, SubscriberEvent::Subscribed { .. }));
    let outage = ms(2005.0)..back.unwrap().0;
    deliveries.iter_mut().filter(|d| outage.contains(&d.at)).for_each(|d| d.at = outage.end);
    deliveries.sort_by_key(|delivery| delivery.at);
}

/// The codes of all violations, straight from the definitions.
fn naive(record: &Record, spec: &DeliveryCheck) -> BTreeSet<Code> {
    let operations = &record.operations;
    let mut codes = BTreeSet::new();
    let subscribers = &record.subscriptions.as_ref().unwrap().subscribers;
    let position = |s: &Subscriber, o: &Operation| {
        s.deliveries.iter().position(|d| (d.key, d.message) == published(o) && d.key == s.key)
    };
    for s in subscribers {
        let arrival = |o: &Operation| position(s, o).map(|index| s.deliveries[index].at);
        let times = |is_kind: fn(&SubscriberEvent) -> bool| {
            s.events.iter().filter(move |(_, event)| is_kind(event)).map(|(at, _)| *at)
        };
        let mut found = |code, holds: bool| codes.extend(holds.then_some(code));
        found(Code::NotReconnected, s.deliveries.iter().all(|d| d.at < ms(3000.0)));
        for (index, d) in s.deliveries.iter().enumerate() {
            let source = operations.iter().find(|o| published(o) == (d.key, d.message));
            found(Code::Phantom, source.is_none());
            found(Code::WrongChannel, d.key != s.key);
            if d.key != s.key {
                continue;
            }
            let Some(source) = source else { continue };
            found(Code::AbortedRead, matches!(source.outcome, Outcome::Fail(_)));
            let is_repeated = position(s, source) != Some(index);
            found(Code::Duplicate, is_repeated && spec.guarantee != DeliveryGuarantee::AtLeastOnce);
        }
        for a in operations.iter().filter(|o| published(o).0 == s.key) {
            let acknowledged = a.returned.unwrap();
            let is_sibling = |b: &Operation| published(b).1.sender == published(a).1.sender;
            for b in operations {
                let is_swapped = |s| position(s, a).zip(position(s, b)).is_some_and(|(a, b)| b < a);
                let is_later = a.outcome.is_ok() && is_sibling(b) && acknowledged <= b.invoked;
                found(
                    Code::OutOfOrder,
                    spec.order == Order::Publisher && is_later && is_swapped(s),
                );
                let is_kept = |s| position(s, a).zip(position(s, b)).is_some_and(|(a, b)| a < b);
                let differs = || is_swapped(s) && subscribers.iter().any(is_kept);
                found(Code::OrdersDiffer, spec.order == Order::Total && differs());
            }
            let is_explained = |gap: Time| {
                let contradicts = |b: &Operation| match arrival(b) {
                    Some(at) if b.invoked < a.invoked => is_sibling(b) && at > gap,
                    Some(at) => {
                        at < gap
                            && (is_sibling(b)
                                || a.outcome.is_ok()
                                    && b.invoked > acknowledged + Duration::from_secs(1))
                    }
                    None => false,
                };
                a.invoked <= gap && !operations.iter().any(contradicts)
            };
            match arrival(a) {
                None if a.outcome == unknown()
                    && !times(|e| matches!(e, SubscriberEvent::Gap(_))).any(is_explained) =>
                {
                    let is_strict = spec.order == Order::Total
                        && spec.guarantee != DeliveryGuarantee::AtMostOnce;
                    found(
                        Code::OrdersDiffer,
                        is_strict && subscribers.iter().any(|other| position(other, a).is_some()),
                    );
                }
                _ if !a.outcome.is_ok() => {}
                Some(at) => {
                    let starts = times(|e| matches!(e, SubscriberEvent::Subscribed { .. }));
                    let start = starts.filter(|start| *start <= at).fold(acknowledged, Time::max);
                    // The time before the fault counts, and so does that after the reconnection.
                    let before_fault = if start > acknowledged {
                        ms(2000.0).since(acknowledged)
                    } else {
                        Duration::ZERO
                    };
                    found(Code::LateMessage, before_fault + at.since(start) > spec.within.0);
                }
                None if times(|e| matches!(e, SubscriberEvent::Gap(_))).any(is_explained) => {}
                None => {
                    let is_lost = subscribers.iter().all(|other| position(other, a).is_none());
                    let code = if is_lost { Code::LostMessage } else { Code::MissedMessage };
                    found(code, spec.guarantee != DeliveryGuarantee::AtMostOnce);
                }
            }
        }
    }
    codes
}

proptest! {
    #![proptest_config(cases(200))]

    #[test]
    fn check_agrees_with_a_naive_one(seed: u64, fault in 0..9_u8, guarantee in 0..3_usize, order in 0..3_usize) {
        use DeliveryGuarantee::{AtLeastOnce, AtMostOnce, ExactlyOnce};
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut run = correct_run(random);
        plant(&mut run, fault, random);
        let spec = DeliveryCheck { is_implied: false,
            from: None,
            to: None,
            guarantee: [AtLeastOnce, AtMostOnce, ExactlyOnce][guarantee],
            order: [Order::Publisher, Order::Total, Order::None][order],
            within: Span::secs(1),
            announced_gaps: Some(u64::MAX),
        };
        let expected = naive(&run, &spec);
        let found = Spec::Delivery(spec).check(&run);
        if expected.is_empty() {
            prop_assert_eq!(found.verdict, Verdict::Pass, "{:?}", found)
        } else {
            prop_assert!(expected.contains(&found.code), "{:?}: {:?}", expected, found)
        }
        prop_assert!(fault < 8 || expected.is_empty());
    }
}

#[test]
fn three_subscribers_can_disagree_although_no_two_do() {
    let mut graph = total_order::Graph::default();
    graph.add(0, &[0, 1, 3]);
    graph.add(1, &[1, 2, 3]);
    assert_eq!(graph.cycle(4), None);
    graph.add(2, &[2, 0, 3]);
    let subscribers: BTreeSet<_> = graph.cycle(4).unwrap().iter().map(|e| e.subscriber).collect();
    assert_eq!(subscribers, BTreeSet::from([0, 1, 2]));
}

/// Judges a correct run with a newcomer at `n1`, which subscribes at 3 s and gets the messages sent in `receives`.
fn with_newcomer(receives: std::ops::Range<f64>, end: Option<f64>, spec: Spec) -> Finding {
    let mut run = correct_run(&mut ChaCha8Rng::seed_from_u64(1));
    let all = run.subscriptions.as_mut().map(Arc::make_mut).unwrap();
    all.add(Entry::Newcomer { key: 0, server: "n1".into() });
    let newcomer = &mut all.additional[0];
    let closed = SubscriberEvent::Disconnected { reason: "closed".into(), is_local: false };
    newcomer.events.push((ms(3000.0), SubscriberEvent::Subscribed { node: Some("n1".into()) }));
    newcomer.events.extend(end.map(|at| (ms(at), closed)));
    for operation in run.operations.iter().filter(|operation| operation.outcome.is_ok()) {
        let (key, message) = published(operation);
        if key == 0 && (ms(receives.start)..ms(receives.end)).contains(&operation.invoked) {
            let at = (operation.invoked + Duration::from_millis(20)).max(ms(3000.0));
            newcomer.deliveries.push(Delivery::new(at, key, message));
        }
    }
    spec.check(&run)
}

#[test]
fn newcomer_must_receive_only_while_it_is_subscribed() {
    let within = Span::secs(3);
    let delivery =
        |guarantee| Spec::Delivery(DeliveryCheck { guarantee, within, ..DeliveryCheck::default() });
    let reconnect = ReconnectCheck { within, from: Since::Heal, max_rate: None };
    let checks = [
        delivery(DeliveryGuarantee::ExactlyOnce),
        delivery(DeliveryGuarantee::AtMostOnce),
        Spec::Reconnect(reconnect),
    ];
    let [pass, fail, open] = [Verdict::Pass, Verdict::Fail, Verdict::Inconclusive];
    for (name, receives, end, expected) in [
        ("replays the history", 0.0..LOAD_MS, None, [pass; 3]),
        ("begins late", 5000.0..LOAD_MS, None, [pass; 3]),
        ("begins too late", 7500.0..LOAD_MS, None, [fail, pass, pass]),
        ("closes", 3000.0..4500.0, Some(4600.0), [pass; 3]),
        ("deaf", 0.0..0.0, None, [fail; 3]),
        ("only replays", 0.0..3000.0, None, [fail; 3]),
        ("stops near the end", 3000.0..6500.0, None, [fail, open, pass]),
    ] {
        let findings = checks.clone().map(|spec| with_newcomer(receives.clone(), end, spec));
        assert_eq!(findings.each_ref().map(|f| f.verdict), expected, "{name}: {findings:?}");
    }
    let refused = with_newcomer(0.0..0.0, Some(3100.0), checks[0].clone());
    assert_eq!(refused.verdict, pass);
    assert!(refused.summary.ends_with("new subscribers: n1 (last error: closed)"), "{refused:?}");
}

#[test]
fn deploy_excuses_a_silent_connection_only_from_the_step_that_can_have_broken_it() {
    // A subscriber gets nothing from 400 ms on, and the rollback closes its connection at 2005 ms.
    for (rollback, expected) in [(2000.0, Verdict::Fail), (350.0, Verdict::Pass)] {
        let mut run = correct_run(&mut ChaCha8Rng::seed_from_u64(1));
        run.faults[0] = FaultSpan { fault: "deploy".into(), ..kill(0, ms(300.0), ms(2000.0)) };
        let replaced = || DeployFact::Replaced {
            node: "n1".into(),
            before: None,
            after: "2".into(),
            is_same: false,
        };
        run.deploys = vec![
            DeployStep::new(0, false, [300.0, 310.0].map(ms), replaced()),
            DeployStep::new(0, true, [rollback, 2010.0].map(ms), replaced()),
        ];
        let subscriber = &mut run.subscriptions.as_mut().map(Arc::make_mut).unwrap().subscribers[0];
        let back = subscriber.events[2].0;
        let silent =
            subscriber.deliveries.iter_mut().filter(|one| (ms(400.0)..back).contains(&one.at));
        silent.for_each(|delivery| delivery.at = back);
        let spec = DeliveryCheck { within: Span::secs(1), ..DeliveryCheck::default() };
        let finding = Spec::Delivery(spec).check(&run);
        assert_eq!(finding.verdict, expected, "{finding:?}");
    }
}

#[test]
fn stall_of_the_publishers_prevents_a_pass() {
    let mut run = correct_run(&mut ChaCha8Rng::seed_from_u64(1));
    let operations = &mut run.operations;
    operations.retain(|o| !(ms(6000.0)..ms(6700.0)).contains(&o.invoked));
    let sent: Vec<_> = operations.iter().map(published).collect();
    for subscriber in &mut run.subscriptions.as_mut().map(Arc::make_mut).unwrap().subscribers {
        subscriber.deliveries.retain(|delivery| sent.contains(&(delivery.key, delivery.message)));
    }
    let code = |run: &Record, millis| {
        let within = Span(Duration::from_millis(millis));
        let check = Spec::Delivery(DeliveryCheck { within, ..DeliveryCheck::default() });
        crate::drill::doubts::decide(
            &RunCheck::from(check),
            Drill::of(run, &crate::Analysis::new(run)),
        )
        .code
    };
    assert_eq!(code(&run, 400), Code::Ok);
    for operation in
        run.operations.iter_mut().filter(|o| (ms(6700.0)..ms(7000.0)).contains(&o.invoked))
    {
        operation.intended = operation.invoked - Duration::from_millis(700);
    }
    run.faults = vec![firedrill_testkit::records::kill(0, ms(5500.0), ms(7500.0))];
    assert_eq!([400, 2000].map(|millis| code(&run, millis)), [Code::RunnerBusy; 2]);
}
