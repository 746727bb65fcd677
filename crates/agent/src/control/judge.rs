//! Compares measurements of a link with the requested fault. Pure.
//!
//! A busy machine delays packets but never speeds them up, and it can only reduce the rate that a limit allows.
//! Delays are therefore compared with a minimum and rates with a maximum. Random faults may deviate by five standard
//! deviations.

use std::time::Duration;

use crate::network::probe::Datagram;
use crate::network::protocol::Connect;
use firedrill_check::quantity::Bandwidth;
pub use firedrill_core::condition::finding::{Finding, confirmed, refuted};
use firedrill_core::condition::{Delivery, Link};

/// Number of datagrams to test whether a link passes traffic.
const DATAGRAMS: u32 = 3;
/// Number of datagrams to measure loss and other random faults.
const SAMPLE: u32 = 200;
const EVERY: Duration = Duration::from_millis(2);
/// Share of a limited link's bandwidth that the measurement may use.
const SHARE: f64 = 0.25;
/// Number of datagrams on a limited link, where the system's own traffic may leave little room.
const LIMITED: u32 = 10;
/// If at least this many packets should be affected at random, then some must be.
const CERTAIN: f64 = 20.0;
/// Duration of a burst on a limited link, and bounds of its number of datagrams.
const BURST: Duration = Duration::from_millis(200);
const BURST_COUNTS: (f64, f64) = (4.0, 64.0);
/// Bytes of a datagram on the wire without padding: content, UDP, IPv4 and Ethernet headers.
const HEAD: usize = Datagram::LENGTH + 8 + 20 + 14;
/// Tolerance factor for a measured rate, because the first arrival may be recorded late.
const RATE_SLACK: f64 = 1.5;
/// Tolerance for a delay that is too short, to allow for rounding.
const TIME_SLACK: Duration = Duration::from_micros(500);

/// A series of datagrams to send.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Volley {
    pub count: u32,
    pub padding: u16,
    /// Padding of the echoes.
    pub answer: u16,
    pub every: Duration,
}

/// The result of a series of datagrams.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Came {
    pub sent: u32,
    pub arrived: usize,
    /// Travel times of the datagrams, where known.
    pub each: Vec<Duration>,
    /// Whether these are round-trip times.
    pub back: bool,
    /// Time from the first arrival to the last.
    pub over: Duration,
}

/// Returns the datagrams that test whether a link passes traffic, with what delay, and with what random faults.
pub(super) fn sample(link: Link) -> Volley {
    let count = match link.bandwidth {
        _ if link.has_random_faults() => SAMPLE,
        Some(_) => LIMITED,
        None => DATAGRAMS,
    };
    let fits = link.bandwidth.map(|most| {
        let bits = (HEAD * 8) as f64;
        Duration::from_secs_f64(bits / (most.bits_per_second() as f64 * SHARE))
    });
    let every = fits.unwrap_or_default().clamp(EVERY, EVERY * 50);
    Volley { count, padding: 0, answer: 0, every }
}

/// Returns a burst of datagrams that tests a bandwidth limit.
pub(super) fn burst(most: Bandwidth) -> Volley {
    let bytes = most.bits_per_second() as f64 / 8.0 * BURST.as_secs_f64();
    let full = HEAD + usize::from(Datagram::PADDING_MAX);
    let count = (bytes / full as f64).clamp(BURST_COUNTS.0, BURST_COUNTS.1).floor();
    let padding = (bytes / count - HEAD as f64).clamp(0.0, f64::from(Datagram::PADDING_MAX));
    Volley { count: count as u32, padding: padding as u16, answer: 0, every: Duration::ZERO }
}

/// Returns a series whose echoes are the burst.
pub(super) fn burst_back(most: Bandwidth) -> Volley {
    let volley = burst(most);
    Volley { padding: 0, answer: volley.padding, ..volley }
}

