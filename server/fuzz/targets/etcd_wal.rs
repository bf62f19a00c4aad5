#![no_main]

taffrail_fuzz::target!(etcd_wal);
