//! The checks of the model `messages`: `delivery` compares what each subscriber has received with what the publishers
//! have sent, and `reconnect` measures how subscribers come back after a fault.
//!
//! The findings have the codes of [`messages`](crate::messages) where they mean the same. That check itself needs the
//! offset of each message in a log, which subscribers do not know.
//!
//! | module | content |
//! |---|---|
//! | `publications` | the messages of the history, by channel |
//! | `connections` | when a subscriber was subscribed, and where |
//! | `arrivals` | the problems of one subscriber |
//! | `devices` | the users who get direct messages on several devices |
//! | `newcomers` | what late joiners and the subscribers at restored and added nodes must receive |
//! | `resuming` | which messages have tested the way back |
//! | `stored` | the messages that the server's history lacks |
//! | `cursors` | the cursors that name two messages |
//! | `gaps` | the losses that an announced gap explains |
//! | `total_order` | whether the subscribers of a channel agree |
//! | `totals` | the problems of all subscribers, and the lag |
//! | `interruptions` | how long each subscriber received nothing new |
//! | `reception` | the load with the subscribers' side, for `recovery` |
//! | `lasting_losses` | the losses that go on after a fault |
//! | `lost` | the messages that count for `data-loss` |
//! | `verdict`, `reconnect` | the findings of the two checks |
//!
//! Time and memory are linear in the number of deliveries that are due.
//!
//! May use `spec`, `times`, `claims` and `service_levels`.

mod arrivals;
mod connections;
mod cursors;
mod devices;
mod gaps;
mod interruptions;
mod lasting_losses;
pub(crate) mod lost;
mod newcomers;
mod publications;
pub(crate) mod reception;
mod reconnect;
pub(crate) mod resuming;
mod stored;
#[cfg(test)]
mod tests;
mod text;
mod total_order;
mod totals;
mod verdict;

use std::cell::OnceCell;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::claims::requirement::Drill;
use crate::spec::Since;
use crate::times::heals::Heals;
use crate::times::intervals::Intervals;
use crate::times::timeline::Timeline;
use crate::times::window::first_injection;
use crate::{Code, MISSED_START, Measurement};
use firedrill_record::history::deliveries::{Role, Subscriber, Subscriptions};
use firedrill_record::history::deploys::DeployFact;
use firedrill_record::history::{DelaySource, Record, Time};
use firedrill_text::quantity::{Rate, Span};
use lasting_losses::LastingLosses;
use publications::Publications;
pub use reception::RECEIVE;
pub(crate) use text::MAY_BE_LOCAL;

/// The name of the model that these checks judge.
pub const MODEL: &str = "messages";

/// Parameters of `delivery`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct DeliveryCheck {
    /// `at-least-once` allows duplicates, `at-most-once` allows losses, `exactly-once` allows neither.
    pub guarantee: DeliveryGuarantee,
    /// `publisher`: a message arrives before those that its publisher sent after its acknowledgement. `total`: all
    /// subscribers of a channel agree on one order, which need not be that of the publishers; to require both, list the
    /// check twice. `none`: any order. Only the first arrival of a message counts.
    pub order: Order,
    /// The maximum time until a message arrives: from its acknowledgement, or from the subscriber's next reconnection.
    /// Further reconnections do not start it again, and the time before a fault counts too.
    pub within: Span,
    /// With `heal`, that time starts at the heal for the messages that a fault can have held up, as between two
    /// datacenters. Default: faults excuse no delay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<Since>,
    /// The maximum number of gaps that servers announce, to all subscribers together. Their messages need not arrive.
    /// Default: any number, if the client's `history` has their messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub announced_gaps: Option<u64>,
    /// With `conversations: direct`: whether a message must reach `any-device` or `every-device` of its recipient.
    /// Default: `any-device`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<Devices>,
    /// Whether it is a default, or comes from `check_data`. A check `data-loss` then takes over the lost messages.
    #[serde(skip)]
    pub is_implied: bool,
}

/// The devices of its recipient that a direct message must reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Devices {
    /// At least one of them.
    AnyDevice,
    /// All of them, also those that were disconnected when it was sent.
    EveryDevice,
}

