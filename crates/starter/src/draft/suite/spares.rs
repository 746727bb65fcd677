//! Decides whether another member of a group takes over from a lost one, and how long a healthy product needs for it.

use super::CLUSTER_DELAY;
use crate::draft::evidence::has_word;
use crate::draft::products::Product;
use crate::draft::recognize::DraftGroup;
use crate::draft::{Component, Layout};

const SENTINEL_PORT: u16 = 26379;

/// The limits of a failover, in seconds. Each is about twice what the product needs with its default settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Failover {
    /// After a crash.
    pub crash: u32,
    /// After a silent death.
    pub silence: u32,
    /// After a graceful stop. `None`: the members are equals, so that users need not notice it.
    pub handover: Option<u32>,
    /// How long the graceful stop of the leader may take, if that is long.
    pub shutdown: u32,
    /// The product's settings that the limits allow for, with their defaults.
    pub settings: Option<&'static str>,
}

impl Failover {
    /// A proxy notices a closed port at once, and a silent server after a time-out or three health checks.
    const STATELESS: Failover =
        Failover { crash: 10, silence: 20, handover: None, shutdown: 0, settings: None };

    fn of_leader(seconds: u32, handover: u32) -> Failover {
        Failover { crash: seconds, silence: seconds, handover: Some(handover), ..Self::STATELESS }
    }

    fn because(self, settings: &'static str) -> Failover {
        Failover { settings: Some(settings), ..self }
    }
}

impl Component {
    /// Whether its name, its image, its command or the name of a variable has one of these words.
    fn mentions(&self, words: &str) -> bool {
        self.is(words)
            || has_word(&self.command, words)
            || self.env.keys().any(|name| has_word(&name.to_lowercase(), words))
    }
}

impl Layout<'_> {
    /// `None`: the group has one member, or nothing shows that its members replace each other.
    pub(super) fn failover(&self, group: &DraftGroup) -> Option<Failover> {
        if group.size() < 2 {
            return None;
        }
        if let Some(database) = &group.database {
            return self.failover_of_database(group, database.client);
        }
        if !group.has_data() && !group.has(|one| one.is("zookeeper")) {
            return Some(Failover::STATELESS);
        }
        // Stores elect their leader by a majority.
        if group.size() < 3 {
            return None;
        }
        Some(match group.product() {
            Some(Product::MongoDb) => {
                Failover::of_leader(30, 15).because("MongoDB's `electionTimeoutMillis` is 10 s")
            }
            Some(Product::RabbitMq) => Failover { silence: 90, ..Failover::of_leader(30, 15) }
                .because("RabbitMQ's `net_ticktime` is 60 s"),
            Some(Product::Kafka) => Failover::of_leader(60, 15)
                .because("Kafka's sessions time out after up to 18 s, and its requests after 30 s"),
            None => Failover::of_leader(60, 15),
        })
    }

    /// The limit for the failover after a silent death, on this platform.
    pub(super) fn limit_of_silence(&self, group: &DraftGroup) -> Option<u32> {
        let delay = if self.is_compose { 0 } else { CLUSTER_DELAY };
        Some(self.failover(group)?.silence + delay)
    }

    fn failover_of_database(&self, group: &DraftGroup, client: &str) -> Option<Failover> {
        let mentions = |words| group.has(|one| one.mentions(words));
        let has_majority = group.size() >= 3;
        let has_sentinel = group.has(|one| one.sidecar_ports.contains(&SENTINEL_PORT))
            || self.groups.iter().any(|other| other.has(|one| one.mentions("sentinel")));
        let is_cloudnative_pg = group.has(|one| one.labels.contains_key("cnpg.io/cluster"));
        Some(match client {
            "etcd" if has_majority => Failover::of_leader(15, 10)
                .because("etcd's `--election-timeout` is 1 s, and a request may take 7 s"),
            "redis" if has_sentinel => Failover::of_leader(75, 75).because(
                "Sentinel's `down-after-milliseconds` is 30 s, or 60 s in Bitnami's images, also \
                 after a stop",
            ),
            // Three members are only the primaries.
            "redis" if mentions("cluster") && group.size() >= 6 => {
                Failover::of_leader(30, 30).because("Redis's `cluster-node-timeout` is 15 s")
            }
            "mysql" if has_majority && mentions("galera wsrep xtradb pxc") => {
                Failover::of_leader(30, 15).because("Galera's `evs.suspect_timeout` is 5 s")
            }
            // The limit of the handover is that time-out, and then the limit of a crash.
            "postgres" if is_cloudnative_pg => Failover {
                silence: 120,
                shutdown: 180,
                ..Failover::of_leader(60, 240)
            }
            .because(
                "CloudNativePG fails over 30 s after a crash, and 60 s after a hang. At a stop, \
                     it may refuse new connections for its `smartShutdownTimeout` of 180 s",
            ),
            "postgres" if mentions("repmgr") => Failover::of_leader(120, 120).because(
                "repmgr waits for 6 `reconnect_attempts` with a `reconnect_interval` of 10 s, also \
                 after a stop",
            ),
            "postgres" if mentions("patroni spilo") => {
                Failover::of_leader(60, 30).because("Patroni's `ttl` is 30 s")
            }
            // An operator moves that label.
            _ if group.leader_label().is_some() => Failover::of_leader(60, 30),
            "postgres" if mentions("stolon autoctl") => Failover::of_leader(60, 30),
            _ => return None,
        })
    }
}
