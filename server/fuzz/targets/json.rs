#![no_main]

taffrail_fuzz::target!(json);
