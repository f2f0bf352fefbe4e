const DOT = 46;
const STAR = 42;
const GREATER_THAN = 62;

/** True if `pattern` has wildcards, so that comparing for equality isn't enough. */
export function hasWildcard(pattern: string): boolean {
  return pattern.split(".").some((token) => token === "*" || token === ">");
}

/** The maximum size of a protocol line without its subjects. The broker limits a line to 4096 bytes. */
const LINE_OVERHEAD_BYTES = 96;
const SUBJECTS_BYTES_MAX = 4096 - LINE_OVERHEAD_BYTES;
const MALFORMED_SUBJECT_PATTERN = /[\s\0]|^\.|\.\.|\.$/;

/**
 * True if a message can be sent to `subject`. The subject becomes a word in a line of the broker's protocol.
 * After a space or a line break in it, the broker would read the rest as commands of this client. If it is
 * too long, the broker closes the connection. If a token is empty, the broker denies the message.
 *
 * @param reply The reply subject, which is in the same line.
 */
export function isSendable(subject: string, reply = ""): boolean {
  if (subject === "" || MALFORMED_SUBJECT_PATTERN.test(subject) || MALFORMED_SUBJECT_PATTERN.test(reply))
    return false;
  const characterCount = subject.length + reply.length;
  if (characterCount * 3 <= SUBJECTS_BYTES_MAX) return true; // a character has at most 3 bytes in UTF-8
  return Buffer.byteLength(subject) + Buffer.byteLength(reply) <= SUBJECTS_BYTES_MAX;
}

/**
 * Matches subjects as NATS does: tokens are separated by dots, `*` matches one token, and a final `>` matches
 * one or more. Allocates nothing, because it runs for each message and wildcard subscription.
 */
export function subjectMatches(pattern: string, subject: string): boolean {
  let patternIndex = 0;
  let subjectIndex = 0;
  while (patternIndex < pattern.length) {
    if (subjectIndex >= subject.length) return false;
    const wildcard =
      findTokenEnd(pattern, patternIndex) === patternIndex + 1 ? pattern.charCodeAt(patternIndex) : 0;
    if (wildcard === GREATER_THAN) return true;
    const subjectEnd = findTokenEnd(subject, subjectIndex);
    if (wildcard === STAR) {
      patternIndex += 1;
      subjectIndex = subjectEnd;
    } else {
      while (subjectIndex < subjectEnd) {
        if (pattern.charCodeAt(patternIndex) !== subject.charCodeAt(subjectIndex)) return false;
        patternIndex += 1;
        subjectIndex += 1;
      }
    }
    // The pattern and the subject are both at the end of a token. They can match only if both have another
    // token, or neither has.
    const patternHasMoreTokens = patternIndex < pattern.length;
    if (patternHasMoreTokens && pattern.charCodeAt(patternIndex) !== DOT) return false;
    if (patternHasMoreTokens !== subjectIndex < subject.length) return false;
    patternIndex += 1;
    subjectIndex += 1;
  }
  return true;
}

function findTokenEnd(text: string, from: number): number {
  const dotIndex = text.indexOf(".", from);
  return dotIndex === -1 ? text.length : dotIndex;
}

/**
 * Returns the inbox prefix of an inbox subject, by removing the last two tokens. `TransportCore` appends
 * these tokens to identify the request or subscription.
 */
export function inboxOf(subject: string): string {
  return subject.slice(0, subject.lastIndexOf(".", subject.lastIndexOf(".") - 1));
}

/** True if `subject` is the reply subject of a request. See `TransportCore` for the last tokens. */
export function isRequestReplySubject(subject: string): boolean {
  return /\.r\.[^.]+$/.test(subject);
}
