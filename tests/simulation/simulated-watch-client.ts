import {
  binaryString,
  type Prng,
  randomChance,
  randomInteger,
  randomPick,
  utf8,
  type VirtualTime,
} from "@quorate/base";
import type { KeyRange, Revision } from "@quorate/mvcc";
import { etcdserverpb, saturatingNumber, signedId, type mvccpb, type WireInt64 } from "@quorate/protocol";
import type { WatchSink, WatchStream } from "../../services/kv-gateway/src/api/watch/watch-stream";
import { ResponseJoiner } from "../../services/kv-gateway/testing/response-joiner";
import type { KeySpan } from "../consistency/checkers/history";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { WatchRecord } from "../consistency/checkers/watches";
import { toSeenEvent } from "../consistency/workloads/store-messages";
import type { SimulatedWatchGateway } from "./simulated-watch-gateway";

/**
 * A range that the client keeps watching. If the stream breaks, it resumes the watch as etcd's client does.
 */
interface WatchedRange {
  readonly range: KeyRange;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  readonly progressNotify: boolean;
  nextRevision: number;
  record: WatchRecord | undefined;
  watchId: bigint | undefined;
}

const EVERYTHING: KeyRange = { key: new Uint8Array([0]), rangeEnd: new Uint8Array([0]) };

/**
 * A client with one watch stream, which it reopens at any gateway when it breaks. It has several watchers,
 * sometimes replaces one, requests progress, and sometimes stops reading for a while.
 */
export class SimulatedWatchClient {
  readonly records: WatchRecord[] = [];
  #stream: WatchStream | undefined;
  #epoch = 0;
  #watchedRanges: WatchedRange[] = [];
  /** The responses to create requests must arrive in the order of the requests. */
  #pendingCreates: (WatchedRange | "refused")[] = [];
  /** Cancelled watchers without a confirmation yet. Until then, events may arrive. */
  #cancelling = new Map<bigint, WatchedRange>();
  #responses = 0;
  #stopped = false;
  resumed = 0;

  constructor(
    private readonly options: {
      readonly number: number;
      readonly keys: readonly string[];
      readonly slowChance: number;
    },
    private readonly dependencies: {
      readonly time: VirtualTime;
      readonly prng: Prng;
      readonly gateways: readonly SimulatedWatchGateway[];
    },
  ) {}

  get number(): number {
    return this.options.number;
  }

  start(): void {
    const { prng } = this.dependencies;
    this.#watchedRanges = Array.from({ length: randomInteger(prng, 1, 3) }, () => this.#randomRange());
    this.#open();
    this.#scheduleAction();
  }

  /** Keeps the current watchers from now on. In the end they must have all events. */
  settle(): void {
    this.#stopped = true;
  }

  /** Marks the watchers that are still served. */
  finish(): void {
    for (const { record } of this.#watchedRanges) {
      if (record?.createdRevision === undefined)
        throw new HistoryViolation(
          `watch client ${this.options.number} has a watcher without a stream in the end`,
        );
      record.isLast = true;
    }
  }

