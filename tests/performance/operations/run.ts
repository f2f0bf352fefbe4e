import type { MemberPlan } from "../../harness/member-cluster";
import { GrpcCalls } from "./grpc-calls";
import type { Store } from "./store";

let prefixes = 0;

/**
 * The clients of one measurement in one store. Each measurement has its own connections, so that its watchers
 * end with it, and so does its load after a timeout.
 */
export class Run implements AsyncDisposable {
  /** A prefix that no other run uses. */
  readonly prefix = `run-${(prefixes += 1)}/`;
  readonly cleanUp = new AsyncDisposableStack();
  readonly #ended = new AbortController();
  #members: readonly MemberPlan[];

  readonly grpc: GrpcCalls;

  constructor(readonly store: Store) {
    this.#members = store.members;
    this.grpc = this.cleanUp.use(new GrpcCalls());
  }

  /** The first one serves a single client. */
  get members(): readonly MemberPlan[] {
    return this.#members;
  }

  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /**
   * Connects to all members. In every store, a single client calls the leader in round 0, and the followers
   * in the next rounds.
   */
  async connect(round: number): Promise<void> {
    const all = this.store.members;
    const leads = await Promise.all(all.map(({ address }) => GrpcCalls.isLeader(address)));
    const first = Math.max(0, leads.indexOf(true)) + round;
    this.#members = all.map((_, at) => all[(first + at) % all.length]!);
    await this.grpc.connect(this.#members.map(({ address }) => address));
  }

  /** Makes `calls` calls, of which `callers` run at once. */
  async crowd(
    callers: number,
    calls: number,
    call: (at: number, caller: number) => Promise<unknown>,
  ): Promise<void> {
    let next = 0;
    const work = async (caller: number): Promise<void> => {
      while (next < calls) {
        this.signal.throwIfAborted();
        await call(next++, caller);
      }
    };
    await Promise.all(Array.from({ length: callers }, (_, caller) => work(caller)));
  }

  /** Makes calls one after the other. */
  repeat(calls: number, call: (at: number) => Promise<unknown>): Promise<void> {
    return this.crowd(1, calls, call);
  }

  /** Puts many keys, in transactions of six callers. */
  fill(
    keys: number,
    put: (at: number) => Parameters<GrpcCalls["putAll"]>[0][number],
    txnPuts = 100,
  ): Promise<void> {
    return this.crowd(6, Math.ceil(keys / txnPuts), (txn, caller) => {
      const from = txn * txnPuts;
      const puts = Array.from({ length: Math.min(txnPuts, keys - from) }, (_, at) => put(from + at));
      return this.grpc.putAll(puts, caller);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.abort();
    await this.cleanUp.disposeAsync();
  }
}
