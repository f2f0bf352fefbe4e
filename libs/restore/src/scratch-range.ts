import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { invariant } from "@quorate/base";
import { rangeSlice, type KeyRange, type KeyValue } from "@quorate/mvcc";
import { decodeRangeRequest, etcdserverpb } from "@quorate/wire";
import { openState } from "./open-state";
import { restoreState } from "./restore-state";
import type { ScratchHashRequest } from "./scratch-hash";

const PAGE = { rows: 100, bytes: 4 * 1024 * 1024 };

/**
 * Restores backups into a temporary directory, and yields the key-values of a range page by page.
 *
 * @throws As {@link restoreState}.
 */
export async function* scratchRange(
  { scratchDirectory, ...request }: ScratchHashRequest,
  { key, rangeEnd }: KeyRange,
): AsyncGenerator<readonly KeyValue[], void> {
  const directory = await mkdtemp(join(scratchDirectory, "quorate-scratch-"));
  try {
    const { position } = await restoreState({ ...request, directory });
    await using storage = await openState(directory);
    const defaults = decodeRangeRequest(etcdserverpb.RangeRequest.encode({}).finish());
    for (let from: Uint8Array | undefined = key; from !== undefined;) {
      const slice = rangeSlice(storage.store, { ...defaults, key: from, rangeEnd }, position.revision, {
        ...PAGE,
      });
      invariant(slice !== undefined && "response" in slice, "a range in key order is read in slices");
      yield slice.response.kvs;
      from = slice.next;
    }
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
