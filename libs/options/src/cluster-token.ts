import { createHash } from "node:crypto";

const NAME_LENGTH_MAX = 64;
const HASH_LENGTH = 16;

/**
 * Converts etcd's `--initial-cluster-token` to a cluster name for NATS subjects and brokers, which allow few
 * characters. The name is the token itself wherever possible. Any other token gets a name that is as readable
 * as possible, with a hash that keeps clusters apart.
 */
export function clusterNameFromToken(token: string): string {
  if (new RegExp(`^[A-Za-z0-9_-]{1,${NAME_LENGTH_MAX}}$`).test(token)) return token;
  const readablePart = token.replace(/[^A-Za-z0-9_-]+/g, "-").slice(0, NAME_LENGTH_MAX - HASH_LENGTH - 1);
  const hash = createHash("sha256").update(token).digest("hex").slice(0, HASH_LENGTH);
  return `${/[A-Za-z0-9]/.test(readablePart) ? readablePart : "cluster"}-${hash}`;
}
