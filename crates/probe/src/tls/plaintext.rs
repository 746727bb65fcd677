//! Tests whether a node accepts clients without TLS.
//!
//! Invariant: a refusal counts only if the same request or login gets further with TLS.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::{join, join_all};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::connection::NodeTest;
use super::options::Rules;
use super::protocols::{self, Application, PlainAnswer};
use super::wire;
use crate::error::TlsFlaw;
use firedrill_core::ssl_mode::PlaintextAccess;
use firedrill_host::mysql;
use firedrill_record::history::protection::TlsLimit;

/// How long the rest of an answer may take after its first bytes.
const REST_TIMEOUT: Duration = Duration::from_millis(200);
/// How much of an answer is read.
const ANSWER_MAX: usize = 4096;
/// PostgreSQL's answer to a login that needs no password.
const LOGGED_IN: &[u8] = b"R\0\0\0\x08\0\0\0\0";

/// The result of the test. `Some`: it is passed only in part.
pub(super) type Tested = Result<Option<TlsLimit>, TlsFlaw>;

/// Converts what the login of this user has shown.
pub(super) fn of_access(access: PlaintextAccess, user: &str) -> Tested {
    match access {
        PlaintextAccess::Open => Err(TlsFlaw::Plaintext),
        PlaintextAccess::OpenToOthers(rule) => Err(TlsFlaw::PlainRule(rule)),
        PlaintextAccess::Closed => Ok(None),
        PlaintextAccess::ClosedToUser => Ok(Some(TlsLimit::User(user.into()))),
    }
}

