const MADE_ID = /^\d{16}-[0-9a-z]+-[0-9a-z]{9}~/;

/**
 * An id that the caller has chosen stands behind one that the client library has made, so that the job keeps its place in the queue. Slashes are
 * escaped, because workers in other languages take the last part of a key for the id.
 */
export function withChosenId(madeId: string, chosenId: string | undefined): string {
  return chosenId === undefined ? madeId : `${madeId}~${escapedId(chosenId)}`;
}

export function escapedId(chosenId: string): string {
  return chosenId.replace(/[%/]/g, encodeURIComponent);
}

/** Returns whether this may be the part of an id that stands before a chosen one. */
export function isMadePart(id: string): boolean {
  return MADE_ID.exec(`${id}~`)?.[0].length === id.length + 1;
}

/** Returns the escaped id that the caller has chosen, given the id in the job's keys. */
export function chosenPartOf(storedId: string): string | undefined {
  return MADE_ID.test(storedId) ? storedId.replace(MADE_ID, "") : undefined;
}

/** Returns the id that the application knows, given the id in the job's keys. */
export function shownIdOf(storedId: string): string {
  return chosenPartOf(storedId)?.replace(/%25|%2F/g, decodeURIComponent) ?? storedId;
}
