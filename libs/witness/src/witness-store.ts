/** The format of an object. A directory has it in the names of its files, and S3 in the object's JSON. */
export const WITNESS_FORMAT = 1;
/** No voter writes a larger object or note. A larger one counts as unreadable. */
export const CONTENT_BYTES_MAX = 4096;

/**
 * The state of a witness object in a store. Anything that isn't a complete object of this name counts as
 * missing, and so grants nothing.
 */
export type StoredObject =
  /** `version` is the condition for a swap. */
  | { readonly kind: "open"; readonly version: string }
  /** `claimedAt` is in milliseconds since 1970, by the store's clock. */
  | { readonly kind: "claimed"; readonly half: readonly bigint[]; readonly claimedAt?: number | undefined }
  | { readonly kind: "missing" };

/**
 * Holds the objects of a witness. An object is created open, and is claimed at most once. What a method
 * reports is durable.
 *
 * Each method throws if the store fails or `signal` ends the wait. Its effect may then have happened, or may
 * still happen.
 */
export interface WitnessStore extends AsyncDisposable {
  /** @returns False if an object has this name already. That object stays as it is. */
  create(name: string, signal: AbortSignal): Promise<boolean>;
  read(name: string, signal: AbortSignal): Promise<StoredObject>;
  /**
   * Compare-and-swap: stores the claim if the object is still open. A missing object stays missing.
   *
   * @returns True if the claim was stored. False proves nothing: only a read shows who has won.
   */
  swap(name: string, version: string, half: readonly bigint[], signal: AbortSignal): Promise<boolean>;
  /** Also deletes its notes. Succeeds also if there is no such object. */
  delete(name: string, signal: AbortSignal): Promise<void>;
  readNote(name: string, member: bigint, signal: AbortSignal): Promise<string | undefined>;
  /**
   * Replaces a voter's note, with the permissions that a claim needs. Leaves nothing behind if the object is
   * missing.
   */
  writeNote(name: string, member: bigint, text: string, signal: AbortSignal): Promise<void>;
}

/**
 * Claims an object for `half` if it is open.
 *
 * @param current What a read has just returned.
 * @returns The object afterwards, which another half may have claimed.
 */
export async function claimObject(
  store: WitnessStore,
  name: string,
  half: readonly bigint[],
  signal: AbortSignal,
  current?: StoredObject,
): Promise<StoredObject> {
  current ??= await store.read(name, signal);
  if (current.kind !== "open") return current;
  const hasWon = await store.swap(name, current.version, half, signal);
  return hasWon ? { kind: "claimed", half } : await store.read(name, signal);
}
