//! Reads the state of transactional IDs.

use futures::future::try_join_all;
use kafka_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};

use super::{Admin, AdminError, BrokerError};
use crate::connection::{ConnectionError, Deadline, Route, is_final_code, text};

impl Admin {
    /// Whether the ID's last transaction was committed. It is false if the brokers do not offer the request, if the principal may
    /// not describe the ID, or if the ID has expired.
    pub async fn has_committed_transaction(&self, transactional_id: &str) -> Result<bool, AdminError> {
        let deadline = self.deadline();
        let brokers = self.brokers(deadline).await?.brokers;
        let requests =
            brokers.iter().map(|broker| self.lists_as_committed(broker.node_id.0, transactional_id, deadline));
        Ok(try_join_all(requests).await?.contains(&true))
    }

    async fn lists_as_committed(&self, broker: i32, id: &str, deadline: Deadline) -> Result<bool, AdminError> {
        let request = ListTransactionsRequest::default().with_state_filters(vec![text("CompleteCommit")]);
        let is_final = |response: &ListTransactionsResponse| is_final_code(response.error_code);
        let response = match self.connection.request_until(Route::Broker(broker), &request, deadline, is_final).await {
            Err(ConnectionError::UnsupportedVersion { .. }) => return Ok(false),
            response => response?,
        };
        match BrokerError::from_code(response.error_code, None) {
            None => Ok(response.transaction_states.iter().any(|state| state.transactional_id.as_str() == id)),
            Some(broker_error) if broker_error.is_not_authorized() => Ok(false),
            Some(broker_error) => {
                Err(AdminError::Rejected { action: format!("list the transactions of broker {broker}"), broker_error })
            }
        }
    }
}
