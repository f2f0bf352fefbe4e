import { EMPTY_BYTES, equalBytes, type ActorRef, type Clock, type Timer } from "@quorate/base";
import { AccessControl, decodeAuth } from "@quorate/auth";
import { decodeMessage, quorate, unsignedId, type etcdserverpb } from "@quorate/wire";
import { definite, type RequestFailure } from "../operations/request-failure";
import { RoutedCall, type ReadCall } from "../routing/routed-call";

export interface AuthViewOptions {
  /** How often the users and roles are read. A gateway learns of a change by another gateway within this time. */
  readonly refreshMs: number;
  readonly requestTimeoutMs: number;
}

export interface AuthViewDependencies {
  readonly clock: Clock;
  readonly linearizable: ActorRef<ReadCall>;
  readonly serializable: ActorRef<ReadCall>;
}

/** The users and roles at one moment. */
export interface AuthSnapshot {
  readonly access: AccessControl;
  readonly header: etcdserverpb.ResponseHeader.$Properties;
}

export type AuthReply = (result: AuthSnapshot | RequestFailure) => void;

/**
 * The users and roles as this gateway knows them. Members check each read and write again, with the state to which it belongs. So an old
 * view here can refuse nothing wrongly for long, and can allow nothing that changes data.
 */
export class AuthView {
  #row: Uint8Array = EMPTY_BYTES;
  #access: AccessControl | undefined;
  readonly #listeners = new Set<() => void>();
  #timer: Timer | undefined;
  #isClosed = false;
  /** 0 until a member has answered. */
  clusterId = 0n;

  constructor(
    private readonly options: AuthViewOptions,
    private readonly dependencies: AuthViewDependencies,
  ) {}

  /** Begins to follow changes. */
  start(): void {
    this.#refreshLater(0);
  }

  /** `undefined` until a member has answered. */
  get access(): AccessControl | undefined {
    return this.#access;
  }

  /** Calls `listener` after each change of users, roles, or of whether they count. @returns A function that ends this. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Reads the users and roles, with everything that the cluster has acknowledged before this call. */
  current(reply: AuthReply): void {
    this.#read(this.dependencies.linearizable, reply);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #refreshLater(delayMs: number): void {
    if (this.#isClosed) return;
    this.#timer = this.dependencies.clock.setTimer(delayMs, () =>
      this.#read(this.dependencies.serializable, () => this.#refreshLater(this.options.refreshMs)),
    );
  }

  #read(reader: ActorRef<ReadCall>, reply: AuthReply): void {
    const startedAt = this.dependencies.clock.now();
    const call: ReadCall = new RoutedCall({
      kind: "auth",
      bytes: EMPTY_BYTES,
      startedAt,
      deadline: startedAt + this.options.requestTimeoutMs,
      reply: (outcome) => {
        if (outcome.kind === "failed") return reply(outcome.failure);
        let snapshot: AuthSnapshot;
        try {
          const { header, state } = decodeMessage("AuthState", quorate.internal.v1.AuthState, outcome.bytes);
          this.clusterId = unsignedId(header?.clusterId ?? 0);
          snapshot = { access: this.#note(state), header: header ?? {} };
        } catch (error) {
          return reply(
            definite("internal", `cannot read the users of the cluster: ${(error as Error).message}`),
          );
        }
        reply(snapshot);
      },
    });
    reader.tell(call);
  }

  #note(row: Uint8Array): AccessControl {
    if (this.#access !== undefined && equalBytes(row, this.#row)) return this.#access;
    this.#row = new Uint8Array(row);
    this.#access = new AccessControl(decodeAuth(row));
    // Also after the first answer: a watch may have begun before it.
    for (const listener of [...this.#listeners]) listener();
    return this.#access;
  }
}
