//! Parses YAML into a tree with positions, and decodes the tree.
//!
//! May use `error`.

pub(crate) mod decode;
pub(crate) mod lines;
pub(crate) mod lookalikes;
pub(crate) mod tree;
