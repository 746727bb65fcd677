//! The operations that refer to what an earlier one has created: `remove`, and those of the model `access`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde_json::Value;

use super::User;
use super::answer::Answer;
use super::connection::{Connection, RequestError};
use super::operations::{Data, Operation, Written};
use super::session::Session;
use super::template::text_of;
use super::values::Item;
use crate::client::access::Credential;
use crate::error::Error;
use firedrill_core::secret::remember_token;
use firedrill_record::history::protection::AccessCall;
use firedrill_record::history::{Key, Outcome, Reply};

type Arguments<'a> = Vec<(&'a str, Value)>;

impl Data {
    pub(super) fn with_captured<'a>(
        &'a self,
        id: i64,
        mut arguments: Arguments<'a>,
    ) -> Arguments<'a> {
        let names = self.operations.captures.iter().map(|capture| capture.name.as_str());
        let written = self.written.0.lock().get(&id).cloned().unwrap_or_default();
        arguments.extend(names.zip(written.captured));
        arguments
    }
}

impl User {
    /// Sends the write of the model, and keeps what it captures under this ID.
    pub(super) async fn create(
        &mut self,
        data: &Data,
        key: Key,
        id: i64,
        arguments: &[(&str, Value)],
    ) -> Result<(), RequestError> {
        let write = &data.operations.write;
        let captures = data.operations.captures.iter();
        let answer = self.request(data, write, key, arguments).await?;
        let values: Result<Vec<_>, _> = captures
            .map(|capture| Ok(data.reference(capture, capture.selector.one(&answer)?, &answer)))
            .collect();
        let values = values.map_err(|error| write.malformed(answer, error))?;
        for (capture, value) in data.operations.captures.iter().zip(&values) {
            if capture.is_secret {
                remember_token(&text_of(value));
            }
        }
        data.written
            .0
            .lock()
            .insert(id, Written { user: self.connection.session.user, captured: values });
        Ok(())
    }

    /// Sends a request about the write with this ID. If writes are looked up, the user that made it does so, because
    /// other users may have no access to it.
    pub(super) async fn request_about(
        &mut self,
        data: &Data,
        operation: &Operation,
        key: Key,
        id: i64,
        arguments: Arguments<'_>,
    ) -> Result<Answer, RequestError> {
        let arguments = data.with_captured(id, arguments);
        let own = Arc::clone(&self.connection.session);
        let writer = data.written.0.lock().get(&id).map(|written| written.user);
        let Some(user) = writer.filter(|user| data.operations.is_by_id && *user != own.user) else {
            return self.request(data, operation, key, &arguments).await;
        };
        let regions = self.service.book.regions().len().max(1) as u32;
        let place = |one: &Session| (one.home, one.is_pinned, one.number % regions);
        let idle = {
            let mut all = data.sessions.lock();
            let found = all.iter().position(|one| one.user == user && place(one) == place(&own));
            found.map(|at| all.swap_remove(at))
        };
        self.connection.session = idle.unwrap_or_else(|| Arc::new(own.for_other_user(user)));
        let result = self.request(data, operation, key, &arguments).await;
        data.sessions.lock().push(std::mem::replace(&mut self.connection.session, own));
        result
    }

    /// Sends `remove` or `revoke`. Without its captured values, the request might change something else.
    async fn undo(&mut self, data: &Data, key: Key, id: i64, arguments: Arguments<'_>) -> Outcome {
        let is_known =
            data.operations.captures.is_empty() || data.written.0.lock().contains_key(&id);
        let undo = match &data.operations.undo {
            Some(undo) if is_known => undo,
            _ => return Outcome::Fail(Error::Unsupported.into()),
        };
        let result = self.request_about(data, undo, key, id, arguments).await;
        result.map_or_else(
            |failure| self.outcome(&undo.request, failure),
            |_| Outcome::Ok(Reply::Done),
        )
    }

    pub(super) async fn remove(&mut self, data: &Data, key: Key, element: i64) -> Outcome {
        let item = Item::Number(element);
        data.acknowledged.lock().entry(key).or_default().retain(|other| *other != item);
        self.undo(data, key, element, vec![("value", data.values.text(key, item).into())]).await
    }

    /// Sends a request without the cookies and the login of this user.
    async fn try_credential(
        &mut self,
        data: &Data,
        request: &Operation,
        arguments: Arguments<'_>,
    ) -> Result<bool, Error> {
        let mut session =
            Session::new(self.connection.session.home).of_user(self.connection.session.user);
        session.is_pinned = self.connection.session.is_pinned;
        session.is_logged_in.store(true, Ordering::Relaxed);
        let service = Arc::clone(&self.service);
        let connection = Connection::new(&service, Arc::new(session));
        let balancer = Arc::clone(&self.balancer);
        let position = std::mem::replace(&mut self.position, balancer.next_position());
        let mut stranger = User {
            connection,
            next_request: None,
            service,
            balancer,
            position,
            own_session: None,
            idle: None,
        };
        match stranger.request(data, request, 0, &arguments).await {
            Ok(answer) => Ok(!request.request.is_negative(answer.status)),
            Err(failure) if failure.is_refused() => Ok(false),
            Err(failure) => Err(failure.error),
        }
    }

    pub(super) async fn send_access(
        &mut self,
        call: AccessCall,
        user: Option<&Credential>,
    ) -> Outcome {
        let service = Arc::clone(&self.service);
        let id = i64::from(call.credential());
        let Some(data) = &service.data else { return Outcome::Fail(Error::Unsupported.into()) };
        let texts =
            user.iter().flat_map(|user| [("name", &user.name), ("password", &user.password)]);
        let arguments: Arguments = texts.map(|(name, text)| (name, text.as_str().into())).collect();
        match call {
            AccessCall::Grant(_) => match self.create(data, 0, id, &arguments).await {
                Ok(()) => Outcome::Ok(Reply::Done),
                Err(failure) => self.outcome(&data.operations.write.request, failure),
            },
            AccessCall::Revoke(_) => self.undo(data, 0, id, arguments).await,
            _ => {
                let answer = self
                    .try_credential(data, &data.operations.read, data.with_captured(id, arguments))
                    .await;
                answer.map_or_else(|error| Outcome::Fail(error.into()), AccessCall::answer)
            }
        }
    }
}
