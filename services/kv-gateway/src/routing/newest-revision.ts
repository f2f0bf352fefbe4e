import type { Revision } from "@quorate/mvcc";
import { headerRevisionOf } from "@quorate/protocol";
import type { SeenRevision } from "@quorate/watch";
import { decodeCompactRequest } from "@quorate/wire";

/**
 * The newest revision that a client of this gateway may have seen. A member of etcd answers only from its own state, so its revisions
 * never fall. A gateway has answers from several members and from a fan-out, and any of them may lag behind another. So it asks
 * each for at least this revision.
 */
export class NewestRevision implements SeenRevision {
  #revision = 0 as Revision;
  #toldRevision = 0 as Revision;
  #compactRevision = 0 as Revision;

  get revision(): Revision {
    return this.#revision;
  }

  /** Leaves out what the gateway has read for itself, perhaps at another member. That must not hide the lag of its own member. */
  get toldRevision(): Revision {
    return this.#toldRevision;
  }

  get compactRevision(): Revision {
    return this.#compactRevision;
  }

  /** @param request An encoded CompactionRequest that was carried out. */
  noteCompaction(request: Uint8Array): void {
    const { revision } = decodeCompactRequest(request);
    if (revision > this.#compactRevision) this.#compactRevision = revision;
  }

  /** Records a revision that a client is about to get, unless it `isUnseen`. */
  note(revision: number, isUnseen = false): void {
    if (!isUnseen && revision > this.#toldRevision) this.#toldRevision = revision as Revision;
    if (revision > this.#revision) this.#revision = revision as Revision;
  }

  /** The same for the responses to one batch. */
  noteAll(
    results: readonly ({ readonly ok: true; readonly bytes: Uint8Array } | { readonly ok: false })[],
    areUnseen = false,
  ): void {
    // The last response that has a revision has the highest one.
    for (let at = results.length - 1; at >= 0; at -= 1) {
      const result = results[at]!;
      const revision = result.ok ? headerRevisionOf(result.bytes) : 0;
      if (revision > 0) return this.note(revision, areUnseen);
    }
  }
}
