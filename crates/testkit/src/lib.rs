//! Helpers for firedrill's tests.
