/** The keys that a command has selected: a key range, and optionally a filter within that range. */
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
  /** Returns whether a key in the range is selected. By default, all keys in the range are. */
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
  const pendingRead = withRetries((options) =>
    client.range(range, { ...options, revision, limit: 1, keysOnly: true }),
  );
  return (await pendingRead).header;
}

/** Returns false if the revision is compacted. */
export async function isRevisionReadable(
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
  const pendingRead = withRetries((options) => client.get(key, { ...options, revision }));
  return ignoreErrorCode("OUT_OF_RANGE", pendingRead);
}

/** Awaits a read, and returns `undefined` if it fails with this error code. */
export async function ignoreErrorCode<T>(
  code: QuorateError["code"],
  pendingRead: Promise<T>,
): Promise<T | undefined> {
  try {
    return await pendingRead;
  } catch (error) {
    if (error instanceof QuorateError && error.code === code) return undefined;
    throw error;
  }
}
