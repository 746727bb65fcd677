//! Spreads the requests that name a group over its members.

use std::collections::HashMap;
use std::sync::Arc;

use futures::FutureExt;
use parking_lot::Mutex;
use reqwest::Method;

use super::Service;
use super::answer::Answer;
use super::connection::{Connection, RequestError};
use super::next_page::Page;
use super::request::{Group, Request, Route};
use super::template::Placeholders;
use crate::client::health::{Health, Response};
use firedrill_core::address_book::AddressBook;

impl Group {
    fn address(&self, book: &AddressBook, index: usize) -> Option<String> {
        book.direct().view(Some(&self.nodes), &self.port).endpoint(self.nodes.get(index)?, "client")
    }
}

/// Which members of each group answer, by the name of the group.
#[derive(Debug, Default)]
pub(super) struct GroupHealth(Mutex<HashMap<String, Arc<Health>>>);

fn health_of(service: &Arc<Service>, group: &Arc<Group>) -> Arc<Health> {
    let owner = Arc::downgrade(service);
    let members = Arc::clone(group);
    let probe = move |index| {
        let service = owner.upgrade();
        let group = Arc::clone(&members);
        let answers = async move {
            let service = service?;
            let address = group.address(&service.book, index);
            let route = Some(Route::Group(group));
            // 501: the server does not know the method.
            let status = vec![100..=499, 501..=501];
            let request = Request { route, method: Method::OPTIONS, status, ..Request::get("/") };
            let mut connection = Connection::new(&service, Arc::default());
            connection.send(address.as_deref(), &request, service.placeholders(0), None).await.ok()
        };
        answers.map(|answer| answer.is_some()).boxed()
    };
    let new = || Health::new(group.nodes.len(), Box::new(probe));
    Arc::clone(service.groups.0.lock().entry(group.name.clone()).or_insert_with(new))
}

impl Connection {
    /// Like [`Connection::send`]. A request with a group goes to one of its members instead of `server`.
    pub(super) async fn send_routed(
        &mut self,
        server: Option<&str>,
        request: &Request,
        placeholders: Placeholders<'_>,
        page: Option<&Page>,
    ) -> Result<Answer, RequestError> {
        let Some(Route::Group(group)) = &request.route else {
            return self.send(server, request, placeholders, page).await;
        };
        let health = health_of(&self.service, group);
        let book = self.service.book.clone();
        let index =
            health.choose(self.session.number as usize, |at| group.address(&book, at).is_some());
        let address = group.address(&book, index);
        let classify = |result: &Result<Answer, RequestError>| match result {
            Ok(_) => Response::Served,
            Err(failure) => failure.response(false),
        };
        let sent = Box::pin(self.send(address.as_deref(), request, placeholders, page));
        health.observe(index, sent, classify).await.map_err(|mut failure| {
            if let Some(node) = group.nodes.get(index) {
                failure.error = failure.error.at_server(node.clone());
            }
            failure
        })
    }
}
