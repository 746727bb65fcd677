//! Compares measurements of a link with the requested fault. Pure.
//!
//! A busy machine delays packets but never speeds them up, and it can only reduce the rate that a limit allows.
//! Delays are therefore compared with a minimum and rates with a maximum. Random faults may deviate by five standard
//! deviations.

use std::time::Duration;

use crate::network::probe::Datagram;
use crate::network::protocol::Connect;
pub use firedrill_core::condition::measurement::{Measurement, confirmed, refuted};
use firedrill_core::condition::{Delivery, Link};
use firedrill_text::quantity::Bandwidth;

/// Number of datagrams to test whether a link passes traffic.
const DATAGRAMS: u32 = 3;
/// Number of datagrams to measure loss and other random faults.
const RANDOM_SAMPLE: u32 = 200;
const INTERVAL: Duration = Duration::from_millis(2);
/// Share of a limited link's bandwidth that the measurement may use.
const BANDWIDTH_SHARE: f64 = 0.25;
/// Number of datagrams on a limited link, where the system's own traffic may leave little room.
const LIMITED_SAMPLE: u32 = 10;
/// If at least this many packets should be affected at random, then some must be.
const MIN_EXPECTED_EVENTS: f64 = 20.0;
/// Duration of a burst on a limited link, and bounds of its number of datagrams.
const BURST: Duration = Duration::from_millis(200);
const BURST_COUNTS: (f64, f64) = (4.0, 64.0);
/// Bytes of a datagram on the wire without padding: content, UDP, IPv4 and Ethernet headers.
const HEADER_BYTES: usize = Datagram::LENGTH + 8 + 20 + 14;
/// Tolerance factor for a measured rate, because the first arrival may be recorded late.
const RATE_SLACK: f64 = 1.5;
/// Tolerance for a delay that is too short, to allow for rounding.
const TIME_SLACK: Duration = Duration::from_micros(500);

/// A series of datagrams to send.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Series {
    pub count: u32,
    pub padding: u16,
    /// Padding of the echoes.
    pub echo_padding: u16,
    pub interval: Duration,
}

/// The result of a series of datagrams.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Arrivals {
    pub sent: u32,
    pub arrived: usize,
    /// Travel times of the datagrams, where known.
    pub times: Vec<Duration>,
    /// Whether these are round-trip times.
    pub is_round_trip: bool,
    /// Time from the first arrival to the last.
    pub span: Duration,
}

/// Returns the datagrams that test whether a link passes traffic, with what delay, and with what random faults.
pub(super) fn sample(link: Link) -> Series {
    let count = match link.bandwidth {
        _ if link.has_random_faults() => RANDOM_SAMPLE,
        Some(_) => LIMITED_SAMPLE,
        None => DATAGRAMS,
    };
    let min_interval = link.bandwidth.map(|limit| {
        let bits = (HEADER_BYTES * 8) as f64;
        Duration::from_secs_f64(bits / (limit.bits_per_second() as f64 * BANDWIDTH_SHARE))
    });
    let interval = min_interval.unwrap_or_default().clamp(INTERVAL, INTERVAL * 50);
    Series { count, padding: 0, echo_padding: 0, interval }
}

/// Returns a burst of datagrams that tests a bandwidth limit.
pub(super) fn burst(limit: Bandwidth) -> Series {
    let bytes = limit.bits_per_second() as f64 / 8.0 * BURST.as_secs_f64();
    let full = HEADER_BYTES + usize::from(Datagram::PADDING_MAX);
    let count = (bytes / full as f64).clamp(BURST_COUNTS.0, BURST_COUNTS.1).floor();
    let padding =
        (bytes / count - HEADER_BYTES as f64).clamp(0.0, f64::from(Datagram::PADDING_MAX));
    Series {
        count: count as u32,
        padding: padding as u16,
        echo_padding: 0,
        interval: Duration::ZERO,
    }
}

/// Returns a series whose echoes are the burst.
pub(super) fn echo_burst(limit: Bandwidth) -> Series {
    let series = burst(limit);
    Series { padding: 0, echo_padding: series.padding, ..series }
}

