#![no_main]

taffrail_fuzz::target!(txn_size);
