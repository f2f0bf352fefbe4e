/**
 * The format version of a witness object. A directory store puts the version into its file names, and an S3
 * store into the object's JSON.
 */
export const WITNESS_FORMAT = 1;
/**
 * The maximum size of a witness object or progress note. No voter writes more, so larger content counts as
 * unreadable.
 */
export const CONTENT_BYTES_MAX = 4096;

/**
 * The state of a witness object in a store. Anything other than a complete object with the expected name
 * counts as missing, and a missing object can't be claimed.
 */
export type StoredObject =
  /** The object is not claimed yet. `version` must be passed to `swap` as its condition. */
  | { readonly kind: "open"; readonly version: string }
  /**
   * The voters in `half` have claimed the object. `claimedAt` is in milliseconds since 1970, by the store's
   * clock.
   */
  | { readonly kind: "claimed"; readonly half: readonly bigint[]; readonly claimedAt?: number | undefined }
  | { readonly kind: "missing" };

/**
 * Stores the objects of a witness. An object is created in the state "open", and is claimed at most once, by
 * one half of the voters. Every result that a method returns is durable.
 *
 * Each method throws if the store fails or `signal` aborts. The operation may then have taken effect, or may
 * still do so.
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
  swap(
    name: string,
    version: string,
    claimingVoterIds: readonly bigint[],
    signal: AbortSignal,
  ): Promise<boolean>;
  /**
   * Deletes the object and the voters' progress notes beside it. Succeeds even if the object doesn't exist.
   */
  delete(name: string, signal: AbortSignal): Promise<void>;
  readNote(name: string, member: bigint, signal: AbortSignal): Promise<string | undefined>;
  /**
   * Replaces a voter's progress note beside the object. This write needs the same store permissions as a
   * claim. If the object is missing, no note is left behind.
   */
  writeNote(name: string, member: bigint, text: string, signal: AbortSignal): Promise<void>;
}

/**
 * Claims a witness object for the voters in `half`, if the object is still open.
 *
 * @param currentObject The object's state, if the caller has just read it.
 * @returns The object's state afterwards. The other half of the voters may have claimed it.
 */
export async function claimObject(
  store: WitnessStore,
  name: string,
  half: readonly bigint[],
  signal: AbortSignal,
  currentObject?: StoredObject,
): Promise<StoredObject> {
  currentObject ??= await store.read(name, signal);
  if (currentObject.kind !== "open") return currentObject;
  const hasWon = await store.swap(name, currentObject.version, half, signal);
  return hasWon ? { kind: "claimed", half } : await store.read(name, signal);
}
