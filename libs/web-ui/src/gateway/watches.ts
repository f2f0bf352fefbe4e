// Sources that follow changes by a watch. Each keeps the revision to resume from in its value, so a failure
// loses no event.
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

export const VERSIONS_MAX = 50;
export const CHANGES_MAX = 100;

export interface WatchRequest {
  readonly key: string;
  readonly isPrefix?: boolean;
  /** The start revision. If it was compacted, the watch begins with the oldest one that remains. */
  readonly from: number;
  readonly onlyDeletes?: boolean;
  readonly withPrevious?: boolean;
}

/** A change of a key. */
export interface KeyEvent extends KeyVersion {
  /** The previous value. It is missing for a new key, without `withPrevious`, and if it was compacted. */
  readonly previous: Uint8Array | undefined;
}

/** How far a watch has come. */
interface WatchPosition {
  /** The first revision whose events have not all arrived. */
  readonly nextRevision: number;
  /** The revision of a compaction that the watch has run into. Earlier changes may be missing. */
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
  /** How many changes were left out as noise. */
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

const ZERO = Uint8Array.of(0);

/**
 * Follows the history of a key. The versions since its creation take one read each. Earlier ones need a watch
 * through the whole history of the store, so that is done only on request, or if the key is deleted.
 */
export function keyHistory(key: string, wantsFullHistory: boolean): Source<KeyHistory> {
  return {
    needs: "watches",
    async *run(signal, last) {
      const { keyVersion: latest, revision } = await readKey(key, 0, signal);
      const resumed = isResumable(last, revision) ? last : undefined;
      const isFullHistory = resumed?.isFullHistory ?? (wantsFullHistory || latest === undefined);
      let versions = resumed?.versions ?? [];
      let position: WatchPosition = resumed ?? startAt(isFullHistory ? 1 : revision + 1);
      const withVersions = (added: readonly (KeyVersion | undefined)[]): KeyHistory => {
        const merged = [...versions, ...added].filter((version) => version !== undefined);
        const byRevision = new Map(merged.map((version) => [version.revision, version]));
        versions = [...byRevision.values()].sort((a, b) => b.revision - a.revision).slice(0, VERSIONS_MAX);
        // While the watch is still catching up, its newest version is not the current one.
        const newest = (versions[0]?.revision ?? 0) > revision ? versions[0] : latest;
        return { ...position, versions, current: newest?.value && newest, isFullHistory };
      };
      yield withVersions([latest]);
      const oldest = versions.length < VERSIONS_MAX ? versions.at(-1) : undefined;
      for await (const version of oldest ? earlierVersions(oldest, signal) : []) {
        yield withVersions([version]);
        if (versions.length === VERSIONS_MAX) break;
      }
      for await (const update of watch({ key, from: position.nextRevision }, position, signal)) {
        // The version that the key had at the compaction has no event any more, so it is read.
        const isCompacted = update.position.compactRevision !== position.compactRevision;
        const atCompaction = isCompacted
          ? await readKey(key, update.position.nextRevision, signal)
          : undefined;
        position = update.position;
        yield withVersions([atCompaction?.keyVersion, ...update.events]);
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
    async *run(signal, last) {
      const revision = await readRevision(request.key, signal);
      let list: ChangeList<Item> = isResumable(last, revision)
        ? { ...last, items: last.items.filter((item) => item.revision < last.nextRevision) }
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
        const classified = events.map(toItem);
        const added = classified.filter((item): item is Item => item !== undefined && item !== "noise");
        const noiseCount = list.noiseCount + classified.filter((item) => item === "noise").length;
        list = {
          ...list,
          ...position,
          items: [...added.reverse(), ...list.items].slice(0, CHANGES_MAX),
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
 * Whether a watch can resume at its last position. After a restore the store may be behind that position, and
 * the changes shown so far no longer apply.
 */
function isResumable<T extends WatchPosition>(last: T | undefined, revision: number): last is T {
  return last !== undefined && last.nextRevision <= revision + 1;
}

/**
 * Yields events, oldest first, until it is aborted.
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
    key: toBase64(key.length === 0 ? ZERO : key),
    range_end: request.isPrefix === true ? toBase64(afterPrefix(key) ?? ZERO) : "",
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
    const newest = events.at(-1);
    if (newest !== undefined)
      position = { ...position, nextRevision: newest.revision + (response.fragment === true ? 0 : 1) };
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