impl Default for DeliveryCheck {
    fn default() -> DeliveryCheck {
        DeliveryCheck {
            guarantee: DeliveryGuarantee::AtLeastOnce,
            order: Order::Publisher,
            within: Span::secs(5),
            from: None,
            announced_gaps: None,
            to: None,
            is_implied: false,
        }
    }
}

/// How often each subscriber receives an acknowledged message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DeliveryGuarantee {
    /// Duplicates are allowed, losses are not.
    AtLeastOnce,
    /// Losses are allowed, duplicates are not.
    AtMostOnce,
    /// Neither is allowed.
    ExactlyOnce,
}

/// The order in which messages arrive for the first time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Order {
    /// A message arrives before those that its publisher sent after its acknowledgement.
    Publisher,
    /// All subscribers of a channel agree on one order, which need not be that of the publishers.
    Total,
    /// Any order.
    None,
}

/// Parameters of `reconnect`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ReconnectCheck {
    /// The maximum time until each subscriber receives a new message.
    pub within: Span,
    /// When this time starts: at the confirmed `injection`, or at the `heal` if the system cannot survive the fault,
    /// such as a single broker.
    #[serde(default)]
    pub from: Since,
    /// The maximum rate of attempts to connect, in any second after the first fault. Write it as `500/s`. A reconnect
    /// storm is a common second outage. Default: any rate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_rate: Option<Rate>,
}

impl DeliveryCheck {
    pub(crate) fn measure(&self, drill: Drill) -> Measurement {
        let phases = drill.whole.extended().phases();
        let allows_data_loss = self.is_implied && drill.has_data_loss_check;
        let judge = |facts: &Facts| verdict::judge(facts, phases, self, allows_data_loss);
        measure(drill.run, "delivery", self.within, judge)
    }

    /// Whether the subscribers of a running drill lack messages whose time is not over. If the drain ended `now`, the
    /// check would overlook their loss, or have no verdict.
    pub fn awaits_messages(&self, record: &Record, now: Time) -> bool {
        let Some(subscriptions) = &record.subscriptions else { return false };
        let mut subscriptions = Subscriptions::clone(subscriptions);
        let phases = Timeline::without_load(record);
        let mut violations_at = |end: Time| {
            subscriptions.drained = Some(end);
            totals::count(&Facts::new(record, &subscriptions), &phases, self, false)
                .violations(self)
        };
        let at_worst = violations_at(now + self.within.0 * 2);
        at_worst > 0 && at_worst > violations_at(now)
    }
}

/// Whether the runner or the client program was so slow that the subscribers say little about the system.
pub(crate) fn has_slow_subscribers(record: &Record) -> bool {
    record.subscriptions.as_ref().is_some_and(|all| Facts::new(record, all).is_overloaded())
}

impl ReconnectCheck {
    pub(crate) fn measure(&self, Drill { run, .. }: Drill) -> Measurement {
        let judge =
            |facts: &Facts| newcomers::fail_if_silent(facts, self, reconnect::judge(facts, self));
        measure(run, "reconnect", self.within, judge)
    }
}

/// Applies the rule of the check with this name and time limit, if the run has subscribers.
fn measure(
    record: &Record,
    name: &str,
    within: Span,
    judge: impl FnOnce(&Facts) -> Measurement,
) -> Measurement {
    let model = &record.header.workload.model;
    if model != MODEL {
        return Measurement::new(Code::ModelUnsupported, text::other_model(name, model));
    }
    let Some(subscriptions) = record.subscriptions.as_ref().filter(|s| !s.subscribers.is_empty())
    else {
        return Measurement::new(Code::NoDeliveries, text::NO_SUBSCRIBERS);
    };
    let facts = Facts::new(record, subscriptions);
    reconnect::with_interruption(&facts, judge(&facts), within)
}

/// The parts of a run that both checks use.
struct Facts<'a> {
    /// The steps of deploys that can end a connection, each with its start and its end.
    replacements: Vec<[Time; 2]>,
    record: &'a Record,
    heals: Heals,
    subscriptions: &'a Subscriptions,
    /// The recipients of direct messages. Their numbers follow those of the subscribers, who are their devices.
    users: Vec<Subscriber>,
    publications: Publications<'a>,
    /// The times in which the runner or the client program was slow.
    stalls: Intervals,
    lasting_losses: OnceCell<LastingLosses>,
}

