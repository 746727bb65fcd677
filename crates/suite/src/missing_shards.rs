//! Finds the shards that have left no file, from the lists of drills in the files of the others.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use firedrill_report::RunReport;
use firedrill_report::identity::DrillId;
use firedrill_report::json::ShardReport;

/// The shards of one suite outside a pipeline start within this time. It is half of a nightly period.
const SPREAD_MAX: SignedDuration = SignedDuration::from_hours(12);

/// For each shard that one of these lacks, the results "not run" of its drills.
pub(crate) fn find(shards: &[ShardReport]) -> Vec<Vec<RunReport>> {
    let mut missing = vec![];
    for shard in shards {
        let parts = parts_of_suite(shard, shards);
        // The time of the earliest part, so that a drill which was run by hand since then has its result. With
        // `--last-failed`, each earlier result stays valid.
        let began = parts.iter().map(|part| started_at(part)).min();
        let began = if shard.is_last_failed { None } else { began };
        let count = shard.drills.len();
        for (index, drills) in (1..).zip(&shard.drills) {
            if parts.iter().all(|part| part.index != index) {
                let reason = format!("not run: shard {index}/{count} has left no result");
                missing.push(drills.iter().map(|drill| not_run(drill, &reason, began)).collect());
            }
        }
    }
    missing
}

/// The shards that belong to the same run of the same suite as `shard`.
fn parts_of_suite<'a>(shard: &ShardReport, all: &'a [ShardReport]) -> Vec<&'a ShardReport> {
    let has_same_name =
        |a: &DrillId, b: &DrillId| a.scenario == b.scenario && a.environment == b.environment;
    let mut parts: Vec<&ShardReport> = all
        .iter()
        .filter(|other| is_same_round(shard, other) && has_same_drills(shard, other, has_same_name))
        .collect();
    // The jobs of one suite may have it in different folders. So those count only if there are several suites.
    let indices: BTreeSet<u32> = parts.iter().map(|part| part.index).collect();
    if indices.len() < parts.len() {
        parts.retain(|other| has_same_drills(shard, other, DrillId::matches));
    }
    parts
}

fn is_same_round(a: &ShardReport, b: &ShardReport) -> bool {
    match (&a.pipeline, &b.pipeline) {
        (Some(a), Some(b)) => a == b,
        _ => started_at(a).duration_since(started_at(b)).abs() <= SPREAD_MAX,
    }
}

fn has_same_drills(
    a: &ShardReport,
    b: &ShardReport,
    is_same: fn(&DrillId, &DrillId) -> bool,
) -> bool {
    a.drills.iter().map(Vec::len).eq(b.drills.iter().map(Vec::len))
        && a.drills.iter().flatten().zip(b.drills.iter().flatten()).all(|(a, b)| is_same(a, b))
}

fn started_at(shard: &ShardReport) -> Timestamp {
    shard.began.parse().unwrap_or_default()
}

fn not_run(drill: &DrillId, reason: &str, began: Option<Timestamp>) -> RunReport {
    RunReport {
        not_run: true,
        source_folder: drill.source_folder.clone(),
        target: drill.target.clone(),
        environment: drill.environment.clone(),
        began: began.map(|time| time.to_string()),
        ..RunReport::aborted(&drill.scenario, &drill.file, reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(index: u32, hour: i64, project: &str, pipeline: Option<&str>) -> ShardReport {
        let drill = |name: &str| DrillId {
            scenario: name.into(),
            source_folder: Some(project.into()),
            ..DrillId::default()
        };
        let drills = vec![vec![drill("a")], vec![drill("b")]];
        let began = (Timestamp::UNIX_EPOCH + SignedDuration::from_hours(hour)).to_string();
        let pipeline = pipeline.map(String::from);
        ShardReport { index, began, pipeline, is_last_failed: false, drills }
    }

    fn missing(shards: &[ShardReport]) -> String {
        find(shards).iter().flatten().map(|run| run.scenario.as_str()).collect()
    }

    #[test]
    fn only_a_shard_of_the_same_suite_and_time_fills_a_gap() {
        let first = || start(1, 24, "shop", Some("7"));
        assert_eq!(missing(&[first()]), "b");
        assert_eq!(missing(&[first(), start(2, 25, "shop", None)]), "");
        assert_eq!(missing(&[first(), start(2, 25, "other job", None)]), "");
        let chat = |index| start(index, 25, "chat", None);
        assert_eq!(missing(&[first(), chat(1), chat(2)]), "b");
        assert_eq!(missing(&[first(), start(2, 0, "shop", None)]), "ba");
        assert_eq!(missing(&[first(), start(2, 24, "shop", Some("6"))]), "ba");
        assert_eq!(missing(&[first(), start(2, 48, "shop", Some("7"))]), "");
    }
}
