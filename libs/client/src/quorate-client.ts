import { randomBytes } from "node:crypto";
import { type Clock, type Scheduler, systemClock, systemScheduler } from "@quorate/base";
import {
  ANONYMOUS_INBOX,
  decodeMessage,
  encodeAlarmRequest,
  etcdserverpb,
  isLongRange,
  parseClusterName,
  PublicSubjects,
  serviceHeaders,
  tryDecode,
  wireId,
  withQuotaMarginFlag,
  withOfferRequest,
  type BatchCall,
} from "@quorate/protocol";
import { ClusterAuth, type SendAuth } from "./admin/cluster-auth";
import { toBytes, describeValue, copyIfBytes, type Bytes } from "./values/bytes";
import { Bucket } from "./bucket/bucket";
import { isSchema, type Schema } from "./bucket/schema";
import { ClientSpans } from "./calls/client-spans";
import { CallSender, type Call, type CallSenderOptions } from "./calls/call-sender";
import type { ClientTransport } from "./calls/client-transport";
import type { WrittenKeys } from "./calls/write-order";
import { createHealthCheck } from "./calls/health-check";
import { ClusterQuotas } from "./admin/cluster-quotas";
import { ClusterInspection } from "./admin/cluster-inspection";
import { deleteIf, putIf, type WriteConditions } from "./kv/conditional-write";
import { absoluteGuard, withAbsoluteGuards, type GuardOptions } from "./kv/guard";
import { withDefaultName } from "./connection/connect";
import {
  checkConnectOptions,
  type ClientOptions,
  type ConnectOptions,
  type SharedConnectOptions,
} from "./connection/connect-options";
import { closedConnectionError } from "./connection/closed-connection";
import { ServiceRequests } from "./connection/service-requests";
import { connectToCluster } from "./connection/find-cluster";
import { withJson } from "./json";
import { clientClosedError, invalidArgument, QuorateError } from "./errors";
import { ExpiringLeases, rejectSharedLease, type TimeToLiveOptions } from "./kv/expiring-leases";
import { readDeletedKeys, type DeletedKeys, type DeletedKeysOptions } from "./history/deleted-keys";
import {
  readKeyHistory,
  type HistoryOptions,
  type KeyHistory,
  type HistorySource,
} from "./history/key-history";
import { withTimes } from "./history/with-times";
import { eventBatches, type EventSpan } from "./history/event-batches";
import { PastEventsReader } from "./history/past-events";
import { Informer, type InformerOptions } from "./informer/informer";
import { exactly, type KeyRange, toKeyRange } from "./values/key-range";
import type { KeyValue } from "./values/key-value";
import { Lease } from "./kv/lease";
import type { RequestLogin } from "./calls/login-session";
import { checkCredentialsSource, Login } from "./login/login";
import { ClusterMembership } from "./admin/cluster-membership";
import { KeySpace } from "./kv/key-space";
import { CALLS, checkPrefixOptions, checkTxnOptions } from "./client-calls";
import { SECONDS } from "./calls/options";
import { PLAIN_CALL, type CallOptions } from "./calls/pending-call";
import { LooseEnds } from "./queue/loose-ends";
import { Queue, type QueueOptions, type TypedQueue } from "./queue/queue";
import { createWallClock } from "./queue/wall-clock";
import { WorkerLease } from "./queue/worker-lease";
import { Election } from "./recipes/election";
import { Mutex } from "./recipes/mutex";
import type { RecipeOptions } from "./recipes/recipe-dependencies";
import { rangePages, rejectIfPrefix, type ListOptions, type RangeCall } from "./kv/range-pages";
import { isRefusal } from "./calls/refusals";
import { retryWithBackoff } from "./calls/retry-with-backoff";
import {
  deleteRangeRequest,
  putRequest,
  OFFER,
  rangeRequest,
  type OfferOptions,
  type CreateOptions,
  type DeleteOptions,
  type PutOptions,
  type RangeOptions,
  type ReadOptions,
} from "./kv/requests";
import {
  alarmList,
  deleteResult,
  leaseIds,
  leaseTimeToLive,
  leaseTtl,
  memberList,
  memberStatus,
  putResult,
  decodeHeader,
  rangeResult,
  transactionResult,
  type DeleteResult,
  type LeaseGrant,
  type LeaseRenewal,
  type LeaseTimeToLive,
  type Member,
  type Alarm,
  type MemberStatus,
  type PutResult,
  type RangeResult,
  type TransactionResult,
} from "./values/results";
import { Session } from "./session/session";
import { Markers } from "./transact/markers";
import type { TransactDependencies } from "./transact/attempts";
import { Contention } from "./transact/contention";
import { KeyQueues } from "./transact/key-queues";
import { transact, TRANSACT, type TransactOptions } from "./transact/transact";
import type { Transaction } from "./transact/transaction-scope";
import {
  checkPlan,
  isSerializable,
  SEND_AS_GIVEN,
  withQuorumRead,
  keysWrittenBy,
  operation,
  TransactionBuilder,
  transactionRequest,
  hasWrites,
  type TransactionPlan,
} from "./kv/transaction";
import { CallPolicy, type LeaderSearch } from "./policy/call-policy";
import { KnownStore } from "./watch/restore-check";
import { StartingWatches } from "./watch/starting-watches";
import {
  Watch,
  type WatchDependencies,
  type WatchedRanges,
  type WatchEvent,
  type WatchOptions,
} from "./watch/watch";
import { requireId, requireWholeNumber } from "./values/whole-number";

export interface ClientDependencies {
  /** An open transport. `close` doesn't close it. */
  readonly transport: ClientTransport;
  /** Sends the client's request messages and returns their responses. Default: `transport`. */
  readonly requests?: Pick<ClientTransport, "request"> | undefined;
  /** The source of time and timers. Default: the system's clock. */
  readonly clock?: Clock | undefined;
  /** Defers work, such as sending a batch of calls. Default: the system's scheduler. */
  readonly scheduler?: Scheduler | undefined;
  /** Returns 64 random bits at each call. They identify the streams of watches. */
  readonly randomId?: (() => bigint) | undefined;
  /** The prefix of the subjects on which the broker lets this client receive. Default: `_INBOX`. */
  readonly inboxPrefix?: string | undefined;
  /**
   * Checks whether the transport is private enough for a password or token. Returns an error if others could
   * read the secret, and otherwise `undefined`. Default: the transport counts as private.
   */
  readonly secrecy?: (() => QuorateError | undefined) | undefined;
  /** @internal Moves `transport` to a broker that reaches the leader. */
  readonly choice?: LeaderSearch | undefined;
  /**
   * @internal Keeps the client at its broker even if no leader can be reached there. An operator's tools must
   *   be able to examine a member that has lost quorum.
   */
  readonly staysWithoutLeader?: boolean;
  /**
   * @internal Lets the client renew or revoke any lease, even one that is shared by keys with a TTL. For
   *   the operator's tools.
   */
  readonly changesSharedLeases?: boolean;
}

