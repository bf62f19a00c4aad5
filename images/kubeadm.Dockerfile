# The member as kubeadm's etcd: it runs as root, who owns kubeadm's keys and data, and has etcdctl for backup jobs.
#   docker build -f images/kubeadm.Dockerfile --build-arg SERVER=registry.example.com/team/taffrail:0.1.0 \
#     -t registry.example.com/team/etcd:3.7.4-taffrail.0.1.0 .
ARG SERVER
FROM ${SERVER}
COPY --from=gcr.io/etcd-development/etcd:v3.7.4 /usr/local/bin/etcdctl /usr/local/bin/
USER 0:0
ENTRYPOINT []
CMD ["/usr/local/bin/etcd"]
