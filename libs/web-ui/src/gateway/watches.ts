// Data sources that follow changes with an etcd watch. Each source keeps its resume revision in the value
// that it yields, so no event is lost when the source restarts after a failure.
import { afterPrefix } from "@quorate/base";
import { parseKeyText } from "@quorate/inspection";
import {
  toBase64,
  earlierVersions,
  readKey,
  readRevision,
  toKeyVersion,
  type KeyValueJson,
  type KeyVersion,
} from "./keys";
import { NoResponseError, RefusedError, stream } from "./requests";
import type { Source } from "./source";

/** The maximum number of versions that a key's history shows. */
export const VERSIONS_MAX = 50;
/** The maximum number of entries in a list of changes. */
export const CHANGES_MAX = 100;

export interface WatchRequest {
  readonly key: string;
  readonly isPrefix?: boolean;
  /**
   * The start revision. If that revision was compacted, the watch begins at the oldest remaining revision.
   */
  readonly from: number;
  readonly onlyDeletes?: boolean;
  /** If true, each event includes the key's previous value. */
  readonly withPrevious?: boolean;
}

/** A change of a key. */
export interface KeyEvent extends KeyVersion {
  /**
   * The key's previous value. `undefined` if the key is new, if the watch didn't request previous values, or
   * if the previous value was compacted.
   */
  readonly previous: Uint8Array | undefined;
}

/** How far a watch has come. */
interface WatchPosition {
  /** The first revision whose events have not all arrived. */
  readonly nextRevision: number;
  /** The compaction revision, if the watch had to skip compacted history. Earlier changes may be missing. */
  readonly compactRevision: number | undefined;
}

export interface KeyHistory extends WatchPosition {
  /** The key's versions, newest first. */
  readonly versions: readonly KeyVersion[];
  /** The key's current version, or `undefined` while it doesn't exist. */
  readonly current: KeyVersion | undefined;
  /** True if the whole history of the store is searched. */
  readonly isFullHistory: boolean;
}

export interface ChangeList<Item> extends WatchPosition {
  /** The changes, newest first. */
  readonly items: readonly Item[];
  /**
   * The number of changes that were hidden as noise, such as the routine updates of Kubernetes' controllers.
   */
  readonly noiseCount: number;
  /**
   * The store's revision when the list was first read. The watch has caught up once `nextRevision` is beyond
   * it.
   */
  readonly firstRevision: number;
}

interface WatchJson {
  readonly header?: { readonly revision?: string };
  readonly events?: readonly { type?: string; kv: KeyValueJson; prev_kv?: KeyValueJson }[];
  readonly created?: boolean;
  readonly fragment?: boolean;
  readonly canceled?: boolean;
  readonly cancel_reason?: string;
  readonly compact_revision?: string;
}

const ZERO_BYTE_KEY = Uint8Array.of(0);

/**
 * Returns a data source that follows the history of a key.
 *
 * The versions since the key's creation are found with one read each. If the key was deleted and created
 * again, finding its older versions takes a watch through the store's whole history. That watch runs only if
 * the user requests it, or if the key doesn't exist now.
 */
export function keyHistory(key: string, wantsFullHistory: boolean): Source<KeyHistory> {
  return {
    needs: "watches",
    async *run(signal, lastHistory) {
      const { keyVersion: latestVersion, revision } = await readKey(key, 0, signal);
      const resumedHistory = isResumable(lastHistory, revision) ? lastHistory : undefined;
      const isFullHistory =
        resumedHistory?.isFullHistory ?? (wantsFullHistory || latestVersion === undefined);
      let versions = resumedHistory?.versions ?? [];
      let position: WatchPosition = resumedHistory ?? startAt(isFullHistory ? 1 : revision + 1);
      const addVersionsToHistory = (addedVersions: readonly (KeyVersion | undefined)[]): KeyHistory => {
        const mergedVersions = [...versions, ...addedVersions].filter((version) => version !== undefined);
        const versionsByRevision = new Map(mergedVersions.map((version) => [version.revision, version]));
        versions = [...versionsByRevision.values()]
          .sort((a, b) => b.revision - a.revision)
          .slice(0, VERSIONS_MAX);
        // While the watch is still catching up, the newest version that it has delivered is not the key's
        // current version.
        const newestVersion = (versions[0]?.revision ?? 0) > revision ? versions[0] : latestVersion;
        return { ...position, versions, current: newestVersion?.value && newestVersion, isFullHistory };
      };
      yield addVersionsToHistory([latestVersion]);
      const oldestVersion = versions.length < VERSIONS_MAX ? versions.at(-1) : undefined;
      for await (const version of oldestVersion ? earlierVersions(oldestVersion, signal) : []) {
        yield addVersionsToHistory([version]);
        if (versions.length === VERSIONS_MAX) break;
      }
      for await (const update of watch({ key, from: position.nextRevision }, position, signal)) {
        // After a compaction, no event remains for the version that the key had at the compaction revision.
        // So that version is read with a range request.
        const hasHitCompaction = update.position.compactRevision !== position.compactRevision;
        const keyAtCompaction = hasHitCompaction
          ? await readKey(key, update.position.nextRevision, signal)
          : undefined;
        position = update.position;
        yield addVersionsToHistory([keyAtCompaction?.keyVersion, ...update.events]);
      }
    },
  };
}

