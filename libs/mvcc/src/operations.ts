import { binaryString } from "@quorate/base";
import type { AnswerRoom } from "./answer-room";
import { isSingleKey, rangeContains } from "./key-range";
import { range } from "./range";
import { withValue } from "./stored-version";
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyRange,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  Revision,
  UnreadRange,
} from "./types";
import { currentVersion } from "./versions";
import type { ReadView } from "./view";

/** The store on which the operations of a command run. */
export interface TxnStore {
  readonly view: ReadView;
  /** The revision that a read sees now. It rises by one after the first change of the command. */
  readonly visibleRevision: Revision;
  /** False in the middle of a transaction that changes a key twice. The store cannot hold the state between those two changes. */
  readonly isDivisible?: boolean;
  put(request: PutRequest): PutResponse;
  deleteRange(request: DeleteRangeRequest): DeleteRangeResponse;
}

const UNSET = 0 as Revision;

/** Runs the operations of one command whose answer somebody waits for. Key-values that exceed the room are left unread. */
export class Operations {
  readonly #before: Revision;
  readonly #changed: KeyRange[] = [];
  #interim: Map<KeyRange, KeyValue> | undefined;

  constructor(
    private readonly store: TxnStore,
    private readonly room: AnswerRoom,
  ) {
    this.#before = store.visibleRevision;
    room.beginCommand();
  }

  range(request: RangeRequest): RangeResponse {
    const { view, visibleRevision: revision } = this.store;
    const unread = this.#unreadOf(request);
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

  /** @returns The previous key-values, if they are wanted and must be left unread. */
  #beforeChange(keys: KeyRange, wantsPrevious: boolean): UnreadRange | undefined {
    const unread = wantsPrevious ? this.#unreadOf(requestForAll(keys)) : undefined;
    this.#changed.push(keys);
    return unread;
  }

  #unreadOf(request: RangeRequest): UnreadRange | undefined {
    const { store } = this;
    if (this.room.takes(store.view, request, store.visibleRevision)) return undefined;
    if (request.revision > 0) return { request, changed: [] };
    const changed = store.visibleRevision === this.#before ? [] : [...this.#changed];
    const unread = { request: { ...request, revision: this.#before }, changed };
    return store.isDivisible === false ? { ...unread, interim: this.#interimIn(request) } : unread;
  }

  /** The key-values that the command has put in a range so far. All ranges share one copy of each. */
  #interimIn(keys: KeyRange): KeyValue[] {
    const { view } = this.store;
    const copies = (this.#interim ??= new Map<KeyRange, KeyValue>());
    const found = new Map<string, KeyValue>();
    for (const change of this.#changed) {
      const version =
        isSingleKey(change) && rangeContains(keys, change.key) ? currentVersion(view, change.key) : undefined;
      if (version === undefined) continue;
      if (!copies.has(change)) copies.set(change, withValue(view, version));
      found.set(binaryString(change.key), copies.get(change)!);
    }
    return [...found.values()];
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
