import { assertNever, binaryString, EMPTY_BYTES, pushAll, writeUint64 } from "@quorate/base";
import { NO_LEASE, writeLease, type LeaseId, type LeaseRecord } from "@quorate/lease";
import type { LeaseAttachments, LeaseTable, Revision } from "@quorate/mvcc";
import {
  ATTACHMENT_BYTES,
  AttachmentKeys,
  encodeRecord,
  LEASE_BYTES,
  recordKey,
  decodeRecord,
} from "./lease-rows";
import { keysFromBinaryStrings, storedLeasePages } from "./leases";
import type { LeaseChange } from "./types";
import type { StateBatch, StateView } from "./columns";

/**
 * The leases during one apply batch: the stored leases, overlaid with the batch's changes. A lease is read
 * only when a command names it, so the number of leases doesn't slow down opening a store.
 *
 * Nothing is written before `flush`.
 */
export class LeaseSession implements LeaseTable, LeaseAttachments {
  readonly #view: StateView;
  /** Leases read or changed so far; `undefined`: there is no such lease. */
  readonly #leaseRecords = new Map<LeaseId, LeaseRecord | undefined>();
  readonly #changedLeaseIds = new Set<LeaseId>();
  /** The keys that the batch has attached (true) or detached (false), as binary strings, by lease. */
  readonly #attachments = new Map<LeaseId, Map<string, boolean>>();
  /**
   * The stored keys of the leases that have ended in this batch, as binary strings. A new lease with the same
   * id starts without these keys.
   */
  readonly #endedAttachments = new Map<LeaseId, string[]>();
  /** The lease whose keys are being deleted. */
  #endingLeaseId = NO_LEASE;
  readonly #changes: LeaseChange[] = [];
  #storeGrowthBytes = 0;

  constructor(view: StateView) {
    this.#view = view;
  }

  /** All changes so far, in order. */
  get changes(): readonly LeaseChange[] {
    return this.#changes;
  }

  has(id: LeaseId): boolean {
    return this.find(id) !== undefined;
  }

