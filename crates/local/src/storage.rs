//! The data folders of local nodes, and the traffic of their proxies.

use futures::future::BoxFuture;

use crate::Local;
use crate::placeholders::Values;
use firedrill_agent::folders::{self, Examined};
use firedrill_agent::plaintext::{Marks, Scan};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Variable;
use firedrill_target::{Storage, TargetError};

impl Storage for Local {
    fn placeholder<'a>(
        &'a self,
        node: &'a NodeId,
        variable: &'a Variable,
        _: bool,
    ) -> BoxFuture<'a, Result<Option<String>, TargetError>> {
        // The nodes of a copy have no addresses while it is restored.
        let (options, target, none) = (&self.options, self.handle.up().ok(), Default::default());
        let addresses = target.as_ref().map_or(&none, |target| &target.addresses);
        let values = Values { options, addresses, data: &options.data.join(node.as_str()) };
        let group = options.nodes().find(|(id, ..)| *id == node).map(|(.., group)| group);
        Box::pin(std::future::ready(Ok(group.and_then(|group| values.get(variable, node, group)))))
    }

    fn examine<'a>(
        &'a self,
        node: &'a NodeId,
        marks: &'a Marks,
        destroys: Option<&'a [String]>,
    ) -> BoxFuture<'a, Result<Examined, TargetError>> {
        Box::pin(async move {
            self.handle.up()?.node(node)?;
            let folders = [(format!("{node}/{{data}}"), self.options.data.join(node.as_str()))];
            let (marks, destroys) = (marks.clone(), destroys.is_some());
            let task = tokio::task::spawn_blocking(move || {
                if destroys {
                    folders[0].1.ancestors().take(2).try_for_each(folders::refuse_mount)?;
                }
                folders::examine(&folders, &marks, destroys)
            });
            task.await.map_err(TargetError::platform)?.map_err(|e| TargetError::of_node(node, e))
        })
    }

    fn search_links<'a>(&'a self, marks: &'a Marks) -> BoxFuture<'a, Scan> {
        let take = self.handle.up().map(|target| {
            let tap = &target.switchboard.tap;
            tap.marks.get_or_init(|| marks.clone());
            std::mem::take(&mut *tap.scan.lock())
        });
        Box::pin(std::future::ready(take.unwrap_or_default()))
    }
}
