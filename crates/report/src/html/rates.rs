//! Turns events into series of events per second.

use super::axis::Axis;
use super::chart::{Chart, Series, Style};
use crate::layout::count;
use firedrill_record::history::{Record, Stage};
use firedrill_text::quantity::Level;
use firedrill_text::shorten;

/// How many characters of a name the legend shows.
const NAME_MAX: usize = 90;

/// Events per second, from their intervals. `None`: there are none.
pub(super) fn rate(
    axis: &Axis,
    name: &str,
    colour: &'static str,
    events: impl IntoIterator<Item = usize>,
) -> Option<Series> {
    let mut counts = vec![0_u64; axis.intervals];
    events.into_iter().for_each(|at| counts[at] += 1);
    let total = Some(counts.iter().sum()).filter(|total| *total > 0)?;
    let per_second = |(at, count): (usize, &u64)| Some(*count as f64 / axis.length(at));
    let values = counts.iter().enumerate().map(per_second).collect();
    let name = shorten::text(&firedrill_core::secret::scrub(name), NAME_MAX);
    Some(Series { name, colour, total: Some(count(total)), values })
}

/// When the first and the last operation of the load were due, in seconds.
pub(super) fn load_time(record: &Record) -> Option<(f64, f64)> {
    let load = record.operations.iter().filter(|o| o.stage == Stage::Load).map(|o| o.invoked);
    let times = load.chain(record.dropped.iter().copied());
    Some((times.clone().min()?.as_secs_f64(), times.max()?.as_secs_f64()))
}

/// Corrects the intervals that the load fills only in part, which would look like an outage. An interval that is at
/// least half full is scaled. The others are left out, unless they have late events or a burst.
pub(super) fn complete(axis: &Axis, load: Option<(f64, f64)>, mut series: Series) -> Series {
    let Some((from, to)) = load else { return series };
    let inside = |at: &usize| {
        let start = axis.from + *at as f64 * axis.step;
        from <= start && start + axis.length(*at) <= to
    };
    let highest_inside =
        (0..axis.intervals).filter(inside).filter_map(|at| series.values[at]).reduce(f64::max);
    for (interval, value) in series.values.iter_mut().enumerate() {
        let start = axis.from + interval as f64 * axis.step;
        let length = axis.length(interval);
        let share = (to.min(start + length) - from.max(start)) / length;
        *value = match share {
            0.999.. => *value,
            0.5.. => value.map(|rate| rate / share),
            0.0.. => value.filter(|rate| Some(*rate) > highest_inside),
            _ => value.filter(|rate| *rate > 0.0),
        };
    }
    series
}

pub(super) fn stacked(
    title: &str,
    series: Vec<Option<Series>>,
    limits: Vec<(f64, String)>,
) -> Chart {
    let series: Vec<Series> = series.into_iter().flatten().collect();
    let title = format!("{title}{}", if series.is_empty() { ": none" } else { " per second" });
    Chart::new(title, (Style::Stacked, Level::Number(0.0)), series, limits)
}
