/** What the sources of `quorate changes` deliver. */
import type { RevisionTime } from "@quorate/inspection";
import type { KeyWrite } from "@quorate/kubernetes";

/** One write of a selected key. */
export interface PastWrite extends KeyWrite {
  readonly keyBytes: Uint8Array;
  /** `undefined` for a key that was deleted at some time after a snapshot. */
  readonly revision: number | undefined;
  readonly time?: RevisionTime | undefined;
}

/** The revisions after `after`, up to and including `until`. */
export interface RevisionSpan {
  readonly after: number;
  readonly until: number;
}

/** Revisions whose writes no source has. */
export interface Gap extends RevisionSpan {
  readonly why: string;
}

export type PastItem =
  | { readonly kind: "writes"; readonly writes: readonly PastWrite[] }
  | { readonly kind: "gap"; readonly gap: Gap };
