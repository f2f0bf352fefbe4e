const GENERATED_ID_PREFIX = /^\d{16}-[0-9a-z]+-[0-9a-z]{9}~/;

/**
 * Returns the id in a job's keys. A caller-chosen id follows the one that the client library has generated,
 * so that the job keeps its position in the queue. Slashes are escaped, because workers in other languages
 * take the last part of a key for the id.
 */
export function withChosenId(generatedId: string, chosenId: string | undefined): string {
  return chosenId === undefined ? generatedId : `${generatedId}~${escapedId(chosenId)}`;
}

export function escapedId(chosenId: string): string {
  return chosenId.replace(/[%/]/g, encodeURIComponent);
}

/** Returns whether an id has the form of the generated part that precedes a chosen id. */
export function isGeneratedId(id: string): boolean {
  return GENERATED_ID_PREFIX.exec(`${id}~`)?.[0].length === id.length + 1;
}

/** Returns the escaped id that the caller has chosen, given the id in the job's keys. */
export function chosenPartOf(storedId: string): string | undefined {
  return GENERATED_ID_PREFIX.test(storedId) ? storedId.replace(GENERATED_ID_PREFIX, "") : undefined;
}

/** Returns the id that the application knows, given the id in the job's keys. */
export function toPublicId(storedId: string): string {
  return chosenPartOf(storedId)?.replace(/%25|%2F/g, decodeURIComponent) ?? storedId;
}
