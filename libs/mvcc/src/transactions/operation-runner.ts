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

const UNSET = 0 as Revision;

/**
 * Runs the operations of one command whose response a client waits for. Key-values that exceed the response
 * budget are left unread.
 */
export class OperationRunner {
  readonly #startRevision: Revision;
  readonly #changed: KeyRange[] = [];
  #interim: Map<KeyRange, StoredVersion> | undefined;

  constructor(
    private readonly store: TxnStore,
    private readonly budget: ResponseBudget,
  ) {
    this.#startRevision = store.visibleRevision;
    budget.beginCommand();
  }

  range(request: RangeRequest): RangeResponse {
    const { view, visibleRevision: revision } = this.store;
    const unread = this.#deferIfOverBudget(request);
    return unread === undefined
      ? range(view, request, revision)
      : { revision, kvs: [], more: false, count: 0, unread };
  }

  put(request: PutRequest): PutResponse {
    const unread = this.#beforeChange({ key: request.key, rangeEnd: undefined }, request.prevKv);
    return unread === undefined
      ? this.store.put(request)
      : { ...this.store.put(withoutPrevKv(request)), unread };
  }

  deleteRange(request: DeleteRangeRequest): DeleteRangeResponse {
    const unread = this.#beforeChange(request, request.prevKv);
    if (unread === undefined) return this.store.deleteRange(request);
    return { ...this.store.deleteRange(withoutPrevKv(request)), unread };
  }

  /**
   * Records the keys that a put or delete is about to change.
   *
   * @returns The previous key-values as an unread range, if they are requested and exceed the budget.
   */
  #beforeChange(keys: KeyRange, wantsPrevious: boolean): UnreadRange | undefined {
    const unread = wantsPrevious ? this.#deferIfOverBudget(requestForAll(keys)) : undefined;
    this.#changed.push(keys);
    return unread;
  }

  #deferIfOverBudget(request: RangeRequest): UnreadRange | undefined {
    const { store } = this;
    if (this.budget.tryCharge(store.view, request, store.visibleRevision)) return undefined;
    if (request.revision > 0) return { request, changed: [] };
    const changed = store.visibleRevision === this.#startRevision ? [] : [...this.#changed];
    const unread = { request: { ...request, revision: this.#startRevision }, changed };
    return store.changesKeyTwice === true ? { ...unread, interim: this.#interimVersions(request) } : unread;
  }

  /** The versions that the command has put in a range so far. All ranges share one copy of each. */
  #interimVersions(keys: KeyRange): StoredVersion[] {
    const { view } = this.store;
    const copies = (this.#interim ??= new Map<KeyRange, StoredVersion>());
    const versionsByKey = new Map<string, StoredVersion>();
    for (const change of this.#changed) {
      const version =
        isSingleKey(change) && rangeContains(keys, change.key) ? currentVersion(view, change.key) : undefined;
      if (version === undefined) continue;
      // Compaction keeps the event row until this response is sent. But the second change of the key removes
      // a value in `history`.
      const isInEvent = version.value instanceof UnreadValue && version.value.column === "event";
      if (!copies.has(change)) copies.set(change, isInEvent ? version : withValue(view, version));
      versionsByKey.set(binaryString(change.key), copies.get(change)!);
    }
    return [...versionsByKey.values()];
  }
}

/** The same change, without the previous key-values in its response. */
export function withoutPrevKv<Request extends PutRequest | DeleteRangeRequest>(request: Request): Request {
  return request.prevKv ? { ...request, prevKv: false } : request;
}

function requestForAll({ key, rangeEnd }: KeyRange): RangeRequest {
  return {
    key,
    rangeEnd,
    limit: 0,
    revision: UNSET,
    sortOrder: "none",
    sortTarget: "key",
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: UNSET,
    maxModRevision: UNSET,
    minCreateRevision: UNSET,
    maxCreateRevision: UNSET,
  };
}
