import { EMPTY_BYTES, equalBytes, type ActorRef, type Clock, type Timer, messageOf } from "@quorate/base";
import { AccessControl, authVersionOf, decodeAuth } from "@quorate/auth";
import { toSafeCounter, decodeMessage, quorate, unsignedId, type etcdserverpb } from "@quorate/protocol";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { MemberDirectory } from "../../routing/member-directory";
import type { NodeQueries } from "../../routing/node-queries";
import { RoutedCall, type ReadCall } from "../../call/routed-call";

/** The users and roles at one moment. */
export interface AuthSnapshot {
  readonly access: AccessControl;
  readonly header: etcdserverpb.ResponseHeader.$Properties;
}

export type AuthCallback = (result: AuthSnapshot | RequestFailure) => void;

export type AccessCallback = (result: Pick<AuthSnapshot, "access"> | RequestFailure) => void;

/** A caller that waits for newer users and roles. */
interface Waiter {
  /** The version that satisfies the waiter. `undefined`: only a linearizable read does. */
  readonly version: number | undefined;
  readonly done: () => void;
}

/**
 * How long a request that must work without a quorum waits for one. It is short so that the web UI shows a
 * lost member within two seconds.
 */
const RECENT_TIMEOUT_MS = 250;
/** How long a watch in a cluster without users waits for a quorum. */
const NO_USERS_TIMEOUT_MS = 1000;
/** How long a login for a health token waits for a quorum. */
const LOGIN_TIMEOUT_MS = 1000;
const RETRY_MS = 100;
/**
 * How often the users and roles are read. A gateway learns of a change by another gateway within this time.
 */
const REFRESH_MS = 2000;

/**
 * This gateway's cache of the users and roles. Callers choose how fresh they must be. No method treats an
 * unknown state as "authentication is off".
 */
export class AuthView {
  #encodedState: Uint8Array = EMPTY_BYTES;
  #access: AccessControl | undefined;
  readonly #listeners = new Set<() => void>();
  readonly #waiters = new Set<Waiter>();
  #isReading = false;
  #timer: Timer | undefined;
  #retry: Timer | undefined;
  #isClosed = false;
  /** The cluster's id; 0 until a member has responded. */
  clusterId = 0n;
  /**
   * Is called with the quota digest of each response, once the cluster version supports quotas. So following
   * them needs no reads of its own.
   */
  onQuotaDigest: ((digest: number) => void) | undefined;

  constructor(
    private readonly requestTimeoutMs: number,
    private readonly clock: Clock,
    private readonly linearizable: ActorRef<ReadCall>,
    private readonly serializable: ActorRef<ReadCall>,
    private readonly tracker: Pick<LeaderTracker, "leader" | "isLeaderMissing">,
    private readonly directory: Pick<MemberDirectory, "homeMember" | "knownMembers" | "isLearner">,
    private readonly queries: Pick<NodeQueries, "status" | "readBarrier">,
  ) {}

  /** Begins to follow changes. */
  start(): void {
    this.#refreshLater(0);
  }

  /** The last known users and roles; `undefined` until a member has responded. */
  get access(): AccessControl | undefined {
    return this.#access;
  }

  /**
   * Calls `listener` after each change of users or roles, and when authentication is turned on or off.
   * Returns a function that unsubscribes.
   */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Provides the last known users and roles, or else those of any member. That is enough for requests that
   * members check again.
   */
  known(done: AccessCallback): void {
    if (this.#access !== undefined) return done({ access: this.#access });
    this.#read("serializable", this.requestTimeoutMs, done, { isRevisionHidden: true });
  }

  /**
   * Provides the users and roles that the home member has applied, or else the leader. This needs no round of
   * heartbeats. For checking a login it is as good as {@link recent}, because a change that affects logins
   * waits for {@link whenAllApplied}.
   */
  applied(done: AccessCallback): void {
    const member = this.directory.homeMember ?? this.tracker.leader?.member;
    if (member === undefined) return this.known(done);
    // A learner has no read index, so no change waits for it.
    if (this.directory.isLearner(member)) return this.recent(done);
    this.queries.status(member, RECENT_TIMEOUT_MS, (status) => {
      const access = this.#access;
      if (access !== undefined && authVersionOf(access.state) === status?.authVersion) done({ access });
      else this.recent(done);
    });
  }

  /**
   * Waits until each member has applied all acknowledged writes. A member that is too slow for {@link recent}
   * is skipped.
   */
  whenAllApplied(done: () => void): void {
    const members = this.directory.knownMembers;
    let pendingCount = members.length;
    if (pendingCount === 0) return done();
    for (const member of members)
      this.queries.readBarrier(member, RECENT_TIMEOUT_MS, () => {
        pendingCount -= 1;
        if (pendingCount === 0) done();
      });
  }

  /** Like {@link current} if a quorum responds soon, otherwise like {@link known}. */
  recent(done: AccessCallback): void {
    if (this.tracker.leader === undefined) return this.known(done);
    this.#read(
      "linearizable",
      RECENT_TIMEOUT_MS,
      (result) => ("code" in result ? this.known(done) : done(result)),
      {
        isRevisionHidden: true,
      },
    );
  }

  /** Reads the users and roles, with everything that the cluster has acknowledged before this call. */
  current(done: AuthCallback): void {
    this.#read("linearizable", this.requestTimeoutMs, done);
  }

