//! Shows a drill on a terminal: a status view of a few lines at the bottom, and above it, in the scroll-back, a line
//! for each event.
//!
//! Invariant: the terminal still works after the runner is killed. The view uses neither raw mode (Ctrl-C still sends a
//! signal) nor the alternate screen, and keeps the cursor visible. Its keys turn off echo and line editing, which a
//! shell turns on again when a signal ends a program.

use parking_lot::Mutex;
use std::io::{self, Write};
use std::sync::Once;
use std::sync::mpsc::Receiver;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use ratatui::backend::{Backend, CrosstermBackend};
use ratatui::layout::Position;
use ratatui::style::{Color, Style};
use ratatui::text::Line;
use ratatui::widgets::{Paragraph, Widget};
use ratatui::{Terminal, TerminalOptions, Viewport};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::mpsc::error::TryRecvError;

use firedrill_core::event::Event;

use super::event_text::{Severity, Stamps, describe, one_line};
use super::lines::Lines;
use super::logs::Logs;
use super::state::State;
use super::view;
use crate::cli::terminal::Show;

/// Minimum time between two redraws.
const REDRAW: Duration = Duration::from_millis(100);

/// Minimum terminal size for the view, in columns and rows. Smaller terminals get plain lines.
const SMALLEST: (u16, u16) = (40, view::HEIGHT + KEY_LINES + 2);
const KEY_LINES: u16 = 2;

/// Whether the view is on the screen. Locked while drawing.
static ON_SCREEN: Mutex<bool> = Mutex::new(false);

/// Installs a panic hook that ends the view first, so that the view does not overwrite the panic message.
fn install_panic_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let default_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            // Wait at most 100 ms for the lock: if the panic occurred while drawing, this thread holds it forever.
            for _ in 0..50 {
                if let Some(mut on_screen) = ON_SCREEN.try_lock() {
                    if std::mem::replace(&mut *on_screen, false) {
                        let _ = io::stderr().write_all(b"\r\n");
                    }
                    break;
                }
                std::thread::sleep(Duration::from_millis(2));
            }
            default_hook(panic);
        }));
    });
}

/// The keys that steer a drill.
pub trait Keyboard: Send {
    /// Handles the keys that were pressed. Never waits.
    fn poll(&mut self);
    /// The two lines below the view.
    fn lines(&self) -> [String; 2];
}

/// Shows a drill's events until their channel closes. Runs on its own thread, so that a slow terminal does not delay
/// the drill. Join the thread before printing anything else.
pub fn spawn(
    events: UnboundedReceiver<Event>,
    show: Show,
    logs: &Logs,
    keys: Option<Box<dyn Keyboard>>,
) -> io::Result<JoinHandle<()>> {
    let logs = logs.clone();
    std::thread::Builder::new().name("show".into()).spawn(move || match show {
        Show::Live => live(events, &logs, keys),
        Show::Lines => lines(events),
        Show::Nothing => drain(events),
    })
}

fn drain(mut events: UnboundedReceiver<Event>) {
    while events.blocking_recv().is_some() {}
}

fn lines(mut events: UnboundedReceiver<Event>) {
    let mut lines = Lines::new(io::stderr());
    while let Some(event) = events.blocking_recv() {
        lines.print(&event);
    }
}

fn live(events: UnboundedReceiver<Event>, logs: &Logs, keys: Option<Box<dyn Keyboard>>) {
    // A drill that cannot start has no events, and gets no view.
    while events.is_empty() {
        if events.is_closed() && events.is_empty() {
            return;
        }
        std::thread::sleep(REDRAW / 10);
    }
    let fits = ratatui::crossterm::terminal::size()
        .is_ok_and(|(columns, rows)| columns >= SMALLEST.0 && rows >= SMALLEST.1);
    let height = view::HEIGHT + keys.as_ref().map_or(0, |_| KEY_LINES);
    let options = TerminalOptions { viewport: Viewport::Inline(height) };
    let backend = CrosstermBackend::new(io::stderr());
    let terminal = fits.then(|| Terminal::with_options(backend, options));
    let Some(Ok(terminal)) = terminal else { return lines(events) };
    let colour = crate::cli::terminal::stderr_colour();
    let log_lines = logs.divert();
    install_panic_hook();
    *ON_SCREEN.lock() = true;
    let mut screen = Screen { terminal, colour, keys };
    let rest = screen.show(events, &log_lines);
    screen.leave();
    drop(screen);
    logs.restore();
    for line in log_lines.try_iter() {
        let _ = io::stderr().write_all(&line);
    }
    // If the terminal failed, print the remaining events as lines.
    if let Some(rest) = rest {
        lines(rest);
    }
}

