//! Places the boxes in rows, each server below its callers, and routes the arrows around them. Lengths are in the units
//! of the SVG, which are about one pixel.

use std::collections::BTreeSet;

use serde::Serialize;

use super::units::Unit;
use crate::html::clean;

const WIDTH: i32 = 380;
/// The space at each side of a row, for arrows that pass it.
const MARGIN: i32 = 12;
const BOX_HEIGHT: i32 = 36;
const BOX_WIDTH_MAX: i32 = 112;
const BOXES_PER_ROW: usize = 5;
/// The space around a box, and that between two frames.
const PADDING: i32 = 4;
/// The space for the name of a frame.
const FRAME_TOP: i32 = 17;
const ROW_GAP: i32 = 44;
const HEAD_LENGTH: i32 = 7;
/// The width of an average character in a wide font.
const CHARACTER_WIDTH: f64 = 6.6;

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Rectangle {
    pub x: i32,
    pub y: i32,
    pub width: i32,
    pub height: i32,
    pub label: String,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Layout {
    pub width: i32,
    pub height: i32,
    /// One for each unit.
    pub boxes: Vec<Rectangle>,
    pub frames: Vec<Rectangle>,
}

/// The shape of an arrow.
#[derive(Debug, Serialize)]
pub(super) struct Curve {
    line: String,
    heads: String,
    /// The place for a mark.
    middle: (i32, i32),
}

impl Layout {
    /// `links`: the callers and their servers.
    pub fn new(units: &[Unit], links: &BTreeSet<(usize, usize)>) -> Layout {
        let boxes = vec![Rectangle::default(); units.len()];
        let mut layout = Layout { width: WIDTH, boxes, ..Layout::default() };
        let mut y = PADDING;
        for row in rows(units, links) {
            let members = row.concat();
            y += if members.iter().any(|at| units[*at].frame.is_some()) { FRAME_TOP } else { 0 };
            layout.place(units, &row, y);
            let inner = links.iter().filter(|(a, b)| members.contains(a) && members.contains(b));
            let depths = inner.map(|(a, b)| arc_depth(&layout.boxes[*a], &layout.boxes[*b]));
            let depth = depths.max().unwrap_or(0);
            layout.height = y + BOX_HEIGHT + depth.max(ROW_GAP / 2) + 3 * PADDING;
            y += BOX_HEIGHT + ROW_GAP + depth / 2;
        }
        layout
    }

    /// Centres the clusters of a row.
    fn place(&mut self, units: &[Unit], row: &[Vec<usize>], y: i32) {
        let clusters = row.len() as i32;
        let count = row.concat().len() as i32;
        let fixed = (count + 2 * clusters - 1) * PADDING;
        let width = ((WIDTH - 2 * MARGIN - fixed) / count).min(BOX_WIDTH_MAX - 8 * (count - 1));
        // Spare space keeps the boxes apart, so that arrows can pass between them.
        let spare = ((WIDTH - 2 * MARGIN - fixed - count * width) / count).min(24);
        let mut x = (WIDTH - fixed - count * width - (count - 1) * spare) / 2;
        for cluster in row {
            let left = x;
            for &at in cluster {
                let label = shorten(&units[at].name, width);
                self.boxes[at] = Rectangle { x: x + PADDING, y, width, height: BOX_HEIGHT, label };
                x += PADDING + width + spare;
            }
            let width = x - spare + PADDING - left;
            let height = FRAME_TOP + BOX_HEIGHT + PADDING;
            self.frames.extend(units[cluster[0]].frame.map(|name| Rectangle {
                x: left,
                y: y - FRAME_TOP,
                width,
                height,
                label: shorten(name, width),
            }));
            x += 2 * PADDING;
        }
    }

    /// The arrow between two boxes. `heads`: whether it points at the first, and at the second.
    pub fn curve(&self, (a, b): (usize, usize), heads: [bool; 2]) -> Curve {
        let upper = &self.boxes[a];
        let lower = &self.boxes[b];
        if upper.y > lower.y {
            return self.curve((b, a), [heads[1], heads[0]]);
        }
        let head = |is_drawn: bool, x: i32, y: i32, length: i32| {
            if is_drawn {
                (format!("M{x} {y}l-4.5 {length}h9z"), y + length)
            } else {
                (String::new(), y)
            }
        };
        let bottom = upper.y + BOX_HEIGHT;
        if upper.y == lower.y {
            // The longer an arc, the nearer to the centre it starts, so that arcs nest.
            let distance = lower.centre() - upper.centre();
            let shift = if distance < 0 { -1 } else { 1 } * (upper.width * 2 / 5);
            let shift = if a == b { -12 } else { shift - shift * distance.abs() / 300 };
            let (x1, x2) = (upper.centre() + shift, lower.centre() - shift);
            let (first, y1) = head(heads[0], x1, bottom, HEAD_LENGTH);
            let (second, y2) = head(heads[1], x2, bottom, HEAD_LENGTH);
            let depth = arc_depth(upper, lower);
            let low = bottom + depth * 4 / 3;
            let line = format!("M{x1} {y1}C{x1} {low} {x2} {low} {x2} {y2}");
            return Curve { line, heads: first + &second, middle: ((x1 + x2) / 2, bottom + depth) };
        }
        let passes = self.passes(upper, lower);
        let x1 = upper.port(passes.first().map_or(lower.centre(), |pass| pass.0));
        let x2 = lower.port(passes.last().map_or(upper.centre(), |pass| pass.0));
        // The name of a frame would hide the head.
        let frame =
            self.frames.iter().find(|f| (f.x + PADDING, f.y + FRAME_TOP) == (lower.x, lower.y));
        let name = frame.map_or(0.0, |frame| frame.label.chars().count() as f64 * CHARACTER_WIDTH);
        let x2 = x2.max(lower.x + (name as i32 + 2 * PADDING).min(lower.width - 2 * PADDING));
        let (first, y1) = head(heads[0], x1, bottom, HEAD_LENGTH);
        let (second, y2) = head(heads[1], x2, lower.y, -HEAD_LENGTH);
        let mut line = format!("M{x1} {y1}");
        let mut from = (x1, y1);
        let mut middle = (0, 0);
        let stops = passes.into_iter().map(|(x, y)| (x, y, y + BOX_HEIGHT));
        for (x, top, end) in stops.chain([(x2, y2, y2)]) {
            middle = ((from.0 + x) / 2, (from.1 + top) / 2);
            line += &format!("C{} {y} {x} {y} {x} {top}V{end}", from.0, y = middle.1);
            from = (x, end);
        }
        Curve { line, heads: first + &second, middle }
    }

    /// Where an arrow enters each row between two boxes: in the gap that is nearest to the straight line.
    fn passes(&self, upper: &Rectangle, lower: &Rectangle) -> Vec<(i32, i32)> {
        let rows_between: BTreeSet<i32> = self
            .boxes
            .iter()
            .map(|other| other.y)
            .filter(|y| upper.y < *y && *y < lower.y)
            .collect();
        let distance = lower.centre() - upper.centre();
        let mut passes = vec![];
        for y in rows_between {
            let ideal = upper.centre() + distance * (y - upper.y) / (lower.y - upper.y);
            let x = self
                .nearest_gap(y, ideal, 3 * PADDING)
                .or_else(|| self.nearest_gap(y, ideal, PADDING))
                .unwrap_or(ideal);
            passes.push((x, y));
        }
        passes
    }

    /// The x that is nearest to `ideal`, and at least `clearance` away from each box of the row at `y`.
    fn nearest_gap(&self, y: i32, ideal: i32, clearance: i32) -> Option<i32> {
        let blocked: Vec<[i32; 2]> = self
            .boxes
            .iter()
            .filter(|other| other.y == y)
            .map(|other| [other.x - clearance, other.x + other.width + clearance])
            .collect();
        let is_free = |x: &i32| blocked.iter().all(|[left, right]| x <= left || x >= right);
        let candidates = blocked.iter().flatten().copied().chain([ideal]);
        candidates.filter(is_free).min_by_key(|x| (x - ideal).abs())
    }
}

impl Rectangle {
    fn centre(&self) -> i32 {
        self.x + self.width / 2
    }

    /// Where an arrow to `x` meets the edge, so that the arrows of a box fan out.
    fn port(&self, x: i32) -> i32 {
        let limit = self.width * 2 / 5;
        self.centre() + ((x - self.centre()) / 5).clamp(-limit, limit)
    }
}

fn arc_depth(a: &Rectangle, b: &Rectangle) -> i32 {
    14 + (a.centre() - b.centre()).abs() / 5
}

/// Rows of clusters. A cluster has the units of a frame, or one without a frame.
fn rows(units: &[Unit], links: &BTreeSet<(usize, usize)>) -> Vec<Vec<Vec<usize>>> {
    let all: Vec<_> = (0..units.len()).collect();
    let shares_frame =
        |a: &usize, b: &usize| units[*a].frame.is_some() && units[*a].frame == units[*b].frame;
    let clusters: Vec<_> = all.chunk_by(shares_frame).collect();
    let mut ranked: Vec<_> = ranks(&clusters, links).into_iter().zip(clusters).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    let mut rows: Vec<(usize, Vec<Vec<usize>>)> = vec![];
    for (rank, cluster) in ranked {
        for part in cluster.chunks(cluster.len().div_ceil(cluster.len().div_ceil(BOXES_PER_ROW))) {
            match rows.last_mut() {
                Some((last, row))
                    if *last == rank && row.concat().len() + part.len() <= BOXES_PER_ROW =>
                {
                    row.push(part.into());
                }
                _ => rows.push((rank, vec![part.into()])),
            }
        }
    }
    rows.into_iter().map(|(_, row)| row).collect()
}

/// The longest chain of callers above each cluster. Clusters that call each other have the same rank, and those without
/// traffic come last.
fn ranks(clusters: &[&[usize]], links: &BTreeSet<(usize, usize)>) -> Vec<usize> {
    let count = clusters.len();
    let reaches = reachable_pairs(clusters, links);
    let is_idle = |at| reaches.iter().all(|&(a, b)| a != at && b != at);
    let mut ranks: Vec<_> = (0..count).map(|at| if is_idle(at) { count } else { 0 }).collect();
    // Each round follows all chains by at least one call, and no chain has more than `count` clusters.
    for _ in 0..count {
        for &(caller, server) in &reaches {
            let is_mutual = reaches.contains(&(server, caller));
            if !is_mutual {
                ranks[server] = ranks[server].max(ranks[caller] + 1);
            }
        }
    }
    ranks
}

/// The pairs of clusters in which the first calls the second, directly or through others (Warshall's algorithm).
fn reachable_pairs(
    clusters: &[&[usize]],
    links: &BTreeSet<(usize, usize)>,
) -> BTreeSet<(usize, usize)> {
    let mut reaches = BTreeSet::new();
    for (a, callers) in clusters.iter().enumerate() {
        for (b, servers) in clusters.iter().enumerate() {
            if links.iter().any(|(from, to)| callers.contains(from) && servers.contains(to)) {
                reaches.insert((a, b));
            }
        }
    }
    let count = clusters.len();
    for via in 0..count {
        for a in 0..count {
            for b in 0..count {
                if reaches.contains(&(a, via)) && reaches.contains(&(via, b)) {
                    reaches.insert((a, b));
                }
            }
        }
    }
    reaches
}

/// Cuts the middle out of a text that is too wide, because the names of pods differ at their ends.
pub(super) fn shorten(text: &str, width: i32) -> String {
    let characters: Vec<_> = clean(text).chars().collect();
    let limit = (f64::from(width - 2) / CHARACTER_WIDTH) as usize;
    if characters.len() <= limit {
        return characters.into_iter().collect::<String>();
    }
    let start = limit.saturating_sub(1) / 2;
    let end = characters.len() - limit / 2;
    characters[..start].iter().chain(&['…']).chain(&characters[end..]).collect()
}
