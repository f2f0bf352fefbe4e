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
interface AuthStateWaiter {
  /**
   * The wait ends when the cache reaches this version of the users and roles. If `undefined`, only a
   * linearizable read ends the wait.
   */
  readonly version: number | undefined;
  readonly done: () => void;
}

/**
 * The timeout for a linearizable read of the users and roles, for requests that must also work without a
 * quorum. It is short so that the web UI can show a lost member within two seconds.
 */
const OPTIONAL_QUORUM_TIMEOUT_MS = 250;
/**
 * If the cluster has no users, a new watch waits only this long for a linearizable read of the auth state,
 * and then starts without it.
 */
const READ_WITHOUT_USERS_TIMEOUT_MS = 1000;
/**
 * How long a login waits for a quorum before it falls back to the cached users. The fallback can only issue a
 * health token, which has few permissions.
 */
const LOGIN_TIMEOUT_MS = 1000;
const RETRY_DELAY_MS = 100;
/**
 * How often the users and roles are read. A gateway learns of a change by another gateway within this time.
 */
const REFRESH_INTERVAL_MS = 2000;

/**
 * This gateway's cache of the users and roles. Each caller chooses how fresh the cached state must be. If the
 * state is unknown, no method assumes that authentication is off.
 */
export class AuthView {
  #encodedState: Uint8Array = EMPTY_BYTES;
  /** The cached users and roles, in the form that checks permissions. */
  #access: AccessControl | undefined;
  readonly #changeListeners = new Set<() => void>();
  readonly #waiters = new Set<AuthStateWaiter>();
  #isReading = false;
  #refreshTimer: Timer | undefined;
  #retryTimer: Timer | undefined;
  #isClosed = false;
  /** The cluster's id; 0 until a member has responded. */
  clusterId = 0n;
  /**
   * Called with the digest of the quotas, which members include in each auth response once the cluster
   * version supports quotas. So the gateway notices quota changes without polling separately.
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

  /** Starts to refresh the users and roles periodically. */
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
    this.#changeListeners.add(listener);
    return () => this.#changeListeners.delete(listener);
  }

  /**
   * Provides the cached users and roles, or reads them from any member if none are cached. A stale state is
   * good enough for requests whose permissions the members check again.
   */
  known(done: AccessCallback): void {
    if (this.#access !== undefined) return done({ access: this.#access });
    this.#read("serializable", this.requestTimeoutMs, done, { isRevisionHidden: true });
  }

  /**
   * Provides the users and roles that the gateway's home member has applied. Without a home member, it uses
   * the leader's. This needs no ReadIndex round. The result is still fresh enough to check a caller's
   * credentials: a change that affects logins is acknowledged only after the members have applied it (see
   * {@link whenAllApplied}).
   */
  applied(done: AccessCallback): void {
    const member = this.directory.homeMember ?? this.tracker.leader?.member;
    if (member === undefined) return this.known(done);
    // A learner can't serve a ReadIndex, so `whenAllApplied` doesn't wait for it, and its applied state may
    // be stale.
    if (this.directory.isLearner(member)) return this.recent(done);
    this.queries.status(member, OPTIONAL_QUORUM_TIMEOUT_MS, (status) => {
      const access = this.#access;
      if (access !== undefined && authVersionOf(access.state) === status?.authVersion) done({ access });
      else this.recent(done);
    });
  }

  /**
   * Waits until each member has applied all acknowledged writes. A member that needs longer than
   * `OPTIONAL_QUORUM_TIMEOUT_MS` is skipped.
   */
  whenAllApplied(done: () => void): void {
    const members = this.directory.knownMembers;
    let pendingCount = members.length;
    if (pendingCount === 0) return done();
    for (const member of members)
      this.queries.readBarrier(member, OPTIONAL_QUORUM_TIMEOUT_MS, () => {
        pendingCount -= 1;
        if (pendingCount === 0) done();
      });
  }

  /**
   * Provides the users and roles from a linearizable read if a quorum responds quickly, and otherwise the
   * cached state.
   */
  recent(done: AccessCallback): void {
    if (this.tracker.leader === undefined) return this.known(done);
    this.#read(
      "linearizable",
      OPTIONAL_QUORUM_TIMEOUT_MS,
      (result) => ("code" in result ? this.known(done) : done(result)),
      {
        isRevisionHidden: true,
      },
    );
  }

  /**
   * Reads the users and roles linearizably, so that the result includes every change that was acknowledged
   * before this call.
   */
  current(done: AuthCallback): void {
    this.#read("linearizable", this.requestTimeoutMs, done);
  }

  /**
   * Provides the users and roles for a login. Like {@link recent}, it falls back to the cached state, but it
   * waits longer and reports whether a quorum has responded.
   */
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
   * Reads the users and roles from any member, with a serializable read.
   *
   * @param isRevisionHidden True if the response's header is not sent to a client.
   */
  readAtAnyMember(done: AuthCallback, isRevisionHidden = false): void {
    this.#read("serializable", this.requestTimeoutMs, done, { isRevisionHidden });
  }

  /** True if the cached users and roles have this auth version or a later one. */
  knows(version: number | undefined): boolean {
    return (
      version !== undefined && this.#access !== undefined && authVersionOf(this.#access.state) >= version
    );
  }

  /**
   * Calls `done` once the cached users and roles ({@link access}) include all acknowledged changes. There is
   * no timeout, and all waiting callers share one linearizable read. As in etcd, a cluster without users
   * needs no quorum for this.
   *
   * @param version If set, the wait also ends as soon as the cache has this auth version.
   * @returns A function that cancels the wait.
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
    this.#refreshTimer?.cancel();
    this.#retryTimer?.cancel();
  }

  get #hasNoUsers(): boolean {
    return this.#access?.state.users.size === 0 && !this.#access.state.isEnabled;
  }

  /**
   * Whether a waiter may continue with the cached auth state when no quorum can confirm that state. It may if
   * it asks for no particular auth version, and the cache shows no users and authentication disabled.
   */
  #needsNoQuorum({ version }: AuthStateWaiter): boolean {
    return version === undefined && this.#hasNoUsers;
  }

  #readForWaiters(): void {
    if (this.#isReading || this.#isClosed || this.#waiters.size === 0) return;
    this.#isReading = true;
    const waitersAtReadStart = [...this.#waiters];
    const readAgain = (): void => {
      this.#isReading = false;
      this.#readForWaiters();
    };
    const onResult: AuthCallback = (result) => {
      if (this.#isClosed) return;
      const hasFailed = "code" in result;
      this.#resumeWaiters(
        hasFailed ? waitersAtReadStart.filter((waiter) => this.#needsNoQuorum(waiter)) : waitersAtReadStart,
      );
      if (hasFailed) this.#retryTimer = this.clock.setTimer(RETRY_DELAY_MS, readAgain);
      else readAgain();
    };
    const timeoutMs = this.#hasNoUsers ? READ_WITHOUT_USERS_TIMEOUT_MS : this.requestTimeoutMs;
    this.#read("linearizable", timeoutMs, onResult, { isRevisionHidden: true });
  }

  #resumeWaiters(waiters: readonly AuthStateWaiter[]): void {
    for (const waiter of waiters) if (this.#waiters.delete(waiter)) waiter.done();
  }

  #refreshLater(delayMs: number): void {
    if (this.#isClosed) return;

    this.#refreshTimer = this.clock.setTimer(delayMs, () =>
      this.#read("serializable", this.requestTimeoutMs, () => this.#refreshLater(REFRESH_INTERVAL_MS), {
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
    const accessBeforeRead = this.#access;
    const call: ReadCall = new RoutedCall({
      kind: "auth",
      isRevisionHidden,
      bytes: EMPTY_BYTES,
      startedAt,
      deadline: startedAt + timeoutMs,
      done: (outcome) => {
        if (outcome.kind === "failed") return done(outcome.failure);
        let receivedAuthState: { readonly access: AccessControl; readonly row: Uint8Array } & Pick<
          AuthSnapshot,
          "header"
        >;
        try {
          const {
            header,
            state: encodedState,
            quotaDigest,
          } = decodeMessage("AuthState", quorate.internal.v1.AuthState, outcome.bytes);
          this.clusterId = unsignedId(header?.clusterId ?? 0);
          if (quotaDigest != null) this.onQuotaDigest?.(toSafeCounter(quotaDigest, "quota_digest"));
          const cachedAccess = equalBytes(encodedState, this.#encodedState) ? this.#access : undefined;
          receivedAuthState = {
            access: cachedAccess ?? new AccessControl(decodeAuth(encodedState)),
            row: encodedState,
            header: header ?? {},
          };
        } catch (error) {
          return done(
            definiteFailure("internal", `cannot read the users of the cluster: ${messageOf(error)}`),
          );
        }
        // An auth state that is older than the cached state comes from a lagging member or from a restored
        // cluster. Only a linearizable read can tell which.
        const isOlderThanCache = this.knows(authVersionOf(receivedAuthState.access.state) + 1);
        if (!isOlderThanCache || (reader === "linearizable" && accessBeforeRead === this.#access))
          this.#update(receivedAuthState.access, receivedAuthState.row);
        else if (reader === "serializable") this.recent(() => undefined);
        done({ access: this.#access!, header: receivedAuthState.header });
      },
    });
    this[reader].tell(call);
  }

  #update(access: AccessControl, encodedState: Uint8Array): void {
    if (access === this.#access) return;
    this.#encodedState = new Uint8Array(encodedState);
    this.#access = access;
    // Notify the listeners before resuming the waiters, so that watches which are now forbidden are cancelled
    // before their waiting events are delivered.
    for (const listener of [...this.#changeListeners]) listener();
    const hasNoLeader = this.tracker.leader === undefined;
    this.#resumeWaiters(
      [...this.#waiters].filter(
        (waiter) => this.knows(waiter.version) || (hasNoLeader && this.#needsNoQuorum(waiter)),
      ),
    );
  }
}