/// Compares the result of a [`sample`] with the requested fault. `silence` is the time waited for arrivals.
pub(super) fn check_sample(
    label: &str,
    link: Link,
    arrivals: &Arrivals,
    silence: Duration,
) -> Measurement {
    let sent = arrivals.sent;
    let arrived = arrivals.arrived;
    let suffix = if arrivals.is_round_trip { " (round trip)" } else { "" };
    let text = match arrivals.times.iter().min() {
        _ if arrived == 0 => {
            format!("{label}: none of {sent} datagrams arrived within {}", ms(silence))
        }
        Some(min) => {
            let first = ms(*min);
            format!(
                "{label}: {arrived} of {sent} datagrams arrived, the first after {first}{suffix}"
            )
        }
        None => format!("{label}: {arrived} of {sent} datagrams arrived"),
    };
    let latency = link.latency.0;
    let slack = link.jitter.0 + TIME_SLACK;
    let early = arrivals.times.iter().filter(|took| **took + slack < latency).count();
    match link.delivery {
        Delivery::Drop | Delivery::Reject if arrived == 0 => confirmed(text),
        Delivery::Drop | Delivery::Reject => refuted(format!("{text}, expected none")),
        _ if link.reorder.fraction() == 0.0 && early > 0 => {
            refuted(format!("{text}, expected a latency of {}", ms(latency)))
        }
        _ if link.has_random_faults() => check_random_faults(text, link, arrivals, early),
        // The system's own traffic may fill a link with low bandwidth.
        _ if link.bandwidth.is_some() && arrived > 0 => confirmed(text),
        _ if arrived < sent as usize => refuted(format!("{text}, expected all")),
        _ => confirmed(text),
    }
}

/// Compares random faults with the request. They must be within five standard deviations, and must occur at all if
/// enough packets were sent.
fn check_random_faults(text: String, link: Link, arrivals: &Arrivals, early: usize) -> Measurement {
    let [lost, duplicated, corrupt, reordered] =
        [link.loss, link.duplicate, link.corrupt, link.reorder].map(|share| share.fraction());
    let n = f64::from(arrivals.sent);
    let arrived = arrivals.arrived as f64;
    // Bursts increase the variance.
    let bursts = 1.0 / (1.0 - link.correlation.fraction()).max(0.05);
    let slack = |share: f64| 5.0 * (n * share * (1.0 - share)).sqrt() * bursts;
    let min = n * (1.0 - lost) * (1.0 - corrupt);
    let max = n * (1.0 - lost) * (1.0 + duplicated);
    let spread = slack(lost) + slack(corrupt) + slack(duplicated) + 1.0;
    let limited = link.bandwidth.is_some();
    let is_isolated = |other: f64| other == 0.0 && bursts == 1.0;
    let loss_cause =
        if lost > 0.0 { ("a loss", link.loss) } else { ("a corruption", link.corrupt) };
    let violations = [
        ((arrived < min - spread && !limited), ("at most a loss", link.loss)),
        (arrived > max + spread, ("a loss", link.loss)),
        // A flipped bit nearly always causes a checksum error, so the packet is lost.
        (
            n * lost.max(corrupt) >= MIN_EXPECTED_EVENTS && is_isolated(duplicated) && arrived >= n,
            loss_cause,
        ),
        (
            n * duplicated >= MIN_EXPECTED_EVENTS
                && is_isolated(lost + corrupt)
                && !limited
                && arrived <= n,
            ("a duplication", link.duplicate),
        ),
        (early as f64 > n * reordered + slack(reordered) + 1.0, ("a reordering", link.reorder)),
        // Reordering is visible only if the delay is much longer than the jitter.
        (
            n * reordered >= MIN_EXPECTED_EVENTS
                && is_isolated(lost + corrupt)
                && early == 0
                && link.latency.0 > link.jitter.0 * 2 + TIME_SLACK * 40,
            ("a reordering", link.reorder),
        ),
    ];
    let text = if reordered > 0.0 { format!("{text}, {early} out of order") } else { text };
    match violations.into_iter().find(|(is_violated, _)| *is_violated) {
        Some((_, (label, share))) => refuted(format!("{text}, expected {label} of {share}")),
        None => confirmed(text),
    }
}

/// Checks that a [`burst`] arrived no faster than the requested rate. If the link is already full, few datagrams
/// arrive. The limit then explains the loss, because [`check_sample`] shows that the link is not cut.
pub(super) fn check_rate(
    label: &str,
    limit: Bandwidth,
    series: Series,
    arrivals: &Arrivals,
) -> Measurement {
    let arrived = arrivals.arrived;
    let sent = arrivals.sent;
    if arrived < 2 {
        return confirmed(format!(
            "{label}: link saturated, {arrived} of {sent} datagrams of a burst arrived"
        ));
    }
    let padding = series.padding.max(series.echo_padding);
    let bits = (arrived - 1) as f64 * ((HEADER_BYTES + usize::from(padding)) * 8) as f64;
    let measured = bits / arrivals.span.as_secs_f64().max(1e-9);
    let text = format!(
        "{label}: a burst of {arrived} datagrams took {}, {:.3} Mbit/s",
        ms(arrivals.span),
        measured / 1e6
    );
    if measured > limit.bits_per_second() as f64 * RATE_SLACK {
        refuted(format!("{text}, limit {limit}"))
    } else {
        confirmed(text)
    }
}

/// Compares the result of a TCP connect with the expected one: refused or accepted.
pub(super) fn check_connect(
    label: &str,
    refused: bool,
    how: Connect,
    took: Duration,
) -> Measurement {
    let text = match how {
        Connect::Accepted => format!("{label}: connection accepted after {}", ms(took)),
        Connect::Refused => format!("{label}: connection refused after {}", ms(took)),
        Connect::Silent => format!("{label}: connection timed out after {}", ms(took)),
    };
    match (refused, how) {
        (true, Connect::Refused) | (false, Connect::Accepted) => confirmed(text),
        (true, _) => refuted(format!("{text}, expected a refusal")),
        (false, _) => refuted(format!("{text}, expected it to be accepted")),
    }
}

