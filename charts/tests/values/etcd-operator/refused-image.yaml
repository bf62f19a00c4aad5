image: {repository: "taffrail:1"}
