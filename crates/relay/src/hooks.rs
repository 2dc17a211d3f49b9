//! The only imports that go up the layers: values of lower layers are serialised by the cache's stable names.

pub(crate) use crate::cache::memo::identity::{creations, function_number, symbol_number};
