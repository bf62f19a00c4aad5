backup: {enabled: true}
