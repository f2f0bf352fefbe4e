/** The version of all Quorate programs. Clients see the version of etcd that the gateway is compatible with. */
export const QUORATE_VERSION = "0.1.0";