impl NodeTest<'_> {
    /// Tests PostgreSQL, which decides by the user and the database before it asks for a password.
    pub(super) async fn test_postgres(&self, user: &str, database: &str, rules: &Rules) -> Tested {
        let log_in = async |replicates| {
            let login = wire::postgres_login(user, database, replicates);
            self.exchange(&mut TcpStream::connect(self.address).await?, &login).await
        };
        let answer = log_in(false).await?;
        let text = String::from_utf8_lossy(&answer);
        match answer.first() {
            Some(b'R') => return Err(TlsFlaw::Plaintext),
            // PgBouncer refuses before it has read the user.
            Some(b'E') if text.contains("SSL required") => return Ok(None),
            Some(b'E') if text.contains("\0C28000\0") => {}
            _ => return Err(TlsFlaw::UnexpectedAnswer),
        }
        // Replication has its own rules.
        if log_in(true).await?.starts_with(b"R") {
            return Err(TlsFlaw::PlainReplication);
        }
        let login = wire::postgres_login(user, database, false);
        let secure = self.exchange(&mut self.connect(None).await?, &login).await?;
        let is_admitted = secure.starts_with(b"R");
        let is_server = text.contains("pg_hba.conf");
        let can_log_in = rules.has_login || secure.starts_with(LOGGED_IN);
        let access = match &rules.read {
            Some(read) if is_server && can_log_in => read(self.address.into()).await,
            _ => PlaintextAccess::ClosedToUser,
        };
        match access {
            PlaintextAccess::ClosedToUser if !is_admitted => {
                Err(TlsFlaw::LoginRefused { user: user.into(), database: database.into() })
            }
            access => of_access(access, user),
        }
    }

    /// Sends a protocol's request, and returns the start of the answer. It is empty if the connection ends.
    async fn ask(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        application: Application,
    ) -> Result<Vec<u8>, TlsFlaw> {
        let request =
            application.request(self.options.server_name.as_deref().unwrap_or(self.address));
        let mut answer = match self.exchange(stream, &request).await {
            // With TLS 1.3, the demand for a certificate comes only after the handshake.
            Err(error) => match firedrill_http::tls::find(&error) {
                Some(cause) => return Err(TlsFlaw::Handshake(cause.to_string())),
                None => vec![],
            },
            Ok(answer) => answer,
        };
        while answer.starts_with(b"HTTP/")
            && answer.len() < ANSWER_MAX
            && matches!(timeout(REST_TIMEOUT, stream.read_buf(&mut answer)).await, Ok(Ok(1..)))
        {
        }
        Ok(answer)
    }

    async fn ask_with_tls(&self, application: Application) -> Result<Vec<u8>, TlsFlaw> {
        let name = (application == Application::Http2).then_some("h2");
        self.ask(&mut self.connect(name).await?, application).await
    }

    async fn ask_without_tls(&self, application: Application) -> Result<Vec<u8>, TlsFlaw> {
        let mut stream = TcpStream::connect(self.address).await?;
        if application == Application::Nats {
            // Its clients wait for a greeting, which a server with `handshake_first` never sends.
            let greeting = timeout(self.options.timeout / 2, self.read_line(&mut stream)).await;
            if !greeting.is_ok_and(|line| line.is_ok_and(|line| protocols::is_nats_greeting(&line)))
            {
                return Ok(vec![]);
            }
        }
        let answer = self.ask(&mut stream, application).await?;
        if mysql::is_greeting(&answer) {
            return Err(TlsFlaw::OtherProtocol("mysql"));
        }
        // The next attempt knows how TLS begins.
        if protocols::is_nats_greeting(&answer) && !self.state.greets_first.swap(true, Relaxed) {
            return Err(TlsFlaw::UnexpectedAnswer);
        }
        Ok(answer)
    }

    /// Tries all protocols, and returns those that the node answers, with their answers.
    async fn identify(&self, uses_tls: bool) -> Result<Vec<(Application, Vec<u8>)>, TlsFlaw> {
        let ask = async |application: Application, limit| {
            let answer = if uses_tls {
                timeout(limit, self.ask_with_tls(application)).await
            } else {
                timeout(limit, self.ask_without_tls(application)).await
            };
            (application, answer.unwrap_or(Ok(vec![])))
        };
        let is_known =
            |(application, answer): &(Application, Vec<u8>)| application.is_answer(answer);
        let [first, others @ ..] = protocols::ALL;
        let greets_first = self.state.greets_first.load(Relaxed);
        let first = if greets_first { Application::Nats } else { first };
        let first = (first, ask(first, self.options.timeout / 2).await.1?);
        if is_known(&first) || protocols::is_nats_greeting(&first.1) {
            let application = if is_known(&first) { first.0 } else { Application::Nats };
            return Ok(vec![(application, first.1)]);
        }
        let all = join_all(others.map(|other| ask(other, self.options.timeout / 2))).await;
        let all =
            all.into_iter().filter_map(|(application, answer)| Some((application, answer.ok()?)));
        Ok(all.filter(is_known).collect())
    }

    /// Tests a port with TLS, in each protocol that it speaks there.
    pub(super) async fn test_direct(&self) -> Tested {
        let mut known = self.state.applications.lock().clone();
        if known.is_empty() {
            known = self.identify(true).await?.into_iter().map(|(one, _)| one).collect();
        }
        if known.is_empty() {
            let plain = self.identify(false).await?;
            let is_served =
                plain.iter().any(|(one, answer)| one.judge(answer, None) == PlainAnswer::Served);
            return Err(if is_served { TlsFlaw::Plaintext } else { TlsFlaw::UnknownProtocol });
        }
        let test = async |application: &Application| {
            let (plain, secure) =
                join(self.ask_without_tls(*application), self.ask_with_tls(*application)).await;
            let secure = secure.and_then(|answer| {
                if application.is_answer(&answer) {
                    Ok(answer)
                } else {
                    Err(TlsFlaw::UnexpectedAnswer)
                }
            });
            match application.judge(&plain?, secure.as_deref().ok()) {
                PlainAnswer::Served => Err(TlsFlaw::Plaintext),
                PlainAnswer::Unclear => secure.and(Err(TlsFlaw::UnclearAnswer)),
                PlainAnswer::Refused => secure.map(|_| None),
                PlainAnswer::Redirected => secure.and(self.test_paths().await),
            }
        };
        let results = join_all(known.iter().map(|one| self.in_time(test(one)))).await;
        let limit = results.iter().flatten().flatten().next().cloned();
        let flaw = TlsFlaw::worst(results.into_iter().filter_map(Result::err));
        // A node that restarts may speak other protocols.
        *self.state.applications.lock() = if flaw.is_some() { vec![] } else { known };
        flaw.map_or(Ok(limit), Err)
    }

    /// Tests the known paths at a port that redirects to HTTPS. Its rule may have exceptions.
    async fn test_paths(&self) -> Tested {
        let host = self.options.server_name.as_deref().unwrap_or(self.address);
        for path in &self.options.paths {
            let mut stream = TcpStream::connect(self.address).await?;
            let answer = self.exchange(&mut stream, &protocols::http_request(host, path)).await?;
            if Application::Http.judge(&answer, None) == PlainAnswer::Served {
                return Err(TlsFlaw::Plaintext);
            }
        }
        Ok(Some(TlsLimit::Redirect))
    }

    /// Finds out why a handshake has failed with `flaw`: the port may have no TLS, or begin it in another way.
    pub(super) async fn explain(&self, flaw: TlsFlaw) -> Tested {
        let mut stream = TcpStream::connect(self.address).await?;
        let mut greeting = Vec::with_capacity(ANSWER_MAX);
        let _ = timeout(self.options.timeout / 8, stream.read_buf(&mut greeting)).await;
        if mysql::is_greeting(&greeting) {
            self.state.broken_handshakes.fetch_add(3, Relaxed);
            return Err(TlsFlaw::OtherProtocol("mysql"));
        } else if greeting.is_empty() {
            let answer = self.exchange(&mut stream, &wire::POSTGRES_REQUEST);
            let answer = timeout(self.options.timeout / 8, answer).await.unwrap_or(Ok(vec![]));
            if matches!(answer.as_deref(), Ok(b"S" | b"N")) {
                return Err(TlsFlaw::OtherProtocol("postgres"));
            }
        }
        drop(stream);
        let answers = self.identify(false).await?;
        let all: Vec<_> = answers.iter().map(|(one, answer)| one.judge(answer, None)).collect();
        let is_other_protocol = matches!(flaw, TlsFlaw::NotTls);
        if all.contains(&PlainAnswer::Redirected) {
            if self.options.refuses_plaintext && !self.options.needs_certificate {
                self.in_time(self.test_paths()).await
            } else {
                Err(TlsFlaw::OnlyRedirects)
            }
        } else if is_other_protocol && !all.is_empty() {
            let is_moved = |(_, answer): &(_, Vec<u8>)| protocols::redirects_to_https(answer);
            Err(if answers.iter().any(is_moved) {
                TlsFlaw::RedirectsElsewhere
            } else {
                TlsFlaw::NotOffered
            })
        } else if all.contains(&PlainAnswer::Served) && self.options.refuses_plaintext {
            Err(TlsFlaw::Plaintext)
        } else {
            Err(flaw)
        }
    }
}
