import type { Revision } from "@quorate/mvcc";
import { decodeHeaderRevision } from "@quorate/protocol";
import type { SeenRevision } from "@quorate/watch";
import { decodeCompactRequest } from "@quorate/wire";

/**
 * Tracks the newest revision that a client of this gateway may have seen. An etcd member responds only from
 * its own state, so its revisions never go backwards. A gateway passes on responses from several members and
 * from a fan-out, any of which may lag. So the gateway requires at least this revision from each of them.
 */
export class NewestRevision implements SeenRevision {
  #revision = 0 as Revision;
  #clientVisibleRevision = 0 as Revision;
  #compactRevision = 0 as Revision;

  get revision(): Revision {
    return this.#revision;
  }

  /**
   * The newest revision that was sent to a client. Revisions from the gateway's internal reads are excluded.
   * Those reads may go to another member, and would hide the lag of the gateway's home member.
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

  /**
   * Records a revision from a response. `isHiddenFromClients` is true if the response is for the gateway
   * itself and no client sees it.
   */
  record(revision: number, isHiddenFromClients = false): void {
    if (!isHiddenFromClients && revision > this.#clientVisibleRevision)
      this.#clientVisibleRevision = revision as Revision;
    if (revision > this.#revision) this.#revision = revision as Revision;
  }

  /** Records the highest revision of the responses to one batch. */
  recordBatch(
    results: readonly ({ readonly ok: true; readonly bytes: Uint8Array } | { readonly ok: false })[],
    areHiddenFromClients = false,
  ): void {
    // Revisions rise within a batch, so search from the end for the last response that has a revision.
    for (let index = results.length - 1; index >= 0; index -= 1) {
      const result = results[index]!;
      const revision = result.ok ? decodeHeaderRevision(result.bytes) : 0;
      if (revision > 0) return this.record(revision, areHiddenFromClients);
    }
  }
}
