/** The items that the sources of `quorate changes` yield: writes and gaps. */
import type { RevisionTime } from "@quorate/inspection";
import type { KeyWrite } from "@quorate/kubernetes";

/** One write of a selected key. */
export interface PastWrite extends KeyWrite {
  readonly keyBytes: Uint8Array;
  /**
   * The revision of the write. `undefined` for a key that was deleted at an unknown time after a snapshot.
   */
  readonly revision: number | undefined;
  readonly time?: RevisionTime | undefined;
}

/** The revisions after `after`, up to and including `until`. */
export interface RevisionSpan {
  readonly after: number;
  readonly until: number;
}

/** A range of revisions whose writes are neither in the cluster's MVCC history nor in the backups. */
export interface Gap extends RevisionSpan {
  readonly reason: string;
}

export type PastItem =
  | { readonly kind: "writes"; readonly writes: readonly PastWrite[] }
  | { readonly kind: "gap"; readonly gap: Gap };

/**
 * Merges adjacent gaps (revision ranges whose writes are unknown). The merged gap keeps the reason of the
 * first gap.
 */
export async function* withJoinedGaps(items: AsyncIterable<PastItem>): AsyncGenerator<PastItem, void> {
  let pendingGap: Gap | undefined;
  for await (const item of items) {
    if (item.kind === "gap" && pendingGap?.until === item.gap.after) {
      pendingGap = { ...pendingGap, until: item.gap.until };
      continue;
    }
    if (pendingGap !== undefined) yield { kind: "gap", gap: pendingGap };
    pendingGap = item.kind === "gap" ? item.gap : undefined;
    if (item.kind === "writes") yield item;
  }
  if (pendingGap !== undefined) yield { kind: "gap", gap: pendingGap };
}
