//! The keys of the terminal view.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use ratatui::crossterm::execute;
use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex, Termios};
use tokio::runtime::Handle;

use super::session::{RequestError, Session};
use crate::cli::display::live::Keyboard;
use crate::cli::display::state::{Fault, FaultState, State};
use crate::cli::terminal;
use firedrill_record::history::action::ActionKind;
use firedrill_runner::live::heal_warnings;
use firedrill_runner::operator;
use firedrill_scenario::FaultRequest;

const HELP: [&str; 2] = [
    "h hold  c continue  s skip  i inject now  o on demand  e heal  q heal all, stop",
    "n note  d we noticed it  f we fixed it  m mark the hypothesis",
];

/// What a line of input is for.
#[derive(Debug, Clone)]
enum Question {
    /// `y` takes this action.
    Confirm(ActionKind),
    /// `y` injects the fault on demand with this name.
    Inject(String),
    Demand,
    Heal,
    Note,
    Hypothesis(u32),
}

/// Turns keys into actions. While it exists, the terminal passes on each key, and does not echo it.
#[derive(Debug)]
pub struct Keys {
    session: Arc<Session>,
    runtime: Handle,
    /// The open question, its text, and the answer so far.
    prompt: Option<(Question, String, String)>,
    /// Why the last key had no effect.
    remark: Arc<Mutex<String>>,
    original: Option<Termios>,
}

impl Keyboard for Keys {
    fn poll(&mut self) {
        // The kernel stops a background process that reads from its terminal.
        if terminal::is_in_foreground() != Some(true) {
            return;
        }
        // A shell resets the modes when the process is suspended. Ctrl-C still sends its signal.
        if let Ok(mut modes) = termios::tcgetattr(io::stdin())
            && modes.local_modes.contains(LocalModes::ICANON)
        {
            self.original.get_or_insert_with(|| modes.clone());
            modes.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
            modes.special_codes[SpecialCodeIndex::VMIN] = 1;
            // What was typed before the view appeared is not meant as keys.
            let _ = termios::tcsetattr(io::stdin(), OptionalActions::Flush, &modes);
            let _ = execute!(io::stderr(), event::EnableBracketedPaste);
            while event::poll(Duration::ZERO).unwrap_or(false) && event::read().is_ok() {}
        }
        while event::poll(Duration::ZERO).unwrap_or(false) {
            match event::read() {
                Ok(Event::Key(key)) if (key.modifiers - KeyModifiers::SHIFT).is_empty() => {
                    self.press(key.code)
                }
                // Pasted text is not a sequence of keys.
                Ok(Event::Paste(text)) => {
                    let text = text.replace(char::is_control, " ");
                    self.prompt.iter_mut().for_each(|(.., answer)| *answer += &text);
                }
                Ok(_) => {}
                Err(_) => break,
            }
        }
    }

    fn lines(&self) -> [String; 2] {
        let finish =
            if self.session.state.borrow().status.is_open_ended { "  x finish" } else { "" };
        match (&self.prompt, self.remark.lock().as_str()) {
            (Some((_, text, answer)), _) => [text.clone(), format!("Enter or Esc > {answer}")],
            (None, "") => match self.session.state.borrow().question() {
                Some((_, text)) => [HELP[0].into(), format!("press a when this is done: {text}")],
                None => [HELP[0].into(), format!("{}{finish}", HELP[1])],
            },
            (None, remark) => [HELP[0].into(), format!("not done: {remark}")],
        }
    }
}

impl Keys {
    /// Must be called within a runtime.
    pub fn new(session: Arc<Session>) -> Keys {
        Keys {
            session,
            runtime: Handle::current(),
            prompt: None,
            remark: Arc::default(),
            original: None,
        }
    }

    fn press(&mut self, key: KeyCode) {
        self.remark.lock().clear();
        let result = match (self.prompt.take(), key) {
            (None, KeyCode::Char(key)) => self.command(key),
            (Some((question, _, answer)), KeyCode::Enter) => self.answer(question, answer.trim()),
            (None, _) | (_, KeyCode::Esc) => Ok(()),
            (Some(mut prompt), key) => {
                match key {
                    KeyCode::Char(key) => prompt.2.push(key),
                    KeyCode::Backspace => drop(prompt.2.pop()),
                    _ => {}
                }
                self.prompt = Some(prompt);
                Ok(())
            }
        };
        *self.remark.lock() += result.err().unwrap_or_default();
    }

