//! Judges scripted sizes of a group.

use super::*;
use crate::{Finding, RunCheck, Spec};
use firedrill_record::history::{Call, Stage};
use firedrill_testkit::records::{put, unknown, whole};

fn at(seconds: u64) -> Time {
    Time::after_start(Duration::from_secs(seconds))
}

fn curve(corners: &[(u64, f64)]) -> Option<RateCurve> {
    RateCurve::new(corners.iter().map(|(time, rate)| (at(*time), *rate)))
}

/// The rate rises at 30 s, and is back at 190 s.
const PEAK: [(u64, f64); 5] = [(0, 100.0), (30, 100.0), (50, 1e3), (170, 1e3), (190, 100.0)];

/// A run with a sample each second. `changes`: from which second it has these desired, scheduled and ready nodes.
fn run(changes: &[(u64, [u32; 3])], end: u64) -> Record {
    let mut run = Record::of_operations("requests", vec![]);
    run.rate_corners.extend(PEAK.map(|(time, rate)| (at(time), rate)));
    run.sizes.extend((1..=end).map(|second| {
        let [desired, scheduled, ready] =
            changes.iter().rfind(|(from, _)| *from <= second).map_or([2; 3], |change| change.1);
        let mut size = GroupSize::default();
        size.desired = Some(desired);
        size.created = desired.max(ready);
        size.scheduled = scheduled;
        size.ready = ready;
        SizeSample::new("web".into(), at(second - 1), at(second), size)
    }));
    run
}

fn check() -> ScalingCheck {
    let [within, back] = [90, 60].map(|seconds| Span(Duration::from_secs(seconds)));
    ScalingCheck { group: "web".into(), at_least: 4, within, back_within: Some(back) }
}

const IN_TIME: [(u64, [u32; 3]); 4] =
    [(60, [4, 2, 2]), (65, [4, 4, 2]), (80, [4; 3]), (220, [2; 3])];

#[test]
fn demand_lasts_from_the_first_rise_to_the_last_return() {
    let demand = |corners: &[(u64, f64)]| {
        Demand::find(curve(corners).as_ref(), [].iter()).map(|d| (d.from, d.until))
    };
    assert_eq!(demand(&PEAK), Some((at(30), Some(at(190)))));
    let surges = [
        (0, 10.0),
        (5, 10.0),
        (5, 30.0),
        (9, 30.0),
        (9, 10.0),
        (20, 10.0),
        (20, 30.0),
        (25, 30.0),
        (25, 10.0),
    ];
    assert_eq!(demand(&surges), Some((at(5), Some(at(25)))));
    let noise = [(0, 100.0), (10, 115.0), (20, 99.0), (30, 105.0), (40, 500.0), (50, 99.0)];
    assert_eq!(demand(&noise), Some((at(20), Some(at(50)))));
    assert_eq!(demand(&[(0, 10.0), (10, 50.0)]), Some((at(0), None)));
    assert_eq!(demand(&[(0, 50.0), (10, 10.0)]), None);
}