  #randomRange(): WatchedRange {
    const { prng } = this.dependencies;
    const key = utf8(randomPick(prng, this.options.keys));
    const range = randomPick(prng, [
      EVERYTHING,
      { key, rangeEnd: undefined },
      { key, rangeEnd: new Uint8Array([0]) },
      { key: utf8("b"), rangeEnd: utf8("d") },
    ]);
    return {
      range,
      prevKv: randomChance(prng, 0.5),
      noPut: randomChance(prng, 0.1),
      noDelete: randomChance(prng, 0.1),
      progressNotify: randomChance(prng, 0.5),
      nextRevision: randomPick(prng, [0, 0, 1, 2, 5, 100]),
      record: undefined,
      watchId: undefined,
    };
  }

  #open(): void {
    const { time, prng, gateways } = this.dependencies;
    this.#epoch += 1;
    const epoch = this.#epoch;
    this.#pendingCreates = [];
    this.#cancelling.clear();
    const lost = (): void => {
      if (epoch !== this.#epoch) return;
      this.#stream = undefined;
      this.#epoch += 1;
      this.resumed += 1;
      time.setTimer(randomInteger(prng, 1, 300), () => this.#open());
    };
    const running = gateways.filter((gateway) => gateway.running);
    const joiner = new ResponseJoiner();
    const write = (bytes: Uint8Array, followingBytes?: number): boolean => {
      if (epoch !== this.#epoch) throw new HistoryViolation("a stream sent a response after its end");
      const response = joiner.add(bytes, followingBytes);
      if (response !== undefined) this.#onResponse(etcdserverpb.WatchResponse.decode(response));
      if (this.#stopped || !randomChance(prng, this.options.slowChance)) return true;
      time.setTimer(randomInteger(prng, 1, 400), () => {
        if (epoch === this.#epoch) this.#stream?.drained();
      });
      return false;
    };
    const writeShared: WatchSink["writeShared"] = (responses) => responses.sendEach(write);
    this.#stream =
      running.length === 0
        ? undefined
        : randomPick(prng, running).open({ takesParts: true, write, writeShared, fail: lost }, lost);
    if (this.#stream === undefined) {
      time.setTimer(100, () => this.#open());
      return;
    }
    for (const watched of this.#watchedRanges) this.#create(watched);
  }

  #create(watched: WatchedRange): void {
    const { range, prevKv, noPut, noDelete, progressNotify } = watched;
    watched.watchId = undefined;
    watched.record = {
      client: this.options.number,
      span: toKeySpan(range),
      prevKv,
      noPut,
      noDelete,
      start: watched.nextRevision,
      events: [],
      progress: [],
      isLast: false,
    };
    this.records.push(watched.record);
    this.#pendingCreates.push(watched);
    this.#stream?.receive({
      kind: "create",
      range,
      prevKv,
      noPut,
      noDelete,
      progressNotify,
      fragment: false,
      watchId: 0n,
      startRevision: watched.nextRevision as Revision,
    });
  }

  #scheduleAction(): void {
    const { time, prng } = this.dependencies;
    time.setTimer(randomInteger(prng, 50, 1500), () => {
      if (this.#stopped) return;
      this.#performRandomAction();
      this.#scheduleAction();
    });
  }

  #performRandomAction(): void {
    const { prng } = this.dependencies;
    const stream = this.#stream;
    if (stream === undefined) return;
    const action = randomPick(prng, ["progress", "progress", "change", "wrong", "leave"] as const);
    if (action === "progress") return stream.receive({ kind: "progress" });
    if (action === "leave") {
      if (!randomChance(prng, 0.2)) return;
      this.#epoch += 1;
      stream.end();
      this.#open();
      return;
    }
    if (action === "wrong") {
      this.#pendingCreates.push("refused");
      const { range } = this.#watchedRanges[0]!;
      return stream.receive({
        kind: "create",
        range,
        prevKv: false,
        noPut: false,
        noDelete: false,
        progressNotify: false,
        fragment: false,
        watchId: 0n,
        startRevision: -1 as Revision,
      });
    }
    const index = randomInteger(prng, 0, this.#watchedRanges.length - 1);
    const replaced = this.#watchedRanges[index]!;
    const { watchId } = replaced;
    if (watchId === undefined) return;
    this.#cancelling.set(watchId, replaced);
    stream.receive({ kind: "cancel", watchId });
    this.#watchedRanges[index] = this.#randomRange();
    this.#create(this.#watchedRanges[index]);
  }

  #onResponse(response: etcdserverpb.WatchResponse): void {
    this.#responses += 1;
    const watchId = signedId(response.watchId);
    const revision = toNumber(response.header?.revision);
    if (response.created) return this.#onCreated(watchId, revision, response.canceled);
    if (response.events.length === 0 && !response.canceled) return this.#onProgress(watchId, revision);
    const watched =
      this.#watchedRanges.find((candidate) => candidate.watchId === watchId) ?? this.#cancelling.get(watchId);
    if (watched === undefined) throw new HistoryViolation(`a response for an unknown watcher: ${watchId}`);
    if (response.canceled) {
      const compactRevision = toNumber(response.compactRevision);
      if (compactRevision === 0) {
        if (!this.#cancelling.delete(watchId))
          throw new HistoryViolation(`watcher ${watchId} ended, but was not cancelled`);
        return;
      }
      watched.record!.compactRevision = compactRevision;
      watched.nextRevision = compactRevision;
      if (!this.#cancelling.has(watchId)) this.#create(watched);
      return;
    }
    for (const event of response.events) this.#onEvent(watched, event);
  }

  #onCreated(watchId: bigint, revision: number, canceled: boolean): void {
    const create = this.#pendingCreates.shift();
    if (create === undefined || (create === "refused") !== canceled)
      throw new HistoryViolation("create requests are answered in another order");
    if (create === "refused") return;
    create.watchId = watchId;
    create.record!.createdRevision = revision;
    if (create.nextRevision === 0) create.nextRevision = revision + 1;
  }

  #onProgress(watchId: bigint, revision: number): void {
    for (const watched of this.#watchedRanges) {
      if (watchId !== -1n && watched.watchId !== watchId) continue;
      // A progress message for the whole stream only covers the watchers that existed when it was sent.
      if (watched.watchId === undefined || watched.record?.compactRevision !== undefined) continue;
      if (watchId === -1n && revision < watched.record!.start) continue;
      watched.record!.progress.push({ revision, after: watched.record!.events.length });
      watched.nextRevision = Math.max(watched.nextRevision, revision + 1);
    }
  }

  #onEvent(watched: WatchedRange, event: mvccpb.Event.$Properties): void {
    const seen = toSeenEvent(event, this.#responses);
    watched.record!.events.push(seen);
    watched.nextRevision = seen.revision + 1;
  }
}

/**
 * Converts a range for the checker. It normalizes a range to the end of the keys, which can be written in two
 * ways.
 */
function toKeySpan({ key, rangeEnd }: KeyRange): KeySpan {
  if (rangeEnd === undefined) return { key: binaryString(key) };
  return { key: binaryString(key), rangeEnd: rangeEnd.length === 0 ? "\0" : binaryString(rangeEnd) };
}

function toNumber(value: WireInt64 | null | undefined): number {
  return saturatingNumber(value ?? 0);
}
