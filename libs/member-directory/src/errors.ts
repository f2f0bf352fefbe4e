/**
 * A member can't start, because its stored identity doesn't match its data or the cluster. The message is
 * written for the operator.
 */
export class StoredMemberError extends Error {
  override readonly name = "StoredMemberError";
  readonly code = "member-identity";
}
