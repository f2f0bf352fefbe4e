/**
 * A member can't start, because its identity doesn't fit its data or the cluster. The text is for the
 * operator.
 */
export class StoredMemberError extends Error {
  override readonly name = "StoredMemberError";
  readonly code = "member-identity";
}
