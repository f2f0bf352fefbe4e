/** Compares a snapshot of etcd with the live cluster. */
import { compareBytes, equalBytes } from "@quorate/base";
import type { KeyValue, QuorateClient } from "@quorate/client";
import { CALL_TIMEOUT_MS } from "../../connection/retries";
import type { Snapshot } from "../past/snapshot";
import type { ChangeSelection } from "./change-selection";
import type { PastItem, PastWrite, RevisionSpan } from "./past-item";

/**
 * The maximum number of deletions in one batch, when many consecutive snapshot keys no longer exist in the
 * cluster.
 */
const DELETION_BATCH_SIZE = 100;

/**
 * Compares a snapshot with the live cluster, and yields one write for each key that differs, in key order.
 * That single write summarizes all changes of the key in the revision range.
 *
 * @param onCompared Called with the number of keys in each page of live keys.
 */
export async function* snapshotWrites(
  snapshot: Pick<Snapshot, "keysAt">,
  { after, until }: RevisionSpan,
  selection: ChangeSelection,
  client: Pick<QuorateClient, "pages">,
  onCompared: (keyCount: number) => void,
): AsyncGenerator<PastItem, void> {
  const snapshotKeys = snapshot.keysAt(after, selection);
  let nextSnapshotKey = snapshotKeys.next();
  let writes: PastWrite[] = [];
  function* flushWrites(): Generator<PastItem> {
    if (writes.length > 0) yield { kind: "writes", writes };
    writes = [];
  }
  /**
   * Yields deletions for the snapshot's keys before `key`, or for all remaining keys if it is `undefined`.
   */
  function* yieldDeletionsBefore(key: Uint8Array | undefined): Generator<PastItem> {
    while (
      nextSnapshotKey.done !== true &&
      (key === undefined || compareBytes(nextSnapshotKey.value.key, key) < 0)
    ) {
      writes.push(toPastWrite(nextSnapshotKey.value, undefined));
      if (writes.length >= DELETION_BATCH_SIZE) yield* flushWrites();
      nextSnapshotKey = snapshotKeys.next();
    }
  }
  for (const range of selection.parts)
    for await (const page of client.pages(range, { revision: until, timeoutMs: CALL_TIMEOUT_MS })) {
      for (const liveKeyValue of page.keyValues.filter(({ key }) => selection.has?.(key) ?? true)) {
        yield* yieldDeletionsBefore(liveKeyValue.key);
        const snapshotKeyValue =
          nextSnapshotKey.done !== true && equalBytes(nextSnapshotKey.value.key, liveKeyValue.key)
            ? nextSnapshotKey.value
            : undefined;
        if (snapshotKeyValue !== undefined) nextSnapshotKey = snapshotKeys.next();
        if (snapshotKeyValue === undefined || !equalBytes(snapshotKeyValue.value, liveKeyValue.value))
          writes.push(toPastWrite(snapshotKeyValue, liveKeyValue));
      }
      onCompared(page.keyValues.length);
      yield* flushWrites();
    }
  yield* yieldDeletionsBefore(undefined);
  yield* flushWrites();
}

function toPastWrite(snapshotKeyValue: KeyValue | undefined, liveKeyValue: KeyValue | undefined): PastWrite {
  const { key, keyText } = (liveKeyValue ?? snapshotKeyValue)!;
  return {
    key: keyText,
    keyBytes: key,
    revision: liveKeyValue?.modRevision,
    before: snapshotKeyValue?.value,
    after: liveKeyValue?.value,
  };
}
