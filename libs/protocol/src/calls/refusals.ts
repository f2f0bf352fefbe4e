/**
 * The refusals on which the client library acts. etcd tells them apart only by their texts, and so must a client over gRPC. Over NATS, a
 * gateway also sends the name of each failure, so that no decision depends on a sentence.
 */
const TEXTS = {
  "permission-denied": "etcdserver: permission denied",
  "authentication-failed": "authentication failed, ",
  "no-password-user": "password was given for no password user",
  "user-name-empty": "etcdserver: user name is empty",
  "invalid-auth-token": "etcdserver: invalid auth token",
  "auth-revision-old": "etcdserver: revision of auth store is old",
  "too-many-requests": "too many requests",
  "too-much-history": "Try again in",
  "no-leader": "etcdserver: no leader",
  "no-space": "space exceeded",
  "too-many-operations": "too many operations in txn request",
  "too-large": "etcdserver: request is too large",
  "auth-not-enabled": "etcdserver: authentication is not enabled",
} as const;

export type Refusal = keyof typeof TEXTS;

/** @param name What the gateway has called the failure. Over gRPC there is none, and the text decides. */
export function refusalOf(name: string | undefined, text: string): Refusal | undefined {
  const refusals = Object.keys(TEXTS) as Refusal[];
  return refusals.find((refusal) => (name === undefined ? text.includes(TEXTS[refusal]) : refusal === name));
}
