//! Recognizes Kafka, MongoDB and RabbitMQ, for which `new` writes a client program, and chooses its settings.

use super::Component;
use super::database::is_other_program;
use super::evidence::{HTTP_PORTS, has_word, is_listed};
use crate::shipped;

/// A server for which `new` writes a client program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Product {
    /// Apache Kafka, or a server with its protocol.
    Kafka,
    /// MongoDB.
    MongoDb,
    /// RabbitMQ.
    RabbitMq,
}

/// What `new` knows about a product.
pub(super) struct Profile {
    pub name: &'static str,
    pub port: u16,
    /// The official image.
    pub image: &'static str,
    /// Words in the names of its images and programs.
    words: &'static str,
    pub client: &'static str,
    /// The Python package that the client imports.
    pub library: &'static str,
    /// The variables of its images that have the login.
    pub users: &'static [&'static str],
    pub passwords: &'static [&'static str],
}

/// Words in the images of tools for these products. They are neither the server nor an application.
const TOOLS: &str =
    "ui express exporter kafdrop akhq console connect registry rest control ksqldb manager";
pub(super) const MANAGEMENT_PORT: u16 = 15672;

/// The name of a setting without its prefix, its value, and a comment.
pub(super) type Setting = (&'static str, String, &'static str);

impl Product {
    pub(super) fn profile(self) -> Profile {
        match self {
            Product::Kafka => Profile {
                name: "kafka",
                port: 9092,
                image: "apache/kafka:4.1.0",
                words: "kafka redpanda",
                client: shipped!("kafka_client.py").1,
                library: "aiokafka",
                users: &[],
                passwords: &[],
            },
            Product::MongoDb => Profile {
                name: "mongodb",
                port: 27017,
                // 8.0 does not start on Linux 6.19 to 7.0.13.
                image: "mongo:7.0",
                words: "mongo mongod mongodb mongos",
                client: shipped!("mongodb_client.py").1,
                library: "pymongo",
                users: &[
                    "MONGO_INITDB_ROOT_USERNAME",
                    "MONGODB_INITDB_ROOT_USERNAME",
                    "MONGODB_ROOT_USER",
                ],
                passwords: &[
                    "MONGO_INITDB_ROOT_PASSWORD",
                    "MONGODB_INITDB_ROOT_PASSWORD",
                    "MONGODB_ROOT_PASSWORD",
                ],
            },
            Product::RabbitMq => Profile {
                name: "rabbitmq",
                port: 5672,
                image: "rabbitmq:4-management",
                words: "rabbitmq",
                client: shipped!("rabbitmq_client.py").1,
                library: "aio-pika",
                users: &["RABBITMQ_DEFAULT_USER", "RABBITMQ_USERNAME"],
                passwords: &["RABBITMQ_DEFAULT_PASS", "RABBITMQ_PASSWORD"],
            },
        }
    }

    /// The settings that decide whether data is safe, for `count` servers like this one.
    pub(super) fn settings(self, server: &Component, count: u32) -> Vec<Setting> {
        match self {
            Product::Kafka => {
                let stated = server.kafka_setting("DEFAULT_REPLICATION_FACTOR");
                let replication = stated.map_or(count.min(3).to_string(), String::from);
                vec![
                    ("ACKS", "all".into(), "or 1"),
                    ("REPLICATION", replication, "the copies of the drill's topic"),
                    ("MIN_INSYNC_REPLICAS", "0".into(), "0: the brokers' default"),
                ]
            }
            Product::MongoDb => vec![
                ("WRITE_CONCERN", "majority".into(), "or a number of members"),
                ("READ_CONCERN", "local".into(), "or majority, linearizable"),
            ],
            Product::RabbitMq => {
                let vhost = server.variable(&["RABBITMQ_DEFAULT_VHOST", "RABBITMQ_VHOST"]);
                let vhost = vhost.and_then(|(_, value)| value).unwrap_or("/".into());
                vec![
                    ("QUEUE_TYPE", "quorum".into(), "or classic"),
                    ("CONFIRMS", "true".into(), "whether the publisher waits for the server"),
                    ("PERSISTENT", "true".into(), "whether a classic queue writes to disk"),
                    ("VHOST", vhost, "the virtual host"),
                ]
            }
        }
    }
}

