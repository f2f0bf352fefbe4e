import type { Revision } from "@quorate/mvcc";
import type { SeenRevision } from "@quorate/watch";
import { decodeCompactRequest, headerRevisionOf } from "@quorate/wire";

/**
 * The newest revision that a client of this gateway may have seen. A fan-out may lag behind it. So a new watch starts after it,
 * and doesn't show the client its own earlier writes or compacted history.
 */
export class NewestRevision implements SeenRevision {
  #revision = 0 as Revision;
  #compactRevision = 0 as Revision;

  get revision(): Revision {
    return this.#revision;
  }

  get compactRevision(): Revision {
    return this.#compactRevision;
  }

  /** @param request An encoded CompactionRequest that was carried out. */
  noteCompaction(request: Uint8Array): void {
    const { revision } = decodeCompactRequest(request);
    if (revision > this.#compactRevision) this.#compactRevision = revision;
  }

  /** Records the revision of answers that clients are about to get. @param answers Encoded answers of one batch. */
  note(answers: readonly { readonly ok: boolean; readonly bytes?: Uint8Array }[]): void {
    // The last answer of a batch has the highest revision.
    const bytes = answers.findLast(({ ok }) => ok)?.bytes;
    if (bytes === undefined) return;
    const revision = headerRevisionOf(bytes);
    if (revision > this.#revision) this.#revision = revision as Revision;
  }
}
