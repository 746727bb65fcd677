//! Tracks the instances of an alert, and since when each has been active.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use super::Reading;
use super::responses::Labels;
use firedrill_record::history::SampleValue;

/// Which alerts a probe looks at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selector {
    /// The name of the alert.
    pub name: String,
    /// Labels that it must have.
    pub labels: Labels,
}

impl Selector {
    /// Whether an alert with these labels is meant.
    pub fn matches(&self, labels: &Labels) -> bool {
        let has = |name: &str, value: &String| labels.get(name) == Some(value);
        has("alertname", &self.name) && self.labels.iter().all(|(name, value)| has(name, value))
    }
}

/// The instances that are pending or firing, by their labels. Alertmanager's fingerprint is a hash of these.
#[derive(Debug, Default)]
pub struct Instances(BTreeMap<Labels, Instance>);

#[derive(Debug)]
struct Instance {
    is_firing: bool,
    /// The start as the server reports it. Another start means that the instance was resolved in between.
    start: Option<Timestamp>,
    first_seen: Instant,
    age_when_seen: Duration,
}

impl Instances {
    /// Adds or updates an instance. `now`: by the clock of `start`.
    pub(super) fn update(
        &mut self,
        labels: &Labels,
        is_firing: bool,
        start: Option<&str>,
        now: Timestamp,
    ) {
        let start: Option<Timestamp> = start.and_then(|start| start.parse().ok());
        if let Some(known) = self.0.get_mut(labels).filter(|known| known.start == start) {
            known.is_firing = is_firing;
            return;
        }
        let age = start.and_then(|start| now.duration_since(start).try_into().ok());
        let first_seen = Instant::now();
        let age_when_seen = age.unwrap_or_default();
        self.0.insert(labels.clone(), Instance { is_firing, start, first_seen, age_when_seen });
    }

    /// Forgets the instances that are not firing.
    pub(super) fn forget_resolved(&mut self) {
        self.0.retain(|_, instance| instance.is_firing);
    }

    /// Forgets the instances that the server does not list any more.
    pub(super) fn retain(&mut self, is_active: impl Fn(&Labels) -> bool) {
        self.0.retain(|labels, _| is_active(labels));
    }

    /// Returns 1 if an instance is firing, with the age of the newest such instance, or else 0.
    pub(super) fn reading(&self) -> Reading {
        let firing = self.0.values().filter(|instance| instance.is_firing);
        let age =
            firing.map(|instance| instance.age_when_seen + instance.first_seen.elapsed()).min();
        Reading { values: vec![SampleValue::Number(f64::from(u8::from(age.is_some())))], age }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn age_counts_from_the_start_of_the_newest_firing_instance() {
        let labels = |node: &str| Labels::from([("node".to_string(), node.to_string())]);
        let now = "2026-01-01T00:01:00Z".parse().unwrap();
        let age = |all: &Instances| all.reading().age.map(|age| age.as_secs());
        let mut all = Instances::default();
        all.update(&labels("a"), false, None, now);
        assert_eq!(all.reading(), SampleValue::Number(0.0).into());
        tokio::time::advance(Duration::from_secs(90)).await;
        all.update(&labels("a"), true, None, now);
        assert_eq!(age(&all), Some(90), "it was pending");
        all.update(&labels("b"), true, Some("2026-01-01T00:00:40.5Z"), now);
        assert_eq!(age(&all), Some(19));
        all.retain(|known| *known != labels("b"));
        assert_eq!(age(&all), Some(90), "one instance is still firing");
    }
}
