import { binaryString, binaryStringToBytes, equalBytes, utf8 } from "@quorate/base";
import type { PublicSubjects } from "./public-subjects";

/**
 * A prefix of keys whose changes are published, as an operator writes it. It ends with a slash, because a
 * permission of the broker can't end inside a token. The bound on its length keeps its subject short enough.
 */
export const EVENT_PREFIX = /(?:[^%,]|%[0-9a-fA-F]{2}){0,200}\//;

/** Describes a valid prefix in error messages. It completes "needs …". */
export const EVENT_PREFIX_FORM = "a prefix of keys that ends with /, with %2c for a comma and %25 for %";

export function isEventPrefix(text: string): boolean {
  return EVENT_PREFIX.exec(text)?.[0] === text;
}

/**
 * Decodes the percent escapes of a prefix.
 *
 * @param text Matches {@link EVENT_PREFIX}.
 */
export function eventPrefixBytes(text: string): Uint8Array {
  return binaryStringToBytes(
    binaryString(utf8(text)).replaceAll(/%(..)/g, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))),
  );
}

export function hasAnyPrefix(prefixes: readonly Uint8Array[], key: Uint8Array): boolean {
  return prefixes.some((prefix) => equalBytes(prefix, key.subarray(0, prefix.length)));
}

/** Returns the subject that matches puts and deletes of `key`. `undefined`: it would be too long. */
export function keyEventsSubject(subjects: PublicSubjects, key: Uint8Array): string | undefined {
  const start = subjects.anyEvent.slice(0, -1);
  const put = subjects.event("put", key);
  return put && `${start}*${put.slice(`${start}put`.length)}`;
}

/**
 * Returns the subject that matches the changes of all keys that begin with `prefix`, which ends with a slash,
 * and of no other.
 */
export function prefixEventsSubject(subjects: PublicSubjects, prefix: Uint8Array): string | undefined {
  const parentSubject = keyEventsSubject(subjects, prefix.subarray(0, -1));
  return parentSubject && `${parentSubject}.>`;
}
