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

/** A span of revisions whose writes are neither in the history nor in the backups. */
export interface Gap extends RevisionSpan {
  readonly reason: string;
}

export type PastItem =
  | { readonly kind: "writes"; readonly writes: readonly PastWrite[] }
  | { readonly kind: "gap"; readonly gap: Gap };

/** Merges adjacent gaps. The merged gap has the reason of the first. */
export async function* withJoinedGaps(items: AsyncIterable<PastItem>): AsyncGenerator<PastItem, void> {
  let gap: Gap | undefined;
  for await (const item of items) {
    if (item.kind === "gap" && gap?.until === item.gap.after) {
      gap = { ...gap, until: item.gap.until };
      continue;
    }
    if (gap !== undefined) yield { kind: "gap", gap };
    gap = item.kind === "gap" ? item.gap : undefined;
    if (item.kind === "writes") yield item;
  }
  if (gap !== undefined) yield { kind: "gap", gap };
}
