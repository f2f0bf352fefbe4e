import { coveredParts, NO_END, type KeyRange } from "../values/key-ranges";
import { call, session } from "./requests";

/**
 * The user's permissions. They only decide what the web UI offers and requests. The members still check each
 * request.
 */
export interface Rights {
  readonly readable: readonly KeyRange[];
  /** The ranges of the read permissions as the roles list them, not merged. */
  readonly granted: readonly KeyRange[];
  readonly readsAll: boolean;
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
  const granted = permissions.filter(({ permType }) => permType !== "WRITE").map(rangeOf);
  const readable = coveredParts(ALL_KEYS, granted);
  return {
    readable,
    granted,
    readsAll: readable[0]?.start === ALL_KEYS.start && readable[0].end === NO_END,
    mayWrite: permissions.some(({ permType = "READ" }) => permType !== "READ"),
  };
}

function rangeOf({ key = "", range_end = "" }: PermissionJson): KeyRange {
  const start = atob(key);
  const end = atob(range_end);
  if (end === "") return { start, end: `${start}\0` };
  return { start, end: end === "\0" ? NO_END : end };
}
