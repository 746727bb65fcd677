//! A chart for each group whose size has changed, or that a check judges.

use std::collections::BTreeMap;

use super::axis::Axis;
use super::chart::{Chart, Series, Style};
use super::row::Row;
use firedrill_record::history::Record;
use firedrill_record::history::scaling::{ALL_NODES, GroupSize, SizeSample};
use firedrill_text::quantity::Level;

pub(super) fn rows(axis: &Axis, record: &Record, limit: usize) -> Vec<Row> {
    let mut groups: BTreeMap<&str, Vec<&SizeSample>> = BTreeMap::new();
    record.sizes.iter().for_each(|sample| groups.entry(&sample.group).or_default().push(sample));
    // Only the groups of checks have a desired size.
    groups.retain(|_, all| all.iter().any(|s| s.size != all[0].size || s.size.desired.is_some()));
    groups
        .into_iter()
        .take(limit)
        .map(|(group, all)| Row::Chart(chart(axis, group, &all)))
        .collect()
}

fn chart(axis: &Axis, group: &str, samples: &[&SizeSample]) -> Chart {
    let series = |name: &str, colour, count: fn(&GroupSize) -> u32| {
        let mut values = vec![None; axis.intervals];
        for (i, sample) in samples.iter().enumerate() {
            let until =
                samples.get(i + 1).map_or(sample.at, |next| next.previous_at.max(sample.at));
            let until = (axis.interval(until) + 1).min(axis.intervals - 1);
            values[axis.interval(sample.at)..=until].fill(Some(count(&sample.size).into()));
        }
        Series { name: name.into(), colour, total: None, values }
    };
    let series = vec![
        series("requested", "grey", GroupSize::decided),
        series("ready", "blue", |size| size.ready),
    ];
    let title = if group == ALL_NODES { "Nodes".into() } else { format!("Nodes of {group}") };
    Chart::new(title, (Style::Lines, Level::Number(0.0)), series, vec![])
}