/// The restored and added nodes at which no new subscriber has received a message.
pub(crate) fn untested_nodes(record: &Record) -> Vec<&str> {
    let Some(all) = &record.subscriptions else { return vec![] };
    if all.is_direct {
        return devices::abandoned_nodes(all);
    }
    if all.additional.iter().all(|one| one.server.is_none()) {
        return vec![];
    }
    newcomers::untested(&Facts::new(record, all)).into_keys().collect()
}

impl<'a> Facts<'a> {
    fn new(record: &'a Record, subscriptions: &'a Subscriptions) -> Facts<'a> {
        let steps = record
            .deploys
            .iter()
            .filter(|step| step.node().is_some() || step.fact == DeployFact::Settled);
        let replacements = steps.map(|step| [step.from, step.to]).collect();
        let delays = record.delays(DelaySource::Client);
        let delays =
            delays.filter(|delay| delay.length > MISSED_START).map(|delay| delay.from..delay.to);
        let stalls =
            delays.chain(subscriptions.stalls.iter().map(|(from, to)| *from..*to)).collect();
        Facts {
            replacements,
            heals: Heals::of(record),
            record,
            subscriptions,
            users: devices::users(subscriptions),
            publications: Publications::new(record),
            stalls,
            lasting_losses: OnceCell::new(),
        }
    }

    fn lasting_losses(&self) -> &LastingLosses {
        self.lasting_losses.get_or_init(|| LastingLosses::find(self))
    }

    /// The time after which no message was sent.
    fn load_end(&self) -> Time {
        let last_sent = self.record.operations.last().map(|operation| operation.invoked);
        self.record.load.and_then(|load| load.ended).or(last_sent).unwrap_or_default()
    }

    /// All subscribers with their numbers, including the additional ones.
    fn subscribers(&self) -> impl Iterator<Item = (usize, &'a Subscriber)> + use<'a> {
        self.subscriptions.subscribers.iter().chain(&self.subscriptions.additional).enumerate()
    }

    /// The subscriber or the user with this number.
    fn subscriber(&self, number: usize) -> &Subscriber {
        let Subscriptions { subscribers, additional, .. } = self.subscriptions;
        let other = |index: usize| {
            additional.get(index).unwrap_or_else(|| &self.users[index - additional.len()])
        };
        subscribers.get(number).unwrap_or_else(|| other(number - subscribers.len()))
    }

    /// The number of user 0.
    fn first_user(&self) -> usize {
        self.subscriptions.subscribers.len() + self.subscriptions.additional.len()
    }

    /// Whether it suffices for this check that one device receives a message.
    fn is_any_device(&self, spec: &DeliveryCheck) -> bool {
        self.subscriptions.is_direct && spec.to != Some(Devices::EveryDevice)
    }

    /// Those who stay online, and must receive each new message: the subscribers, or the users if the server chooses
    /// one of their devices.
    fn online(&self) -> Vec<(usize, &Subscriber)> {
        let before = first_injection(self.record).unwrap_or(Time(u64::MAX));
        let is_for_one = self.subscriptions.is_direct
            && (!devices::reach_all_devices(self.subscriptions, before)
                || devices::serves_only_newest(self.subscriptions));
        let (first, all) = if is_for_one {
            (self.first_user(), &self.users)
        } else {
            (0, &self.subscriptions.subscribers)
        };
        (first..).zip(all).filter(|(_, one)| one.role == Role::Regular).collect()
    }

    /// Whether the runner or the client program was slow for more than a fifth of the load.
    fn is_overloaded(&self) -> bool {
        let load = self.record.load.and_then(|load| Some((load.began, load.ended?)));
        load.is_some_and(|(from, to)| self.stalled(from, to) * 5 > to.since(from))
    }

    /// How long the runner or the client program was slow between two times.
    fn stalled(&self, from: Time, to: Time) -> Duration {
        self.stalls.within(from, to).total()
    }
}
