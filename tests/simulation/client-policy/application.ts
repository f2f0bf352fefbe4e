import { binaryString, randomInteger, decodeUtf8 } from "@quorate/base";
import { decodeBatchRequest, parseClusterName, PublicSubjects } from "@quorate/protocol";
import { groupSubjectOf, InstanceChoice, isEcho, type Transport } from "@quorate/transport";
import { BrokerPings } from "@quorate/transport-nats";
import { BrokerDenials } from "../../../libs/client/src/connection/broker-denials";
import { ServiceRequests } from "../../../libs/client/src/connection/service-requests";
import { QuorateError } from "../../../libs/client/src/errors";
import { BrokerChoice, type BrokerConnection } from "../../../libs/client/src/policy/broker-choice";
import { QuorateClient } from "../../../libs/client/src/quorate-client";
import { prefix } from "../../../libs/client/src/values/key-range";
import type { Change, Outcome, StoreRequest } from "../../consistency/checkers/history";
import type { HistoryRecorder } from "../../consistency/checkers/history-recorder";
import type { Machine } from "./machine";
import type { World } from "./world";
import { WriteLedger } from "./write-ledger";

/** Puts and reads use these keys, and transactions use the counters. */
export const KEYS = "keys/";
export const COUNTERS = "counters/";
/** With fewer keys, so many calls overlap on one that the search for a linearization takes minutes. */
const KEY_COUNT = 50;
const TICK_MS = 250;

/**
 * A program with the real client library. It begins calls at a fixed rate, whether or not the earlier ones
 * have ended.
 */
export class Application {
  readonly client: QuorateClient;
  readonly events: Change[] = [];
  readonly writes = new WriteLedger();
  /** The outcome of each transaction, by its name. */
  readonly increments = new Map<string, Outcome["kind"]>();
  /** Errors that no fault excuses. */
  readonly errors: unknown[] = [];
  /** The acknowledged put that was called last. */
  lastPut = { calledAt: 0, revision: 0 };
  /** The calls that are in flight. A contended one also waits for other clients. */
  readonly waitingCalls = new Set<{ readonly since: number; readonly isContended: boolean }>();
  /** When the last call failed. A transaction that was aborted after too many conflicts doesn't count. */
  failedAt = -Infinity;
  /**
   * Counts the requests beyond first attempts: repeated calls in batches, and all requests that are no
   * batches.
   */
  extraRequests = 0;
  /** Counts the probes, which no service sees. */
  probes = 0;
  readonly #sent = new Set<string>();
  readonly #connections: Transport[] = [];
  readonly #choice: BrokerChoice;
  #nameCount = 0;

