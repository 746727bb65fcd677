//! A lane of the timeline: labelled bars for the states of one thing.

use serde::Serialize;

use super::axis::Axis;
use crate::layout::instant;

/// The maximum number of bars in a lane. Further ones are merged into the last, which says so.
const BARS_MAX: usize = 1_500;

/// A row of bars. Later bars cover earlier ones.
#[derive(Debug, Serialize)]
pub(super) struct Lane {
    pub label: String,
    pub bars: Vec<Bar>,
}

/// A state during a time. Positions are in percent of the axis.
#[derive(Debug, Serialize)]
pub(super) struct Bar {
    pub left: f64,
    pub width: f64,
    /// The CSS class.
    pub kind: &'static str,
    /// The text inside the bar.
    pub text: String,
    /// The text with the times.
    pub title: String,
    /// The text above the bar, if it has one.
    pub caption: Option<Caption>,
    /// The bars that are drawn with it, in the same lane.
    pub parts: Vec<Bar>,
}

/// The room for a text above a bar.
#[derive(Debug, Serialize)]
pub(super) struct Caption {
    pub left: f64,
    pub width: f64,
    /// Whether the text ends where the bar ends, instead of starting with it.
    pub is_right: bool,
}

impl Bar {
    pub fn new(axis: &Axis, (from, to): (f64, f64), kind: &'static str, text: &str) -> Bar {
        let left = axis.position(from);
        let to = to.min(axis.end());
        let width = ((axis.position(to) - left).max(0.0) * 1e4).round() / 1e4;
        let title = if to > from {
            format!(
                "{text}: {} to {}",
                instant(axis.clock, from.max(axis.from)),
                instant(axis.clock, to)
            )
        } else {
            format!("{text}: at {}", instant(axis.clock, from))
        };
        Bar { left, width, kind, text: text.into(), title, caption: None, parts: vec![] }
    }
}

impl Lane {
    pub fn new(label: impl Into<String>, mut bars: Vec<Bar>) -> Lane {
        if let Some(first) = bars.get(BARS_MAX) {
            let left = first.left;
            let text = "too many changes to draw".to_string();
            let width = 100.0 - left;
            let title = text.clone();
            bars.truncate(BARS_MAX);
            let kind = "unknown";
            bars.push(Bar { left, width, kind, text, title, caption: None, parts: vec![] });
        }
        Lane { label: label.into(), bars }
    }

    /// Lanes in which each bar has its text above it. A few bars get a lane each. Many share lanes unless they overlap.
    pub fn captioned(label: &str, mut bars: Vec<Bar>) -> Vec<Lane> {
        let has_room = bars.len() <= 6;
        bars.sort_by(|a, b| a.left.total_cmp(&b.left));
        let mut lanes: Vec<Vec<Bar>> = vec![];
        for mut bar in bars {
            let is_right = has_room && bar.left > 50.0;
            bar.caption = Some(if is_right {
                Caption { left: 0.0, width: bar.left + bar.width, is_right }
            } else {
                Caption { left: bar.left, width: 100.0 - bar.left, is_right }
            });
            let is_free = |last: &Bar| !has_room && last.left + last.width <= bar.left;
            match lanes.iter_mut().find(|lane| lane.last().is_some_and(is_free)) {
                Some(lane) => {
                    let last = lane.last_mut().and_then(|last| last.caption.as_mut());
                    last.into_iter().for_each(|caption| caption.width = bar.left - caption.left);
                    lane.push(bar);
                }
                None => lanes.push(vec![bar]),
            }
        }
        let named = |(at, bars)| Lane::new(if at == 0 { label } else { "" }, bars);
        lanes.into_iter().enumerate().map(named).collect()
    }
}
