/**
 * Small reads from the running cluster, which are shared by the code that reads history, backups and
 * snapshots.
 */
import {
  QuorateError,
  type KeyRange,
  type KeyValue,
  type QuorateClient,
  type ResponseHeader,
} from "@quorate/client";
import { withRetries } from "../../connection/retries";

export interface KeySelection {
  readonly range: KeyRange;
  /** Filters the keys of the range. Default: all are selected. */
  readonly has?: (key: Uint8Array) => boolean;
}

type Client = Pick<QuorateClient, "range">;

/**
 * Returns a response header, which has the cluster's id and current revision.
 *
 * @param revision The read fails if this revision is compacted. Default: the newest.
 */
export async function currentHeader(
  { range }: KeySelection,
  client: Client,
  revision = 0,
): Promise<ResponseHeader> {
  const read = withRetries((options) =>
    client.range(range, { ...options, revision, limit: 1, keysOnly: true }),
  );
  return (await read).header;
}

/** Returns false if the revision is compacted. */
export async function isReadable(
  revision: number,
  selection: KeySelection,
  client: Client,
): Promise<boolean> {
  return (await ignoreErrorCode("OUT_OF_RANGE", currentHeader(selection, client, revision))) !== undefined;
}

/** Returns a key as it was at a revision; `undefined` if it didn't exist, or that revision is compacted. */
export function versionAt(
  key: Uint8Array,
  revision: number,
  client: Pick<QuorateClient, "get">,
): Promise<KeyValue | undefined> {
  const read = withRetries((options) => client.get(key, { ...options, revision }));
  return ignoreErrorCode("OUT_OF_RANGE", read);
}

/** Awaits a read, and returns `undefined` if it fails with this error code. */
export async function ignoreErrorCode<T>(
  code: QuorateError["code"],
  read: Promise<T>,
): Promise<T | undefined> {
  try {
    return await read;
  } catch (error) {
    if (error instanceof QuorateError && error.code === code) return undefined;
    throw error;
  }
}
