//! Reads the state of transactional IDs.

use futures::future::try_join_all;
use kafka_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};

use super::{Admin, AdminError, BrokerError};
use crate::connection::{ConnectionError, Deadline, Route, is_final_code, text};

const COMMITTED: &str = "CompleteCommit";
const UNCOMMITTED: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "CompleteAbort"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastTransaction {
    Committed,
    /// The transaction is still open, or was aborted.
    Uncommitted,
}

impl Admin {
    /// Returns the ID's last transaction. There is none if the brokers do not offer the request, if
    /// the principal may not describe the ID, or if the ID has expired.
    pub async fn last_transaction(
        &self,
        transactional_id: &str,
    ) -> Result<Option<LastTransaction>, AdminError> {
        let deadline = self.deadline();
        let brokers = self.brokers(deadline).await?.brokers;
        let requests = brokers
            .iter()
            .map(|broker| self.last_transaction_on(broker.node_id.0, transactional_id, deadline));
        Ok(try_join_all(requests).await?.into_iter().flatten().next())
    }

    async fn last_transaction_on(
        &self,
        broker: i32,
        id: &str,
        deadline: Deadline,
    ) -> Result<Option<LastTransaction>, AdminError> {
        let states = UNCOMMITTED
            .into_iter()
            .chain([COMMITTED])
            .map(text)
            .collect();
        let request = ListTransactionsRequest::default().with_state_filters(states);
        let is_final = |response: &ListTransactionsResponse| is_final_code(response.error_code);
        let response = match self
            .connection
            .request_until(Route::Broker(broker), &request, deadline, is_final)
            .await
        {
            Err(ConnectionError::UnsupportedVersion { .. }) => return Ok(None),
            response => response?,
        };
        match BrokerError::from_code(response.error_code, None) {
            None => {
                let listed = response
                    .transaction_states
                    .iter()
                    .find(|state| state.transactional_id.as_str() == id);
                Ok(
                    listed.map(|listed| match listed.transaction_state.as_str() {
                        COMMITTED => LastTransaction::Committed,
                        _ => LastTransaction::Uncommitted,
                    }),
                )
            }
            Some(broker_error) if broker_error.is_not_authorized() => Ok(None),
            Some(broker_error) => Err(AdminError::Rejected {
                action: format!("list the transactions of broker {broker}"),
                broker_error,
            }),
        }
    }
}
