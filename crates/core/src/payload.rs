//! Decodes, masks and edits the contents of messages, and builds the records that a replay sends.

pub mod edit;
pub mod masks;
pub mod prepare;
pub mod schemas;
