//! The client of one process: chooses a server for each request, and turns the result into an outcome.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use super::answer::Answer;
use super::balancer::{Balancer, Position, Server};
use super::connection::{Connection, RequestError};
use super::next_page::Page;
use super::reach::Reach;
use super::request::Request;
use super::session::Session;
use super::template::Placeholders;
use super::{Http, Service};
use crate::client::Client;
use crate::client::access::Credential;
use crate::client::health::Response;
use crate::error::{Error, HttpError};
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::{Call, Outcome, Reply};
use firedrill_record::inventory::EntryPoint;
use firedrill_record::inventory::NodeId;

/// The least time between the logins of two new users. They arrive about every 350 ms, so each third one logs in.
const LOGIN_INTERVAL: Duration = Duration::from_millis(850);

/// The client of one process.
pub(super) struct User {
    pub(super) connection: Connection,
    /// The index of the request for the next call.
    pub(super) next_request: Option<usize>,
    pub(super) service: Arc<Service>,
    pub(super) balancer: Arc<Balancer>,
    pub(super) position: Position,
    /// Its session, while a new user with another one has its place.
    pub(super) own_session: Option<Arc<Session>>,
    /// Where to leave the session for the next client.
    pub(super) idle: Option<Arc<Mutex<Vec<Arc<Session>>>>>,
}

impl Http {
    /// A user that asks only this node, if the node is one of several to which clients are sent.
    pub(super) fn user_at(&self, node: &NodeId) -> Option<User> {
        let Service { book, nodes, .. } = &*self.service;
        let reads_elsewhere = self
            .service
            .data
            .as_ref()
            .is_some_and(|data| data.operations.read.request.route.is_some());
        let serves = self.service.is_at_nodes()
            && !reads_elsewhere
            && (book.is_routed(node) || EntryPoint::is_url(node.as_str()));
        if !serves || nodes.len() < 2 {
            return None;
        }
        let index = nodes.iter().position(|other| other == node)?;
        Some(self.user_of(self.pinned[index].clone(), false))
    }
}

impl User {
    /// Continues as another user, at the same node.
    pub(super) fn log_in_as(&mut self, user: u32) {
        let current = &self.connection.session;
        if current.user != user {
            self.connection =
                Connection::new(&self.service, Arc::new(current.for_other_user(user)));
        }
    }

    /// Gives the next operation a session that has not logged in, if that is due. Returns whether it has done so.
    fn begin_new_session(&mut self) -> bool {
        let Some(next_login) = &self.service.next_login else { return false };
        let mut next_login = next_login.lock();
        if Instant::now() < *next_login {
            return false;
        }
        *next_login = Instant::now() + LOGIN_INTERVAL;
        let session = &mut self.connection.session;
        let new = Arc::new(session.for_other_user(session.user));
        self.own_session = Some(std::mem::replace(session, new));
        true
    }

    /// Ends the operation of a new user.
    fn end_new_user(&mut self) {
        self.connection.transport.set_new_user(false);
        if let Some(own) = self.own_session.take() {
            self.connection.session = own;
        }
    }

    /// Returns the server for the next request.
    pub(super) fn server(&self) -> Server {
        self.server_after(&[])
    }

    fn server_after(&self, tried: &[usize]) -> Server {
        let Session { home, is_pinned, .. } = *self.connection.session;
        if !is_pinned {
            return self.balancer.choose(&self.connection.session, &self.position, tried);
        }
        let address = self.service.node_address(home);
        let node = self.service.nodes.get(home).cloned();
        Server { address, node, ..Server::default() }
    }

    /// Sends a request, and returns its answer. An error names the server and the request.
    pub(super) async fn send(
        &mut self,
        request: &Request,
        placeholders: Placeholders<'_>,
        page: Option<&Page>,
        limit: Duration,
    ) -> Result<Answer, RequestError> {
        let mut server = self.server();
        let mut tried = vec![];
        if request.route.is_some() {
            // The client's own server gets only the login.
            server = Server { address: server.address, ..Server::default() };
        }
        let deadline = Instant::now() + limit;
        loop {
            let result = self.send_to(&server, request, placeholders, page, deadline).await;
            if let Some((entries, index)) = self.balancer.entries.as_ref().zip(server.index) {
                let failure = result.as_ref().err().filter(|failure| failure.is_unreachable());
                entries.observe(
                    self.connection.session.number,
                    index,
                    request.may_change(),
                    failure,
                );
                if failure.is_some_and(|one| !one.is_lost || !request.may_change())
                    && Instant::now() < deadline
                {
                    tried.push(index);
                    if let next @ Server { index: Some(_), .. } = self.server_after(&tried) {
                        server = next;
                        continue;
                    }
                }
            }
            return result.map_err(|failure| self.locate(failure, server, request));
        }
    }

