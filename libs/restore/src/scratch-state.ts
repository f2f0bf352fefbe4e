import { mkdtempDisposable } from "node:fs/promises";
import { join } from "node:path";
import { invariant } from "@quorate/base";
import { rangeSlice, type KeyRange, type KeyValue } from "@quorate/mvcc";
import { etcdserverpb } from "@quorate/protocol";
import { decodeRangeRequest } from "@quorate/wire";
import { restoreState, type StateRestoreRequest } from "./restore-state";
import { openState } from "./open-state";

export interface ScratchHashRequest extends Pick<
  StateRestoreRequest,
  "backups" | "revision" | "expected" | "progress"
> {
  /** A directory with enough space for the state. A temporary directory is created in it. */
  readonly scratchDirectory: string;
}

/**
 * Restores backups into a temporary directory, to check that they can be restored.
 *
 * @returns The HashKV at `revision`. If `expected` is for that revision, its compact revision is used.
 * @throws As {@link restoreState}.
 */
export async function hashInScratchDirectory({
  scratchDirectory,
  ...request
}: ScratchHashRequest): Promise<number> {
  await using temporaryDirectory = await mkdtempDisposable(join(scratchDirectory, "quorate-scratch-"));
  const directory = temporaryDirectory.path;
  const { hash } = await restoreState({ ...request, directory, sharesThread: true });
  return hash;
}

/** Reads one key of a restored state. */
export type KeyLookup = (key: Uint8Array) => KeyValue | undefined;

const PAGE_LIMITS = { rows: 100, bytes: 4 * 1024 * 1024 };

/**
 * Restores backups into a temporary directory, and yields the key-values of a range page by page.
 *
 * @param request Its `check` is called before the first page, and may throw.
 * @throws As {@link restoreState}.
 */
export async function* rangeInScratchDirectory(
  {
    scratchDirectory,
    check,
    ...request
  }: ScratchHashRequest & { readonly check?: (lookUp: KeyLookup) => void },
  { key, rangeEnd }: KeyRange,
): AsyncGenerator<readonly KeyValue[], void> {
  await using temporaryDirectory = await mkdtempDisposable(join(scratchDirectory, "quorate-scratch-"));
  const directory = temporaryDirectory.path;
  const { position } = await restoreState({ ...request, directory });
  await using storage = await openState(directory);
  const defaultRangeRequest = decodeRangeRequest(etcdserverpb.RangeRequest.encode({}).finish());
  const readSlice = (range: Partial<KeyRange>) => {
    const slice = rangeSlice(storage.store, { ...defaultRangeRequest, ...range }, position.revision, {
      ...PAGE_LIMITS,
    });
    invariant(slice !== undefined && "response" in slice, "a range in key order is read in slices");
    return slice;
  };
  check?.((lookedUpKey) => readSlice({ key: lookedUpKey }).response.kvs[0]);
  for (let pageStartKey: Uint8Array | undefined = key; pageStartKey !== undefined;) {
    const slice = readSlice({ key: pageStartKey, rangeEnd });
    yield slice.response.kvs;
    pageStartKey = slice.next;
  }
}
