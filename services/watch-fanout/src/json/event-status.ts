import type { KeyRange, Revision } from "@quorate/mvcc";
import { prefixEventsSubject, keyEventsSubject, hasAnyPrefix } from "@quorate/protocol";
import type { Subjects } from "@quorate/wire";
import { JsonRequestError, readJsonRequest, type JsonEncoding } from "./json-request";

/**
 * The response to a subscriber that asks about event subjects: whether they are published, and the subject of
 * a key or of all keys under a prefix.
 */
export interface EventStatus {
  /**
   * Whether event subjects are published. Only fan-outs that may publish them respond. Without one, the
   * broker responds with "no responders".
   */
  readonly event_subjects: "on" | "off";
  /** Why they are off. */
  readonly reason?: string;
  /** The revision up to which events are published. Left out while unknown. */
  readonly published_revision?: string;
  readonly subject: string;
  /** The subjects of the chosen prefixes within `subject`, if only they are published there. */
  readonly only?: readonly string[];
}

/** What a fan-out publishes at the moment. */
export interface PublishingState {
  readonly subjects: Subjects;
  /** The revision up to which events are published. 0: unknown. */
  readonly published: Revision;
  /** True if publishing is forbidden: authentication is on, and no prefixes are chosen. */
  readonly areForbidden: boolean;
  readonly prefixes?: readonly Uint8Array[] | undefined;
}

const SLASH = 0x2f;

/**
 * Why nothing is published while authentication is on. The broker doesn't know roles, so every subscriber
 * would receive every change.
 */
const AUTH_ON_REASON = "authentication is on, so changes are not published: use a watch, or --event-prefixes";
const OUTSIDE_PREFIXES_REASON = "only changes below --event-prefixes are published: use a watch";

/**
 * Builds the response to a status request.
 *
 * @param payload `{"key":…}`, with `"prefix":true` for all keys under it. Empty: every key.
 * @throws {JsonRequestError}
 */
export function eventStatus(
  payload: Uint8Array,
  encoding: JsonEncoding,
  { subjects, published, areForbidden, prefixes }: PublishingState,
): EventStatus {
  const range = parseRange(payload, encoding);
  const subject = range === undefined ? subjects.anyEvent : subjectOf(range, subjects);
  if (areForbidden) return { event_subjects: "off", reason: AUTH_ON_REASON, subject };
  const revision = published === 0 ? {} : { published_revision: `${published}` };
  const on = { event_subjects: "on", ...revision, subject } as const;
  if (prefixes === undefined || (range !== undefined && hasAnyPrefix(prefixes, range.key))) return on;
  const only = prefixes
    .filter(
      (prefix) => range === undefined || (range.rangeEnd !== undefined && hasAnyPrefix([range.key], prefix)),
    )
    .map((prefix) => prefixEventsSubject(subjects, prefix)!);
  return only.length > 0
    ? { ...on, only }
    : { event_subjects: "off", reason: OUTSIDE_PREFIXES_REASON, subject };
}

/** Parses the key range of a status request. Returns `undefined` for every key. */
function parseRange(payload: Uint8Array, encoding: JsonEncoding): KeyRange | undefined {
  if (payload.length === 0) return undefined;
  const { range } = readJsonRequest(payload, encoding).spec;
  return range.rangeEnd?.length === 1 && range.rangeEnd[0] === 0 ? undefined : range;
}

function subjectOf({ key, rangeEnd }: KeyRange, subjects: Subjects): string {
  if (rangeEnd !== undefined && key.at(-1) !== SLASH)
    throw new JsonRequestError("key: subjects have a wildcard only for keys below a slash, such as jobs/");
  const subject =
    rangeEnd === undefined ? keyEventsSubject(subjects, key) : prefixEventsSubject(subjects, key);
  if (subject === undefined) throw new JsonRequestError("key: it is too long for a subject; use a watch");
  return subject;
}