/**
 * Describes a client that is a view of a root client. The view sees only some keys, and shares everything
 * else with the root client.
 */
interface Namespace {
  readonly root: QuorateClient;
  /** The keys that the view sees: all keys, or those under a prefix. */
  readonly keys: KeySpace;
  /**
   * The client on whose behalf the view acts. If this is set, the view is closed with that client, and the
   * view's writes may use the quota margin (headroom beyond the space quota).
   */
  readonly marginOf?: QuorateClient;
  /** If true, the view still works while the client in `marginOf` is being closed. */
  readonly outlastsClose?: boolean;
}

/** The parts that a client shares with all its namespaces. */
interface SharedParts {
  readonly login: Login | undefined;
  readonly sender: CallSender;
  /** Creates the tracing spans of calls. */
  readonly spans: ClientSpans;
  /** The pool of commit markers: keys that show whether a transaction took effect if its response is lost. */
  readonly markers: Markers;
  /** The queues in which this client's transactions wait for a key that several of them change. */
  readonly keyQueues: KeyQueues;
  /** Estimates how much transactions conflict with other clients, to choose their backoff. */
  readonly contention: Contention;
  /** Provides the leases that are shared by keys with the same TTL. */
  readonly expiring: ExpiringLeases;
  /** The same for the transactions of queue workers. These leases are granted even if the store is full. */
  readonly expiringInMargin: ExpiringLeases;
  readonly policy: CallPolicy;
  /** The cluster id and revision that the client has last seen. Watches use them to detect a restore. */
  readonly knownStore: KnownStore;
  /** The watches whose first revision isn't known yet. Writes wait for them, so that they miss no write. */
  readonly startingWatches: StartingWatches;
}

const DEFAULT_TIMEOUT_MS = 5000;
const DEFAULT_SESSION_TTL_SECONDS = 10;
const DEFAULT_PENDING_CALLS_MAX = 65_536;
const READ_CALL_KIND = { writes: false } as const;
const WRITE_CALL_KIND = { writes: true } as const;
const LEASE_CHANGE_CALL_KIND = { writes: true, waitsFor: "log", needsLeader: true, isUrgent: true } as const;
const LEASE_RENEWAL_CALL_KIND = { writes: false, needsLeader: true, isUrgent: true } as const;

/**
 * A client of a cluster, connected through its NATS brokers.
 *
 * Calls of one turn of the event loop are sent together, so `Promise.all` is much faster than one call after
 * another. Writes of one key take effect in the order of their calls. Other calls may take effect in any
 * order, so await each before the next if that matters.
 *
 * A failed call rejects with a {@link QuorateError}; a wait for a lock may also end with a `ClaimLostError`.
 * Reads are retried until their timeout while the cluster is unavailable. Writes wait for a connection and a
 * leader, but are never retried. The error's `outcome` says whether a failed write may have taken effect. A
 * failed write never takes effect after a later write of the same client has succeeded.
 */
export class QuorateClient implements AsyncDisposable {
  /** Changes the members of the cluster and its leader. See also `members`. */
  readonly membership = new ClusterMembership({
    ask: ({ service, method }, request, options, decode) =>
      this.#sendAlone(this.#subjects.api(service, method), request, options, WRITE_CALL_KIND, decode),
  });
  /** Reports the cluster's health, the sources of its load, and which keys use its space. */
  readonly inspection = new ClusterInspection({
    ask: ({ service, method }, request, options, decode) =>
      this.#sendAlone(this.#subjects.api(service, method), request, options, READ_CALL_KIND, decode),
  });
  /** Manages the quotas of prefixes and users. */
  readonly quotas: ClusterQuotas;
  /** Manages users, roles and permissions. */
  readonly auth: ClusterAuth;
  readonly #options: ClientOptions;
  readonly #dependencies: ClientDependencies;
  readonly #timeoutMs: number;
  readonly #subjects: PublicSubjects;
  readonly #transport: ClientTransport;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #randomId: () => bigint;
  readonly #inboxPrefix: string;
  /** The watches, informers and other resources that `close` must dispose of. */
  readonly #openResources: Set<AsyncDisposable>;
  readonly #onClose: () => Promise<void>;
  /**
   * The client that owns the connection. This is the client itself, unless this client is a namespace of
   * another.
   */
  readonly #root: QuorateClient;
  /**
   * The client on whose behalf this client acts. Set only if this client may write beyond the space quota.
   * See `Namespace.marginOf`.
   */
  readonly #quotaMarginOwner: QuorateClient | undefined;
  readonly #worksDuringClose: boolean;
  readonly #keySpace: KeySpace;
  readonly #sharedParts: SharedParts;
  #closed = false;
  /** The error with which the connection has closed for good. Only the root client sets this field. */
  #connectionError: QuorateError | undefined;

