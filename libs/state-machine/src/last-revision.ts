import type { Revision } from "@quorate/mvcc";
import type { Command, LastRevisionError } from "./types";
import { rulesForVersion } from "./migrations/old-rules";

/** JavaScript numbers are exact only up to this revision. */
export const LAST_REVISION = Number.MAX_SAFE_INTEGER as Revision;

/**
 * The highest revision that a restore may start from. The revisions that remain above it last more than a
 * hundred years at a million writes per second.
 */
export const RESTORED_REVISION_MAX = 2 ** 52;

const COMMANDS_THAT_NEED_REVISION: ReadonlySet<Command["kind"]> = new Set([
  "put",
  "delete-range",
  "txn",
  "lease-revoke",
  "lease-expire",
] as const);

/**
 * Returns an error if the command may need a new revision, but the highest possible revision is already used.
 */
export function checkRevisionExhausted(
  { kind }: Command,
  state: { readonly revision: Revision; readonly clusterVersion: number },
): LastRevisionError | undefined {
  const isRefused =
    state.revision >= LAST_REVISION &&
    rulesForVersion(state.clusterVersion).stopsAtLastRevision &&
    COMMANDS_THAT_NEED_REVISION.has(kind);
  return isRefused ? { code: "no-revision-left" } : undefined;
}
