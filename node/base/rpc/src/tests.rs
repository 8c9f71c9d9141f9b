//! Whole conversations: over the simulated network, over TCP, and without any I/O in every order.

mod network;
mod schedules;