/**
 * Follows the newest changes under a prefix.
 *
 * @param toItem Returns `undefined` for an event that doesn't concern the list.
 */
export function changeList<Item extends { readonly revision: number }>(
  request: Omit<WatchRequest, "isPrefix">,
  toItem: (event: KeyEvent) => Item | "noise" | undefined,
): Source<ChangeList<Item>> {
  return {
    needs: "watches",
    async *run(signal, lastList) {
      const revision = await readRevision(request.key, signal);
      let list: ChangeList<Item> = isResumable(lastList, revision)
        ? { ...lastList, items: lastList.items.filter((item) => item.revision < lastList.nextRevision) }
        : {
            ...startAt(Math.min(request.from, revision + 1)),
            items: [],
            noiseCount: 0,
            firstRevision: revision,
          };
      for await (const { events, position } of watch(
        { ...request, isPrefix: true, from: list.nextRevision },
        list,
        signal,
      )) {
        const classifiedEvents = events.map(toItem);
        const addedItems = classifiedEvents.filter(
          (item): item is Item => item !== undefined && item !== "noise",
        );
        const noiseCount = list.noiseCount + classifiedEvents.filter((item) => item === "noise").length;
        list = {
          ...list,
          ...position,
          items: [...addedItems.reverse(), ...list.items].slice(0, CHANGES_MAX),
          noiseCount,
        };
        yield list;
      }
    },
  };
}

function startAt(nextRevision: number): WatchPosition {
  return { nextRevision, compactRevision: undefined };
}

/**
 * True if a watch can resume at its last position. After a restore from backup, the store may be behind that
 * position, and then the changes shown so far no longer apply.
 */
function isResumable<T extends WatchPosition>(
  lastPosition: T | undefined,
  revision: number,
): lastPosition is T {
  return lastPosition !== undefined && lastPosition.nextRevision <= revision + 1;
}

/**
 * Runs a watch and yields its events, oldest first, until `signal` aborts.
 *
 * @throws {RefusedError | NoResponseError} The watch has ended.
 */
async function* watch(
  request: WatchRequest,
  { compactRevision }: Pick<WatchPosition, "compactRevision">,
  signal: AbortSignal,
): AsyncGenerator<{ readonly events: readonly KeyEvent[]; readonly position: WatchPosition }, void> {
  const key = parseKeyText(request.key);
  const create_request = {
    key: toBase64(key.length === 0 ? ZERO_BYTE_KEY : key),
    range_end: request.isPrefix === true ? toBase64(afterPrefix(key) ?? ZERO_BYTE_KEY) : "",
    start_revision: request.from,
    filters: request.onlyDeletes === true ? ["NOPUT"] : [],
    prev_kv: request.withPrevious === true,
    progress_notify: true,
    fragment: true,
  };
  const responses = stream<WatchJson>(
    "watch",
    { create_request },
    {
      signal,
      needsLeader: true,
    },
  );
  let position: WatchPosition = { ...startAt(request.from), compactRevision };
  let lastResponse: WatchJson = {};
  for await (const response of responses) {
    lastResponse = response;
    if (response.canceled === true) break;
    const events = (response.events ?? []).map(({ type, kv, prev_kv }) => ({
      ...toKeyVersion(kv, type === "DELETE"),
      previous: prev_kv && toKeyVersion(prev_kv, false).value,
    }));
    const newestEvent = events.at(-1);
    if (newestEvent !== undefined)
      position = { ...position, nextRevision: newestEvent.revision + (response.fragment === true ? 0 : 1) };
    else if (response.created !== true)
      position = {
        ...position,
        nextRevision: Math.max(position.nextRevision, Number(response.header?.revision ?? 0) + 1),
      };
    yield { events, position };
  }
  if (lastResponse.compact_revision === undefined)
    throw lastResponse.cancel_reason === undefined
      ? new NoResponseError("has ended the watch")
      : RefusedError.fromCancelReason(lastResponse.cancel_reason);
  const from = Number(lastResponse.compact_revision);
  yield* watch({ ...request, from }, { compactRevision: from }, signal);
}
