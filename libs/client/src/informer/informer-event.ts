import { decodeUtf8 } from "@quorate/base";
import type { Traced } from "../calls/traces";
import type { AnyEntry, InformerEntry, InvalidEntry } from "./informer-entry";
import { withJson } from "../json";

interface EventHead extends Traced {
  readonly key: Uint8Array;
  /** The key read as UTF-8. */
  readonly keyText: string;
  /**
   * The revision of the change. For a deletion that was found by reading the range again, it is the latest
   * possible revision. The events of one key have rising revisions. Events of different keys may not.
   */
  readonly revision: number;
}

/**
 * A change of a key in the cache. `invalid` means that the new value can't be decoded: the cache drops the
 * old value, but the key still exists. When the key becomes valid again, it is `added`.
 */
export type InformerEvent<T> =
  | (EventHead & { readonly type: "added"; readonly new: InformerEntry<T> })
  | (EventHead & { readonly type: "updated"; readonly old: InformerEntry<T>; readonly new: InformerEntry<T> })
  /** `old` is `undefined` if the key was invalid. */
  | (EventHead & { readonly type: "deleted"; readonly old: InformerEntry<T> | undefined })
  | (EventHead & {
      readonly type: "invalid";
      readonly old: InformerEntry<T> | undefined;
      readonly new: InvalidEntry;
    });

/** A key before and after one or several changes, with the trace of the last one. */
export interface Change<T> extends Traced {
  readonly key: Uint8Array;
  readonly before: AnyEntry<T> | undefined;
  readonly after: AnyEntry<T> | undefined;
  readonly revision: number;
}

/**
 * Returns the events of a change: none without a difference, and two if the key was deleted and created
 * again.
 */
export function toInformerEvents<T>(change: Change<T>): InformerEvent<T>[] {
  return diffToEvents(change).map(withJson);
}

function diffToEvents<T>({ key, before, after, revision, traceparent }: Change<T>): InformerEvent<T>[] {
  const head = { key, keyText: decodeUtf8(key), ...(traceparent !== undefined && { traceparent }) };
  const old = before?.isValid === true ? before : undefined;
  if (after === undefined) {
    return before === undefined ? [] : [{ ...head, revision, type: "deleted", old }];
  }
  if (before === undefined) return [putEvent(undefined, after, { ...head, revision })];
  if (before === after) return [];
  if (before.createRevision === after.createRevision) return [putEvent(old, after, { ...head, revision })];
  return [
    { ...head, revision: after.createRevision - 1, type: "deleted", old },
    putEvent(undefined, after, { ...head, revision }),
  ];
}

function putEvent<T>(
  old: InformerEntry<T> | undefined,
  after: AnyEntry<T>,
  head: EventHead,
): InformerEvent<T> {
  if (!after.isValid) return { ...head, type: "invalid", old, new: after };
  if (old === undefined) return { ...head, type: "added", new: after };
  return { ...head, type: "updated", old, new: after };
}
