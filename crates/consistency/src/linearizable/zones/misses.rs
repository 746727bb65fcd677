//! Makes room for compare-and-sets that found another value than they expected.
//!
//! In the order found so far, every operation takes effect as early as possible. Such a compare-and-set has no place
//! in it if the register had the expected value during the whole call. Then either the operation that set this value
//! took effect later, or another value followed before the compare-and-set returned. In both cases, one operation is
//! delayed and the order is built again. The new order is verified like any other, so a wrong guess costs time, but
//! never changes the verdict.

use std::collections::HashMap;

use super::{Interval, Linearization, TimedAction, Value};

/// How many blocks back to look for another value.
const LOOKBACK_BLOCKS: usize = 256;

/// Delays operations to make room for those without a place. Returns whether anything changed.
pub(super) fn make_room(
    actions: &mut [TimedAction],
    linearization: &Linearization,
    unplaced_misses: &[(Value, Interval)],
) -> bool {
    let mut indexes: HashMap<Value, usize> =
        unplaced_misses.iter().map(|(value, _)| (*value, 0)).collect();
    for (place, block) in linearization.blocks.iter().enumerate() {
        for effect in &linearization.effects[block.from..block.to] {
            if let Some(known) = indexes.get_mut(&effect.value) {
                *known = place;
            }
        }
    }
    let mut changed = false;
    for (value, span) in unplaced_misses {
        let place = indexes.get(value).copied().unwrap_or_default();
        if let Some((op, since)) = find_delay(linearization, place, *value, span)
            && let Ok(at) = actions.binary_search_by_key(&op, |(op, ..)| *op)
            && actions[at].2.invoked < since
        {
            actions[at].2.invoked = since;
            changed = true;
        }
    }
    changed
}

/// The operation to delay, and until when, for a compare-and-set that missed this value.
fn find_delay(
    linearization: &Linearization,
    place: usize,
    value: Value,
    span: &Interval,
) -> Option<(usize, u64)> {
    let block = &linearization.blocks[place];
    let effects = &linearization.effects[block.from..block.to];
    let setter = effects.iter().position(|effect| effect.value == value)?;
    let returned = effects[setter..].iter().map(|effect| effect.span.returned).min()?;
    if span.invoked <= returned {
        return Some((effects[setter].op, span.invoked));
    }
    // The setter cannot be delayed that long, so another value must follow.
    let after = block.latest_call.saturating_add(1);
    if effects.last()?.value != value || after > span.returned {
        return None;
    }
    let others = linearization.blocks[place.saturating_sub(LOOKBACK_BLOCKS)..place].iter().rev();
    let mut others =
        others.filter(|other| other.earliest_return >= after && other.latest_call < after);
    others.next().map(|other| (linearization.effects[other.from].op, after))
}
