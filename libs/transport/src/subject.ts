const DOT_CODE = 46;
const STAR_CODE = 42;
const GREATER_THAN_CODE = 62;

/** True if `pattern` has wildcards, so that comparing for equality isn't enough. */
export function hasWildcard(pattern: string): boolean {
  return pattern.split(".").some((token) => token === "*" || token === ">");
}

/** The maximum size of a NATS protocol line, not counting its subject and reply subject. */
const LINE_OVERHEAD_BYTES = 96;
/**
 * The maximum size of subject and reply subject together. The broker limits a protocol line to 4096 bytes.
 */
const SUBJECTS_BYTES_MAX = 4096 - LINE_OVERHEAD_BYTES;
const MALFORMED_SUBJECT_PATTERN = /[\s\0]|^\.|\.\.|\.$/;

/**
 * True if a message can be sent to `subject`, which becomes a word in a line of the NATS protocol. A subject
 * with a space or a line break would inject commands: the broker would read the rest as coming from this
 * client. A subject that is too long makes the broker close the connection. A subject with an empty token is
 * denied.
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
    const singleCharacterCode =
      findTokenEnd(pattern, patternIndex) === patternIndex + 1 ? pattern.charCodeAt(patternIndex) : 0;
    if (singleCharacterCode === GREATER_THAN_CODE) return true;
    const subjectTokenEnd = findTokenEnd(subject, subjectIndex);
    if (singleCharacterCode === STAR_CODE) {
      patternIndex += 1;
      subjectIndex = subjectTokenEnd;
    } else {
      while (subjectIndex < subjectTokenEnd) {
        if (pattern.charCodeAt(patternIndex) !== subject.charCodeAt(subjectIndex)) return false;
        patternIndex += 1;
        subjectIndex += 1;
      }
    }
    // The pattern and the subject are both at the end of a token. They can match only if both have another
    // token, or neither has.
    const patternHasMoreTokens = patternIndex < pattern.length;
    if (patternHasMoreTokens && pattern.charCodeAt(patternIndex) !== DOT_CODE) return false;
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