/// Compares the result of a [`sample`] with the requested fault. `silence` is the time waited for arrivals.
pub(super) fn passes(what: &str, link: Link, came: &Came, silence: Duration) -> Finding {
    let (sent, arrived) = (came.sent, came.arrived);
    let back = if came.back { " (round trip)" } else { "" };
    let text = match came.each.iter().min() {
        _ if arrived == 0 => {
            format!("{what}: none of {sent} datagrams arrived within {}", ms(silence))
        }
        Some(least) => {
            let first = ms(*least);
            format!("{what}: {arrived} of {sent} datagrams arrived, the first after {first}{back}")
        }
        None => format!("{what}: {arrived} of {sent} datagrams arrived"),
    };
    let (asked, slack) = (link.latency.0, link.jitter.0 + TIME_SLACK);
    let early = came.each.iter().filter(|took| **took + slack < asked).count();
    match link.delivery {
        Delivery::Drop | Delivery::Reject if arrived == 0 => confirmed(text),
        Delivery::Drop | Delivery::Reject => refuted(format!("{text}, expected none")),
        _ if link.reorder.fraction() == 0.0 && early > 0 => {
            refuted(format!("{text}, expected a latency of {}", ms(asked)))
        }
        _ if link.has_random_faults() => lots(text, link, came, early),
        // The system's own traffic may fill a link with low bandwidth.
        _ if link.bandwidth.is_some() && arrived > 0 => confirmed(text),
        _ if arrived < sent as usize => refuted(format!("{text}, expected all")),
        _ => confirmed(text),
    }
}

/// Compares random faults with the request. They must be within five standard deviations, and must occur at all if
/// enough packets were sent.
fn lots(text: String, link: Link, came: &Came, early: usize) -> Finding {
    let [lost, twice, corrupt, ahead] =
        [link.loss, link.duplicate, link.corrupt, link.reorder].map(|share| share.fraction());
    let (n, arrived) = (f64::from(came.sent), came.arrived as f64);
    // Bursts increase the variance.
    let bursts = 1.0 / (1.0 - link.correlation.fraction()).max(0.05);
    let slack = |share: f64| 5.0 * (n * share * (1.0 - share)).sqrt() * bursts;
    let (least, most) = (n * (1.0 - lost) * (1.0 - corrupt), n * (1.0 - lost) * (1.0 + twice));
    let spread = slack(lost) + slack(corrupt) + slack(twice) + 1.0;
    let narrow = link.bandwidth.is_some();
    let alone = |other: f64| other == 0.0 && bursts == 1.0;
    let spoils = if lost > 0.0 { ("a loss", link.loss) } else { ("a corruption", link.corrupt) };
    let wrongs = [
        ((arrived < least - spread && !narrow), ("at most a loss", link.loss)),
        (arrived > most + spread, ("a loss", link.loss)),
        // A flipped bit nearly always causes a checksum error, so the packet is lost.
        (n * lost.max(corrupt) >= CERTAIN && alone(twice) && arrived >= n, spoils),
        (
            n * twice >= CERTAIN && alone(lost + corrupt) && !narrow && arrived <= n,
            ("a duplication", link.duplicate),
        ),
        (early as f64 > n * ahead + slack(ahead) + 1.0, ("a reordering", link.reorder)),
        // Reordering is visible only if the delay is much longer than the jitter.
        (
            n * ahead >= CERTAIN
                && alone(lost + corrupt)
                && early == 0
                && link.latency.0 > link.jitter.0 * 2 + TIME_SLACK * 40,
            ("a reordering", link.reorder),
        ),
    ];
    let text = match ahead > 0.0 {
        true => format!("{text}, {early} out of order"),
        false => text,
    };
    match wrongs.into_iter().find(|(so, _)| *so) {
        Some((_, (what, share))) => refuted(format!("{text}, expected {what} of {share}")),
        None => confirmed(text),
    }
}

/// Checks that a [`burst`] arrived no faster than the requested rate. If the link is already full, few datagrams
/// arrive. The limit then explains the loss, because [`passes`] shows that the link is not cut.
pub(super) fn rate(what: &str, most: Bandwidth, volley: Volley, came: &Came) -> Finding {
    let (arrived, sent) = (came.arrived, came.sent);
    if arrived < 2 {
        return confirmed(format!(
            "{what}: link saturated, {arrived} of {sent} datagrams of a burst arrived"
        ));
    }
    let padding = volley.padding.max(volley.answer);
    let bits = (arrived - 1) as f64 * ((HEAD + usize::from(padding)) * 8) as f64;
    let measured = bits / came.over.as_secs_f64().max(1e-9);
    let text = format!(
        "{what}: a burst of {arrived} datagrams took {}, {:.3} Mbit/s",
        ms(came.over),
        measured / 1e6
    );
    match measured > most.bits_per_second() as f64 * RATE_SLACK {
        true => refuted(format!("{text}, limit {most}")),
        false => confirmed(text),
    }
}