    async fn send_to(
        &mut self,
        server: &Server,
        request: &Request,
        placeholders: Placeholders<'_>,
        page: Option<&Page>,
        deadline: Instant,
    ) -> Result<Answer, RequestError> {
        let is_strict = self.service.is_strict;
        // Boxed, because each future that wraps it would otherwise hold one more copy of it.
        let exchange = Box::pin(async {
            let address = server.address.as_deref();
            let answer = self.connection.perform(address, request, placeholders, page);
            let result = timeout_at(deadline, answer).await;
            result.unwrap_or_else(|_| Err(RequestError::lost(Error::Timeout)))
        });
        let classify = |result: &Result<Answer, RequestError>| match result {
            Ok(_) => Response::Served,
            Err(failure) => failure.response(is_strict),
        };
        let result = match server.index {
            Some(index) => self.balancer.health.observe(index, exchange, classify).await,
            None => exchange.await,
        };
        let has_response = !matches!(result, Err(RequestError { answer: None, .. }));
        let is_open = has_response && !self.connection.is_closed;
        // With HTTP/2, an abandoned request would leave a dead connection in use.
        let is_lost = matches!(result, Err(RequestError { is_lost: true, .. }));
        if self.connection.transport.is_new_user() {
            // The kept connection had no part in this.
            self.balancer.pass_turn(&mut self.position);
            return result;
        }
        if self.balancer.finish(&mut self.position, server, is_open) || is_lost {
            self.connection.close();
        }
        result
    }

    fn locate(&self, failure: RequestError, server: Server, request: &Request) -> RequestError {
        let failed_request = match self.service.login.get(self.connection.login_step) {
            Some(step) if self.connection.is_logging_in => &step.request,
            _ => request,
        };
        let mut failure = failure.in_request(failed_request);
        if let Some(node) = server.node {
            failure.error = failure.error.at_server(node);
        }
        if let Some(guest) = server.guest {
            failure.error = HttpError::AtGuest { guest, error: failure.error.into() }.into();
        }
        failure
    }

    async fn carry_out(&mut self, call: &Call) -> Outcome {
        let service = Arc::clone(&self.service);
        // Without their boxes, these large futures would be a part of the future of each plain request.
        match (&service.data, &service.messaging, call) {
            (Some(data), ..) => return Box::pin(self.operate(data, call)).await,
            (_, Some(messaging), Call::Append { key, message }) => {
                return Box::pin(self.publish(messaging.probe(), *key, *message)).await;
            }
            _ => {}
        }
        let index = self.next_request.take().unwrap_or_else(|| service.requests.next());
        let (Call::Read { key }, Some(request)) = (call, service.requests.all().get(index)) else {
            return Outcome::Fail(format!("not supported for a web page: {call:?}").into());
        };
        match self.send(request, service.placeholders(*key), None, service.timeout).await {
            Ok(answer) => {
                service.reach.lock().extend(Reach::of(request, &answer));
                Outcome::Ok(Reply::Value(Some(answer.status.into())))
            }
            Err(failure) => self.outcome(request, failure),
        }
    }

    /// The outcome of an operation whose last request did not succeed.
    pub(super) fn outcome(&self, request: &Request, failure: RequestError) -> Outcome {
        let is_uncertain = match failure.status() {
            Some(status) => !request.has_failed(status) && !failure.is_refused(),
            None => failure.is_lost,
        };
        if is_uncertain && request.may_change() && !self.connection.is_logging_in {
            Outcome::Unknown(failure.error.into())
        } else {
            Outcome::Fail(failure.error.into())
        }
    }
}

/// The next client continues the session, because a user does not log in again after a time-out.
impl Drop for User {
    fn drop(&mut self) {
        self.end_new_user();
        if let Some(idle) = &self.idle {
            idle.lock().push(Arc::clone(&self.connection.session));
        }
    }
}

impl Client for User {
    fn invoke<'a>(&'a mut self, call: &'a Call) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let outcome = self.carry_out(call).await;
            self.end_new_user();
            outcome
        })
    }
    fn access<'a>(
        &'a mut self,
        call: AccessCall,
        user: Option<&'a Credential>,
    ) -> BoxFuture<'a, Outcome> {
        Box::pin(self.send_access(call, user))
    }

    fn prepare_resend(&mut self) -> bool {
        true
    }

    fn arrive(&mut self) -> bool {
        let is_like_the_others = self.balancer.renews_always() && !self.service.uses_tls;
        let logs_in = self.begin_new_session();
        let is_new_user = logs_in || self.service.has_new_users && !is_like_the_others;
        self.connection.transport.set_new_user(is_new_user);
        is_new_user
    }

    fn close_idle_connection(&mut self) {
        self.connection.close();
        // Only the user's own server may know the session.
        if self.service.login.is_empty() {
            self.position = self.balancer.next_position();
        }
    }

    fn choose_request(&mut self) -> u32 {
        let index = *self.next_request.insert(self.service.requests.next());
        u32::try_from(index).unwrap_or(u32::MAX)
    }

    fn paging_allowance(&self, call: &Call) -> Duration {
        let is_read = call.is_read() || matches!(call, Call::Dequeue { .. });
        let timeout = self.service.timeout;
        match &self.service.data {
            Some(data) if is_read => data.read_limit(timeout).saturating_sub(timeout),
            _ => Duration::ZERO,
        }
    }
    fn node(&self, _: &Call) -> Option<NodeId> {
        let node = self.server().node?;
        if self.service.load_requests().any(|request| request.route.is_some()) {
            return None;
        }
        Some(node)
    }
}
