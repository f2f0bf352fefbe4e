/** The largest response: the largest message that gRPC clients accept, minus space for the header. */
export const RESPONSE_BYTES_MAX = 2 ** 31 - 1024;

/**
 * The highest value to which a gateway's request size limit can be set. It also bounds the size of a
 * key-value. etcd recommends at most 10 MiB. Requests of twice this size would take members longer than a
 * client waits.
 */
export const REQUEST_BYTES_LIMIT = 16 * 1024 * 1024;

/**
 * The limits for the response of a write. They decide whether a command runs, so a change needs a new cluster
 * version.
 */
export const RESPONSE_LIMITS = {
  responseBytesMax: RESPONSE_BYTES_MAX,
  keyValueBytesMax: REQUEST_BYTES_LIMIT,
} as const;
