import { binaryString } from "@quorate/base";
import type { ResponseBudget } from "../ranges/response-budget";
import { isSingleKey, rangeContains } from "../model/key-range";
import { range } from "../ranges/range";
import { withValue } from "../rows/stored-version";
import { UnreadValue } from "../model/unread-value";
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyRange,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  Revision,
  UnreadRange,
  StoredVersion,
} from "../model/types";
import { currentVersion } from "../ranges/versions";
import type { ReadView } from "../model/view";

/** The store on which the operations of a command run. */
export interface TxnStore {
  readonly view: ReadView;
  /** The revision that a read sees now. It rises by one after the first change of the command. */
  readonly visibleRevision: Revision;
  /**
   * True in the middle of a transaction that changes a key twice. No revision shows the state between those
   * two changes.
   */
  readonly changesKeyTwice?: boolean;
  put(request: PutRequest): PutResponse;
  deleteRange(request: DeleteRangeRequest): DeleteRangeResponse;
}

const UNSET_REVISION = 0 as Revision;

/**
 * Runs the operations of one command whose response a client waits for. Key-values that exceed the memory
 * budget for responses aren't read now, but later, while the response is sent.
 */
export class OperationRunner {
  readonly #startRevision: Revision;
  readonly #changedRanges: KeyRange[] = [];
  /**
   * Copies of the versions that this command has put, by the key range of their put. They are made only if a
   * transaction changes a key twice, because no revision shows such versions.
   */
  #interimVersionCopies: Map<KeyRange, StoredVersion> | undefined;

  constructor(
    private readonly store: TxnStore,
    private readonly budget: ResponseBudget,
  ) {
    this.#startRevision = store.visibleRevision;
    budget.beginCommand();
  }

  range(request: RangeRequest): RangeResponse {
    const { view, visibleRevision: revision } = this.store;
    const unreadRange = this.#deferIfOverBudget(request);
    return unreadRange === undefined
      ? range(view, request, revision)
      : { revision, kvs: [], more: false, count: 0, unread: unreadRange };
  }

  put(request: PutRequest): PutResponse {
    const unreadPrevKvs = this.#recordUpcomingChange(
      { key: request.key, rangeEnd: undefined },
      request.prevKv,
    );
    return unreadPrevKvs === undefined
      ? this.store.put(request)
      : { ...this.store.put(withoutPrevKv(request)), unread: unreadPrevKvs };
  }

  deleteRange(request: DeleteRangeRequest): DeleteRangeResponse {
    const unreadPrevKvs = this.#recordUpcomingChange(request, request.prevKv);
    if (unreadPrevKvs === undefined) return this.store.deleteRange(request);
    return { ...this.store.deleteRange(withoutPrevKv(request)), unread: unreadPrevKvs };
  }

  /**
   * Records the keys that a put or delete is about to change.
   *
   * @returns If the previous key-values are requested and exceed the memory budget: the range from which to
   *   read them later.
   */
  #recordUpcomingChange(keyRange: KeyRange, wantsPrevKv: boolean): UnreadRange | undefined {
    const unread = wantsPrevKv ? this.#deferIfOverBudget(toUnlimitedRangeRequest(keyRange)) : undefined;
    this.#changedRanges.push(keyRange);
    return unread;
  }

  #deferIfOverBudget(request: RangeRequest): UnreadRange | undefined {
    const { store } = this;
    if (this.budget.tryCharge(store.view, request, store.visibleRevision)) return undefined;
    if (request.revision > 0) return { request, changed: [] };
    const changedRanges = store.visibleRevision === this.#startRevision ? [] : [...this.#changedRanges];
    const unread = { request: { ...request, revision: this.#startRevision }, changed: changedRanges };
    return store.changesKeyTwice === true ? { ...unread, interim: this.#interimVersions(request) } : unread;
  }

  /**
   * Returns the versions that the command has put in a key range so far. Each version is copied only once,
   * and all of the command's range operations share that copy.
   */
  #interimVersions(keyRange: KeyRange): StoredVersion[] {
    const { view } = this.store;
    const copies = (this.#interimVersionCopies ??= new Map<KeyRange, StoredVersion>());
    const versionsByKey = new Map<string, StoredVersion>();
    for (const changedRange of this.#changedRanges) {
      const version =
        isSingleKey(changedRange) && rangeContains(keyRange, changedRange.key)
          ? currentVersion(view, changedRange.key)
          : undefined;
      if (version === undefined) continue;
      // A large value in an event row can be read later, because compaction keeps the row until this response
      // is sent. A large value in `history` must be read now, because the key's second change removes it.
      const isValueInEventRow = version.value instanceof UnreadValue && version.value.column === "event";
      if (!copies.has(changedRange))
        copies.set(changedRange, isValueInEventRow ? version : withValue(view, version));
      versionsByKey.set(binaryString(changedRange.key), copies.get(changedRange)!);
    }
    return [...versionsByKey.values()];
  }
}

/** Returns the put or delete request with `prevKv` turned off. */
export function withoutPrevKv<Request extends PutRequest | DeleteRangeRequest>(request: Request): Request {
  return request.prevKv ? { ...request, prevKv: false } : request;
}

function toUnlimitedRangeRequest({ key, rangeEnd }: KeyRange): RangeRequest {
  return {
    key,
    rangeEnd,
    limit: 0,
    revision: UNSET_REVISION,
    sortOrder: "none",
    sortTarget: "key",
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: UNSET_REVISION,
    maxModRevision: UNSET_REVISION,
    minCreateRevision: UNSET_REVISION,
    maxCreateRevision: UNSET_REVISION,
  };
}
