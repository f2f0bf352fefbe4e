import { coveredParts, NO_END, type KeyRange } from "../values/key-ranges";
import { call, session } from "./requests";

/**
 * The user's permissions. The web UI uses them only to decide what to offer and request. The members still
 * authorize each request.
 */
export interface Rights {
  /** The key ranges that the user may read, sorted and merged. */
  readonly readable: readonly KeyRange[];
  /**
   * The key ranges of the user's read permissions, exactly as the roles list them. In `readable`, the same
   * ranges are merged.
   */
  readonly granted: readonly KeyRange[];
  /** True if the user may read every key. */
  readonly readsAll: boolean;
  /** True if the user may write at least one key. */
  readonly mayWrite: boolean;
}

interface PermissionJson {
  readonly permType?: "WRITE" | "READWRITE" | "READ";
  readonly key?: string;
  readonly range_end?: string;
}

const ALL_KEYS: KeyRange = { start: "\0", end: NO_END };
const ALL_RIGHTS: Rights = { readable: [ALL_KEYS], granted: [ALL_KEYS], readsAll: true, mayWrite: true };

export async function readRights(signal: AbortSignal): Promise<Rights> {
  if (session.user === undefined) return ALL_RIGHTS;
  const { roles = [] } = await call<{ roles?: string[] }>(
    "auth/user/get",
    { name: session.user },
    { signal },
  );
  if (roles.includes("root")) return ALL_RIGHTS;
  const roleResponses = await Promise.all(
    roles.map((role) => call<{ perm?: PermissionJson[] }>("auth/role/get", { role }, { signal })),
  );
  const permissions = roleResponses.flatMap(({ perm = [] }) => perm);
  const grantedReadRanges = permissions.filter(({ permType }) => permType !== "WRITE").map(toKeyRange);
  const readable = coveredParts(ALL_KEYS, grantedReadRanges);
  return {
    readable,
    granted: grantedReadRanges,
    readsAll: readable[0]?.start === ALL_KEYS.start && readable[0].end === NO_END,
    mayWrite: permissions.some(({ permType = "READ" }) => permType !== "READ"),
  };
}

function toKeyRange({ key = "", range_end = "" }: PermissionJson): KeyRange {
  const start = atob(key);
  const end = atob(range_end);
  if (end === "") return { start, end: `${start}\0` };
  return { start, end: end === "\0" ? NO_END : end };
}
