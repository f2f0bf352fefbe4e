import type { RevisionTime } from "@quorate/inspection";
import type { Bytes } from "../values/bytes";
import { exactly } from "../values/key-range";
import type { WatchEvent } from "../watch/watch";
import type {
  PastEventsReader,
  PastEventsDependencies,
  PastEventsOptions,
  PastEventsReceiver,
} from "./past-events";
import { BOOLEAN, LIMIT as ANY_LIMIT, MILLISECONDS, SIGNAL, type OptionsOf } from "../calls/options";

export const HISTORY_OPTIONS = {
  /** The maximum number of versions to return. The newest versions are returned. Default: 1000. */
  limit: ANY_LIMIT,
  /** Whether to add `time` to each change, if the cluster knows it. Default: false. */
  times: BOOLEAN,
  /** Milliseconds until the call fails with DEADLINE_EXCEEDED. Default: 30,000. */
  timeoutMs: MILLISECONDS,
  /** Cancels the call. */
  signal: SIGNAL,
};
export type HistoryOptions = OptionsOf<typeof HISTORY_OPTIONS>;

/** A version of a key: a put, or a delete, whose `keyValue` has no value. */
export type KeyVersion = Omit<WatchEvent, "previous" | "resumeRevision"> & { readonly time?: RevisionTime };

/** The versions of a key that have not been compacted. */
export interface KeyHistory {
  /** The key's versions, newest first. */
  readonly versions: readonly KeyVersion[];
  /** The store's revision at the time of the read. The history has every change up to it. */
  readonly revision: number;
  /**
   * The revision up to which history was compacted, or 0. The oldest entry of `versions` may be the version
   * that the key had at that revision. Earlier versions are gone, and it is unknown whether there were any.
   */
  readonly compactRevision: number;
  /** True if the store has older versions that were omitted because of `limit`. */
  readonly more: boolean;
}

/** The client's functions that history queries use. */
export interface HistorySource extends Pick<PastEventsDependencies, "range"> {
  /** Starts to read events. */
  readonly read: (options: PastEventsOptions, receiver: PastEventsReceiver) => PastEventsReader;
}

const DEFAULT_LIMIT = 1000;

/** Implements `QuorateClient.history`. */
export async function readKeyHistory(
  key: Bytes,
  { limit = DEFAULT_LIMIT, ...options }: HistoryOptions,
  { read, range }: HistorySource,
): Promise<KeyHistory> {
  const keyRange = exactly(key);
  let versions: KeyVersion[] = [];
  let hasMore = false;
  let compactRevision = 0;
  const addVersion = ({ type, revision, keyValue, isNew }: KeyVersion): void => {
    versions.push({ type, revision, keyValue, isNew });
    if (versions.length <= limit) return;
    versions.shift();
    hasMore = true;
  };
  const reader = read(
    { range: keyRange, ...options },
    {
      event: addVersion,
      // After a compaction, the history starts with the version that the key had at the compacted revision.
      compacted: async (revision, signal) => {
        versions = [];
        hasMore = false;
        compactRevision = revision;
        const { keyValues } = await range(keyRange, { revision, signal });
        for (const keyValue of keyValues) {
          const { modRevision, createRevision } = keyValue;
          addVersion({ type: "put", revision: modRevision, keyValue, isNew: createRevision === modRevision });
        }
      },
    },
  );
  const revision = await reader.revision;
  return { versions: versions.reverse(), revision, compactRevision, more: hasMore };
}