  constructor(
    options: ClientOptions,
    dependencies: ClientDependencies,
    onClose: () => Promise<void> = () => Promise.resolve(),
    namespace?: Namespace,
  ) {
    if (dependencies === undefined)
      throw invalidArgument("A client is made by await QuorateClient.connect(options)");
    this.#options = options;
    this.#dependencies = dependencies;
    this.#root = namespace?.root ?? this;
    this.#keySpace = namespace?.keys ?? KeySpace.whole;
    this.#quotaMarginOwner = namespace?.marginOf;
    this.#worksDuringClose = namespace?.outlastsClose === true;
    this.#openResources =
      this.#quotaMarginOwner === undefined ? new Set() : this.#quotaMarginOwner.#openResources;
    this.#timeoutMs = options.timeoutMs ?? DEFAULT_TIMEOUT_MS;
    this.#subjects = new PublicSubjects(parseClusterName(options.cluster));
    this.#transport = dependencies.transport;
    this.#clock = dependencies.clock ?? systemClock;
    this.#scheduler = dependencies.scheduler ?? systemScheduler;
    this.#randomId = dependencies.randomId ?? (() => randomBytes(8).readBigUInt64BE());
    this.#inboxPrefix = dependencies.inboxPrefix ?? ANONYMOUS_INBOX;
    this.#onClose = onClose;
    this.quotas = new ClusterQuotas({ send: this.#createServiceSender("maintenance"), keys: this.#keySpace });
    this.auth = new ClusterAuth({
      send: this.#createServiceSender("auth"),
      secrecy: () => dependencies.secrecy?.(),
      keys: this.#keySpace,
    });
    this.#sharedParts = namespace === undefined ? this.#newSharedParts() : namespace.root.#sharedParts;
  }

  /**
   * Creates a client on a NATS connection that the application has already:
   * `QuorateClient.connect({ connection, cluster: "dev" })`. The client never closes the connection, and ends
   * when the application closes it.
   */
  static connect(
    options: SharedConnectOptions,
    dependencies?: Omit<ClientDependencies, "transport">,
  ): Promise<QuorateClient>;
  /**
   * Connects to the broker. The call doesn't wait for the cluster, so only the first request shows whether
   * the cluster is available.
   *
   * @throws {UnknownClusterError} `cluster` is missing, and the broker has no cluster or several. Or
   *   `checkCluster` is true, and the broker has only other clusters.
   * @throws {ClusterNameError} `cluster` isn't a valid name.
   * @throws {BrokerAccessError} `credentialsFile` or a file of `tls` is invalid.
   * @throws {BrokerUnreachableError} No broker answered in time.
   * @throws {BrokerRefusedError} A broker refused the login.
   */
  static connect(
    options: ConnectOptions,
    dependencies?: Omit<ClientDependencies, "transport">,
  ): Promise<QuorateClient>;
  static async connect(
    options: ConnectOptions | SharedConnectOptions,
    dependencies: Omit<ClientDependencies, "transport"> = {},
  ): Promise<QuorateClient> {
    let connection: Awaited<ReturnType<typeof connectToCluster>>;
    try {
      checkConnectOptions(options);
      checkCredentialsSource(options.credentials);
      connection = await connectToCluster(options, dependencies.clock ?? systemClock);
    } catch (error) {
      // Errors about the broker are thrown by libraries that the client shares with the services. So these
      // errors lack the `toJSON` method of the client's own errors. Add it here.
      throw error instanceof Error ? withJson(error) : error;
    }
    const { cluster, ...connectionParts } = connection;
    const { transport } = connectionParts;
    const clock = dependencies.clock ?? systemClock;
    const requests = new ServiceRequests(connection, new PublicSubjects(parseClusterName(cluster)), clock);
    // The cluster check is skipped if others could read the client's password on this connection. No warning
    // is needed then, because the client's first call reports that problem and its remedy.
    const isSafeToSendRequests = options.credentials === undefined || connection.secrecy() === undefined;
    if (options.checkCluster !== false && isSafeToSendRequests) await requests.warnIfUnresponsive();
    const clientOptions =
      options.cluster === undefined ? { ...options, cluster } : (options as ClientOptions);
    const client = new QuorateClient(
      withDefaultName(clientOptions),
      { ...dependencies, ...connectionParts, requests },
      async () => {
        requests.stopChecking();
        await transport[Symbol.asyncDispose]();
      },
    );
    // Close the client with its connection. Otherwise loops over its watches would wait forever.
    let wasConnected = transport.status === "connected";
    transport.onStatus((status) => {
      if (status !== "closed") return void (wasConnected = status === "connected");
      const sharedConnection = "connection" in options ? options.connection : undefined;
      void closedConnectionError(sharedConnection, wasConnected).then((failure) => {
        if (!client.#closed) client.#connectionError = failure;
        return client.close();
      });
    });
    if (transport.status === "closed") await client.close();
    return client;
  }

  /** The cluster's name, as given to `connect` or discovered by `connect`. */
  get cluster(): string {
    return this.#options.cluster;
  }

  /**
   * Writes a key.
   *
   * @param options.ttlSeconds Deletes the key after this time, unless it is written again. Without a TTL the
   *   next `put` makes the key permanent.
   */
  async put(
    key: Bytes,
    value: Bytes,
    options: PutOptions & TimeToLiveOptions & GuardOptions & CallOptions = {},
  ): Promise<PutResult> {
    const checkedOptions = CALLS.put.check(options);
    if (checkedOptions.guard !== undefined || checkedOptions.keepTtl === true)
      return this.#putIf({ key, verb: "put" }, value, checkedOptions);
    const keyCopy = copyIfBytes(key);
    const request = putRequest(keyCopy, value, checkedOptions);
    if (checkedOptions.ttlSeconds !== undefined) {
      const { ttlSeconds, ...putOptions } = checkedOptions;
      const valueCopy = copyIfBytes(value);
      return this.inOrder(keyCopy, putOptions, (orderedOptions) =>
        this.#sharedParts.expiring.write({ ...orderedOptions, ttlSeconds }, (leaseOptions) =>
          this.put(keyCopy, valueCopy, { ...orderedOptions, ...leaseOptions }),
        ),
      );
    }
    const prefixedRequest = this.#keySpace.request(request);
    const bytes = etcdserverpb.PutRequest.encode(prefixedRequest).finish();
    return this.#write(
      { kind: "put", bytes },
      () => [prefixedRequest],
      checkedOptions,
      (payload) =>
        putResult(this.#keySpace.answer(decodeMessage("PutResponse", etcdserverpb.PutResponse, payload))),
    );
  }

  /**
   * Writes a key that doesn't exist.
   *
   * @throws {KeyConflictError} ALREADY_EXISTS
   */
  async create(
    key: Bytes,
    value: Bytes,
    options: CreateOptions & GuardOptions & CallOptions = {},
  ): Promise<PutResult> {
    return this.#putIf({ key, revision: 0, verb: "create" }, value, CALLS.create.check(options));
  }

  /**
   * Writes a key if it is unchanged since it was read: `update(key, value, read.modRevision)`.
   *
   * The key keeps its TTL or its lease, unless the options say otherwise.
   *
   * @param revision The expected `modRevision` of the key. 0: it must not exist.
   * @throws {KeyConflictError} ABORTED: the key was changed or deleted. Read it again.
   */
  async update(
    key: Bytes,
    value: Bytes,
    revision: number,
    options: CreateOptions & GuardOptions & CallOptions = {},
  ): Promise<PutResult> {
    const checkedOptions = CALLS.update.check(options);
    return this.#putIf(
      { key, revision: requireWholeNumber("revision", revision), verb: "update" },
      value,
      checkedOptions,
    );
  }

  /**
   * Lets a key expire `ttlSeconds` from now, and keeps its value. This call is a write, so it creates a new
   * revision and a watch event.
   *
   * @throws {QuorateError} NOT_FOUND: the key doesn't exist, or has expired.
   */
  async touch(key: Bytes, ttlSeconds: number, options: GuardOptions & CallOptions = {}): Promise<PutResult> {
    const checkedOptions = CALLS.touch.check(options);
    if (!SECONDS.accepts(ttlSeconds))
      throw invalidArgument(`The TTL of touch must be ${SECONDS.mustBe}, not ${describeValue(ttlSeconds)}`);
    try {
      return await this.put(key, "", { ...checkedOptions, ttlSeconds, ignoreValue: true });
    } catch (cause) {
      if (!isRefusal(cause, "key-not-found")) throw cause;
      throw new QuorateError(
        "NOT_FOUND",
        "Cannot touch the key: it doesn't exist, or has expired",
        "definite",
        { cause, failure: "key-not-found" },
      );
    }
  }

  /** Reads one key. Returns `undefined` if it doesn't exist (at the requested revision). */
  async get(
    key: Bytes,
    options: ReadOptions & Pick<RangeOptions, "keysOnly"> & CallOptions = {},
  ): Promise<KeyValue | undefined> {
    const checkedOptions = CALLS.get.check(options);
    const { keyValues } = await this.range(exactly(key), checkedOptions);
    return keyValues[0];
  }

  /**
   * Reads several keys at one revision: `range(prefix("jobs/"), { limit: 100 })`. A string means exactly this
   * key. For many keys see `list`.
   */
  async range(range: Bytes | KeyRange, options: RangeOptions & CallOptions = {}): Promise<RangeResult> {
    options = CALLS.range.check(options);
    const request = rangeRequest(range, options);
    const encoded = etcdserverpb.RangeRequest.encode(this.#keySpace.request(request)).finish();
    // Only a queue worker sets this internal option. It asks the leader for ready jobs that no other worker
    // is about to take.
    const jobOfferRequest = (options as OfferOptions)[OFFER];
    const bytes = jobOfferRequest === undefined ? encoded : withOfferRequest(encoded, jobOfferRequest);
    const { limit = 0, countOnly = false, order, sortBy = "key" } = options;
    const sortOrder = order === "descending" ? "descend" : "none";
    const { rangeEnd } = request;
    const isSlowRange = isLongRange({
      rangeEnd: rangeEnd ?? undefined,
      limit,
      countOnly,
      sortOrder,
      sortTarget: sortBy,
    });
    const decode = (payload: Uint8Array): RangeResult =>
      rangeResult(
        this.#keySpace.answer(decodeMessage("RangeResponse", etcdserverpb.RangeResponse, payload)),
        request,
      );
    this.#assertOpen();
    const needsLeader = options.serializable !== true;
    const waitsFor = isSlowRange ? "itself" : needsLeader ? "read index" : "one member";
    return this.#sharedParts.sender.sendBatched(
      { kind: "range", bytes },
      { writes: false, decode, waitsFor, needsLeader },
      options,
    );
  }

  /**
   * Deletes a key. If it doesn't exist, nothing happens.
   *
   * @param options.revision Deletes the key only if this is the revision of its last change. `undefined` is
   *   refused here, so that a failed lookup of the revision can't make the delete unconditional.
   * @throws {KeyConflictError} ABORTED: the key has another revision, or doesn't exist.
   */
  async delete(
    key: Bytes,
    options: DeleteOptions & {
      readonly revision?: number | undefined;
      readonly modRevision?: number | undefined;
    } & GuardOptions &
      CallOptions = {},
  ): Promise<DeleteResult> {
    const { modRevision, revision = modRevision, ...deleteOptions } = CALLS.delete.check(options);
    if (revision === undefined) return this.deleteRange(exactly(key), deleteOptions);
    if (revision !== (modRevision ?? revision))
      throw invalidArgument("Give either revision or modRevision, which mean the same");
    const { previous, guard, ...callOptions } = deleteOptions;
    const write = operation.delete(key, { previous });
    const conditions = { key, revision, guard: absoluteGuard(guard, this.#keySpace), write };
    return deleteIf({ ...conditions, verb: "delete" }, callOptions, this);
  }

  /**
   * Deletes the keys of a range at one revision. A string means exactly this key. If there are none, the
   * revision doesn't change.
   *
   * @throws {QuorateError} INVALID_ARGUMENT: the range has an empty prefix or end. `everyKey()` and
   *   `startingAt(key)` are the explicit way to give an unbounded range.
   */
  async deleteRange(
    range: Bytes | KeyRange,
    options: DeleteOptions & GuardOptions & CallOptions = {},
  ): Promise<DeleteResult> {
    const { guard, previous, ...callOptions } = CALLS.deleteRange.check(options);
    if (guard !== undefined) {
      const write = operation.deleteRange(range, { previous });
      const conditions = { key: toKeyRange(range).start, guard: absoluteGuard(guard, this.#keySpace), write };
      return deleteIf({ ...conditions, verb: "delete" }, callOptions, this);
    }
    const prefixedRequest = this.#keySpace.request(deleteRangeRequest(range, { previous }));
    const bytes = etcdserverpb.DeleteRangeRequest.encode(prefixedRequest).finish();
    return this.#write(
      { kind: "delete-range", bytes },
      () => [prefixedRequest],
      callOptions,
      (payload) =>
        deleteResult(
          this.#keySpace.answer(
            decodeMessage("DeleteRangeResponse", etcdserverpb.DeleteRangeResponse, payload),
          ),
        ),
    );
  }

  /**
   * Reads the keys of a range one by one: `for await (const keyValue of client.list(prefix("jobs/")))`. All
   * are of one revision, and only a page of them is in memory.
   *
   * @param range A string means exactly this key.
   * @throws {QuorateError} OUT_OF_RANGE: the revision was compacted before the last page. Start again.
   */
  async *list(
    range: Bytes | KeyRange,
    options: ListOptions & CallOptions = {},
  ): AsyncGenerator<KeyValue, undefined> {
    for await (const { keyValues } of this.pages(range, options)) yield* keyValues;
  }

  /**
   * Like `list`, but yields whole pages. All pages have the same `revision`. To miss no change, watch from
   * the following revision.
   */
  async *pages(
    range: Bytes | KeyRange,
    options: ListOptions & CallOptions = {},
  ): AsyncGenerator<RangeResult, undefined> {
    const checkedOptions = CALLS.list.check(options);
    const readRange: RangeCall = (keyRange, rangeOptions) => this.range(keyRange, rangeOptions);
    for await (const page of rangePages(range, checkedOptions, readRange)) {
      if (page.count === 0 && typeof range === "string")
        await rejectIfPrefix(range, checkedOptions, readRange);
      yield page;
    }
  }

  /**
   * Builds a transaction: `txn().if(compare.missing("k")).then(operation.put("k",
   * "v")).else(operation.get("k")).commit()`.
   */
  txn(): TransactionBuilder<CallOptions, TransactionResult>;
  txn(unexpectedOptions?: unknown): TransactionBuilder<CallOptions, TransactionResult> {
    checkTxnOptions(unexpectedOptions);
    return new TransactionBuilder((plan, options = {}) => this.#commit(plan, options));
  }

  /**
   * Deletes old versions that were replaced before `revision`. Reads and watches of earlier revisions fail
   * afterwards.
   *
   * @param options.physical Also waits until the member that answers has freed the space.
   */
  async compact(
    revision: number,
    options: { readonly physical?: boolean | undefined } & CallOptions = {},
  ): Promise<void> {
    CALLS.compact.check(options);
    const request = etcdserverpb.CompactionRequest.encode({
      revision: requireWholeNumber("revision", revision),
      physical: options.physical ?? false,
    }).finish();
    this.#assertOpen();
    return this.#sharedParts.sender.sendBatched(
      { kind: "compact", bytes: request },
      { writes: true, decode: () => undefined, waitsFor: "itself", needsLeader: true },
      options,
    );
  }

  /**
   * Watches keys: `for await (const event of client.watch(prefix("jobs/")))`. To miss nothing after a read,
   * watch from the read's revision plus one.
   *
   * The watch ends when the loop exits, the signal is aborted or the client is closed. It fails with a
   * {@link WatchCompactedError} if the next event was compacted or the store was restored. It also fails if
   * the cluster refuses it for good, as for a missing permission or a future revision, if the broker can't
   * deliver it, as over a service import, or if the connection gives up. It survives outages and failovers.
   *
   * @param ranges One range, or several that don't overlap. A string means exactly this key.
   */
  watch(ranges: WatchedRanges, options: WatchOptions = {}): Watch {
    const watch = new Watch(ranges, options, this.#watchDependencies());
    if (watch.isEnded) return watch;
    this.#trackResource(watch);
    if (watch.starting !== undefined) this.#sharedParts.startingWatches.add(watch.starting);
    return watch;
  }

  /**
   * Caches the decoded keys of a range and keeps them up to date: `await informer.synced`, then
   * `informer.get(key)` and `for await (const event of informer.events())`.
   *
   * The informer ends when it is closed, its signal is aborted or the client is closed. It fails with an
   * {@link InformerFullError} if it outgrows its limit. It also fails if the cluster refuses to read the
   * range.
   *
   * @param range A string means exactly this key.
   */
  informer<T>(range: Bytes | KeyRange, options: InformerOptions<T>): Informer<T> {
    const informer = new Informer<T>(range, options, {
      ...this.#watchDependencies(),
      range: (keyRange, rangeOptions) => this.range(keyRange, rangeOptions),
    });
    if (!informer.isEnded) this.#trackResource(informer);
    return informer;
  }

  /** Returns the status of the member that answers. */
  async status(options: CallOptions = {}): Promise<MemberStatus> {
    const request = etcdserverpb.StatusRequest.encode({}).finish();
    return this.#sendAlone(
      this.#subjects.api("maintenance", "status"),
      request,
      options,
      READ_CALL_KIND,
      (payload) => memberStatus(decodeMessage("StatusResponse", etcdserverpb.StatusResponse, payload)),
    );
  }

  /** Returns the active alarms. */
  async alarms(options: CallOptions = {}): Promise<Alarm[]> {
    const request = etcdserverpb.AlarmRequest.encode({}).finish();
    return this.#sendAlone(
      this.#subjects.api("maintenance", "alarm"),
      request,
      options,
      READ_CALL_KIND,
      (payload) => alarmList(decodeMessage("AlarmResponse", etcdserverpb.AlarmResponse, payload)),
    );
  }

  /** Deactivates an alarm. Does nothing if it isn't active. */
  async disarm({ type, memberId }: Alarm, options: CallOptions = {}): Promise<void> {
    const request = encodeAlarmRequest({
      action: "deactivate",
      type: type === "NOSPACE" ? "no-space" : "corrupt",
      memberId,
    });
    return this.#sendAlone(
      this.#subjects.api("maintenance", "alarm"),
      request,
      options,
      WRITE_CALL_KIND,
      () => undefined,
    );
  }

  /**
   * Returns all members, confirmed by a quorum. With `serializable`, one member answers alone, and its list
   * may be stale.
   */
  async members(options: Pick<ReadOptions, "serializable"> & CallOptions = {}): Promise<Member[]> {
    const { serializable, timeoutMs, signal, onHeader } = CALLS.members.check(options);
    const callOptions = { timeoutMs, signal, onHeader };
    const request = etcdserverpb.MemberListRequest.encode({ linearizable: serializable !== true }).finish();
    return this.#sendAlone(
      this.#subjects.api("cluster", "memberlist"),
      request,
      callOptions,
      READ_CALL_KIND,
      (payload) => memberList(decodeMessage("MemberListResponse", etcdserverpb.MemberListResponse, payload)),
    );
  }

