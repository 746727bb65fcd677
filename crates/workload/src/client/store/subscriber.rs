//! The subscribers of the embedded store. Each resumes at the offset after its last message, on any node.

use std::convert::Infallible;

use futures::StreamExt;
use futures::future::BoxFuture;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_util::codec::{FramedRead, LinesCodec};

use crate::client::subscriber::{Inbox, Route, Subscriber};
use crate::error::{Error, MessagingError};
use firedrill_store::protocol::{Feed, Request, Subscription};

pub(super) struct Listener {
    pub route: Route,
    pub client: u64,
    pub subscription: Subscription,
}

impl Listener {
    async fn run(&mut self, inbox: &mut Inbox) -> Result<Infallible, Error> {
        let server = self.route.choose(inbox)?;
        inbox.connect_to(&server.name);
        let mut stream = TcpStream::connect(&server.address).await.map_err(Error::external)?;
        let request = Request::Subscribe { client: self.client, subscribe: self.subscription };
        let line = super::line(&request).map_err(Error::external)?;
        stream.write_all(&line).await.map_err(Error::external)?;
        let mut lines = FramedRead::with_capacity(stream, LinesCodec::new(), 1024);
        loop {
            let read = async {
                lines.next().await.ok_or(MessagingError::Closed)?.map_err(Error::external)
            };
            // The node sends heartbeats, so it needs no pings.
            let Some(line) = inbox.next(read).await? else { continue };
            match serde_json::from_str(&line).map_err(Error::external)? {
                Feed::Messages { messages, next } => {
                    inbox.confirm();
                    inbox.declare_resumable();
                    messages
                        .iter()
                        .for_each(|message| inbox.deliver(self.subscription.key, *message));
                    self.subscription.from = Some(next);
                }
                Feed::Fail(reason) => return Err(MessagingError::ClosedWith(reason).into()),
            }
        }
    }
}

impl Subscriber for Listener {
    fn listen<'a>(&'a mut self, inbox: &'a mut Inbox) -> BoxFuture<'a, Result<Infallible, Error>> {
        Box::pin(self.run(inbox))
    }
}
