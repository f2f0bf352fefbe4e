import { type Prng, randomChance, randomInteger, type VirtualTime } from "@quorate/base";
import { withQuotaMarginFlag } from "@quorate/protocol";
import type { CallOutcome, WriteKind } from "../../services/kv-gateway/src/call/routed-call";
import {
  mayChange,
  type Operation,
  type Outcome,
  type StoreRequest,
  type Version,
} from "../consistency/checkers/history";
import { randomRequest, recordReads, type Mix } from "../consistency/workloads/random-request";
import { decodeStoreResponse, encodeStoreRequest } from "../consistency/workloads/store-messages";
import type { SimulatedGateway, SimulatedReadKind } from "./simulated-gateway";

export interface SimulatedClientOptions {
  readonly number: number;
  readonly keys: readonly string[];
  /** The maximum random pause between a response and the next call, in milliseconds. */
  readonly thinkMsMax: number;
  readonly mix: Mix;
  /** Its transactions may use the margin beyond the space quota. */
  readonly usesMargin?: boolean;
  /** Half of its ranges are serializable. */
  readonly readsSerializably?: boolean;
}

/** A client with one call at a time. All its written values are unique. */
export class SimulatedClient {
  readonly operations: Operation[] = [];
  readonly #seenVersions = new Map<string, Version | undefined>();
  #stopped = false;

  constructor(
    private readonly options: SimulatedClientOptions,
    private readonly dependencies: {
      readonly time: VirtualTime;
      readonly prng: Prng;
      readonly gateway: SimulatedGateway;
    },
  ) {}

  get number(): number {
    return this.options.number;
  }

  start(): void {
    const { time, prng } = this.dependencies;
    time.setTimer(randomInteger(prng, 0, this.options.thinkMsMax), () => {
      if (!this.#stopped) this.#call(this.#randomRequest());
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  /**
   * Makes one last call.
   *
   * @param done Called with the finished operation.
   */
  finalCall(request: StoreRequest, done: (operation: Operation) => void): void {
    this.#call(request, done);
  }

  #randomRequest(): StoreRequest {
    const { keys, mix, number, readsSerializably = false } = this.options;
    const { prng } = this.dependencies;
    const name = `${number}:${this.operations.length}`;
    const request = randomRequest(prng, mix, keys, { name, seen: this.#seenVersions });
    const isSerializable = readsSerializably && request.kind === "range" && randomChance(prng, 0.5);
    return isSerializable ? { ...request, serializable: true } : request;
  }

  #call(request: StoreRequest, done?: (operation: Operation) => void): void {
    const { time, gateway } = this.dependencies;
    const operation: Operation = {
      client: this.options.number,
      gateway: gateway.name,
      calledAt: time.now(),
      returnedAt: Infinity,
      request,
      outcome: { kind: "unknown", code: "no answer" },
    };
    this.operations.push(operation);
    const reply = (outcome: CallOutcome): void => {
      operation.returnedAt = time.now();
      operation.outcome = toHistoryOutcome(request, outcome);
      if (operation.outcome.kind === "ok") recordReads(this.#seenVersions, request, operation.outcome.result);
      if (done !== undefined) done(operation);
      else this.start();
    };
    const { method, bytes: plain } = encodeStoreRequest(request);
    const bytes = method === "txn" && this.options.usesMargin === true ? withQuotaMarginFlag(plain) : plain;
    // Only requests that may write go through the log. A transaction that only reads is sent as a read.
    if (mayChange(request)) gateway.write({ kind: method as WriteKind, bytes }, reply);
    else gateway.read({ kind: method as SimulatedReadKind, bytes }, reply);
  }
}

/**
 * Converts the outcome of a call for the history. A failed write counts as not executed only if the failure
 * is definite.
 */
export function toHistoryOutcome(request: StoreRequest, outcome: CallOutcome): Outcome {
  if (outcome.kind === "ok") return decodeStoreResponse(request, outcome.bytes);
  const { code, unknownOutcome } = outcome.failure;
  return { kind: unknownOutcome ? "unknown" : "refused", code };
}
