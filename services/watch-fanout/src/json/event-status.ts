import type { KeyRange, Revision } from "@quorate/mvcc";
import { prefixEventsSubject, keyEventsSubject, hasAnyPrefix } from "@quorate/protocol";
import type { Subjects } from "@quorate/wire";
import { JsonRequestError, readJsonRequest, type JsonEncoding } from "./json-request";

/**
 * The response to a client that asks about event subjects (the NATS subjects on which changes of keys are
 * published). It says whether changes are published, and names the subject for a key or for a prefix.
 */
export interface EventStatus {
  /**
   * Whether changes are published on event subjects. Only fan-outs that are configured to publish them
   * respond. If there is no such fan-out, the broker reports "no responders".
   */
  readonly event_subjects: "on" | "off";
  /** Why changes aren't published, if `event_subjects` is "off". */
  readonly reason?: string;
  /** The revision up to which events are published. Left out while unknown. */
  readonly published_revision?: string;
  /** The NATS subject on which the changes of the requested key or prefix appear. */
  readonly subject: string;
  /**
   * Set if `--event-prefixes` allows publishing only some of the keys under `subject`. It lists the subjects
   * that are published.
   */
  readonly only?: readonly string[];
}

/** The current state of a fan-out's publishing of changes as NATS messages. */
export interface PublishingState {
  readonly subjects: Subjects;
  /** The revision up to which events have been published, or 0 if that is unknown. */
  readonly published: Revision;
  /** True if no changes may be published, because authentication is on and `--event-prefixes` isn't set. */
  readonly isPublishingForbidden: boolean;
  /** The key prefixes from `--event-prefixes`. If set, only their changes are published. */
  readonly prefixes?: readonly Uint8Array[] | undefined;
}

const SLASH_BYTE = 0x2f;

/**
 * Why nothing is published while authentication is on. The broker doesn't know roles, so every subscriber
 * would receive every change.
 */
const AUTH_ON_REASON = "authentication is on, so changes are not published: use a watch, or --event-prefixes";
const OUTSIDE_PREFIXES_REASON = "only changes below --event-prefixes are published: use a watch";

/**
 * Builds the response to a request for the status of event subjects.
 *
 * @param payload The request: `{"key":…}`, with `"prefix":true` for all keys with that prefix. An empty
 *   payload means all keys.
 * @throws {JsonRequestError}
 */
export function eventStatus(
  payload: Uint8Array,
  encoding: JsonEncoding,
  { subjects, published, isPublishingForbidden, prefixes }: PublishingState,
): EventStatus {
  const range = parseRange(payload, encoding);
  const subject = range === undefined ? subjects.anyEvent : toEventSubject(range, subjects);
  if (isPublishingForbidden) return { event_subjects: "off", reason: AUTH_ON_REASON, subject };
  const revisionField = published === 0 ? {} : { published_revision: `${published}` };
  const enabledStatus = { event_subjects: "on", ...revisionField, subject } as const;
  if (prefixes === undefined || (range !== undefined && hasAnyPrefix(prefixes, range.key)))
    return enabledStatus;
  const publishedSubjects = prefixes
    .filter(
      (prefix) => range === undefined || (range.rangeEnd !== undefined && hasAnyPrefix([range.key], prefix)),
    )
    .map((prefix) => prefixEventsSubject(subjects, prefix)!);
  return publishedSubjects.length > 0
    ? { ...enabledStatus, only: publishedSubjects }
    : { event_subjects: "off", reason: OUTSIDE_PREFIXES_REASON, subject };
}

/** Parses the key range of a status request. Returns `undefined` if the request is about all keys. */
function parseRange(payload: Uint8Array, encoding: JsonEncoding): KeyRange | undefined {
  if (payload.length === 0) return undefined;
  const { range } = readJsonRequest(payload, encoding).spec;
  return range.rangeEnd?.length === 1 && range.rangeEnd[0] === 0 ? undefined : range;
}

function toEventSubject({ key, rangeEnd }: KeyRange, subjects: Subjects): string {
  if (rangeEnd !== undefined && key.at(-1) !== SLASH_BYTE)
    throw new JsonRequestError("key: subjects have a wildcard only for keys below a slash, such as jobs/");
  const subject =
    rangeEnd === undefined ? keyEventsSubject(subjects, key) : prefixEventsSubject(subjects, key);
  if (subject === undefined) throw new JsonRequestError("key: it is too long for a subject; use a watch");
  return subject;
}
