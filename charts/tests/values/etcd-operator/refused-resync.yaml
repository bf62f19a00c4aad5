resync: often
