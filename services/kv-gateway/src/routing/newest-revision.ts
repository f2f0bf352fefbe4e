import type { Revision } from "@quorate/mvcc";
import { decodeHeaderRevision } from "@quorate/protocol";
import type { SeenRevision } from "@quorate/watch";
import { decodeCompactRequest } from "@quorate/wire";

/**
 * The newest revision that a client of this gateway may have seen. A member of etcd responds only from its
 * own state, so its revisions never fall. A gateway has responses from several members and from a fan-out,
 * and any of them may lag behind another. So it requires at least this revision from each.
 */
export class NewestRevision implements SeenRevision {
  #revision = 0 as Revision;
  #clientVisibleRevision = 0 as Revision;
  #compactRevision = 0 as Revision;

  get revision(): Revision {
    return this.#revision;
  }

  /**
   * The newest revision that was sent to a client. It leaves out what the gateway has read for itself,
   * perhaps at another member, which must not hide the lag of its own member.
   */
  get clientVisibleRevision(): Revision {
    return this.#clientVisibleRevision;
  }

  get compactRevision(): Revision {
    return this.#compactRevision;
  }

  /**
   * Records a compaction.
   *
   * @param request An encoded CompactionRequest that was carried out.
   */
  recordCompaction(request: Uint8Array): void {
    const { revision } = decodeCompactRequest(request);
    if (revision > this.#compactRevision) this.#compactRevision = revision;
  }

  /** Records a revision that a client is about to get, or with `isHidden` one that only the gateway sees. */
  record(revision: number, isHidden = false): void {
    if (!isHidden && revision > this.#clientVisibleRevision)
      this.#clientVisibleRevision = revision as Revision;
    if (revision > this.#revision) this.#revision = revision as Revision;
  }

  /** Records the highest revision of the responses to one batch. */
  recordBatch(
    results: readonly ({ readonly ok: true; readonly bytes: Uint8Array } | { readonly ok: false })[],
    areHidden = false,
  ): void {
    // The last response that has a revision has the highest one.
    for (let index = results.length - 1; index >= 0; index -= 1) {
      const result = results[index]!;
      const revision = result.ok ? decodeHeaderRevision(result.bytes) : 0;
      if (revision > 0) return this.record(revision, areHidden);
    }
  }
}
