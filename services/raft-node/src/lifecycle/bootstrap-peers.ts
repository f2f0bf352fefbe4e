import type { Clock, Timer } from "@quorate/base";
import type { QueriedInitialMember, InitialMemberResponse } from "@quorate/lifecycle";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { requestOnBootstrapSubject, serveBootstrapSubject } from "../messages/bootstrap-subject";
import { decodeBootstrapResponse, encodeBootstrapResponse, BOOTSTRAP_QUERY } from "./bootstrap-messages";

export interface BootstrapPeersOptions {
  /** This member's id. */
  readonly self: bigint;
  /** Returns the initial members to ask now. */
  readonly others: () => readonly { readonly id: bigint; readonly name: string }[];
  /** Returns this initial member's current response to bootstrap queries. */
  readonly currentResponse: () => InitialMemberResponse;
}

const QUERY_TIMEOUT_MS = 500;
const QUERY_INTERVAL_MS = 300;

/**
 * Exchanges bootstrap queries with the other initial members, over the broker. An instance answers their
 * queries as soon as it is created.
 */
export class BootstrapPeers implements Disposable {
  readonly #subscription: Subscription;
  /** The last known bootstrap state ("empty" or "begun") of each other initial member. */
  readonly #lastStates = new Map<bigint, InitialMemberResponse["kind"] | undefined>();
  #hasPeerChanged = false;
  /** The current wait between two rounds of queries. `end` ends the wait early. */
  #pause: { readonly timer: Timer; readonly end: () => void } | undefined;

  constructor(
    private readonly options: BootstrapPeersOptions,
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly clock: Clock;
    },
  ) {
    this.#subscription = serveBootstrapSubject(
      dependencies,
      options.self,
      ["founders", BOOTSTRAP_QUERY],
      (query, respond) => {
        respond(encodeBootstrapResponse(options.currentResponse()));
        const askerState = query.hasBegun ? "begun" : "empty";
        if (this.#lastStates.get(query.asker) === askerState) return;
        this.#lastStates.set(query.asker, askerState);
        this.#hasPeerChanged = true;
        this.#pause?.end();
      },
    );
  }

  /** Asks all other initial members at once, and waits for half a second at most. */
  async queryAll(): Promise<QueriedInitialMember[]> {
    this.#hasPeerChanged = false;
    return Promise.all(this.options.others().map((other) => this.#queryMember(other)));
  }

  /**
   * Waits briefly before the next query. It returns early when another initial member appears or begins the
   * bootstrap.
   */
  async pause(): Promise<void> {
    if (this.#hasPeerChanged) return;
    await new Promise<void>((resolve) => {
      const endPause = (): void => {
        this.#pause?.timer.cancel();
        this.#pause = undefined;
        resolve();
      };
      this.#pause = { timer: this.dependencies.clock.setTimer(QUERY_INTERVAL_MS, endPause), end: endPause };
    });
  }

  [Symbol.dispose](): void {
    this.#subscription.unsubscribe();
  }

  async #queryMember({
    id,
    name,
  }: {
    readonly id: bigint;
    readonly name: string;
  }): Promise<QueriedInitialMember> {
    const query = { asker: this.options.self, hasBegun: this.options.currentResponse().kind === "begun" };
    const response = await requestOnBootstrapSubject(
      this.dependencies,
      id,
      query,
      decodeBootstrapResponse,
      QUERY_TIMEOUT_MS,
    );
    this.#lastStates.set(id, response?.kind);
    return { id, name, response };
  }
}