    /// Takes the action of a key, or opens its question. `Err`: why the key has no effect now.
    fn command(&mut self, key: char) -> Result<(), &'static str> {
        let state = self.session.state.borrow();
        let (question, text) = match key {
            'h' => return self.act(ActionKind::Hold),
            'c' => return self.act(ActionKind::Continue),
            'd' => return self.act(ActionKind::Noticed),
            'f' => return self.act(ActionKind::Fixed),
            'q' => return self.act(ActionKind::Stop),
            'x' => {
                (Question::Confirm(ActionKind::Finish), "[y/N] Heal all faults, and finish?".into())
            }
            'a' => {
                let (fault, text) = state.question().ok_or("no step asks anything")?;
                let action = ActionKind::Confirm { fault };
                (Question::Confirm(action), format!("[y/N] Is this done? {text}"))
            }
            'n' => (Question::Note, "Note".into()),
            's' => {
                let next = &next_fault(&state)?.span;
                let action = ActionKind::Skip { fault: next.id };
                (Question::Confirm(action), format!("[y/N] Skip {}?", next.what))
            }
            'i' => {
                let next = &next_fault(&state)?.span;
                let action = ActionKind::InjectNow { fault: next.id };
                (Question::Confirm(action), format!("[y/N] Inject now: {}?", next.what))
            }
            'o' => self.demand_question()?,
            'e' => self.heal_question(&state)?,
            'm' => hypothesis_question(&state)?,
            _ => return Ok(()),
        };
        self.prompt = Some((question, text, String::new()));
        Ok(())
    }

    /// Asks which fault on demand to inject.
    fn demand_question(&self) -> Result<(Question, String), &'static str> {
        let mut choices = vec![];
        for (index, (fault, _)) in self.session.on_demand.iter().enumerate() {
            choices.push(format!("{} {}", index + 1, fault.name));
        }
        if choices.is_empty() {
            return Err("the scenario has no fault on demand");
        }
        Ok((Question::Demand, format!("Which one? {}", choices.join(", "))))
    }

    /// Asks whether to heal the active fault, or which one if there are several.
    fn heal_question(&self, state: &State) -> Result<(Question, String), &'static str> {
        let mut warning = String::new();
        if let Some(folder) = self.session.folder.get()
            && let Some((_, text)) =
                heal_warnings(folder, &self.session.scenario, state.now).pop_first()
        {
            warning = format!(" {text}");
        }
        let active: Vec<_> = state
            .faults
            .values()
            .filter(|fault| matches!(fault.state, FaultState::Active | FaultState::Unproven))
            .map(|fault| &fault.span)
            .collect();
        match &active[..] {
            [] => Err("no fault is active"),
            [only] => {
                let action = ActionKind::Heal { fault: only.id };
                Ok((Question::Confirm(action), format!("[y/N] Heal {}?{warning}", only.what)))
            }
            several => {
                let choices: Vec<_> =
                    several.iter().map(|span| format!("{} {}", span.number(), span.what)).collect();
                Ok((Question::Heal, format!("Heal which one? {}{warning}", choices.join(", "))))
            }
        }
    }

    fn answer(&mut self, question: Question, answer: &str) -> Result<(), &'static str> {
        let position = answer.parse::<u32>().ok().and_then(|number| number.checked_sub(1));
        let position = position.ok_or("expected one of the numbers");
        match (question, answer.to_lowercase().as_str()) {
            (Question::Confirm(action), "y" | "yes") => self.act(action),
            (Question::Inject(name), "y" | "yes") => {
                let session = self.session.clone();
                let by = Some(operator::user());
                self.spawn(async move {
                    session
                        .inject(&name, FaultRequest { by, ..FaultRequest::default() })
                        .await
                        .map(drop)
                })
            }
            (Question::Hypothesis(fault), answer @ ("y" | "yes" | "n" | "no")) => {
                self.act(ActionKind::Hypothesis { fault, confirmed: answer.starts_with('y') })
            }
            (Question::Note, _) if !answer.is_empty() => {
                self.act(ActionKind::Note { text: answer.into() })
            }
            (Question::Heal, _) => self.act(ActionKind::Heal { fault: position? }),
            (Question::Demand, _) => {
                let (fault, what) = self
                    .session
                    .on_demand
                    .get(position? as usize)
                    .ok_or("no fault has this number")?;
                let text =
                    format!("[y/N] Inject {what}, for at most {}?", self.session.length(fault));
                self.prompt = Some((Question::Inject(fault.name.clone()), text, String::new()));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn act(&self, action: ActionKind) -> Result<(), &'static str> {
        let session = self.session.clone();
        self.spawn(async move { session.act(action, &operator::user()).await })
    }

    fn spawn(
        &self,
        request: impl Future<Output = Result<(), RequestError>> + Send + 'static,
    ) -> Result<(), &'static str> {
        let remark = self.remark.clone();
        self.runtime.spawn(async move {
            request.await.map_err(|error| *remark.lock() = error.to_string())
        });
        Ok(())
    }
}

/// The fault that the drill injects next.
fn next_fault(state: &State) -> Result<&Fault, &'static str> {
    let next = state.status.next.as_ref().and_then(|next| state.faults.get(&next.fault));
    next.ok_or("no fault is planned")
}

/// Asks about the hypothesis of the latest injected fault. Those that are not marked yet come first.
fn hypothesis_question(state: &State) -> Result<(Question, String), &'static str> {
    let (fault, _, expected) = state
        .faults
        .values()
        .filter_map(|fault| {
            let injected_at = fault.span.injected.as_ref()?.effective;
            Some((fault, injected_at, fault.expect.as_ref()?))
        })
        .max_by_key(|(fault, injected_at, _)| (fault.confirmed.is_none(), *injected_at))
        .ok_or("no injected fault has a hypothesis")?;
    Ok((Question::Hypothesis(fault.span.id), format!("[y/n] Is it true? {expected}")))
}

impl Drop for Keys {
    fn drop(&mut self) {
        if let Some(modes) = &self.original
            && terminal::is_in_foreground() == Some(true)
        {
            let _ = termios::tcsetattr(io::stdin(), OptionalActions::Flush, modes);
            let _ = execute!(io::stderr(), event::DisableBracketedPaste);
        }
    }
}