impl Component {
    /// Whether it runs the image of a tool such as a console for Kafka.
    pub(super) fn is_product_tool(&self) -> bool {
        let makers = "kafka kafdrop akhq confluentinc redpandadata debezium mongo mongodb rabbitmq";
        has_word(self.image_name(), TOOLS) && has_word(&self.image, makers)
    }

    /// Its product, if it is a server that clients connect to.
    pub(super) fn product(&self) -> Option<Product> {
        let program = self.program().unwrap_or_default();
        let is_other = is_other_program(program) || is_listed(program, "mongo mongosh");
        let is_controller = self.kafka_setting("PROCESS_ROLES") == Some("controller");
        if is_controller || self.is_product_tool() || self.is_database_tool() {
            return None;
        }
        if self.kafka_setting("ADVERTISED_LISTENERS").is_some() {
            return Some(Product::Kafka);
        }
        let has_http = self.ports.iter().any(|port| HTTP_PORTS.contains(port));
        [Product::Kafka, Product::MongoDb, Product::RabbitMq].into_iter().find(|product| {
            let Profile { words, port, .. } = product.profile();
            if is_other {
                // A script may start the server, and end with another program.
                return is_listed(self.image_name(), words) && self.ports.contains(&port);
            }
            let is_named = is_listed(self.image_name(), words) || is_listed(program, words);
            let is_like = has_word(self.image_name(), words) && self.ports.is_empty();
            !self.is("zookeeper")
                && (is_named || is_like || self.ports.contains(&port) && !has_http)
        })
    }

    /// Whether it is a router of a sharded MongoDB. Applications connect only to those.
    pub(super) fn is_mongodb_router(&self) -> bool {
        self.has_sharding_role("mongos") || self.product().is_some() && self.is("mongos")
    }

    /// Whether it has this role in a sharded MongoDB, by its command or by the variable of Bitnami's image.
    pub(super) fn has_sharding_role(&self, role: &str) -> bool {
        let stated = self.variable(&["MONGODB_SHARDING_MODE"]).and_then(|(_, value)| value);
        self.product() == Some(Product::MongoDb)
            && (has_word(&self.command, role) || stated.as_deref() == Some(role))
    }

    /// A setting of Kafka, as the images of Apache, Confluent and Bitnami take it.
    fn kafka_setting(&self, name: &str) -> Option<&str> {
        let value = |prefix| self.env.get(&format!("{prefix}{name}"))?.as_deref();
        value("KAFKA_").or_else(|| value("KAFKA_CFG_"))
    }

    /// The port of the listener that other containers use, or else of the first one.
    fn kafka_port(&self) -> Option<u16> {
        let listeners = |name| {
            let all = self.kafka_setting(name).unwrap_or_default().split(',');
            all.filter_map(|one| one.trim().split_once("://")).collect::<Vec<_>>()
        };
        let mut advertised = listeners("ADVERTISED_LISTENERS");
        advertised.retain(|(name, _)| *name != "CONTROLLER");
        advertised.sort_by_key(|(_, address)| has_word(address, "localhost 127 internal"));
        let &(name, address) = advertised.first()?;
        let bound = listeners("LISTENERS").into_iter().find(|(other, _)| *other == name);
        let address = bound.map_or(address, |(_, address)| address);
        address.rsplit(':').next()?.parse().ok()
    }

    /// The port for a client program.
    pub(super) fn program_port(&self) -> Option<u16> {
        let Some(product) = self.product() else {
            return self.chat_port().or(self.ports.first().copied());
        };
        let stated = self.option("--port").and_then(|port| port.parse().ok());
        Some(stated.or(self.kafka_port()).unwrap_or(product.profile().port))
    }

    /// The port of RabbitMQ's management plugin, if it seems to have that.
    pub(super) fn management_port(&self) -> Option<u16> {
        let has_plugin =
            self.ports.contains(&MANAGEMENT_PORT) || has_word(&self.image, "management");
        (self.product() == Some(Product::RabbitMq) && has_plugin).then_some(MANAGEMENT_PORT)
    }
}
