import { binaryString, binaryStringToBytes, equalBytes, utf8 } from "@quorate/base";
import type { PublicSubjects } from "./public-subjects";

/**
 * Matches an event prefix as an operator writes it. Changes of the keys under an event prefix are published
 * on NATS. The prefix must end with a slash, because a broker permission can only match whole subject tokens.
 * Its length is limited so that its NATS subject doesn't get too long.
 */
export const EVENT_PREFIX = /(?:[^%,]|%[0-9a-fA-F]{2}){0,200}\//;

/** Describes a valid event prefix. Error messages print this text after the word "needs". */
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

/**
 * Returns the NATS subject that matches puts and deletes of `key`, or `undefined` if the subject would be too
 * long.
 */
export function keyEventsSubject(subjects: PublicSubjects, key: Uint8Array): string | undefined {
  const subjectPrefix = subjects.anyEvent.slice(0, -1);
  const putSubject = subjects.event("put", key);
  return putSubject && `${subjectPrefix}*${putSubject.slice(`${subjectPrefix}put`.length)}`;
}

/**
 * Returns the NATS subject that matches the changes of exactly those keys that begin with `prefix`. The
 * prefix must end with a slash.
 */
export function prefixEventsSubject(subjects: PublicSubjects, prefix: Uint8Array): string | undefined {
  const parentSubject = keyEventsSubject(subjects, prefix.subarray(0, -1));
  return parentSubject && `${parentSubject}.>`;
}
