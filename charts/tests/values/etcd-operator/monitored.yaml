monitoring: {enabled: true}