#[test]
fn growth_is_split_into_its_steps() {
    let finding = judge(check(), &run(&IN_TIME, 230));
    let figures = ["decided", "scheduled", "ready", "back", "resolution"]
        .map(|name| finding.figures[&format!("scaling_{name}_ms")]);
    assert_eq!((finding.code, figures), (Code::Ok, [30e3, 35e3, 50e3, 30e3, 1e3]));
    insta::assert_snapshot!([vec![finding.summary], finding.evidence].concat().join("\n"), @r"
    web had 4 ready nodes 50.00 s after the rate rose, allowed 1m 30s; back at 2 nodes 30.00 s after the rate returned, allowed 1m
    after the rate rose at 30.000 s: 30.00 s until the autoscaler asked for 4 nodes, then 5.00 s until they were scheduled, then 15.00 s until they were ready
    ready nodes: 2 before, at most 4; 0 reversals
    ");
}

#[test]
fn each_course_has_its_code() {
    let code = |changes: &[(u64, [u32; 3])], end| judge(check(), &run(changes, end)).code;
    assert_eq!(code(&[], 130), Code::NotScaled);
    assert_eq!(code(&[], 110), Code::TooShort);
    assert_eq!(code(&[(60, [4, 4, 3])], 130), Code::NotScaled);
    assert_eq!(code(&[(125, [4; 3]), (200, [2; 3])], 230), Code::ScalingTooSlow);
    assert_eq!(code(&[(121, [4; 3]), (200, [2; 3])], 230), Code::TooUncertain);
    assert_eq!(code(&[(60, [4; 3])], 260), Code::NotScaledBack);
    assert_eq!(code(&[(60, [4; 3]), (200, [3; 3])], 260), Code::NotScaledBack);
    assert_eq!(code(&[(60, [4; 3]), (255, [2; 3])], 260), Code::ScalingTooSlow);
    assert_eq!(code(&[(60, [4; 3]), (200, [2; 3]), (240, [3; 3])], 260), Code::NotScaledBack);
    assert_eq!(code(&[(60, [4; 3])], 180), Code::TooShort);
    // It shrinks during the peak: for good, and for a moment.
    assert_eq!(code(&[(60, [4; 3]), (70, [2; 3])], 230), Code::NotScaled);
    assert_eq!(code(&[(60, [4; 3]), (70, [2; 3]), (90, [4; 3]), (200, [2; 3])], 230), Code::Ok);
    assert_eq!(code(&[(60, [4; 3]), (150, [2; 3])], 230), Code::NotScaled);
    // It was large before, the autoscaler had decided before, and a rollout adds pods for a moment.
    assert_eq!(code(&[(1, [4; 3])], 230), Code::Undecided);
    assert_eq!(code(&[(29, [4, 2, 2]), (35, [4; 3]), (200, [2; 3])], 230), Code::Undecided);
    assert_eq!(code(&[(60, [2, 4, 4]), (70, [2; 3])], 230), Code::NotScaled);
}

#[test]
fn missing_samples_give_no_verdict() {
    let mut blind = run(&[], 130);
    blind.sizes.retain(|sample| !(at(60)..at(100)).contains(&sample.at));
    blind.sizes[59].previous_at = at(59);
    assert_eq!(judge(check(), &blind).code, Code::TooUncertain);
    blind.sizes.clear();
    assert_eq!(judge(check(), &blind).code, Code::Undecided);
}

#[test]
fn failure_names_the_obstacle_at_its_limit() {
    let mut limited = run(&[(60, [3; 3])], 130);
    limited.sizes[35].size.obstacles.push((Obstacle::MissingMetrics, "no pod is ready".into()));
    limited.sizes[60..]
        .iter_mut()
        .for_each(|s| s.size.obstacles.push((Obstacle::MaxReplicas, "maxReplicas is 3".into())));
    let finding = judge(check(), &limited);
    insta::assert_snapshot!([vec![finding.summary], finding.evidence].concat().join("\n"), @r"
    web had at most 3 ready nodes in the 100.00 s after the rate rose, required 4 within 1m 30s: the autoscaler is at its maximum (maxReplicas is 3)
    after the rate rose at 30.000 s: the drill ended before the autoscaler asked for 4 nodes
    ready nodes: 2 before, at most 3; 0 reversals
    first seen at 61.000 s: the autoscaler is at its maximum (maxReplicas is 3)
    first seen at 36.000 s: the autoscaler has no metrics (no pod is ready)
    ");
}

#[test]
fn only_unexpected_turns_are_reversals() {
    let reversals = |changes: &[(u64, [u32; 3])]| judge(check(), &run(changes, 230)).figures["scaling_reversals"];
    assert_eq!(reversals(&IN_TIME), 0.0);
    assert_eq!(
        reversals(&[(60, [4; 3]), (90, [3; 3]), (120, [5; 3]), (200, [3; 3]), (210, [2; 3])]),
        2.0
    );
}

#[test]
fn load_continues_until_the_check_can_decide() {
    let demand = Demand::find(curve(&PEAK).as_ref(), [].iter()).unwrap();
    let until = |end| check().needs_load_until(&run(&IN_TIME, end).sizes, demand);
    assert_eq!([70, 200, 225].map(until), [122, 252, 222].map(|second| Some(at(second))));
}

/// One failure of each kind.
pub(crate) fn all() -> [Finding; 3] {
    [run(&[], 130), run(&[(60, [4; 3])], 260), run(&[(125, [4; 3]), (200, [2; 3])], 230)]
        .map(|run| judge(check(), &run))
}

#[test]
fn failures_are_described() {
    insta::assert_snapshot!(all().map(|finding| finding.summary).join("\n"), @r"
    web had at most 2 ready nodes in the 100.00 s after the rate rose, required 4 within 1m 30s
    web had 4 ready nodes 30.00 s after the rate rose, allowed 1m 30s; not back at 2 nodes in the 70.00 s after the rate returned, allowed 1m
    web had 4 ready nodes 95.00 s after the rate rose, allowed 1m 30s; back at 2 nodes 10.00 s after the rate returned, allowed 1m
    ");
}

#[test]
fn autoscaler_that_has_asked_for_enough_is_not_blamed() {
    let mut full = run(&[(60, [4, 3, 3])], 130);
    full.sizes[100].size.obstacles =
        vec![(Obstacle::MaxReplicas, "4".into()), (Obstacle::NoRoom, "0/3".into())];
    assert!(judge(check(), &full).summary.ends_with("no room for a pod (0/3)"));
}

#[test]
fn own_pods_in_the_quota_or_a_final_outage_give_no_verdict() {
    let mut limited = run(&[(60, [4, 3, 3])], 130);
    limited.sizes[100].size.obstacles.push((Obstacle::SharedQuota, "pods=5".into()));
    let mut down = run(&IN_TIME, 230);
    whole(&mut down, 230e3);
    for second in 220..229 {
        put(
            &mut down,
            0,
            Stage::Load,
            Call::Elements { key: 0 },
            at(second),
            Some(at(second)),
            unknown(),
        );
    }
    assert_eq!([limited, down].map(|run| judge(check(), &run).code), [Code::Undecided; 2]);
}

fn judge(check: ScalingCheck, record: &Record) -> Finding {
    let check = RunCheck::from(Spec::Scaling(check));
    crate::drill::doubts::decide(&check, Drill::of(record, &crate::Analysis::new(record)))
}
