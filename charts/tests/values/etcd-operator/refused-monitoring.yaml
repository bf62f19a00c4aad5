monitoring: {enabled: perhaps}
