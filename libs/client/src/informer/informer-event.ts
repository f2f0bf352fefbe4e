import { decodeUtf8 } from "@quorate/base";
import type { Traced } from "../calls/traces";
import type { AnyEntry, InformerEntry, InvalidEntry } from "./informer-entry";
import { withJson } from "../json";

interface CommonEventFields extends Traced {
  readonly key: Uint8Array;
  /** The key read as UTF-8. */
  readonly keyText: string;
  /**
   * The revision of the change. The informer may notice a deletion only when it reads the whole range again.
   * The exact revision is then unknown, and this field holds the latest possible one. The events of one key
   * have increasing revisions. Events of different keys may be out of revision order.
   */
  readonly revision: number;
}

/**
 * A change of a key in the cache. `invalid` means that the new value can't be decoded: the cache drops the
 * old value, but the key still exists. When the key becomes valid again, it is `added`.
 */
export type InformerEvent<T> =
  | (CommonEventFields & { readonly type: "added"; readonly new: InformerEntry<T> })
  | (CommonEventFields & {
      readonly type: "updated";
      readonly old: InformerEntry<T>;
      readonly new: InformerEntry<T>;
    })
  /** `old` is `undefined` if the key was invalid. */
  | (CommonEventFields & { readonly type: "deleted"; readonly old: InformerEntry<T> | undefined })
  | (CommonEventFields & {
      readonly type: "invalid";
      readonly old: InformerEntry<T> | undefined;
      readonly new: InvalidEntry;
    });

/** The state of a key before and after one or several changes, with the trace context of the last change. */
export interface Change<T> extends Traced {
  readonly key: Uint8Array;
  readonly before: AnyEntry<T> | undefined;
  readonly after: AnyEntry<T> | undefined;
  readonly revision: number;
}

/**
 * Converts a change to informer events. Returns no event if nothing differs, and two events if the key was
 * deleted and created again.
 */
export function toInformerEvents<T>(change: Change<T>): InformerEvent<T>[] {
  return diffToEvents(change).map(withJson);
}

function diffToEvents<T>({ key, before, after, revision, traceparent }: Change<T>): InformerEvent<T>[] {
  const commonFields = { key, keyText: decodeUtf8(key), ...(traceparent !== undefined && { traceparent }) };
  const oldEntry = before?.isValid === true ? before : undefined;
  if (after === undefined) {
    return before === undefined ? [] : [{ ...commonFields, revision, type: "deleted", old: oldEntry }];
  }
  if (before === undefined) return [putEvent(undefined, after, { ...commonFields, revision })];
  if (before === after) return [];
  if (before.createRevision === after.createRevision)
    return [putEvent(oldEntry, after, { ...commonFields, revision })];
  return [
    { ...commonFields, revision: after.createRevision - 1, type: "deleted", old: oldEntry },
    putEvent(undefined, after, { ...commonFields, revision }),
  ];
}

function putEvent<T>(
  old: InformerEntry<T> | undefined,
  after: AnyEntry<T>,
  commonFields: CommonEventFields,
): InformerEvent<T> {
  if (!after.isValid) return { ...commonFields, type: "invalid", old, new: after };
  if (old === undefined) return { ...commonFields, type: "added", new: after };
  return { ...commonFields, type: "updated", old, new: after };
}
