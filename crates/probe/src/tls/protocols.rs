//! The protocols that the probe knows at a port without a negotiation of TLS: a harmless request of each, and how its
//! answer begins.

/// A protocol of applications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Application {
    Redis,
    Http,
    Http2,
    Nats,
    Mqtt,
    MongoDb,
    ZooKeeper,
    Kafka,
    Amqp,
    Cassandra,
    Memcached,
}

use Application::*;

/// Redis comes first, because it logs an attack if it gets a request of HTTP.
pub const ALL: [Application; 11] =
    [Redis, Http, Http2, Nats, Mqtt, MongoDb, ZooKeeper, Kafka, Amqp, Cassandra, Memcached];

/// The path of HTTP requests. Applications often redirect `/`, but only a rule for all paths redirects this one.
const PATH: &str = "/firedrill-check";

/// What an answer to a request without TLS shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlainAnswer {
    Served,
    Refused,
    /// It sends the client to the same page with HTTPS.
    Redirected,
    /// It could be either a refusal or the application's answer.
    Unclear,
}

impl Application {
    /// A request that needs no login, and changes nothing.
    pub fn request(self, host: &str) -> Vec<u8> {
        let bytes: &[u8] = match self {
            Http => return http_request(host, PATH),
            Redis => b"PING\r\n",
            Http2 => b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0",
            Nats => b"CONNECT {}\r\nPING\r\n",
            Mqtt => b"\x10\x0c\0\x04MQTT\x04\x02\0\x3c\0\0",
            // `isMaster` as a query, which all versions answer.
            MongoDb => {
                b"\x3a\0\0\0fdrl\0\0\0\0\xd4\x07\0\0\0\0\0\0admin.$cmd\0\0\0\0\0\xff\xff\xff\xff\
                  \x13\0\0\0\x10isMaster\0\x01\0\0\0\0"
            }
            ZooKeeper => b"srvr\n",
            // ApiVersions
            Kafka => b"\0\0\0\x0a\0\x12\0\0fdrl\xff\xff",
            Amqp => b"AMQP\0\0\x09\x01",
            // OPTIONS
            Cassandra => b"\x04\0\0\0\x05\0\0\0\0",
            Memcached => b"version\r\n",
        };
        bytes.into()
    }

    /// Whether a server that answers its request like this speaks it, even if it demands a login.
    pub fn is_answer(self, answer: &[u8]) -> bool {
        let begins = |all: &[&str]| all.iter().any(|start| answer.starts_with(start.as_bytes()));
        let text = String::from_utf8_lossy(answer);
        match self {
            Redis => begins(&[
                "+PONG",
                "-NOAUTH",
                "-NOPERM",
                "-DENIED",
                "-LOADING",
                "-MASTERDOWN",
                "-BUSY",
            ]),
            // MongoDB answers a browser also if it requires TLS.
            Http => begins(&["HTTP/1."]) && !text.contains("access MongoDB over HTTP"),
            Http2 => matches!(answer, [0, 0, _, 4, _, 0, 0, 0, 0, ..]),
            Nats => is_nats_greeting(answer) || begins(&["+OK\r", "PONG\r", "-ERR 'Auth"]),
            Mqtt => matches!(answer, [0x20, 2, _, _, ..]),
            MongoDb => answer.get(8..12) == Some(b"fdrl"),
            ZooKeeper => begins(&["Zookeeper version", "This ZooKeeper", "srvr is not"]),
            Kafka => answer.get(4..8) == Some(b"fdrl"),
            Amqp => {
                matches!(answer, [1, 0, 0, _, _, _, _, 0, 10, ..] | [b'A', b'M', b'Q', b'P', ..])
            }
            Cassandra => matches!(answer, [0x83..=0x86, _, 0, 0, 0 | 6, ..]),
            Memcached => begins(&["VERSION "]),
        }
    }