  /** Like {@link recent}, for a login: it waits longer, and reports whether a quorum has responded. */
  currentOrKnown(done: (result: AuthSnapshot | RequestFailure, isCurrent: boolean) => void): void {
    const fallBackToKnown = (): void =>
      this.known((result) => done("code" in result ? result : { ...result, header: {} }, false));
    if (this.tracker.isLeaderMissing) return fallBackToKnown();
    // The timeout is needed because a killed leader still counts as the leader until a write to it fails.
    this.#read("linearizable", LOGIN_TIMEOUT_MS, (result) =>
      "code" in result ? fallBackToKnown() : done(result, true),
    );
  }

  /**
   * Reads the users and roles at any member.
   *
   * @param isRevisionHidden True if no client gets the header.
   */
  readAtAnyMember(done: AuthCallback, isRevisionHidden = false): void {
    this.#read("serializable", this.requestTimeoutMs, done, { isRevisionHidden });
  }

  /** True if {@link access} has this version or a later one. */
  knows(version: number | undefined): boolean {
    return (
      version !== undefined && this.#access !== undefined && authVersionOf(this.#access.state) >= version
    );
  }

  /**
   * Calls `done` when {@link access} is as fresh as after {@link current}, however long that takes. All who
   * wait share one read. As in etcd, a cluster without users needs no quorum for it.
   *
   * @param version A version that is fresh enough, too.
   * @returns A function that ends the wait.
   */
  whenCurrent(version: number | undefined, done: () => void): () => void {
    const waiter = { version, done };
    const hasNoLeader = this.tracker.leader === undefined;
    if (this.knows(version) || (hasNoLeader && this.#needsNoQuorum(waiter))) done();
    else {
      this.#waiters.add(waiter);
      this.#readForWaiters();
    }
    return () => this.#waiters.delete(waiter);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#retry?.cancel();
  }

  get #hasNoUsers(): boolean {
    return this.#access?.state.users.size === 0 && !this.#access.state.isEnabled;
  }

  #needsNoQuorum({ version }: Waiter): boolean {
    return version === undefined && this.#hasNoUsers;
  }

  #readForWaiters(): void {
    if (this.#isReading || this.#isClosed || this.#waiters.size === 0) return;
    this.#isReading = true;
    const coveredWaiters = [...this.#waiters];
    const readAgain = (): void => {
      this.#isReading = false;
      this.#readForWaiters();
    };
    const onResult: AuthCallback = (result) => {
      if (this.#isClosed) return;
      const hasFailed = "code" in result;
      this.#release(
        hasFailed ? coveredWaiters.filter((waiter) => this.#needsNoQuorum(waiter)) : coveredWaiters,
      );
      if (hasFailed) this.#retry = this.clock.setTimer(RETRY_MS, readAgain);
      else readAgain();
    };
    const timeoutMs = this.#hasNoUsers ? NO_USERS_TIMEOUT_MS : this.requestTimeoutMs;
    this.#read("linearizable", timeoutMs, onResult, { isRevisionHidden: true });
  }

  #release(waiters: readonly Waiter[]): void {
    for (const waiter of waiters) if (this.#waiters.delete(waiter)) waiter.done();
  }

  #refreshLater(delayMs: number): void {
    if (this.#isClosed) return;

    this.#timer = this.clock.setTimer(delayMs, () =>
      this.#read("serializable", this.requestTimeoutMs, () => this.#refreshLater(REFRESH_MS), {
        isRevisionHidden: true,
      }),
    );
  }

  #read(
    reader: "linearizable" | "serializable",
    timeoutMs: number,
    done: AuthCallback,
    { isRevisionHidden = false } = {},
  ): void {
    const startedAt = this.clock.now();
    const before = this.#access;
    const call: ReadCall = new RoutedCall({
      kind: "auth",
      isRevisionHidden,
      bytes: EMPTY_BYTES,
      startedAt,
      deadline: startedAt + timeoutMs,
      done: (outcome) => {
        if (outcome.kind === "failed") return done(outcome.failure);
        let received: { readonly access: AccessControl; readonly row: Uint8Array } & Pick<
          AuthSnapshot,
          "header"
        >;
        try {
          const {
            header,
            state: row,
            quotaDigest,
          } = decodeMessage("AuthState", quorate.internal.v1.AuthState, outcome.bytes);
          this.clusterId = unsignedId(header?.clusterId ?? 0);
          if (quotaDigest != null) this.onQuotaDigest?.(toSafeCounter(quotaDigest, "quota_digest"));
          const cached = equalBytes(row, this.#encodedState) ? this.#access : undefined;
          received = { access: cached ?? new AccessControl(decodeAuth(row)), row, header: header ?? {} };
        } catch (error) {
          return done(
            definiteFailure("internal", `cannot read the users of the cluster: ${messageOf(error)}`),
          );
        }
        // Older users come from a member that lags, or from a restored cluster. Only a linearizable read
        // tells which.
        const isOlder = this.knows(authVersionOf(received.access.state) + 1);
        if (!isOlder || (reader === "linearizable" && before === this.#access))
          this.#update(received.access, received.row);
        else if (reader === "serializable") this.recent(() => undefined);
        done({ access: this.#access!, header: received.header });
      },
    });
    this[reader].tell(call);
  }

  #update(access: AccessControl, encodedState: Uint8Array): void {
    if (access === this.#access) return;
    this.#encodedState = new Uint8Array(encodedState);
    this.#access = access;
    // Forbidden watches end before their events are released.
    for (const listener of [...this.#listeners]) listener();
    const hasNoLeader = this.tracker.leader === undefined;
    this.#release(
      [...this.#waiters].filter(
        (waiter) => this.knows(waiter.version) || (hasNoLeader && this.#needsNoQuorum(waiter)),
      ),
    );
  }
}
