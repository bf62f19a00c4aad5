#![no_main]

taffrail_fuzz::target!(change_file);