    /// Judges an answer without TLS. `secure`: the answer to the same request with TLS, if there is one.
    pub fn judge(self, plain: &[u8], secure: Option<&[u8]>) -> PlainAnswer {
        if !self.is_answer(plain) {
            return PlainAnswer::Refused;
        }
        let (Http, plain) = (self, Response::parse(plain)) else { return PlainAnswer::Served };
        let secure = secure.map(Response::parse);
        let differs = secure.as_ref().is_some_and(|other| {
            (other.status, other.location.as_ref()) != (plain.status, plain.location.as_ref())
        });
        let target = plain.location.as_deref().and_then(|url| url.strip_prefix("https://"));
        match (plain.status, target.map(|url| url.find('/').map_or("", |at| &url[at..]))) {
            (301..=308, Some(PATH)) if differs || secure.is_none() => PlainAnswer::Redirected,
            (301..=308, Some(_)) if differs => PlainAnswer::Redirected,
            // It may be the page of a login.
            (301..=308, Some(_)) => PlainAnswer::Unclear,
            (400 | 426 | 497, _) if differs || secure.is_some() && plain.names_tls => {
                PlainAnswer::Refused
            }
            (403, _) if differs && plain.names_tls => PlainAnswer::Refused,
            (400 | 426, _) => PlainAnswer::Unclear,
            _ => PlainAnswer::Served,
        }
    }
}

/// A GET of HTTP/1.1. Some servers refuse older versions whether or not they have TLS.
pub fn http_request(host: &str, path: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").into()
}

/// Whether an answer leads to any address with HTTPS.
pub fn redirects_to_https(answer: &[u8]) -> bool {
    Response::parse(answer).location.is_some_and(|url| url.starts_with("https://"))
}

/// Whether these are the first bytes that a server of NATS sends.
pub fn is_nats_greeting(bytes: &[u8]) -> bool {
    bytes.starts_with(b"INFO {")
}

/// Whether a greeting of NATS offers TLS.
pub fn nats_offers_tls(greeting: &[u8]) -> bool {
    let info = serde_json::Deserializer::from_slice(&greeting[5..]).into_iter().next();
    let info: serde_json::Value = info.and_then(Result::ok).unwrap_or_default();
    info["tls_required"] == true || info["tls_available"] == true
}

/// The parts of an HTTP response that show a refusal.
struct Response {
    status: u16,
    location: Option<String>,
    /// Whether its body mentions encryption.
    names_tls: bool,
}

impl Response {
    fn parse(bytes: &[u8]) -> Response {
        let text = String::from_utf8_lossy(bytes).to_lowercase();
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
        let location = head.lines().find_map(|line| line.strip_prefix("location:"));
        let mut words = body.split(|c: char| !c.is_ascii_alphabetic() && c != ':');
        Response {
            status: head.get(9..12).and_then(|code| code.parse().ok()).unwrap_or(0),
            location: location.map(|url| url.trim().into()),
            names_tls: words.any(|word| matches!(word, "https" | "tls" | "ssl")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use PlainAnswer::*;

    #[test]
    fn http_error_is_a_refusal_only_if_tls_gets_further() {
        let same_page = "301 Moved\r\nLocation: https://shop:8443/firedrill-check";
        let login = "302 Found\r\nlocation: https://sso/login?next=/firedrill-check";
        let hint = "400 Bad Request\r\n\r\nThe plain HTTP request was sent to HTTPS port";
        for (plain, secure, expected) in [
            ("404 Not Found", Some("404 Not Found"), Served),
            ("401 Unauthorized", None, Served),
            ("302 Found\r\nLocation: /login", None, Served),
            ("426 Upgrade Required", Some("200 OK"), Refused),
            ("426 Upgrade Required", Some("426 Upgrade Required"), Unclear),
            ("400 Bad Request", Some("400 Bad Request"), Unclear),
            ("400 Bad Request", None, Unclear),
            (hint, Some("400 Bad Request"), Refused),
            (same_page, None, Redirected),
            (same_page, Some("404 Not Found"), Redirected),
            (login, None, Unclear),
            (login, Some(login), Unclear),
            (
                "200 OK\r\n\r\nIt looks like you are trying to access MongoDB over HTTP",
                None,
                Refused,
            ),
        ] {
            let answer = |text: &str| format!("HTTP/1.1 {text}\r\n\r\n").into_bytes();
            let found = Http.judge(&answer(plain), secure.map(answer).as_deref());
            assert_eq!(found, expected, "{plain} {secure:?}");
        }
    }

    #[test]
    fn alert_of_tls_is_no_answer_and_lengths_are_right() {
        assert!(
            ALL.iter()
                .all(|one| !one.is_answer(b"\x15\x03\x03\0\x02\x02\x46") && !one.is_answer(b""))
        );
        let [mongo, kafka, mqtt] = [MongoDb, Kafka, Mqtt].map(|one| one.request(""));
        let stated = [mongo[0], kafka[3] + 4, mqtt[1] + 2];
        assert_eq!(stated, [mongo, kafka, mqtt].map(|all| all.len() as u8));
    }
}
