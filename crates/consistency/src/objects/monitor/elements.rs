//! The values of a history, with the times at which each one was put, read and taken. Times are ranks: positions in
//! the order of all calls and returns. An operation takes effect in the gap after an event, which has the rank of
//! that event.

use super::super::events;
use super::{ContainerCall, Found, HashMap, Op};

/// A rank that is never reached.
const NEVER: u32 = u32::MAX;

/// The ranks of a call and its return.
pub(super) type Span = (u32, u32);

#[derive(Debug, Clone, Copy)]
struct Element {
    value: i64,
    put: Option<Span>,
    /// The take that returned first.
    take: Option<Span>,
    /// The return of the second take, and the earliest call of a take.
    second_take: u32,
    first_call: u32,
}

/// All values of a history.
pub(super) struct Elements {
    /// The number of events.
    pub events: u32,
    /// The ranks of all returns, ascending, each with its operation.
    pub returns: Vec<(u32, u32)>,
    /// Sorted by priority, which matters only for priority queues.
    all: Vec<Element>,
    /// Each peek with the index of its element in `all`, sorted by that index.
    peeks: Vec<(u32, Span)>,
    /// The operations that found the container empty.
    empties: Vec<Span>,
    /// The calls of takes with an unknown value, ascending.
    unknown: Vec<u32>,
}

/// The times of an element within a [`View`].
#[derive(Debug, Clone, Copy)]
pub(super) struct ElementTimes {
    pub put: Span,
    pub take: Span,
    /// The range of its peeks in [`View::peeks`].
    pub peeks: (u32, u32),
}

/// The history up to a number of events. `events` is the rank of the end: pending operations return after it, and
/// elements that are never taken are taken at it.
pub(super) struct View {
    pub events: u32,
    pub elements: Vec<ElementTimes>,
    pub peeks: Vec<Span>,
    pub empties: Vec<Span>,
}

impl Elements {
    /// Returns `None` if a value is put more than once, or if a take that returned has an unknown value.
    pub fn new(ops: &[Op<ContainerCall>], smallest_first: bool) -> Option<Elements> {
        let mut spans = vec![(NEVER, NEVER); ops.len()];
        let mut returns = Vec::with_capacity(ops.len());
        let order = events(ops);
        for (rank, (op, is_return)) in order.iter().enumerate() {
            if *is_return {
                spans[*op].1 = rank as u32;
                returns.push((rank as u32, *op as u32));
            } else {
                spans[*op].0 = rank as u32;
            }
        }
        let mut elements = Elements {
            events: order.len() as u32,
            returns,
            all: vec![],
            peeks: vec![],
            empties: vec![],
            unknown: vec![],
        };
        let mut places: HashMap<i64, usize, foldhash::fast::FixedState> = HashMap::default();
        for (op, span) in ops.iter().zip(&spans) {
            let (value, is_known) = match op.call {
                ContainerCall::Put(value)
                | ContainerCall::Take(Found::Value(value))
                | ContainerCall::Peek(Found::Value(value)) => (value, span.1 != NEVER),
                ContainerCall::Take(Found::Nothing) | ContainerCall::Peek(Found::Nothing) => {
                    elements.empties.extend((span.1 != NEVER).then_some(*span));
                    continue;
                }
                ContainerCall::Take(Found::Unknown) if span.1 != NEVER => return None,
                ContainerCall::Take(Found::Unknown) => {
                    elements.unknown.push(span.0);
                    continue;
                }
                ContainerCall::Peek(Found::Unknown) => continue,
            };
            let all = &mut elements.all;
            let place = *places.entry(value).or_insert_with(|| {
                let put = None;
                let take = None;
                all.push(Element { value, put, take, second_take: NEVER, first_call: NEVER });
                all.len() - 1
            });
            let element = &mut all[place];
            match op.call {
                ContainerCall::Put(_) => {
                    if element.put.replace(*span).is_some() {
                        return None;
                    }
                }
                ContainerCall::Take(_) => {
                    element.first_call = element.first_call.min(span.0);
                    let (first, second) = match element.take {
                        Some(known) if known.1 <= span.1 => (known, span.1),
                        Some(known) => (*span, known.1),
                        None => (*span, NEVER),
                    };
                    element.take = Some(first);
                    element.second_take = element.second_take.min(second);
                }
                ContainerCall::Peek(_) if is_known => elements.peeks.push((place as u32, *span)),
                ContainerCall::Peek(_) => {}
            }
        }
        elements.unknown.sort_unstable();
        elements.sort_by_priority(smallest_first);
        Some(elements)
    }

    fn sort_by_priority(&mut self, smallest_first: bool) {
        let mut order: Vec<u32> = (0..self.all.len() as u32).collect();
        order.sort_unstable_by_key(|at| self.all[*at as usize].value);
        if !smallest_first {
            order.reverse();
        }
        let mut place = vec![0; order.len()];
        for (now, before) in order.iter().enumerate() {
            place[*before as usize] = now as u32;
        }
        self.all = order.iter().map(|at| self.all[*at as usize]).collect();
        self.peeks.iter_mut().for_each(|(element, _)| *element = place[*element as usize]);
        self.peeks.sort_unstable();
    }

    /// The calls of takes with an unknown value within the first `events` events.
    pub fn unknown(&self, events: u32) -> &[u32] {
        &self.unknown[..self.unknown.partition_point(|call| *call < events)]
    }

    /// The history up to the first `events` events. If `lenient`, unknown takes may have taken any element that is
    /// left. Returns `None` if the operations on a single element are already illegal.
    pub fn view(&self, events: u32, lenient: bool) -> Option<View> {
        let first_unknown = self.unknown.first().copied().unwrap_or(NEVER);
        let returned = |at: u32| if at < events { at } else { events + 1 };
        let mut view = View { events, elements: vec![], peeks: vec![], empties: vec![] };
        let mut peeks = self.peeks.iter().peekable();
        for (place, element) in self.all.iter().enumerate() {
            let from = view.peeks.len() as u32;
            while let Some((_, span)) = peeks.next_if(|(owner, _)| *owner as usize == place) {
                view.peeks.extend((span.1 < events).then_some(*span));
            }
            let to = view.peeks.len() as u32;
            let take = match element.take {
                // Each value is put once, so it cannot be taken twice.
                Some(_) if element.second_take < events => return None,
                Some(known) if known.1 < events => known,
                _ => {
                    let unknown_call = if lenient { first_unknown } else { NEVER };
                    (element.first_call.min(unknown_call).min(events), events + 1)
                }
            };
            let is_found = take.1 < events || from < to;
            let put = match element.put.filter(|put| put.0 < events) {
                Some(put) => (put.0, returned(put.1)),
                None if is_found => return None,
                None => continue,
            };
            // A put of unknown outcome need not have happened if its value was never found.
            if put.1 > events && !is_found {
                continue;
            }
            let element_peeks = view.peeks.get(from as usize..to as usize).unwrap_or_default();
            let is_early = |peek: &Span| peek.1 < put.0 || take.1 < peek.0;
            if take.1 < put.0 || element_peeks.iter().any(is_early) {
                return None;
            }
            view.elements.push(ElementTimes { put, take, peeks: (from, to) });
        }
        view.empties.extend(self.empties.iter().filter(|span| span.1 < events));
        Some(view)
    }
}

impl View {
    /// The peeks that found this element.
    pub fn peeks_of(&self, element: &ElementTimes) -> &[Span] {
        self.peeks.get(element.peeks.0 as usize..element.peeks.1 as usize).unwrap_or_default()
    }
}