/// The view, and the scroll-back above it.
struct Screen<B: Backend> {
    terminal: Terminal<B>,
    colour: bool,
    keys: Option<Box<dyn Keyboard>>,
}

impl<B: Backend> Screen<B> {
    /// Draws until the channel closes. If the terminal fails, returns the channel.
    fn show(
        &mut self,
        mut events: UnboundedReceiver<Event>,
        log_lines: &Receiver<Vec<u8>>,
    ) -> Option<UnboundedReceiver<Event>> {
        let mut state = State::default();
        let mut stamps = Stamps::default();
        loop {
            let until = Instant::now() + REDRAW;
            let mut traces = vec![];
            let open = loop {
                match events.try_recv() {
                    Ok(event) => {
                        state.update(&event);
                        let trace = describe(&event.kind, !state.has_clients());
                        traces.extend(trace.map(|(w, text)| (w, stamps.line(&event, &text))));
                    }
                    Err(TryRecvError::Empty) => break true,
                    Err(TryRecvError::Disconnected) => break false,
                }
            };
            for line in log_lines.try_iter() {
                let text = firedrill_report::plain(&String::from_utf8_lossy(&line));
                traces.push((Severity::Alarm, text.trim_end().to_string()));
            }
            self.keys.iter_mut().for_each(|keys| keys.poll());
            let on_screen = ON_SCREEN.lock();
            if !*on_screen {
                return Some(events);
            }
            let drawn = self.trace(&traces).and_then(|()| self.draw(&state));
            drop(on_screen);
            match (drawn, open) {
                (_, false) => return None,
                (Err(_), true) => return Some(events),
                (Ok(()), true) => {
                    std::thread::sleep(until.saturating_duration_since(Instant::now()))
                }
            }
        }
    }

    /// Adds lines to the scroll-back, wrapped at the terminal's current width.
    fn trace(&mut self, traces: &[(Severity, String)]) -> Result<(), B::Error> {
        let width = usize::from(self.terminal.size()?.width).max(20);
        for (severity, text) in traces {
            let style = match (self.colour, severity) {
                (false, _) | (true, Severity::Plain) => Style::new(),
                (true, Severity::Change) => Style::new().fg(Color::Yellow),
                (true, Severity::Alarm) => Style::new().fg(Color::Red).bold(),
            };
            let lines: Vec<Line> = view::wrap(text, width).into_iter().map(Line::from).collect();
            let height = u16::try_from(lines.len()).unwrap_or(u16::MAX);
            self.terminal.insert_before(height, |buffer| {
                Paragraph::new(lines).style(style).render(buffer.area, buffer);
            })?;
        }
        Ok(())
    }

    fn draw(&mut self, state: &State) -> Result<(), B::Error> {
        self.terminal.draw(|frame| {
            let area = frame.area();
            let mut lines = view::lines(state, usize::from(area.width), self.colour);
            lines.extend(
                self.keys
                    .iter()
                    .flat_map(|keys| keys.lines())
                    .map(|text| Line::from(one_line(&text))),
            );
            // Setting a position keeps the cursor visible. After the text, an echoed `^C` does not overwrite
            // anything.
            let behind = lines.last().map_or(0, |line| line.width() + 1);
            let x = u16::try_from(behind).unwrap_or(0).min(area.width.saturating_sub(1));
            frame.render_widget(Paragraph::new(lines), area);
            frame.set_cursor_position(Position::new(x, area.bottom().saturating_sub(1)));
        })?;
        Ok(())
    }

    /// Removes the view. The scroll-back remains.
    fn leave(&mut self) {
        let mut on_screen = ON_SCREEN.lock();
        if std::mem::replace(&mut *on_screen, false) {
            let top = self.terminal.get_frame().area().as_position();
            let _ = self.terminal.clear();
            let _ = self.terminal.set_cursor_position(top);
        }
        let _ = self.terminal.show_cursor();
    }
}
