/**
 * The etcd version that clients see.
 *
 * Clients derive features from it: for example, kube-apiserver needs at least 3.5.13 for progress requests.
 * It must be plain `X.Y.Z`, because some clients parse each part as a number.
 *
 * The minor version is the one whose whole API Quorate serves. The patch number is that of its newest
 * release, because vulnerability scanners read it.
 */
export const ETCD_COMPATIBLE_VERSION = "3.6.17";

/**
 * The cluster version that clients see: the oldest minor version that all members of an etcd cluster support.
 */
export const ETCD_CLUSTER_VERSION = "3.6.0";

/** The storage version that clients see. */
export const ETCD_STORAGE_VERSION = "3.6.0";
