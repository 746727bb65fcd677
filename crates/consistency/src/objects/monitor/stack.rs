//! Stacks. Between the return of its push and the call of its pop, a value is certainly on the stack. This interval
//! is its core. If push and pop overlap, the value has no core, and can be pushed and popped at one instant.
//!
//! In a gap between cores, the stack can be empty, so the spans before and after it are judged separately. A span
//! without a gap needs a bottom value: one that was pushed before all others in the span and popped after them. If
//! one exists, the rest is judged without it. If not, the history is illegal. A peek at the bottom value, or an
//! operation that finds the stack empty, needs a gap in the cores of all values above.
//!
//! Time: O(n log n); more if many values are read while others come and go, at most O(n) for each value. Memory:
//! O(n).

use super::cover::{Cover, Latest};
use super::elements::{ElementTimes, View};

/// No element.
const NONE: u32 = u32::MAX;

/// The core of a value: the gaps from the first position up to, but not including, the second one.
fn core(view: &View, element: &ElementTimes) -> (u32, u32) {
    let peeks = view.peeks_of(element).iter();
    peeks.fold((element.put.1, element.take.0), |(from, to), peek| {
        (from.min(peek.1), to.max(peek.0))
    })
}

/// A value blocks those that were pushed before it.
pub(super) fn keys(_: &View, _: usize, element: &ElementTimes) -> (u32, u32) {
    (element.put.1 + 1, element.put.0 + 1)
}

/// Whether there is a linearization.
pub(super) fn is_legal(view: &View) -> bool {
    let gaps = view.events as usize + 1;
    let cores: Vec<(u32, u32)> = view.elements.iter().map(|e| core(view, e)).collect();
    let mut by_core = vec![NONE; gaps];
    let mut by_put = vec![NONE; gaps];
    let mut changes = vec![0_i32; gaps + 1];
    for (at, ((from, to), element)) in cores.iter().zip(&view.elements).enumerate() {
        if from < to {
            by_core[*from as usize] = at as u32;
            by_put[element.put.0 as usize] = at as u32;
            changes[*from as usize] += 1;
            changes[*to as usize] -= 1;
        }
    }
    let mut cover = Cover::new(&changes[..gaps]);
    if view.empties.iter().any(|empty| cover.first_free(empty.0, empty.1).is_none()) {
        return false;
    }
    // For values pushed before the current span: the return of the pop, indexed by the start of the core.
    let mut latest = Latest::new(gaps);
    let mut pushed = 0;
    let mut spans = vec![];
    split(&mut cover, 0, gaps as u32, &mut spans);
    // The earliest span is at the end of the list and handled first, so the starts of the spans only increase.
    while let Some((from, to)) = spans.pop() {
        while pushed < from {
            if let Some(element) = view.elements.get(by_put[pushed as usize] as usize) {
                let core = cores[by_put[pushed as usize] as usize];
                latest.set(core.0, element.take.1);
            }
            pushed += 1;
        }
        let mut next = from;
        let bottom = loop {
            // The pop of the bottom value must return after the last pop in the span was called.
            let Some(place) = latest.first_above(next, to, to) else { return false };
            let at = by_core[place as usize] as usize;
            let core_span = cores[at];
            let element = &view.elements[at];
            cover.change(core_span.0, core_span.1, -1);
            if view.peeks_of(element).iter().all(|peek| cover.first_free(peek.0, peek.1).is_some())
            {
                break place;
            }
            cover.change(core_span.0, core_span.1, 1);
            next = place + 1;
        };
        latest.set(bottom, 0);
        split(&mut cover, from, to, &mut spans);
    }
    true
}

/// Adds the spans without a gap between `from` and `to`, the last one first.
fn split(cover: &mut Cover, from: u32, to: u32, spans: &mut Vec<(u32, u32)>) {
    let first = spans.len();
    let mut begin = from;
    while begin < to {
        let free = cover.first_free(begin, to).unwrap_or(to);
        if begin < free {
            spans.push((begin, free));
        }
        begin = free + 1;
    }
    spans[first..].reverse();
}
