//! The names of kinds in JSON.

#[cfg(feature = "schema")]
pub(crate) mod definitions;

use deadheat_model::AccessKind;
use serde::Serialize;

/// The name of a kind, verdict or evidence in JSON.
pub fn name<T: Serialize>(value: &T) -> String {
    serde_json::to_value(value)
        .ok()
        .and_then(|v| v.as_str().map(String::from))
        .unwrap_or_default()
}

/// `read`, `write`, and so on.
pub fn access(kind: AccessKind) -> &'static str {
    match kind {
        AccessKind::Read => "read",
        AccessKind::Write => "write",
        AccessKind::ReadWrite => "read-write",
        AccessKind::Free => "free",
    }
}

/// Access kinds by the names of the JSON format.
pub(crate) mod access_kind_name {
    use deadheat_model::AccessKind;
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(crate) fn serialize<S: Serializer>(kind: &AccessKind, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(super::access(*kind))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<AccessKind, D::Error> {
        let name = String::deserialize(deserializer)?;
        let all = [
            AccessKind::Read,
            AccessKind::Write,
            AccessKind::ReadWrite,
            AccessKind::Free,
        ];
        all.into_iter()
            .find(|k| super::access(*k) == name)
            .ok_or_else(|| D::Error::custom(name))
    }
}
