//! Adds up the outages of each injection and each heal.
//!
//! Only outages with errors are added. Waits, the outages of a failback and excused errors each count alone.

use std::time::Duration;

use super::result::{Downtime, Ending, FaultResult, Help};
use crate::spec::Since;
use crate::times::outages::{Outages, Role, Symptom, UNSTABLE};

/// Returns the result in which one time stands for the outages of the injection, and one for those of the heal.
pub fn add_up<'a>(singles: &FaultResult<'a>, outages: &Outages) -> FaultResult<'a> {
    let mut result = singles.clone();
    for change in [Since::Injection, Since::Heal] {
        let first = result.first.ok().filter(|time| time.since == change && time.has_errors());
        let is_added = |time: &mut Downtime| {
            let counts_alone = time.has_role(Role::Planned) || time.has_role(Role::Excused);
            time.since == change && time.has_errors() && !counts_alone
        };
        let mut parts: Vec<_> =
            first.into_iter().chain(result.later.extract_if(.., is_added)).collect();
        parts.sort_by_key(|time| time.start.at);
        let total = if parts.len() >= UNSTABLE { span(&parts, outages) } else { sum(&parts) };
        let Some(total) = total else { continue };
        match result.first {
            Ok(own) if first.is_some() || is_preceded_by(&own, &total) => {
                result.first = Ok(replace_first(&own, total));
            }
            _ => result.later.push(total),
        }
    }
    result.later.sort_by_key(|time| time.start.at);
    result
}

/// Whether the service was up at the end of a slow injection, and had these outages during it.
fn is_preceded_by(first: &Downtime, total: &Downtime) -> bool {
    let is_up = first.outage.is_none() && first.most().is_some();
    let are_of_injection = first.since == Since::Injection && total.since == Since::Injection;
    is_up && are_of_injection && total.start.at < first.start.at
}

/// Lets a sum stand for the first time of a fault. It keeps the doubts of that time, and its worst value is no lower.
fn replace_first<'a>(first: &Downtime<'a>, total: Downtime<'a>) -> Downtime<'a> {
    let mut doubts = first.doubts;
    doubts.help = total.doubts.help.or(doubts.help);
    doubts.partial = total.doubts.partial.or(doubts.partial);
    if let (Some(own), Some(sum)) = (first.most(), total.most()) {
        doubts.confirmation += own.saturating_sub(sum);
    }
    Downtime { doubts, ..total }
}

/// Returns the result by the rule of the releases up to 0.1.3, for their baselines. It had no sums and no slowness.
/// Several further outages counted as one, with the first outage if that came at their pace.
pub fn by_earlier_rule<'a>(singles: &FaultResult<'a>, outages: &Outages) -> FaultResult<'a> {
    let mut result = singles.clone();
    result
        .later
        .retain(|time| time.outage.is_some_and(|one| one.outage.symptom != Symptom::Slowness));
    for change in [Since::Injection, Since::Heal] {
        let further = singles.later.iter().filter(|time| time.has_role(Role::Further));
        let mut parts: Vec<_> = further.filter(|time| time.since == change).copied().collect();
        let pauses = parts.windows(2).map(|two| two[1].start.at.since(two[0].end));
        let Some(longest_pause) = pauses.max() else { continue };
        if let Ok(first) = singles.first
            && first.since == change
            && first.outage.is_some()
            && first.end + longest_pause.mul_f64(1.5) >= parts[0].start.at
        {
            parts.insert(0, first);
        }
        result.later.extend(span(&parts, outages));
    }
    result
}

/// The sum of these times, which are in order.
fn sum<'a>(parts: &[Downtime<'a>]) -> Option<Downtime<'a>> {
    let (_, earlier) = parts.split_last()?;
    let length = earlier.iter().map(|time| time.length).sum();
    let least = earlier.iter().map(|time| time.least).sum();
    let most = earlier.iter().filter_map(Downtime::most).sum();
    extend_last(parts, [least, length, most])
}

/// The time from the start of the first of these times to the end of the last.
fn span<'a>(parts: &[Downtime<'a>], outages: &Outages) -> Option<Downtime<'a>> {
    let first = parts.first()?.start;
    let last = parts.last()?.start;
    let least = last.latest.since(first.latest);
    let most = last.earliest.since(first.earliest);
    let span = extend_last(parts, [least, last.at.since(first.at), most])?;
    Some(Downtime { served_percent: outages.served_percent(first.at, span.end), ..span })
}

/// Returns the last of these times, longer by what the earlier ones add, and with the doubts of all.
fn extend_last<'a>(
    parts: &[Downtime<'a>],
    [least, length, most]: [Duration; 3],
) -> Option<Downtime<'a>> {
    let first = parts.first()?;
    let last = parts.last()?;
    let longest = parts.iter().max_by_key(|time| time.length)?;
    let without_end = parts.iter().rfind(|time| time.most().is_none());
    let ending = match without_end.unwrap_or(last).ending {
        Ending::Back(own) => Ending::Back(most + own),
        Ending::BackAfterLaterFaults(own) => Ending::BackAfterLaterFaults(most + own),
        other => other,
    };
    let last_help = last
        .doubts
        .help
        .map(|help| Help { down_for: help.down_for.map(|own| length + own), ..help });
    let mut doubts = first.doubts;
    doubts.help = last_help.or_else(|| parts.iter().find_map(|time| time.doubts.help));
    doubts.partial = parts.iter().rev().find_map(|time| time.doubts.partial);
    Some(Downtime {
        outage: longest.outage,
        parts: parts.len(),
        since: first.since,
        start: first.start,
        end: last.end,
        length: length + last.length,
        least: least + last.least,
        ending,
        served_percent: longest.served_percent,
        doubts,
    })
}
