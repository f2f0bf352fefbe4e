const GENERATED_ID_PREFIX = /^\d{16}-[0-9a-z]+-[0-9a-z]{9}~/;

/**
 * Returns the id that is stored in a job's keys. If the caller has chosen an id, that id is appended to the
 * generated id, so that the job keeps its position in the queue. Slashes are escaped, because workers in
 * other languages treat the text after a key's last slash as the id.
 */
export function withChosenId(generatedId: string, chosenId: string | undefined): string {
  return chosenId === undefined ? generatedId : `${generatedId}~${escapedId(chosenId)}`;
}

export function escapedId(chosenId: string): string {
  return chosenId.replace(/[%/]/g, encodeURIComponent);
}

/**
 * Returns whether an id has the format of the ids that the client library generates, without a caller-chosen
 * suffix.
 */
export function isGeneratedId(id: string): boolean {
  return GENERATED_ID_PREFIX.exec(`${id}~`)?.[0].length === id.length + 1;
}

/** Extracts the caller-chosen id, still escaped, from the id that is stored in a job's keys. */
export function chosenPartOf(storedId: string): string | undefined {
  return GENERATED_ID_PREFIX.test(storedId) ? storedId.replace(GENERATED_ID_PREFIX, "") : undefined;
}

/** Converts the id that is stored in a job's keys to the id that the application knows. */
export function toPublicId(storedId: string): string {
  return chosenPartOf(storedId)?.replace(/%25|%2F/g, decodeURIComponent) ?? storedId;
}
