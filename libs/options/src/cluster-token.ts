import { createHash } from "node:crypto";

const NAME_LENGTH_MAX = 64;
const HASH_LENGTH = 16;

/**
 * Converts etcd's `--initial-cluster-token` to a cluster name. The name is used in NATS subjects and by
 * brokers, so it may contain only letters, digits, `_` and `-`. A token that is a valid name is used as it
 * is. For any other token, the name is the token's readable part plus a hash, so that different tokens get
 * different names.
 */
export function clusterNameFromToken(token: string): string {
  if (new RegExp(`^[A-Za-z0-9_-]{1,${NAME_LENGTH_MAX}}$`).test(token)) return token;
  const readablePart = token.replace(/[^A-Za-z0-9_-]+/g, "-").slice(0, NAME_LENGTH_MAX - HASH_LENGTH - 1);
  const hash = createHash("sha256").update(token).digest("hex").slice(0, HASH_LENGTH);
  return `${/[A-Za-z0-9]/.test(readablePart) ? readablePart : "cluster"}-${hash}`;
}
