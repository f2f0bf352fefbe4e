// Sources that follow changes. Each keeps in its value the revision at which it must go on, so it loses nothing over a failure.
import { afterPrefix } from "@quorate/base";
import { keyOfText } from "@quorate/inspection";
import {
  base64Of,
  earlierVersions,
  readKey,
  readRevision,
  versionOf,
  type KeyValueJson,
  type Version,
} from "./keys";
import { NoAnswerError, RefusedError, stream } from "./requests";
import type { Source } from "./source";

export const VERSIONS_MAX = 50;
export const CHANGES_MAX = 100;

export interface WatchRequest {
  readonly key: string;
  readonly isPrefix?: boolean;
  /** If this revision was compacted, the watch begins with the oldest one that is kept. */
  readonly from: number;
  readonly onlyDeletes?: boolean;
  readonly withPrevious?: boolean;
}

/** A change of a key. */
export interface KeyEvent extends Version {
  /** The value before. It is missing for a new key, without `withPrevious`, and if it was compacted. */
  readonly previous: Uint8Array | undefined;
}

/** How far a watch has come. */
interface Position {
  /** The first revision whose events have not all arrived. */
  readonly next: number;
  /** Set if earlier changes may be missing. */
  readonly compactRevision: number | undefined;
}

export interface KeyHistory extends Position {
  /** Newest first. */
  readonly versions: readonly Version[];
  /** `undefined` while the key doesn't exist. */
  readonly current: Version | undefined;
  /** True if the whole history of the store is searched. */
  readonly isWhole: boolean;
}

export interface ChangeList<Item> extends Position {
  /** Newest first. */
  readonly items: readonly Item[];
  /** How many changes were left out as noise. */
  readonly noiseCount: number;
  /** The store's revision when the list was first read. The watch has reached the present once `next` is beyond it. */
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
 * Follows a key. The versions since its creation take one read each. Anything before needs a watch through the whole
 * history of the store, so that is done only on request, or if the key is gone.
 */
export function keyHistory(key: string, wantsWhole: boolean): Source<KeyHistory> {
  return {
    needs: "watches",
    async *run(signal, last) {
      const { found, revision } = await readKey(key, 0, signal);
      const resumed = isResumable(last, revision) ? last : undefined;
      const isWhole = resumed?.isWhole ?? (wantsWhole || found === undefined);
      let versions = resumed?.versions ?? [];
      let position: Position = resumed ?? startAt(isWhole ? 1 : revision + 1);
      const withVersions = (more: readonly (Version | undefined)[]): KeyHistory => {
        const known = [...versions, ...more].filter((version) => version !== undefined);
        const byRevision = new Map(known.map((version) => [version.revision, version]));
        versions = [...byRevision.values()].sort((a, b) => b.revision - a.revision).slice(0, VERSIONS_MAX);
        // While the watch is in the past, its newest version is not the current one.
        const newest = (versions[0]?.revision ?? 0) > revision ? versions[0] : found;
        return { ...position, versions, current: newest?.value && newest, isWhole };
      };
      yield withVersions([found]);
      const oldest = versions.length < VERSIONS_MAX ? versions.at(-1) : undefined;
      for await (const version of oldest ? earlierVersions(oldest, signal) : []) {
        yield withVersions([version]);
        if (versions.length === VERSIONS_MAX) break;
      }
      for await (const news of watch({ key, from: position.next }, position, signal)) {
        // The version that the key had at the compaction has no event any more.
        const isCompacted = news.position.compactRevision !== position.compactRevision;
        const kept = isCompacted ? await readKey(key, news.position.next, signal) : undefined;
        position = news.position;
        yield withVersions([kept?.found, ...news.events]);
      }
    },
  };
}

/** Follows the newest changes of a prefix. @param itemOf Returns `undefined` for an event that doesn't concern the list. */
export function changeList<Item extends { readonly revision: number }>(
  request: Omit<WatchRequest, "isPrefix">,
  itemOf: (event: KeyEvent) => Item | "noise" | undefined,
): Source<ChangeList<Item>> {
  return {
    needs: "watches",
    async *run(signal, last) {
      const revision = await readRevision(request.key, signal);
      let list: ChangeList<Item> = isResumable(last, revision)
        ? { ...last, items: last.items.filter((item) => item.revision < last.next) }
        : {
            ...startAt(Math.min(request.from, revision + 1)),
            items: [],
            noiseCount: 0,
            firstRevision: revision,
          };
      for await (const { events, position } of watch(
        { ...request, isPrefix: true, from: list.next },
        list,
        signal,
      )) {
        const judged = events.map(itemOf);
        const added = judged.filter((item): item is Item => item !== undefined && item !== "noise");
        const noiseCount = list.noiseCount + judged.filter((item) => item === "noise").length;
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

function startAt(next: number): Position {
  return { next, compactRevision: undefined };
}

/** After a restore the store may be behind what the page has seen, and that past no longer holds. */
function isResumable<T extends Position>(last: T | undefined, revision: number): last is T {
  return last !== undefined && last.next <= revision + 1;
}

/** Yields events, oldest first, until it is aborted. @throws {RefusedError | NoAnswerError} The watch has ended. */
async function* watch(
  request: WatchRequest,
  { compactRevision }: Pick<Position, "compactRevision">,
  signal: AbortSignal,
): AsyncGenerator<{ readonly events: readonly KeyEvent[]; readonly position: Position }, void> {
  const key = keyOfText(request.key);
  const create_request = {
    key: base64Of(key.length === 0 ? ZERO : key),
    range_end: request.isPrefix === true ? base64Of(afterPrefix(key) ?? ZERO) : "",
    start_revision: request.from,
    filters: request.onlyDeletes === true ? ["NOPUT"] : [],
    prev_kv: request.withPrevious === true,
    progress_notify: true,
    fragment: true,
  };
  const answers = stream<WatchJson>(
    "watch",
    { create_request },
    {
      signal,
      needsLeader: true,
    },
  );
  let position: Position = { ...startAt(request.from), compactRevision };
  let end: WatchJson = {};
  for await (const answer of answers) {
    end = answer;
    if (answer.canceled === true) break;
    const events = (answer.events ?? []).map(({ type, kv, prev_kv }) => ({
      ...versionOf(kv, type === "DELETE"),
      previous: prev_kv && versionOf(prev_kv, false).value,
    }));
    const newest = events.at(-1);
    if (newest !== undefined)
      position = { ...position, next: newest.revision + (answer.fragment === true ? 0 : 1) };
    else if (answer.created !== true)
      position = {
        ...position,
        next: Math.max(position.next, Number(answer.header?.revision ?? 0) + 1),
      };
    yield { events, position };
  }
  if (end.compact_revision === undefined)
    throw end.cancel_reason === undefined
      ? new NoAnswerError("has ended the watch")
      : RefusedError.ofReason(end.cancel_reason);
  const from = Number(end.compact_revision);
  yield* watch({ ...request, from }, { compactRevision: from }, signal);
}
