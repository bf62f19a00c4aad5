external: {image: etcd}
