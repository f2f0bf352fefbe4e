/** Compares a snapshot of etcd with the live cluster. */
import { compareBytes, equalBytes } from "@quorate/base";
import type { KeyValue, QuorateClient } from "@quorate/client";
import { CALL_TIMEOUT_MS } from "../../connection/retries";
import type { Snapshot } from "../past/snapshot";
import type { ChangeSelection } from "./change-selection";
import type { PastItem, PastWrite, RevisionSpan } from "./past-item";

/** The deleted keys between two live ones are passed on in batches of this size. */
const BATCH_WRITES = 100;

/**
 * Yields one write for each key that differs, in key order. That write stands for all writes of the key in
 * the span.
 *
 * @param onCompared Called with the number of keys in each page of live keys.
 */
export async function* snapshotWrites(
  snapshot: Pick<Snapshot, "keysAt">,
  { after, until }: RevisionSpan,
  selection: ChangeSelection,
  client: Pick<QuorateClient, "pages">,
  onCompared: (keys: number) => void,
): AsyncGenerator<PastItem, void> {
  const saved = snapshot.keysAt(after, selection);
  let old = saved.next();
  let writes: PastWrite[] = [];
  function* flush(): Generator<PastItem> {
    if (writes.length > 0) yield { kind: "writes", writes };
    writes = [];
  }
  /**
   * Yields deletions for the snapshot's keys before `key`, or for all remaining keys if it is `undefined`.
   */
  function* deletedBefore(key: Uint8Array | undefined): Generator<PastItem> {
    while (old.done !== true && (key === undefined || compareBytes(old.value.key, key) < 0)) {
      writes.push(toPastWrite(old.value, undefined));
      if (writes.length >= BATCH_WRITES) yield* flush();
      old = saved.next();
    }
  }
  for (const part of selection.parts)
    for await (const page of client.pages(part, { revision: until, timeoutMs: CALL_TIMEOUT_MS })) {
      for (const live of page.keyValues.filter(({ key }) => selection.has?.(key) ?? true)) {
        yield* deletedBefore(live.key);
        const before = old.done !== true && equalBytes(old.value.key, live.key) ? old.value : undefined;
        if (before !== undefined) old = saved.next();
        if (before === undefined || !equalBytes(before.value, live.value))
          writes.push(toPastWrite(before, live));
      }
      onCompared(page.keyValues.length);
      yield* flush();
    }
  yield* deletedBefore(undefined);
  yield* flush();
}

function toPastWrite(saved: KeyValue | undefined, live: KeyValue | undefined): PastWrite {
  const { key, keyText } = (live ?? saved)!;
  return {
    key: keyText,
    keyBytes: key,
    revision: live?.modRevision,
    before: saved?.value,
    after: live?.value,
  };
}
