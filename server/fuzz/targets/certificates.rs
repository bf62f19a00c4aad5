#![no_main]

taffrail_fuzz::target!(certificates);
