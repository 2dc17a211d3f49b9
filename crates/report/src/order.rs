//! One order of two racing accesses. Older stores and reports lack `fails` and `torn`, so these are recovered here, once, from
//! the sentences that those versions wrote.

use serde::{Deserialize, Serialize};

/// The prefix of JSON's `outcome` if an access came between the read and the write of the other thread's statement.
const INTERLEAVED_UPDATE_OUTCOME_PREFIX: &str = "between the other's read and its write: ";
/// The prefixes of the `outcome` sentences that older versions wrote for runs that did not fail.
const NO_FAILURE_OUTCOME_PREFIXES: [&str; 3] = ["the program exits", "the program is ended", "the run was stopped"];

/// The result of executing two racing accesses in one of their two orders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(from = "StoredOrder", into = "StoredOrder")]
pub struct Order {
    /// Role of the access that goes first.
    pub first: String,
    /// The bytes in memory before both racing accesses, as a little-endian number.
    pub before: Option<String>,
    /// The bytes in memory after both racing accesses, as a little-endian number.
    pub after: Option<String>,
    /// How the run ended.
    pub outcome: String,
    /// Whether the run ended in a failure other than an exit status.
    pub fails: bool,
    /// Whether the first access came between the read and the write of the other statement.
    pub torn: bool,
}

/// The result of executing two racing accesses in one of their two orders.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct StoredOrder {
    /// Role of the access that goes first.
    first: String,
    /// The bytes in memory before both racing accesses, as a little-endian number.
    before: Option<String>,
    /// The bytes in memory after both racing accesses, as a little-endian number.
    after: Option<String>,
    /// How the run ended.
    outcome: String,
    /// Whether the run ended in a failure other than an exit status.
    fails: Option<bool>,
    /// Whether the first access came between the read and the write of the other statement.
    torn: Option<bool>,
}

impl From<StoredOrder> for Order {
    fn from(stored: StoredOrder) -> Order {
        let after_torn = stored.outcome.strip_prefix(INTERLEAVED_UPDATE_OUTCOME_PREFIX);
        let end = after_torn.unwrap_or(&stored.outcome);
        Order {
            fails: stored
                .fails
                .unwrap_or_else(|| !NO_FAILURE_OUTCOME_PREFIXES.iter().any(|start| end.starts_with(start))),
            torn: stored.torn.unwrap_or(after_torn.is_some()),
            first: stored.first,
            before: stored.before,
            after: stored.after,
            outcome: end.into(),
        }
    }
}

impl From<Order> for StoredOrder {
    fn from(order: Order) -> StoredOrder {
        StoredOrder {
            outcome: format!(
                "{}{}",
                if order.torn {
                    INTERLEAVED_UPDATE_OUTCOME_PREFIX
                } else {
                    ""
                },
                order.outcome
            ),
            first: order.first,
            before: order.before,
            after: order.after,
            fails: Some(order.fails),
            torn: Some(order.torn),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn flags(stored: serde_json::Value) -> (bool, bool) {
        let order: Order = serde_json::from_value(stored).unwrap();
        (order.fails, order.torn)
    }

    #[test]
    fn flags_are_recovered_only_where_they_are_missing() {
        let old = |outcome: &str| flags(json!({ "first": "first", "outcome": outcome }));
        assert_eq!(old("the program exits with status 0"), (false, false));
        assert_eq!(old("crash: SIGSEGV"), (true, false));
        assert_eq!(
            old(&format!(
                "{INTERLEAVED_UPDATE_OUTCOME_PREFIX}the program exits with status 1"
            )),
            (false, true)
        );
        let new = json!({ "first": "first", "outcome": "any words", "fails": false, "torn": true });
        assert_eq!(flags(new), (false, true));
    }
}
