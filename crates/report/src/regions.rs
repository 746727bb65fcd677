//! The figures of each region, and the sides of partitions.

use serde::{Deserialize, Serialize};

use firedrill_consistency::describe::millis;
use firedrill_judge::key_figures::{Figure, KeyFigures, Metric, longest, recovery_rule};
use firedrill_judge::regions::{self, Side};
use firedrill_judge::spec::Since;
use firedrill_judge::{Analysis, RunCheck, analyzed_recoveries};
use firedrill_record::history::Record;

/// What the users of one region have experienced.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RegionReport {
    /// Its name.
    pub name: String,
    /// Its entries, in order.
    pub entries: Vec<String>,
    /// The longest time from an injection until its service was back.
    pub outage_ms: Option<Figure>,
    /// If only a heal has ended that outage: the time that it would have exceeded without the heal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage_over_ms: Option<f64>,
    /// The share of its operations that succeeded.
    pub availability_percent: Option<f64>,
    /// The median latency of these.
    pub latency_p50_ms: Option<f64>,
    /// Their 99th percentile.
    pub latency_p99_ms: Option<f64>,
}

impl RegionReport {
    pub(crate) fn all(
        record: &Record,
        analysis: &Analysis,
        checks: &[RunCheck],
    ) -> Vec<RegionReport> {
        let rule = recovery_rule(checks);
        let all = regions::parts(record, analysis).map(|(region, part, analysis)| {
            let recoveries = analyzed_recoveries(part, analysis, &rule);
            let figures = KeyFigures::of_analysis(part, analysis, &[], &[], &recoveries);
            let value = |metric| figures.get(metric).map(|figure| figure.value);
            let times = recoveries.from_injection.iter().flatten();
            let worst = times.max_by(|one, other| one.figure.value.total_cmp(&other.figure.value));
            RegionReport {
                name: region.name.clone(),
                entries: region.entries.iter().map(|entry| entry.name.clone()).collect(),
                outage_ms: longest(&recoveries.from_injection),
                outage_over_ms: match rule.from {
                    Since::Injection => worst.and_then(|time| time.lower_bound_ms()),
                    Since::Heal => None,
                },
                availability_percent: value(Metric::Availability),
                latency_p50_ms: value(Metric::LatencyP50),
                latency_p99_ms: value(Metric::LatencyP99),
            }
        });
        all.collect()
    }

    /// The outage, the availability and the two latencies, as texts.
    pub(crate) fn cells(&self) -> [String; 4] {
        let is_undisturbed = self.availability_percent == Some(100.0);
        let outage = self.outage_ms.map(|time| match time {
            Figure { at_least: true, value, .. } => format!("over {}", millis(value)),
            Figure { value, resolution, .. } if is_undisturbed && value <= resolution => {
                "none".into()
            }
            Figure { value, .. } => millis(value),
        });
        let outage = self.outage_over_ms.map(|time| format!("over {}", millis(time))).or(outage);
        let availability =
            self.availability_percent.map(|share| format!("{}%", (share * 100.0).floor() / 100.0));
        [outage, availability, self.latency_p50_ms.map(millis), self.latency_p99_ms.map(millis)]
            .map(|text| text.unwrap_or("unknown".into()))
    }
}

/// A sentence for each partition.
pub(crate) fn describe_sides(all: &[Side]) -> impl Iterator<Item = String> {
    all.chunk_by(|a, b| a.fault == b.fault).map(|sides| {
        let parts = sides.iter().map(|side| {
            format!("{} accepted {} of {} writes", side.name, side.accepted, side.writes)
        });
        format!(
            "during fault {}, {}",
            sides[0].fault,
            parts.into_iter().collect::<Vec<_>>().join(", and ")
        )
    })
}