  find(id: LeaseId): LeaseRecord | undefined {
    if (this.#leaseRecords.has(id)) return this.#leaseRecords.get(id);
    const row = this.#view.get("lease", recordKey(id));
    const record = row === undefined ? undefined : decodeRecord(id, row);
    this.#leaseRecords.set(id, record);
    return record;
  }

  /** Yields the keys that are attached to a lease, in no particular order. The keys are read page by page. */
  *keysOf(id: LeaseId): Generator<Uint8Array, void, void> {
    const attachmentChanges = this.#attachments.get(id);
    for (const page of this.#storedKeyPages(id))
      yield* keysFromBinaryStrings(page.filter((binaryKey) => attachmentChanges?.has(binaryKey) !== true));
    yield* keysFromBinaryStrings(withAttachmentChanges([], attachmentChanges));
  }

  #storedKeyPages(id: LeaseId): Iterable<readonly string[]> {
    return this.#endedAttachments.has(id) ? [] : storedLeasePages(this.#view, id);
  }

  /**
   * Detaches all keys of a lease page by page, which is much faster than one by one.
   *
   * @returns The attached keys as binary strings, ascending. The caller must delete each page before it takes
   *   the next, and then call `end`.
   */
  *detachAllKeys(id: LeaseId): Generator<readonly string[], void, void> {
    const attachmentChanges = this.#attachments.get(id);
    this.#attachments.delete(id);
    this.#endingLeaseId = id;
    for (const page of this.#storedKeyPages(id)) {
      pushAll(this.#endedAttachments.getOrInsert(id, []), page);
      yield withAttachmentChanges(page, attachmentChanges && takeUpTo(attachmentChanges, page.at(-1)!));
    }
    if (attachmentChanges !== undefined) yield withAttachmentChanges([], attachmentChanges);
  }

  /** Creates a lease. No lease with this id may exist. */
  grant(id: LeaseId, ttlSeconds: number, sequence: number): void {
    this.#set(id, { id, ttlSeconds, sequence, remainingSeconds: 0 });
    this.#storeGrowthBytes += LEASE_BYTES;
    this.#changes.push({ kind: "granted", id, ttlSeconds, sequence });
  }

  /**
   * Ends a lease. Its keys must already be deleted.
   *
   * @param expiredAt The store revision at which the lease expired. Missing if it was revoked.
   */
  end({ id, sequence }: LeaseRecord, expiredAt?: Revision): void {
    this.#endingLeaseId = NO_LEASE;
    this.#set(id, undefined);
    this.#storeGrowthBytes -= LEASE_BYTES;
    this.#changes.push({ kind: "ended", id, sequence, ...(expiredAt !== undefined && { expiredAt }) });
  }

  checkpoint(record: LeaseRecord, remainingSeconds: number): void {
    const { id, sequence } = record;
    this.#set(id, { ...record, remainingSeconds });
    this.#changes.push({ kind: "checkpointed", id, sequence, remainingSeconds });
  }

  onLeaseChange(key: Uint8Array, oldLeaseId: LeaseId, newLeaseId: LeaseId): void {
    const attachmentBytes = ATTACHMENT_BYTES + key.length;
    if (oldLeaseId !== NO_LEASE && oldLeaseId === this.#endingLeaseId) {
      this.#storeGrowthBytes -= attachmentBytes;
      return;
    }
    const binaryKey = binaryString(key);
    if (oldLeaseId !== NO_LEASE) {
      this.#attachmentChanges(oldLeaseId).set(binaryKey, false);
      this.#storeGrowthBytes -= attachmentBytes;
    }
    if (newLeaseId !== NO_LEASE) {
      this.#attachmentChanges(newLeaseId).set(binaryKey, true);
      this.#storeGrowthBytes += attachmentBytes;
    }
  }

  /**
   * Puts the changes since the last call into `batch`, which must be written next.
   *
   * @returns By how many bytes the store grows; may be negative.
   */
  flush(batch: StateBatch): number {
    // Deletes come first, because a new lease with the same id may have some of the keys again.
    for (const [id, keys] of this.#endedAttachments) {
      const attachmentKeys = new AttachmentKeys(id);
      for (const key of keys) batch.del("lease", attachmentKeys.encode(key));
    }
    for (const id of this.#changedLeaseIds) {
      const record = this.#leaseRecords.get(id);
      if (record === undefined) batch.del("lease", recordKey(id));
      else batch.put("lease", recordKey(id), encodeRecord(record));
    }
    for (const [id, keys] of this.#attachments) {
      const attachmentKeys = new AttachmentKeys(id);
      for (const [binaryKey, attached] of keys) {
        const rowKey = attachmentKeys.encode(binaryKey);
        if (attached) batch.put("lease", rowKey, EMPTY_BYTES);
        else batch.del("lease", rowKey);
      }
    }
    const growth = this.#storeGrowthBytes;
    this.#storeGrowthBytes = 0;
    for (const pendingChanges of [this.#endedAttachments, this.#changedLeaseIds, this.#attachments])
      if (pendingChanges.size > 0) pendingChanges.clear();
    return growth;
  }

  #set(id: LeaseId, record: LeaseRecord | undefined): void {
    this.#leaseRecords.set(id, record);
    this.#changedLeaseIds.add(id);
  }

  #attachmentChanges(id: LeaseId): Map<string, boolean> {
    return this.#attachments.getOrInsertComputed(id, () => new Map());
  }
}

/**
 * Applies the batch's attachment changes to a list of a lease's keys: adds the attached keys (true) and
 * removes the detached keys (false). The result is sorted.
 */
function withAttachmentChanges(
  keys: readonly string[],
  attachmentChanges: ReadonlyMap<string, boolean> | undefined,
): readonly string[] {
  if (attachmentChanges === undefined) return keys;
  const keySet = new Set(keys);
  for (const [binaryKey, attached] of attachmentChanges) {
    if (attached) keySet.add(binaryKey);
    else keySet.delete(binaryKey);
  }
  // Binary strings have the order of their bytes.
  return [...keySet].sort((a, b) => (a < b ? -1 : 1));
}

/** Removes the changes of all keys up to `lastKey` from `attachmentChanges`, and returns them. */
function takeUpTo(attachmentChanges: Map<string, boolean>, lastKey: string): ReadonlyMap<string, boolean> {
  const removedChanges = new Map([...attachmentChanges].filter(([binaryKey]) => binaryKey <= lastKey));
  for (const binaryKey of removedChanges.keys()) attachmentChanges.delete(binaryKey);
  return removedChanges;
}

const ENCODED_LEASE_CHANGE_BYTES = 25;

/**
 * Encodes lease changes as input for the effect hash. The encoding doesn't depend on how entries are batched.
 */
export function encodeLeaseChanges(changes: readonly LeaseChange[]): Uint8Array {
  if (changes.length === 0) return EMPTY_BYTES;
  const bytes = new Uint8Array(changes.length * ENCODED_LEASE_CHANGE_BYTES);
  for (const [index, change] of changes.entries()) {
    const offset = index * ENCODED_LEASE_CHANGE_BYTES;
    bytes[offset] = changeCode(change);
    writeLease(bytes, offset + 1, change.id);
    writeUint64(bytes, offset + 9, change.sequence);
    writeUint64(bytes, offset + 17, secondsOfChange(change));
  }
  return bytes;
}

/**
 * Returns the code of a lease change in the effect hash. Members of different versions compare these codes,
 * so never reuse or change a code.
 */
function changeCode(change: LeaseChange): number {
  switch (change.kind) {
    case "granted":
      return 1;
    case "ended":
      return 2;
    case "checkpointed":
      return 3;
    default:
      return assertNever(change);
  }
}

function secondsOfChange(change: LeaseChange): number {
  switch (change.kind) {
    case "granted":
      return change.ttlSeconds;
    case "ended":
      return 0;
    case "checkpointed":
      return change.remainingSeconds;
    default:
      return assertNever(change);
  }
}