/// Compares the result of a TCP connect with the expected one: refused or accepted.
pub(super) fn connects(what: &str, refused: bool, how: Connect, took: Duration) -> Finding {
    let text = match how {
        Connect::Accepted => format!("{what}: connection accepted after {}", ms(took)),
        Connect::Refused => format!("{what}: connection refused after {}", ms(took)),
        Connect::Silent => format!("{what}: connection timed out after {}", ms(took)),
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
    use firedrill_check::quantity::{Ratio, Span};

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn is_confirmed(link: Link, sent: u32, each: Vec<Duration>) -> bool {
        let came = Came { sent, arrived: each.len(), each, ..Came::default() };
        passes("a -> b", link, &came, at(300)).is_confirmed
    }

    #[test]
    fn arrivals_are_compared_with_the_request() {
        let late = Link { latency: Span::millis(50), ..Link::default() };
        let fine = Link::default();
        let rejected = Link { delivery: Delivery::Reject, ..fine };
        let reset = Link { delivery: Delivery::Reset, ..fine };
        for (link, one_way, expected) in [
            (fine, vec![at(1); 3], true),
            (fine, vec![at(1); 2], false),
            (fine, vec![], false),
            (Link::CUT, vec![], true),
            (Link::CUT, vec![at(1)], false),
            (rejected, vec![], true),
            (rejected, vec![at(1)], false),
            (reset, vec![at(1); 3], true),
            (reset, vec![], false),
            (late, vec![at(51), at(52), at(50)], true),
            (late, vec![at(51), at(52), at(20)], false),
            (late, vec![at(1); 3], false),
        ] {
            assert_eq!(is_confirmed(link, 3, one_way.clone()), expected, "{link:?} {one_way:?}");
        }
    }

    #[test]
    fn random_faults_must_occur_within_bounds() {
        let share = Ratio::new(0.3);
        let fine = Link::default();
        let loss = Link { loss: share, ..fine };
        let corrupt = Link { corrupt: share, ..fine };
        let twice = Link { duplicate: share, ..fine };
        for (link, arrived, expected) in [
            (loss, 140, true),
            (loss, 200, false),
            (loss, 20, false),
            (corrupt, 142, true),
            (corrupt, 200, false),
            (corrupt, 20, false),
            (twice, 260, true),
            (twice, 200, false),
            (twice, 400, false),
            (twice, 100, false),
        ] {
            let found = is_confirmed(link, 200, vec![at(1); arrived]);
            assert_eq!(found, expected, "{link:?} {arrived}");
        }
    }

    #[test]
    fn reordering_must_be_visible_and_the_rest_delayed() {
        let ahead = Link { latency: Span::millis(50), reorder: Ratio::new(0.3), ..Link::default() };
        for (early, expected) in [(60, true), (0, false), (150, false)] {
            let mut each = vec![at(1); early];
            each.resize(200, at(51));
            assert_eq!(is_confirmed(ahead, 200, each), expected, "{early}");
        }
    }

    #[test]
    fn burst_measures_the_rate_of_a_link() {
        for mbits in [1_u64, 10, 100] {
            let most = Bandwidth::bits(mbits * 1_000_000);
            let volley = burst(most);
            let bits =
                f64::from(volley.count - 1) * (HEAD as f64 + f64::from(volley.padding)) * 8.0;
            let took = Duration::from_secs_f64(bits / (mbits as f64 * 1e6));
            let judged = |over: Duration, arrived: usize| {
                let came = Came { sent: volley.count, arrived, over, ..Came::default() };
                rate("a -> b", most, volley, &came).is_confirmed
            };
            let all = volley.count as usize;
            assert!(judged(took, all) && judged(took * 3, all), "{mbits}");
            assert!(!judged(took / 2, all) && !judged(Duration::ZERO, all), "{mbits}");
            assert!(judged(took, 1) && judged(took, 0), "a full link passes little: {mbits}");
        }
        let narrow = burst(Bandwidth::bits(8_000));
        assert!(narrow.count >= 2 && narrow.padding == 0, "{narrow:?}");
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
                connects("a -> b", refused, how, at(1)).is_confirmed,
                expected,
                "{refused} {how:?}"
            );
        }
    }
}
