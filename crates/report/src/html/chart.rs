//! A chart of the timeline: series with one value for each interval of the axis, drawn as steps.

use std::fmt::Write as _;

use serde::Serialize;

use super::axis::round_up;
use firedrill_text::quantity::Level;

/// The height of the drawing, in its own units. Its width is the number of intervals.
const HEIGHT: f64 = 1_000.0;
/// The maximum number of steps between the lines of a scale.
const STEPS_MAX: f64 = 4.0;

/// Values over time.
#[derive(Debug, Clone)]
pub(super) struct Series {
    pub name: String,
    /// The CSS class with its colour.
    pub colour: &'static str,
    /// What the legend adds to the name.
    pub total: Option<String>,
    pub values: Vec<Option<f64>>,
}

/// How series are drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Areas on top of each other.
    Stacked,
    Lines,
    /// Lines on a logarithmic scale.
    Logarithmic,
}

/// The data of a chart, as the template needs them.
#[derive(Debug, Serialize)]
pub(super) struct Chart {
    title: String,
    /// The unit of the values for the script, and what it multiplies them with.
    unit: (&'static str, f64),
    is_stacked: bool,
    /// The distance of each line of the scale from the top, in percent, and its label.
    ticks: Vec<(f64, String)>,
    series: Vec<Drawn>,
    /// The distance of each limit from the top, in percent, and its label.
    limits: Vec<(f64, String)>,
    /// The space to the left and to the right of the limits' lines, in percent. They end with the values, because an
    /// area that ends below a line looks like a drop to zero.
    margins: [f64; 2],
}

/// `path` and `values` contain only numbers and punctuation.
#[derive(Debug, Serialize)]
struct Drawn {
    name: String,
    colour: &'static str,
    total: Option<String>,
    path: String,
    /// JSON.
    values: String,
}

impl Chart {
    /// `unit` formats the values. `limits` are lines, each with its label.
    pub fn new(
        title: String,
        (style, unit): (Style, Level),
        series: Vec<Series>,
        limits: Vec<(f64, String)>,
    ) -> Chart {
        let tops = tops(&series, style);
        let values = tops.iter().flatten().flatten().copied();
        let limit_values = limits.iter().map(|(value, _)| *value);
        let finite = values.chain(limit_values).filter(|value| value.abs() < Level::INFINITY);
        let ticks = ticks(finite, style);
        let (low, high) = (ticks[0], ticks[ticks.len() - 1]);
        // The distance of a value from the top of the drawing.
        let depth = |value: f64| {
            let share = match style {
                Style::Logarithmic => (value.max(low) / low).ln() / (high / low).ln(),
                // The differences of halves cannot overflow.
                _ => (value / 2.0 - low / 2.0) / (high / 2.0 - low / 2.0),
            };
            (HEIGHT * (1.0 - share.clamp(0.0, 1.0))).round()
        };
        let draw = |(series, top): (Series, &Vec<Option<f64>>)| Drawn {
            path: path(top.iter().map(|value| value.map(depth)), style == Style::Stacked),
            values: json(&series.values),
            name: series.name,
            colour: series.colour,
            total: series.total,
        };
        Chart {
            margins: margins(&tops),
            title,
            unit: match unit {
                Level::Number(_) => ("", 1.0),
                Level::Fraction(_) => ("%", 100.0),
                Level::Seconds(_) => (" ms", 1e3),
            },
            is_stacked: style == Style::Stacked,
            ticks: ticks.iter().map(|at| (depth(*at) / 10.0, label(unit, *at))).collect(),
            series: series.into_iter().zip(&tops).map(draw).collect(),
            limits: limits.into_iter().map(|(at, text)| (depth(at) / 10.0, text)).collect(),
        }
    }
}

/// The upper edge of each series in each interval: its value, on top of the previous series if they are stacked.
fn tops(series: &[Series], style: Style) -> Vec<Vec<Option<f64>>> {
    let mut tops: Vec<Vec<Option<f64>>> = vec![];
    for Series { values, .. } in series {
        let below = if style == Style::Stacked { tops.last() } else { None };
        let base = |at: usize| below.and_then(|below| below[at]).unwrap_or(0.0);
        let top: Vec<_> = values
            .iter()
            .enumerate()
            .map(|(at, value)| value.map(|value| value + base(at)))
            .collect();
        tops.push(top);
    }
    tops
}

/// The share of the intervals before the first value, and of those after the last, in percent. Zero without values.
fn margins(tops: &[Vec<Option<f64>>]) -> [f64; 2] {
    let intervals = tops.first().map_or(0, Vec::len);
    let has_value = |at: usize| tops.iter().any(|top| top[at].is_some());
    let Some(before) = (0..intervals).position(has_value) else { return [0.0; 2] };
    let after = (0..intervals).rev().position(has_value).unwrap_or(0);
    [before, after].map(|empty| (1e4 * empty as f64 / intervals as f64).round() / 100.0)
}

fn label(unit: Level, value: f64) -> String {
    if value.abs() >= 1e7 { format!("{value:.1e}") } else { unit.show(value) }
}

/// Two to five round values in rising order. The first and the last enclose all values.
fn ticks(values: impl Iterator<Item = f64> + Clone, style: Style) -> Vec<f64> {
    let high = values.clone().fold(0.0, f64::max);
    if style == Style::Logarithmic {
        let low = values.filter(|value| *value > 0.0).reduce(f64::min).unwrap_or(1e-3);
        let first = low.log10().floor();
        let decades = (high.max(low).log10().ceil() - first).max(1.0);
        let step = (decades / STEPS_MAX).ceil();
        let steps = 0..=(decades / step).ceil() as u8;
        return steps.map(|n| 10_f64.powf(first + f64::from(n) * step)).collect();
    }
    let low = values.fold(0.0, f64::min);
    if low == high {
        return vec![0.0, 1.0];
    }
    let mut step = round_up(high / STEPS_MAX - low / STEPS_MAX);
    if (high / step).ceil() - (low / step).floor() > STEPS_MAX {
        step = round_up(step * 1.1);
    }
    let steps = (low / step).floor() as i8..=(high / step).ceil() as i8;
    steps.map(|n| (f64::from(n) * step).clamp(f64::MIN, f64::MAX)).collect()
}

/// Steps at these depths. A missing value interrupts the line.
fn path(depths: impl Iterator<Item = Option<f64>>, is_area: bool) -> String {
    let mut path = String::new();
    let mut last = None;
    for (x, depth) in depths.chain([None]).enumerate() {
        let _ = match (last, depth) {
            _ if last == depth => Ok(()),
            (None, Some(y)) if is_area => write!(path, "M{x} {HEIGHT}V{y}"),
            (None, Some(y)) => write!(path, "M{x} {y}"),
            (_, Some(y)) => write!(path, "H{x}V{y}"),
            (_, None) if is_area => write!(path, "H{x}V{HEIGHT}Z"),
            (_, None) => write!(path, "H{x}"),
        };
        last = depth;
    }
    path
}

/// The values with seven digits.
fn json(values: &[Option<f64>]) -> String {
    let short = |value: &Option<f64>| match value {
        Some(value) if (1e-6..1e15).contains(&value.abs()) => (*value as f32).to_string(),
        Some(value) => format!("{value:.6e}").replace("0.000000e0", "0"),
        None => "null".into(),
    };
    format!("[{}]", values.iter().map(short).collect::<Vec<_>>().join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_values_interrupt_a_line() {
        let depths = [Some(5.0), Some(5.0), Some(7.0), None, Some(1.0)];
        assert_eq!(path(depths.into_iter(), false), "M0 5H2V7H3M4 1H5");
        assert_eq!(path(depths.into_iter(), true), "M0 1000V5H2V7H3V1000ZM4 1000V1H5V1000Z");
    }

    #[test]
    fn scale_has_all_values() {
        let scale = |values: &[f64], style| ticks(values.iter().copied(), style);
        assert_eq!(scale(&[], Style::Lines), [0.0, 1.0]);
        assert_eq!(scale(&[53.0], Style::Stacked), [0.0, 20.0, 40.0, 60.0]);
        assert_eq!(scale(&[-3.0, 230.0], Style::Lines), [-100.0, 0.0, 100.0, 200.0, 300.0]);
        assert_eq!(scale(&[0.0, 0.004, 1.5], Style::Logarithmic), [0.001, 0.01, 0.1, 1.0, 10.0]);
    }
}