  /**
   * Grants a lease and renews it until it is disposed of. Disposing of it revokes the lease and deletes its
   * keys.
   *
   * @param ttlSeconds Seconds until the lease expires after the client has died. The cluster raises it to its
   *   minimum.
   */
  async lease(ttlSeconds: number, options: CallOptions = {}): Promise<Lease> {
    const grantedAt = this.#clock.now();
    const grant = await this.grantLease(ttlSeconds, options);
    const leaseCalls = {
      keepAliveOnce: (id: bigint, callOptions: CallOptions) =>
        this.#sharedParts.spans.inBackground(() => this.keepAliveOnce(id, callOptions)),
      revoke: (id: bigint) => this.#revokeOwnLease(id),
    };
    return new Lease({ ...grant, grantedAt }, { clock: this.#clock, calls: leaseCalls });
  }

  /**
   * Returns a lock that all clients of the cluster share by its name:
   * `await using lock = await client.mutex("locks/nightly").lock()`. Clients of etcd's lock recipe can take
   * part.
   */
  mutex(name: Bytes, options: RecipeOptions = {}): Mutex {
    return new Mutex(name, CALLS.mutex.check(options), {
      client: this,
      clock: this.#clock,
      keySpace: this.#keySpace,
    });
  }

  /** Returns an election, which has one leader at a time. Its name has the same rules as that of a mutex. */
  election(name: Bytes, options: RecipeOptions = {}): Election {
    return new Election(name, CALLS.election.check(options), this.#transactDependencies());
  }

  /**
   * Returns a work queue whose JSON payloads are validated by `schema`, like the values of a bucket. A worker
   * finds the payload in `job.data`.
   */
  queue<S extends Schema>(name: string, schema: S, options?: QueueOptions): TypedQueue<S>;
  /**
   * Returns a work queue that all clients of the cluster share by its name: `await queue.add({ to: "ann" })`,
   * and `await queue.work(handler)`. No other keys may start with the name and a slash. Reuse the returned
   * object, because its jobs share one lease.
   *
   * @throws {QuorateError} INVALID_ARGUMENT: the keys of this name would be among those of another queue, as
   *   with `mails/delayed`.
   */
  queue(name: string, options?: QueueOptions): Queue;
  queue(name: string, schemaOrOptions: Schema | QueueOptions = {}, optionsAfterSchema?: QueueOptions): Queue {
    if (optionsAfterSchema !== undefined && !isSchema(schemaOrOptions))
      throw invalidArgument(
        "A typed queue needs a schema: an object with a parse function, or a Standard Schema",
      );
    const [schema, options] = isSchema(schemaOrOptions)
      ? [schemaOrOptions, optionsAfterSchema ?? {}]
      : [undefined, schemaOrOptions];
    return new Queue(name, options, {
      ...this.#transactDependencies(),
      schema,
      workerClient: this.#withQuotaMargin(),
      closingClient: this.#withQuotaMargin(true),
      wallClock: createWallClock(this.#dependencies.clock),
      spans: this.#sharedParts.spans,
      scheduler: this.#scheduler,
      opened: (resource) => this.#trackResource(resource),
      ended: this.#watchDependencies().ended,
    });
  }

  /**
   * Grants a lease without renewing it.
   *
   * @param options.id The lease's id. Default: chosen by the cluster.
   */
  async grantLease(
    ttlSeconds: number,
    options: { readonly id?: bigint | undefined } & CallOptions = {},
  ): Promise<LeaseGrant> {
    if (Number.isNaN(Number(ttlSeconds)))
      throw invalidArgument(
        `A lease needs its TTL in seconds, such as lease(10), not ${describeValue(ttlSeconds)}`,
      );
    const { id = 0n, ...callOptions } = CALLS.grantLease.check(options);
    const { LeaseGrantRequest, LeaseGrantResponse } = etcdserverpb;
    const request = LeaseGrantRequest.encode({
      TTL: requireWholeNumber("ttlSeconds", Math.ceil(ttlSeconds)),
      ID: wireId(id),
    }).finish();
    return this.#sendAlone(
      this.#subjects.api("lease", "grant"),
      this.#withQuotaMarginFlagIfAllowed(request),
      callOptions,
      LEASE_CHANGE_CALL_KIND,
      (payload) => leaseTtl(decodeMessage("LeaseGrantResponse", LeaseGrantResponse, payload)),
    );
  }

  /**
   * Revokes a lease and deletes its keys at one revision.
   *
   * @throws {QuorateError} INVALID_ARGUMENT: this lease is shared by keys with a TTL. Delete the key instead.
   */
  async revokeLease(id: bigint, options: CallOptions = {}): Promise<void> {
    this.#checkLeaseId(id, "revoke");
    const request = etcdserverpb.LeaseRevokeRequest.encode({ ID: wireId(id) }).finish();
    return this.#sendAlone(
      this.#subjects.api("lease", "revoke"),
      request,
      options,
      LEASE_CHANGE_CALL_KIND,
      () => undefined,
    );
  }

  /**
   * Renews a lease once. This is safe to repeat, so it has retries like a read.
   *
   * @throws {QuorateError} INVALID_ARGUMENT: this lease is shared by keys with a TTL. Call `touch` instead.
   */
  async keepAliveOnce(id: bigint, options: CallOptions = {}): Promise<LeaseRenewal> {
    this.#checkLeaseId(id, "renew");
    const { LeaseKeepAliveRequest, LeaseKeepAliveResponse } = etcdserverpb;
    const request = LeaseKeepAliveRequest.encode({ ID: wireId(id) }).finish();
    return this.#sendAlone(
      this.#subjects.api("lease", "keepalive"),
      request,
      options,
      LEASE_RENEWAL_CALL_KIND,
      (payload) => leaseTtl(decodeMessage("LeaseKeepAliveResponse", LeaseKeepAliveResponse, payload)),
    );
  }

  /**
   * Reads the remaining TTL. Returns `undefined` if the lease doesn't exist.
   *
   * @param options.keys Also returns the attached keys.
   */
  async timeToLive(
    id: bigint,
    options: { readonly keys?: boolean | undefined } & CallOptions = {},
  ): Promise<LeaseTimeToLive | undefined> {
    const { keys = false, ...callOptions } = CALLS.timeToLive.check(options);
    const { LeaseTimeToLiveRequest, LeaseTimeToLiveResponse } = etcdserverpb;
    const request = LeaseTimeToLiveRequest.encode({
      ID: wireId(requireId(id)),
      keys,
    }).finish();
    return this.#sendAlone(
      this.#subjects.api("lease", "timetolive"),
      request,
      callOptions,
      READ_CALL_KIND,
      (payload) =>
        this.#keySpace.lease(
          leaseTimeToLive(decodeMessage("LeaseTimeToLiveResponse", LeaseTimeToLiveResponse, payload)),
        ),
    );
  }

  /** Returns the ids of all leases, as known to the member that answers. */
  async leases(options: CallOptions = {}): Promise<bigint[]> {
    const request = etcdserverpb.LeaseLeasesRequest.encode({}).finish();
    return this.#sendAlone(
      this.#subjects.api("lease", "leases"),
      request,
      options,
      READ_CALL_KIND,
      (payload) => leaseIds(decodeMessage("LeaseLeasesResponse", etcdserverpb.LeaseLeasesResponse, payload)),
    );
  }

  /**
   * Returns a client of the keys that start with `prefix`, which it sees without the prefix:
   * `client.namespace("app/")`. All of its calls, ranges, watches, locks, transactions, permissions and
   * quotas stay within the namespace. Leases, users, members, alarms and compactions are those of the whole
   * cluster.
   *
   * It shares the connection of this client. Its `close` ends only its own watches and informers.
   *
   * @throws {QuorateError} INVALID_ARGUMENT: the prefix is empty, or a string that ends with a letter or a
   *   digit.
   */
  namespace(prefix: Bytes): QuorateClient;
  namespace(prefix: Bytes, unexpectedOptions?: unknown): QuorateClient {
    checkPrefixOptions(unexpectedOptions);
    const keys = this.#keySpace.within(prefix);
    return new QuorateClient(this.#options, this.#dependencies, undefined, { root: this.#root, keys });
  }

  /**
   * Returns a bucket: a typed view of the keys under `prefix`, whose JSON values are validated by a schema.
   * For example: `client.bucket("jobs/", jobSchema)`.
   *
   * @param schema An object with a `parse` function, or a Standard Schema, such as those of Zod, Valibot and
   *   ArkType.
   * @throws {QuorateError} INVALID_ARGUMENT: the prefix is not valid for a namespace, or the schema can't
   *   check values.
   */
  bucket<S extends Schema>(prefix: Bytes, schema: S): Bucket<S>;
  bucket<S extends Schema>(prefix: Bytes, schema: S, unexpectedOptions?: unknown): Bucket<S> {
    checkPrefixOptions(unexpectedOptions);
    return new Bucket(prefix, schema, this.namespace(prefix), { root: this.#root, keys: this.#keySpace });
  }

  /**
   * Runs a function as a serializable transaction with optimistic concurrency control:
   *
   * ```ts
   * const count = await client.transact(async (tx) => {
   *   const next = Number((await tx.get("counter"))?.text ?? 0) + 1;
   *   tx.put("counter", `${next}`);
   *   return next;
   * });
   * ```
   *
   * The writes take effect at one revision, if all that the function has read is unchanged. Otherwise the
   * function is called again, so it should have no other side effects. If a response is lost, the client
   * finds out whether the writes took effect, so they happen once.
   *
   * @returns What the function has returned.
   * @throws {QuorateError} ABORTED: others changed what the function reads until the time or the attempts
   *   were used up.
   */
  async transact<T>(run: (tx: Transaction) => T | Promise<T>, options: TransactOptions = {}): Promise<T> {
    return transact(run, TRANSACT.check(options), this.#transactDependencies());
  }

  /**
   * Starts a session: one lease, renewed until the session is closed, for any number of locks and
   * leaderships. `await using session = await client.session()`, then
   * `session.mutex("locks/nightly").lock()`.
   */
  async session(options: RecipeOptions & CallOptions = {}): Promise<Session> {
    const { ttlSeconds = DEFAULT_SESSION_TTL_SECONDS, ...callOptions } = CALLS.session.check(options);
    const lease = await this.lease(ttlSeconds, callOptions);
    return new Session(lease, this.#transactDependencies());
  }

  /**
   * Returns the uncompacted versions of a key, newest first, including deletes. The cost grows with the
   * number of changes in the whole store since the last compaction.
   */
  async history(key: Bytes, options: HistoryOptions = {}): Promise<KeyHistory> {
    CALLS.history.check(options);
    const history = await readKeyHistory(key, options, this.#historySource());
    if (options.times !== true) return history;
    return { ...history, versions: await withTimes(history.versions, this.inspection, options.signal) };
  }

  /**
   * Returns the keys of a range that were deleted and don't exist now, with the values that they had. The
   * cost grows with all changes in the store since the last compaction.
   *
   * @param options The default `limit` is 10,000.
   */
  async deletedKeys(range: Bytes | KeyRange, options: DeletedKeysOptions = {}): Promise<DeletedKeys> {
    CALLS.deletedKeys.check(options);
    const deletedKeys = await readDeletedKeys(toKeyRange(range), options, this.#historySource());
    if (options.times !== true) return deletedKeys;
    return { ...deletedKeys, keys: await withTimes(deletedKeys.keys, this.inspection, options.signal) };
  }

  /** @internal For the command line: the events of some past revisions, with their previous values. */
  pastEvents(
    range: KeyRange,
    revisionSpan: EventSpan,
    signal: AbortSignal,
  ): AsyncGenerator<readonly WatchEvent[], void> {
    return eventBatches(range, revisionSpan, signal, this.#historySource());
  }

  #historySource(): HistorySource {
    this.#assertOpen();
    const range: HistorySource["range"] = (keyRange, options) => this.range(keyRange, options);
    const read: HistorySource["read"] = (options, receiver) => {
      const reader = new PastEventsReader(options, receiver, { ...this.#watchDependencies(), range });
      if (!reader.isEnded) this.#trackResource(reader);
      return reader;
    };
    return { read, range };
  }

  /**
   * Ends watches and informers, releases the jobs that this client holds, and closes the connection if
   * `connect` opened it. Pending calls are rejected. Idempotent.
   */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#root === this) {
      this.#sharedParts.policy.removeLimits();
      this.#sharedParts.markers.close();
    }
    // End the leases of queue workers first. Otherwise a job's handler could fail because the client is
    // closed, while the worker still holds that job.
    for (const resource of [...this.#openResources])
      if (resource instanceof WorkerLease) resource.end(clientClosedError());
    for (const resource of [...this.#openResources]) await resource[Symbol.asyncDispose]();
    // A write that was called before `close` may have been waiting for a watch to start. The watches have
    // ended now, so let that write be sent.
    if (this.#root === this) await this.#sharedParts.startingWatches.beforeWrite()?.catch(() => undefined);
    await this.#onClose();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #transactDependencies(): TransactDependencies & {
    readonly client: QuorateClient;
    readonly keySpace: KeySpace;
    readonly failure: () => Error | undefined;
    readonly expiring: ExpiringLeases;
  } {
    return {
      client: this,
      root: this.#root,
      failure: () => this.#root.#connectionError,
      mustBeOpen: () => this.#assertOpen(),
      keys: this.#keySpace,
      keySpace: this.#keySpace,
      expiring: this.#sharedParts[this.#quotaMarginOwner === undefined ? "expiring" : "expiringInMargin"],
      markers: this.#sharedParts.markers,
      watchKey: (key, options) => this.#root.watch(exactly(key), options),
      keyQueues: this.#sharedParts.keyQueues,
      contention: this.#sharedParts.contention,
      // A queue worker's client bypasses the limit on concurrent transactions. The worker has taken its jobs
      // already, and shouldn't wait behind new work.
      admission: this.#quotaMarginOwner === undefined ? this.#sharedParts.policy.admission : undefined,
      clock: this.#clock,
      randomId: this.#randomId,
    };
  }

  get #isClosed(): boolean {
    if (this.#worksDuringClose) return false;
    return (this.#quotaMarginOwner ?? this).#closed || this.#root.#closed;
  }

  /** Registers a resource that must be disposed of when this client, or the root client, is closed. */
  #trackResource(resource: AsyncDisposable): void {
    this.#openResources.add(resource);
    this.#root.#openResources.add(resource);
  }

  #assertOpen(): void {
    if (this.#isClosed) throw clientClosedError();
  }

  /**
   * @internal Runs a write that takes several requests, and makes later writes of the same key wait for it.
   *   `write` must pass the options that it gets on to its requests.
   */
  inOrder<T, Options extends object>(
    key: Bytes,
    options: Options,
    write: (options: Options) => Promise<T>,
  ): Promise<T> {
    return this.#sharedParts.sender.inOrder(
      this.#keySpace.request({ key: toBytes(copyIfBytes(key), "key") }),
      options,
      write,
    );
  }

  /** @internal Returns the client's login, for a watch stream that the command line opens itself. */
  watchLogin(): RequestLogin | undefined {
    return this.#sharedParts.login;
  }

  #watchDependencies(): WatchDependencies {
    return {
      transport: this.#transport,
      requests: this.#dependencies.requests,
      spans: this.#sharedParts.spans,
      pace: this.#sharedParts.policy.watchThrottles,
      unserved: this.#sharedParts.policy.watchUnserved,
      store: this.#sharedParts.knownStore,
      subjects: this.#subjects,
      inboxPrefix: this.#inboxPrefix,
      named: serviceHeaders(this.#options.name),
      clock: this.#clock,
      scheduler: this.#scheduler,
      randomId: this.#randomId,
      login: this.#sharedParts.login,
      keys: this.#keySpace,
      mustBeOpen: () => this.#assertOpen(),
      failure: () => this.#root.#connectionError,
      ended: (resource) => {
        this.#openResources.delete(resource);
        this.#root.#openResources.delete(resource);
      },
    };
  }

  /** Revokes a lease that only this client uses, so the call is safe to repeat. */
  #revokeOwnLease(id: bigint): Promise<void> {
    return retryWithBackoff(() => this.revokeLease(id), { clock: this.#clock, retryForMs: this.#timeoutMs });
  }

  #putIf(
    writeConditions: WriteConditions,
    value: Bytes,
    { guard, ...options }: PutOptions & TimeToLiveOptions & GuardOptions & CallOptions,
  ): Promise<PutResult> {
    const dependencies = { client: this, expiring: this.#sharedParts.expiring };
    const conditions = { ...writeConditions, guard: absoluteGuard(guard, this.#keySpace) };
    return this.inOrder(writeConditions.key, options, (orderedOptions) =>
      putIf(conditions, value, orderedOptions, dependencies),
    );
  }

  async #commit(plan: TransactionPlan, options: CallOptions): Promise<TransactionResult> {
    CALLS.commit.check(options);
    checkPlan(plan);
    const givenPlan = this.#keySpace.plan(withAbsoluteGuards(plan));
    const sentPlan = SEND_AS_GIVEN in options ? givenPlan : withQuorumRead(givenPlan);
    const request = transactionRequest(sentPlan);
    const bytes = etcdserverpb.TxnRequest.encode(request).finish();
    const decode = (payload: Uint8Array): TransactionResult => {
      const response = this.#keySpace.answer(decodeMessage("TxnResponse", etcdserverpb.TxnResponse, payload));
      if (sentPlan !== givenPlan) response.responses = [];
      return transactionResult(response, request);
    };
    if (hasWrites(plan))
      return this.#write(
        { kind: "txn", bytes: this.#withQuotaMarginFlagIfAllowed(bytes) },
        () => keysWrittenBy(request),
        options,
        decode,
      );
    this.#assertOpen();
    const needsLeader = !isSerializable(sentPlan);
    const waitsFor = needsLeader ? "read index" : "one member";
    return this.#sharedParts.sender.sendBatched(
      { kind: "txn", bytes },
      { writes: false, decode, waitsFor, needsLeader },
      options,
    );
  }

  /**
   * Reads the store's current revision with an empty transaction, which needs no permission. A member would
   * serve an empty transaction locally. So the request contains a nested transaction, which sends it through
   * the Raft log.
   */
  #readRevision(): Promise<number> {
    const bytes = etcdserverpb.TxnRequest.encode({ success: [{ requestTxn: {} }] }).finish();
    const decode = (payload: Uint8Array): number => decodeHeader(payload).revision;
    const call = { writes: false, decode, waitsFor: "log", needsLeader: true, isUrgent: true } as const;
    return this.#sharedParts.sender.sendBatched({ kind: "txn", bytes }, call, {});
  }

  /** Sends a write in a batch with the other calls of this event loop turn. */
  #write<T>(
    request: BatchCall,
    writtenKeys: () => readonly WrittenKeys[],
    options: CallOptions,
    decode: (payload: Uint8Array) => T,
  ): Promise<T> {
    this.#assertOpen();
    return this.#sharedParts.sender.sendBatched(
      request,
      { writes: true, decode, waitsFor: "log", needsLeader: true, writtenKeys },
      options,
    );
  }

  #createServiceSender(service: "auth" | "maintenance"): SendAuth {
    return (method, request, options, isWrite, decode) =>
      this.#sendAlone(this.#subjects.api(service, method), request, options, { writes: isWrite }, decode);
  }

  /** Sends a call in its own message, outside any batch. */
  async #sendAlone<T>(
    subject: string,
    request: Uint8Array,
    options: CallOptions,
    callKind: Omit<Call<T>, "decode">,
    decode: (payload: Uint8Array) => T,
  ): Promise<T> {
    PLAIN_CALL.check(options);
    this.#assertOpen();
    return this.#sharedParts.sender.sendAlone(subject, request, { ...callKind, decode }, options);
  }

  /**
   * Returns a view of this client whose writes may exceed the space quota, so that workers can drain a queue
   * while the store is full.
   */
  #withQuotaMargin(outlastsClose = false): QuorateClient {
    const namespace = { root: this.#root, keys: this.#keySpace, marginOf: this, outlastsClose };
    return new QuorateClient(this.#options, this.#dependencies, undefined, namespace);
  }

  #checkLeaseId(id: bigint, verb: "renew" | "revoke"): void {
    const leaseId = requireId(id);
    if (this.#dependencies.changesSharedLeases !== true) rejectSharedLease(leaseId, verb);
  }

  #withQuotaMarginFlagIfAllowed(request: Uint8Array): Uint8Array {
    return this.#quotaMarginOwner === undefined ? request : withQuotaMarginFlag(request);
  }

  #newSharedParts(): SharedParts {
    const spans = new ClientSpans(this.#options);
    const login = this.#newLogin(spans);
    const { choice: brokerChoice, staysWithoutLeader = false } = this.#dependencies;
    const { name, pendingCallsMax = DEFAULT_PENDING_CALLS_MAX } = this.#options;
    const senderOptions = {
      subjects: this.#subjects,
      timeoutMs: this.#timeoutMs,
      pendingCallsMax,
      named: serviceHeaders(name),
    };
    const policy = new CallPolicy(
      { pendingCallsMax, healthCheck: createHealthCheck(senderOptions, login) },
      staysWithoutLeader ? undefined : brokerChoice,
      this.#clock,
    );
    const knownStore = new KnownStore(() => this.#readRevision());
    const newExpiringLeases = (client: () => QuorateClient): ExpiringLeases =>
      new ExpiringLeases(
        (ttlSeconds, id) => client().grantLease(ttlSeconds, { id }),
        this.#randomId,
        this.#clock,
        this.#timeoutMs,
      );
    return {
      login,
      spans,
      policy,
      knownStore,
      sender: this.#newSender(senderOptions, { login, spans, policy, knownStore }),
      markers: new Markers(
        () => this.#withQuotaMargin(),
        this.#clock,
        () => login?.user,
        (task) => spans.inBackground(task),
      ),
      keyQueues: new KeyQueues(this.#scheduler),
      contention: new Contention(this.#clock),
      expiring: newExpiringLeases(() => this),
      expiringInMargin: newExpiringLeases(() => this.#withQuotaMargin()),
      startingWatches: new StartingWatches(this.#clock, () => this.#readRevision()),
    };
  }

  #newLogin(spans: ClientSpans): Login | undefined {
    const { credentials } = this.#options;
    checkCredentialsSource(credentials);
    if (credentials === undefined) return undefined;
    const subject = this.#subjects.api("auth", "authenticate");
    return new Login(
      {
        credentials,
        subject,
        timeoutMs: this.#timeoutMs,
        named: serviceHeaders(this.#options.name),
        traceparent: () => spans.context(),
      },
      this.#dependencies.requests ?? this.#transport,
      this.#clock,
      this.#dependencies.secrecy,
    );
  }

  #newSender(
    options: CallSenderOptions,
    { login, spans, policy, knownStore }: Pick<SharedParts, "login" | "spans" | "policy" | "knownStore">,
  ): CallSender {
    return new CallSender(options, {
      transport: this.#dependencies.requests ?? this.#transport,
      clock: this.#clock,
      scheduler: this.#scheduler,
      login,
      spans,
      policy,
      onResponse: (response) => (knownStore.last = tryDecode(decodeHeader, response)),
      // A client that is being closed must still send requests while its work queues are releasing their
      // jobs.
      isClosed: () =>
        this.#closed && ![...this.#openResources].some((resource) => resource instanceof LooseEnds),
      beforeWrite: () => this.#sharedParts.startingWatches.beforeWrite(),
    });
  }
}
