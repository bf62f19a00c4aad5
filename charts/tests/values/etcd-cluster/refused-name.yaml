fullnameOverride: a-name-that-is-much-too-long-for-what-becomes-of-it
