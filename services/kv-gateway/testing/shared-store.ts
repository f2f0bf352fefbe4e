import { binaryString } from "@quorate/base";
import type { Event, KeyValue } from "@quorate/mvcc";
import { mvccpb, wireId } from "@quorate/protocol";
import {
  StateMachine,
  STATE_COLUMNS,
  type CommandOutcome,
  type ReadOutcome,
  type StateColumn,
} from "@quorate/state-machine";
import { MemoryDisk, MemoryKeyValueStore } from "@quorate/storage";
import type { WatchEvent } from "@quorate/watch";
import {
  decodeCommand,
  decodeRead,
  failureOf,
  ResponseEncoder,
  type NodeResponse,
  type RawCommand,
  type RawRead,
  type Result,
} from "@quorate/wire";
import type { ScriptedFanout } from "../../../libs/client/testing/scripted-fanout";
import type { ScriptedNode } from "./scripted-node";

const TERM = 5;

/**
 * Gives all scripted nodes one real state machine, so that they keep keys and leases. A fan-out delivers its
 * changes.
 */
export class SharedStore {
  readonly #store = new MemoryKeyValueStore<StateColumn>(new MemoryDisk<StateColumn>(STATE_COLUMNS));
  readonly #stateMachine = new StateMachine({}, { view: this.#store });
  readonly #batch = this.#store.batch();
  readonly #encoder = new ResponseEncoder({ clusterId: 0xc1n, memberId: 1n });
  #index = 0;
  /** Gets every change. A spec may replace it. */
  fanout: ScriptedFanout | undefined;
  #isDeliveryPaused = false;

  constructor(nodes: readonly ScriptedNode[]) {
    for (const node of nodes) {
      node.propose = ({ commands }) => this.propose(commands);
      node.read = ({ reads }) => this.read(reads);
    }
  }

  get revision(): number {
    return this.#stateMachine.position.revision;
  }

  /** Holds back all deliveries of the fan-out until {@link resumeDeliveries}. */
  pauseDeliveries(): void {
    this.#isDeliveryPaused = true;
  }

  resumeDeliveries(): void {
    this.#isDeliveryPaused = false;
    this.fanout?.flush();
  }

  propose(commands: readonly RawCommand[]): NodeResponse {
    const before = this.#stateMachine.position;
    this.#index += 1;
    const entry = { index: this.#index, term: TERM, commands: commands.map(decodeCommand) };
    const { outcomes, events } = this.#stateMachine.apply([entry], this.#batch);
    this.#batch.write({ sync: false });
    const { revision, compactRevision } = this.#stateMachine.position;
    this.fanout?.hub.feed({
      prevRevision: before.revision,
      revision,
      compactRevision,
      events: events.map(watchEventOf),
    });
    if (!this.#isDeliveryPaused) this.fanout?.flush();
    return { kind: "results", results: outcomes[0]!.map((outcome) => this.#resultOf(outcome)) };
  }

  read(reads: readonly RawRead[]): NodeResponse {
    const outcomes = reads.map((read) => this.#stateMachine.read(decodeRead(read)));
    return { kind: "results", results: outcomes.map((outcome) => this.#resultOfRead(outcome)) };
  }

  #resultOf(outcome: CommandOutcome): Result {
    if (!outcome.ok) return { ok: false, failure: failureOf(outcome.error) };
    const { response: applied } = outcome;
    switch (applied.kind) {
      case "put":
        return { ok: true, bytes: this.#encoder.put(applied.response, TERM) };
      case "delete-range":
        return { ok: true, bytes: this.#encoder.deleteRange(applied.response, TERM) };
      case "txn":
        return { ok: true, bytes: this.#encoder.txn(applied.response, TERM) };
      case "lease-grant":
        return { ok: true, bytes: this.#encoder.leaseGrant(applied.response, TERM) };
      case "membership":
        throw new Error("a store without members");
      default:
        return { ok: true, bytes: this.#encoder.compact(applied.response, TERM) };
    }
  }

  #resultOfRead(outcome: ReadOutcome): Result {
    if (!outcome.ok) return { ok: false, failure: failureOf(outcome.error) };
    switch (outcome.kind) {
      case "range":
        return { ok: true, bytes: this.#encoder.range(outcome.response, TERM) };
      case "txn":
        return { ok: true, bytes: this.#encoder.txn(outcome.response, TERM) };
      case "leases":
        return { ok: true, bytes: this.#encoder.leases(outcome.response, TERM) };
      case "alarms":
        return { ok: true, bytes: this.#encoder.alarms(outcome.response, TERM) };
      case "sorted-range":
      case "long-txn":
        throw new Error("a range without a budget is read whole");
      case "lease-access":
      case "auth":
      case "quotas":
        throw new Error("a store without users and quotas");
    }
  }
}

function watchEventOf({ kind, main, kv }: Event): WatchEvent {
  const { DELETE, PUT } = mvccpb.Event.EventType;
  const bytes = mvccpb.Event.encode({
    type: kind === "delete" ? DELETE : PUT,
    kv: toWireKeyValue(kv),
  }).finish();
  return { kind, main, key: binaryString(kv.key), bytes, headBytes: bytes.length };
}

function toWireKeyValue(kv: KeyValue): mvccpb.KeyValue.$Properties {
  return { ...kv, lease: wireId(kv.lease) };
}