/// Formats a duration in milliseconds.
pub fn ms(time: Duration) -> String {
    format!("{:.2} ms", time.as_secs_f64() * 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::{Ratio, Span};

    fn millis(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn is_confirmed(link: Link, sent: u32, times: Vec<Duration>) -> bool {
        let arrivals = Arrivals { sent, arrived: times.len(), times, ..Arrivals::default() };
        check_sample("a -> b", link, &arrivals, millis(300)).is_confirmed
    }

    #[test]
    fn arrivals_are_compared_with_the_request() {
        let delayed = Link { latency: Span::millis(50), ..Link::default() };
        let healthy = Link::default();
        let rejected = Link { delivery: Delivery::Reject, ..healthy };
        let reset = Link { delivery: Delivery::Reset, ..healthy };
        for (link, one_way, expected) in [
            (healthy, vec![millis(1); 3], true),
            (healthy, vec![millis(1); 2], false),
            (healthy, vec![], false),
            (Link::CUT, vec![], true),
            (Link::CUT, vec![millis(1)], false),
            (rejected, vec![], true),
            (rejected, vec![millis(1)], false),
            (reset, vec![millis(1); 3], true),
            (reset, vec![], false),
            (delayed, vec![millis(51), millis(52), millis(50)], true),
            (delayed, vec![millis(51), millis(52), millis(20)], false),
            (delayed, vec![millis(1); 3], false),
        ] {
            assert_eq!(is_confirmed(link, 3, one_way.clone()), expected, "{link:?} {one_way:?}");
        }
    }

    #[test]
    fn random_faults_must_occur_within_bounds() {
        let share = Ratio::new(0.3);
        let healthy = Link::default();
        let loss = Link { loss: share, ..healthy };
        let corrupt = Link { corrupt: share, ..healthy };
        let duplicated = Link { duplicate: share, ..healthy };
        for (link, arrived, expected) in [
            (loss, 140, true),
            (loss, 200, false),
            (loss, 20, false),
            (corrupt, 142, true),
            (corrupt, 200, false),
            (corrupt, 20, false),
            (duplicated, 260, true),
            (duplicated, 200, false),
            (duplicated, 400, false),
            (duplicated, 100, false),
        ] {
            let actual = is_confirmed(link, 200, vec![millis(1); arrived]);
            assert_eq!(actual, expected, "{link:?} {arrived}");
        }
    }

    #[test]
    fn reordering_must_be_visible_and_the_rest_delayed() {
        let reordered =
            Link { latency: Span::millis(50), reorder: Ratio::new(0.3), ..Link::default() };
        for (early, expected) in [(60, true), (0, false), (150, false)] {
            let mut times = vec![millis(1); early];
            times.resize(200, millis(51));
            assert_eq!(is_confirmed(reordered, 200, times), expected, "{early}");
        }
    }

    #[test]
    fn burst_measures_the_rate_of_a_link() {
        for mbits in [1_u64, 10, 100] {
            let limit = Bandwidth::bits(mbits * 1_000_000);
            let series = burst(limit);
            let bits = f64::from(series.count - 1)
                * (HEADER_BYTES as f64 + f64::from(series.padding))
                * 8.0;
            let took = Duration::from_secs_f64(bits / (mbits as f64 * 1e6));
            let is_within_limit = |span: Duration, arrived: usize| {
                let arrivals =
                    Arrivals { sent: series.count, arrived, span, ..Arrivals::default() };
                check_rate("a -> b", limit, series, &arrivals).is_confirmed
            };
            let all = series.count as usize;
            assert!(is_within_limit(took, all) && is_within_limit(took * 3, all), "{mbits}");
            assert!(
                !is_within_limit(took / 2, all) && !is_within_limit(Duration::ZERO, all),
                "{mbits}"
            );
            assert!(
                is_within_limit(took, 1) && is_within_limit(took, 0),
                "a full link passes little: {mbits}"
            );
        }
        let limited = burst(Bandwidth::bits(8_000));
        assert!(limited.count >= 2 && limited.padding == 0, "{limited:?}");
    }

    #[test]
    fn refused_link_refuses_and_healed_link_accepts() {
        for (refused, how, expected) in [
            (true, Connect::Refused, true),
            (true, Connect::Accepted, false),
            (true, Connect::Silent, false),
            (false, Connect::Accepted, true),
            (false, Connect::Refused, false),
            (false, Connect::Silent, false),
        ] {
            assert_eq!(
                check_connect("a -> b", refused, how, millis(1)).is_confirmed,
                expected,
                "{refused} {how:?}"
            );
        }
    }
}
