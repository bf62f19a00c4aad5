# The name of an earlier version.
memberImageRepository: registry.example.org:5000/taffrail/server