  constructor(
    readonly name: string,
    first: Machine,
    private readonly world: World,
    private readonly history: HistoryRecorder,
  ) {
    const { prng, machines, cluster } = world;
    const clock = cluster.time;
    const start = randomInteger(prng, 0, machines.length - 1);
    const brokerNames = machines.map((_, offset) => machines[(start + offset) % machines.length]!.name);
    const brokers = {
      // As in `KnownBrokers`, the present broker comes last.
      addresses: () => [...brokerNames.filter((brokerName) => brokerName !== this.broker), this.broker],
      dial: async (address: string) => this.#instrument(await world.dial(address)),
    };
    const choice = new BrokerChoice(this.#instrument(world.connect(first)), brokers, clock);
    this.#choice = choice;
    const { transport } = choice;
    const connected = { transport, inboxPrefix: "_INBOX", denials: new BrokerDenials(undefined) };
    const requests = new ServiceRequests(connected, new PublicSubjects(parseClusterName("sim")), clock);
    const randomId = (): bigint => (BigInt(prng.next()) << 32n) | BigInt(prng.next());
    this.client = new QuorateClient(
      { cluster: "sim" },
      { transport, requests, choice, clock, scheduler: clock, randomId },
      async () => await transport[Symbol.asyncDispose](),
    );
    transport.onStatus((status) => world.trace(`${name} is ${status} at ${this.broker}`));
    this.client
      .watch(prefix(KEYS), { fromRevision: 1 })
      .forEach(({ revision, keyValue }) =>
        this.events.push({ revision, key: keyValue.keyText, value: keyValue.text }),
      )
      .catch((error: unknown) => this.errors.push(error));
  }

  get broker(): string {
    return this.#choice.current.transport.broker!()!.name;
  }

  get openConnections(): number {
    return this.#connections.filter(({ status }) => status !== "closed").length;
  }

  work(isOver: () => boolean, tick = 0): void {
    const { prng, cluster } = this.world;
    if (isOver()) return;
    const anyKey = (): string => `${KEYS}${randomInteger(prng, 1, KEY_COUNT)}`;
    this.#put(anyKey());
    if (tick % 2 === 0) this.#read(anyKey());
    if (tick % 6 === 0) this.#increment(`${COUNTERS}shared`);
    cluster.time.setTimer(TICK_MS, () => this.work(isOver, tick + 1));
  }

  burst(puts: number, transactions: number): void {
    for (let index = 0; index < puts; index += 1) this.#put(`${KEYS}${this.name}/${index}`);
    for (let index = 0; index < transactions; index += 1) this.#increment(`${COUNTERS}${this.name}/${index}`);
  }

  resetExtraRequests(): void {
    this.extraRequests = this.probes = 0;
    this.#sent.clear();
  }

  #put(key: string): void {
    const value = this.#newName();
    const calledAt = this.world.now;
    this.#record({ kind: "put", key, value }, async () => {
      const { revision } = (await this.writes.record(key, value, this.client.put(key, value))).header;
      if (calledAt > this.lastPut.calledAt) this.lastPut = { calledAt, revision };
      return { kind: "ok", revision, result: { kind: "put" } };
    });
  }

  #read(key: string): void {
    this.#record({ kind: "range", key }, async () => {
      const { header, keyValues } = await this.client.range(key);
      const kvs = keyValues.map(({ value, createRevision, modRevision, version }) => {
        return { key, value: decodeUtf8(value), createRevision, modRevision, version };
      });
      return { kind: "ok", revision: header.revision, result: { kind: "range", kvs } };
    });
  }

  /** The value of a counter is its count, and the name of the transaction that wrote it. */
  #increment(key: string): void {
    const name = this.#newName();
    const done = this.client.transact(async (tx) => {
      tx.put(key, `${Number.parseInt((await tx.get(key))?.text ?? "0") + 1} ${name}`);
    });
    void this.#outcomeOf(
      done.then(() => ({ kind: "ok" as const })),
      true,
    ).then(({ kind }) => this.increments.set(name, kind));
  }

  /** The calls of a program overlap, so each is a client of its own in the history. */
  #record(request: StoreRequest, call: () => Promise<Outcome>): void {
    const end = this.history.call(this.history.operations.length, request);
    void this.#outcomeOf(call()).then(end);
  }

  async #outcomeOf<T>(call: Promise<T>, isContended = false): Promise<T | Exclude<Outcome, { kind: "ok" }>> {
    const waiting = { since: this.world.now, isContended };
    this.waitingCalls.add(waiting);
    try {
      return await call;
    } catch (error) {
      const { code, outcome } = error as QuorateError;
      const isExpected =
        error instanceof QuorateError && ["UNAVAILABLE", "DEADLINE_EXCEEDED", "ABORTED"].includes(code);
      if (!isExpected) this.errors.push(error);
      if (code !== "ABORTED") this.failedAt = this.world.now;
      return { kind: outcome === "definite" ? "refused" : "unknown", code };
    } finally {
      this.waitingCalls.delete(waiting);
    }
  }

  #newName(): string {
    return `${this.name}-${(this.#nameCount += 1)}`;
  }

  /** Counts the requests of a new connection, and pings its broker as `NatsTransport` does. */
  #instrument(transport: Transport): BrokerConnection {
    this.#connections.push(transport);
    const request = transport.request.bind(transport);
    transport.request = (subject, payload, options, callback) => {
      if (isEcho(options.headers)) this.probes += 1;
      else if (!(groupSubjectOf(subject) ?? subject).endsWith(".batch")) this.extraRequests += 1;
      else
        for (const call of decodeBatchRequest(payload).map(({ bytes }) => binaryString(bytes)))
          if (this.#sent.has(call)) this.extraRequests += 1;
          else this.#sent.add(call);
      request(subject, payload, options, callback);
    };
    const checks = new InstanceChoice({}, transport, this.world.cluster.time);
    const connection = { transport, checks, isPrivate: () => true };
    const pings = new BrokerPings({}, this.world.cluster.time);
    const pinged = {
      isConnected: () => transport.status === "connected",
      ping: () => transport.flush(),
      receivedBytes: () => 0,
      onStale: () => this.#choice.silent(connection),
    };
    pings.add(pinged);
    transport.onStatus((status) => status === "closed" && pings.remove(pinged));
    return connection;
  }
}
