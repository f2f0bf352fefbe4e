# Quorate's image as a stand-in for etcd's. kubeadm runs that one as root, and only root may read its certificates.
#   docker build -f infra/images/etcd.Dockerfile --build-arg QUORATE=quorate:0.5.0 -t REGISTRY/etcd:0.5.0 infra/images
ARG QUORATE=quorate:local
FROM ${QUORATE}
USER 0:0
WORKDIR /var/lib/etcd
# etcd's image has no health check, and this one can't know the member's certificates.
HEALTHCHECK NONE
CMD ["etcd"]
