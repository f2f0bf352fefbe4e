import { EMPTY_BYTES, hexId } from "@quorate/base";
import { hasAnyPrefix } from "./event-prefixes";
import { saturatingNumber, signedId } from "../encoding/int64";
import { decodeMessage, mvccpb } from "../encoding/messages";
import type { PublicSubjects } from "./public-subjects";

/**
 * The NATS headers of a published key change. Numbers are decimal; a lease id is hexadecimal, as etcdctl
 * shows it.
 */
export const EVENT_HEADERS = {
  /** The revision of the change. */
  revision: "Quorate-Revision",
  /** The revision that created the key. Only for puts. */
  createRevision: "Quorate-Create-Revision",
  /** The version of the key: the number of puts since it was created. Only for puts. */
  version: "Quorate-Version",
  /** The lease that the key is attached to. Only for puts with a lease. */
  lease: "Quorate-Lease",
  /** The size of the value, if it was left out because it is above {@link EVENT_VALUE_BYTES_MAX}. */
  valueBytes: "Quorate-Value-Bytes",
} as const;

/**
 * The maximum size of a value in an event message. A larger value is left out, because Quorate's transport
 * would split the message, and a plain NATS subscriber couldn't reassemble the parts.
 */
export const EVENT_VALUE_BYTES_MAX = 512 * 1024;

/** A change of a key, as a message for plain NATS subscribers of the event subjects. */
export interface EventMessage {
  readonly subject: string;
  /** The value, as a view into the event. Empty for a delete. */
  readonly payload: Uint8Array;
  readonly headers: Readonly<Record<string, string>>;
}

/**
 * Converts an event to the message that is published on its key's subject.
 *
 * @param encodedEvent An encoded mvccpb.Event.
 * @param prefixes Only keys that begin with one of them have a message. Default: all keys.
 * @returns `undefined` for other keys, and if the key is too long for a subject.
 * @throws {DecodeError}
 */
export function toEventMessage(
  encodedEvent: Uint8Array,
  subjects: PublicSubjects,
  prefixes?: readonly Uint8Array[],
): EventMessage | undefined {
  const { type, kv } = decodeMessage("Event", mvccpb.Event, encodedEvent);
  const kind = type === mvccpb.Event.EventType.DELETE ? "delete" : "put";
  const key = kv?.key ?? EMPTY_BYTES;
  if (prefixes !== undefined && !hasAnyPrefix(prefixes, key)) return undefined;
  const subject = subjects.event(kind, key);
  if (subject === undefined) return undefined;
  const headers: Record<string, string> = {
    [EVENT_HEADERS.revision]: `${saturatingNumber(kv?.modRevision ?? 0)}`,
  };
  if (kind === "delete") return { subject, payload: EMPTY_BYTES, headers };
  headers[EVENT_HEADERS.createRevision] = `${saturatingNumber(kv?.createRevision ?? 0)}`;
  headers[EVENT_HEADERS.version] = `${saturatingNumber(kv?.version ?? 0)}`;
  const lease = signedId(kv?.lease ?? 0);
  if (lease !== 0n) headers[EVENT_HEADERS.lease] = hexId(lease);
  const value = kv?.value ?? EMPTY_BYTES;
  if (value.length <= EVENT_VALUE_BYTES_MAX) return { subject, payload: value, headers };
  headers[EVENT_HEADERS.valueBytes] = `${value.length}`;
  return { subject, payload: EMPTY_BYTES, headers };
}
