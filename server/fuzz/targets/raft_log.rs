#![no_main]

taffrail_fuzz::target!(raft_log);
