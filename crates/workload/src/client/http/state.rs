//! What a driver has learned about the service, for the driver of a restored copy or of a generator.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering::Relaxed;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Http;
use super::interruptions::Interruptions;
use super::logins::LoginLog;
use super::operations::Written;
use super::reach::Reach;
use super::values::Item;
use crate::client::ClientError;
use crate::client::Driver;
use crate::client::subscriber::Texts;
use crate::error::MappingError;
use firedrill_core::address_book::AddressBook;
use firedrill_record::history::{Key, Message};
use firedrill_record::inventory::NodeId;

#[derive(Serialize, Deserialize)]
pub(super) struct State {
    texts: Texts,
    variables: Vec<(String, Option<Key>, Value)>,
    frames: HashSet<String>,
    /// Present during the load of a data model.
    load: Option<Load>,
    #[serde(default)]
    reach: Reach,
    #[serde(default)]
    acknowledged: HashSet<(Key, Message)>,
    #[serde(default)]
    repeated: u64,
    #[serde(default)]
    avoided: Vec<NodeId>,
    #[serde(default)]
    logins: LoginLog,
}

#[derive(Serialize, Deserialize)]
struct Load {
    start_totals: HashMap<Key, i64>,
    acknowledged: HashMap<Key, Vec<Item>>,
    interruptions: Interruptions,
    #[serde(default)]
    written: HashMap<i64, Written>,
    has_pages: bool,
    has_batches: bool,
}

impl Http {
    /// The state that reading this run's values needs.
    pub(super) fn mapping(&self) -> State {
        let service = &self.service;
        let frames = service.data.as_ref().map(|data| data.values.frames.read().clone());
        State {
            texts: service.texts.clone(),
            variables: service.variables.all(),
            frames: frames.unwrap_or_default(),
            load: None,
            avoided: self.avoided_nodes(),
            logins: service.logins.lock().clone(),
            repeated: service.repeated.load(Relaxed),
            reach: service.reach.lock().clone(),
            acknowledged: service.acknowledged.lock().clone(),
        }
    }

    pub(super) fn whole_state(&self) -> State {
        let load = self.service.data.as_ref().map(|data| Load {
            start_totals: data.start_totals.lock().clone(),
            acknowledged: data.acknowledged.lock().clone(),
            interruptions: data.interruptions.lock().clone(),
            written: data.written.0.lock().clone(),
            has_pages: data.has_pages.load(Relaxed),
            has_batches: data.flaw.get().is_some(),
        });
        State { load, ..self.mapping() }
    }

    /// A new driver with the same settings.
    pub(super) fn with_state(&self, book: &AddressBook, state: State) -> Result<Http, ClientError> {
        let (options, api) = self.settings.clone();
        // The reader of a copy also looks up the writes that come after its start.
        let written = self.service.data.as_ref().map(|data| data.written.clone());
        let driver =
            Http::with_texts(book, options, api, state.texts, written.unwrap_or_default())?;
        for (name, key, value) in state.variables {
            driver.service.variables.set(&name, key, value);
        }
        if let Some(data) = &driver.service.data {
            *data.values.frames.write() = state.frames;
            if let Some(load) = state.load {
                *data.start_totals.lock() = load.start_totals;
                [&data.is_tested, &data.is_measuring]
                    .iter()
                    .for_each(|flag| flag.store(true, Relaxed));
            }
        }
        Ok(driver)
    }

    /// Adds what another driver has found during the load, which the final reads depend on.
    pub(super) fn add_findings(&self, state: State) {
        self.service.repeated.fetch_add(state.repeated, Relaxed);
        self.service.reach.lock().extend(state.reach);
        self.avoided.lock().extend(state.avoided);
        self.service.logins.lock().merge(state.logins);
        self.service.acknowledged.lock().extend(state.acknowledged);
        let Some((data, load)) = self.service.data.as_ref().zip(state.load) else { return };
        for (key, items) in load.acknowledged {
            data.acknowledged.lock().entry(key).or_default().extend(items);
        }
        data.interruptions.lock().merge(load.interruptions);
        data.written.0.lock().extend(load.written);
        data.has_pages.fetch_or(load.has_pages, Relaxed);
        if load.has_batches {
            data.flaw.get_or_init(|| MappingError::SeveralElements.into());
        }
    }
}
