//! The frames for one end of a connection, and its window.
//!
//! The two ends control the flow between them. But data that a fault holds back or drops must not block other streams,
//! so the proxy returns its share of the window to the sender. If it sends that data later, or data of its own, it
//! keeps as much of the receiver's next updates.

use std::collections::HashSet;

use super::frame::{Frame, FrameWriter, INITIAL_WINDOW, SETTINGS, WINDOW_UPDATE};

pub struct Outbox {
    pub writer: FrameWriter,
    /// Whether the proxy has sent delayed data, or its own, since this end's last ping.
    pub has_own_data: bool,
    waiting: Vec<Frame>,
    /// Whether the other end's first settings were written. No frame may precede them.
    is_started: bool,
    /// How much data the receiver still accepts.
    window: usize,
    /// How much of its updates the other end must not get.
    debt: usize,
}

impl Default for Outbox {
    fn default() -> Outbox {
        let (writer, waiting, is_started, debt) = Default::default();
        Outbox { writer, waiting, is_started, has_own_data: false, window: INITIAL_WINDOW, debt }
    }
}

impl Outbox {
    /// Adds a frame whose data the other end counts.
    pub fn push(&mut self, frame: Frame) {
        if frame.kind == SETTINGS && !std::mem::replace(&mut self.is_started, true) {
            self.writer.write(&frame)
        } else {
            self.waiting.push(frame)
        }
    }

    /// Adds a frame whose data the other end does not count.
    pub fn push_own(&mut self, frame: Frame) {
        self.debt += frame.cost();
        self.has_own_data |= frame.cost() > 0;
        self.push(frame);
    }

    /// Lets this end send more data on a stream, or with 0 on the connection.
    pub fn grant(&mut self, stream: u32, bytes: usize) {
        if bytes > 0 {
            self.push(Frame::with_number(WINDOW_UPDATE, stream, bytes as u32));
        }
    }

    /// Notes that this end accepts more data. Returns how much more the other end may send.
    pub fn widen(&mut self, bytes: usize) -> usize {
        let kept = bytes.min(self.debt);
        self.window += bytes;
        self.debt -= kept;
        bytes - kept
    }

    /// Writes the frames that the window allows. Those of one stream keep their order.
    pub fn flush(&mut self) {
        if !self.is_started {
            return;
        }
        let mut blocked = HashSet::new();
        self.waiting.retain_mut(|frame| {
            if frame.kind != WINDOW_UPDATE && blocked.contains(&frame.stream) {
                return true;
            }
            if frame.cost() > self.window {
                if self.window > 0 {
                    self.writer.write(&frame.split_to(std::mem::take(&mut self.window)));
                }
                blocked.insert(frame.stream);
                return true;
            }
            self.window -= frame.cost();
            self.writer.write(frame);
            false
        });
    }
}
