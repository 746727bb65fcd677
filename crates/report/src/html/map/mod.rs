//! The map: the system as its traffic shows it, before, during and after each fault.
//!
//! `units` decides which parties share a box, `layout` places the boxes once for the whole run, and `picture` draws one
//! period. A picture is as wide as a phone, so a wide page shows three in a row. Its text is SVG text, because it is
//! never stretched.

mod layout;
mod picture;
#[cfg(test)]
mod tests;
mod units;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;

use crate::layout::count;
use crate::traffic::{self, Rows};
use firedrill_record::history::{FaultSpan, Record, Stage, Time};
use firedrill_record::inventory::NodeId;
use layout::Layout;
use picture::{Kind, Painter, Phase, Picture};
use units::Units;

/// The longest time that a picture of a fault covers.
const PHASE_MAX: Duration = Duration::from_secs(10);
/// Further faults get no pictures after this many boxes and arrows, which take about 600 kB.
const SHAPES_MAX: usize = 2_500;
const ROWS_MAX: usize = 120;

#[derive(Debug, Serialize)]
pub(super) struct Map {
    layout: Layout,
    scenes: Vec<Scene>,
    /// The kinds of arrows that the legend must explain.
    kinds: BTreeSet<Kind>,
    /// How many faults have no pictures.
    omitted: usize,
    nodes: Rows,
    routes: Rows,
    /// How many rows of a table to show.
    rows_max: usize,
    unmeasured: Option<String>,
    is_live: bool,
}

/// The pictures of one fault, or of a run without faults.
#[derive(Debug, Serialize)]
struct Scene {
    title: Option<String>,
    pictures: Vec<Picture>,
}

/// `is_live`: only the latest fault. `None`: no node was measured, or the nodes are hidden from the reader.
pub(super) fn map(record: &Record, limit: usize, is_live: bool) -> Option<Map> {
    let all = record.traffic.all();
    record.header.inventory.ids().find(|node| all.measures(node))?;
    let (start, end) = (all.0.first()?.from, all.0.last()?.to);
    let flows = all.flows();
    let units = Units::new(record, &flows);
    let layout = Layout::new(&units.all, &flows.keys().filter_map(|r| units.ends(r)).collect());
    let painter = Painter::new(record, &units, &layout);
    let mut faults: Vec<_> = record.faults.iter().filter(|f| f.injected.is_some()).collect();
    faults.sort_by_key(|fault| fault.injected.as_ref().map(|change| change.issued));
    if is_live {
        faults = faults.pop().into_iter().collect::<Vec<_>>();
    }
    let mut scenes = vec![];
    let mut shapes = 0;
    for fault in faults.iter().take(limit) {
        let pictures = painter.paint(&phases(record, fault, (start, end)));
        shapes += pictures.iter().map(|p| p.boxes.len() + p.arrows.len()).sum::<usize>();
        let title = Some(format!("Fault {}: {}", fault.number(), fault.what));
        scenes.push(Scene { title, pictures });
        if shapes > SHAPES_MAX {
            break;
        }
    }
    let omitted = faults.len() - scenes.len();
    if faults.is_empty() {
        let length = if is_live { PHASE_MAX } else { end.since(start) };
        let pictures = painter.paint(&[Phase::new("Without a fault", (start, end), length)]);
        scenes.push(Scene { title: None, pictures });
    }
    let arrows = scenes.iter().flat_map(|scene| &scene.pictures).flat_map(|p| &p.arrows);
    Some(Map {
        kinds: arrows.map(|arrow| arrow.kind).collect(),
        scenes,
        omitted,
        nodes: nodes(record),
        routes: traffic::routes(all),
        rows_max: limit.min(ROWS_MAX),
        unmeasured: traffic::unmeasured(record),
        is_live,
        layout,
    })
}

/// The phases before and after a fault are limited by the changes of other faults.
fn phases(record: &Record, fault: &FaultSpan, (start, end): (Time, Time)) -> Vec<Phase> {
    let Some(injected) = &fault.injected else { return vec![] };
    let changes = || record.faults.iter().flat_map(|f| [&f.injected, &f.healed]).flatten();
    // Faults that change within a sample's time count as simultaneous.
    let margin = Duration::from_secs(1);
    let previous = changes().map(|c| c.effective).filter(|at| *at + margin < injected.issued).max();
    let until = fault.healed.as_ref().map_or(end, |heal| heal.issued);
    let mut phases = vec![
        Phase::new("Before", (previous.unwrap_or(start), injected.issued), PHASE_MAX),
        Phase::new("During", (injected.effective, until), PHASE_MAX),
    ];
    phases.extend(fault.healed.as_ref().map(|heal| {
        let next = changes().map(|c| c.issued).filter(|at| *at > heal.effective + margin).min();
        Phase::new("After", (heal.effective, next.unwrap_or(end)), PHASE_MAX)
    }));
    phases
}

/// The totals of the nodes, with the requests and errors of the load if its client knows their nodes.
fn nodes(record: &Record) -> Rows {
    let mut counts = BTreeMap::<&NodeId, [u64; 2]>::new();
    for operation in record.operations.iter().filter(|o| o.stage == Stage::Load) {
        let Some(node) = &operation.node else { continue };
        let [requests, errors] = counts.entry(node).or_default();
        *requests += 1;
        *errors += u64::from(operation.returned.is_some() && !operation.outcome.is_ok());
    }
    let mut rows = traffic::nodes(record);
    if !counts.is_empty() {
        // The load may reach a node through other nodes.
        let unknown = || ["unknown"; 2].map(String::from);
        let cells = |node| counts.get(node).map_or_else(unknown, |counts| counts.map(count));
        let header = ["requests", "errors"].map(String::from);
        let cells = [header].into_iter().chain(record.header.inventory.ids().map(cells));
        rows.iter_mut().zip(cells).for_each(|(row, cells)| drop(row.splice(3..3, cells)));
    }
    rows
}
