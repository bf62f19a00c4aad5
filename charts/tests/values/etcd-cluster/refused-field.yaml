spec: {replcas: 3}
