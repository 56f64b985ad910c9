//! Decodes, filters and compares message payloads. Everything here is pure: the operator fetches records and schemas.
