import type { Clock, Scheduler } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";
import type { Tracer } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import type { RespondAs, Subjects } from "@quorate/wire";
import type { LeaseQueryCall, RoutedCall } from "../call/routed-call";
import { LeaderContact } from "./leader-contact";
import { LeaderRequests } from "./leader-requests";
import { LeaderTarget, ReadTargets, type ReadPreference, type ReadTargetsOptions } from "./read-targets";
import { LeaderTracker } from "./leader-tracker";
import type { LeaderTerm, MemberId } from "./leader-view";
import { MemberDirectory } from "./member-directory";
import { NewestRevision } from "./newest-revision";
import { NodeQueries } from "./node-queries";
import { Proposer } from "./proposer";
import {
  LEASE_QUERY,
  LINEARIZABLE_READ,
  longRead,
  Reader,
  SERIALIZABLE_READ,
  type NodeRequestType,
  type ReaderOptions,
} from "./reader";
import { UnresponsiveMembers } from "./unresponsive-members";
import { TimeoutCause } from "./timeout-cause";
import type { CallQueueOptions, QueueLimit } from "./call-queue";

export interface RoutingOptions extends Pick<ReadTargetsOptions, "isLeaderFar"> {
  /** 64 random bits, new at each start. */
  readonly gateway: bigint;
  /** The home member at the start. `directory` has the current one. */
  readonly homeMember: MemberId | undefined;
  /** The nodes' minimum election timeout. */
  readonly electionTimeoutMs: number;
  readonly readPreference: Exclude<ReadPreference, "home">;
  readonly writeBatchesInFlight: number;
  readonly readBatchesInFlight: number;
  /** Calls that may wait in each queue: writes, linearizable reads, serializable reads. */
  readonly queueCallsMax: number;
  /** Bytes of requests that may wait in each queue. */
  readonly queueBytesMax: number;
}

export interface RoutingDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly tracer: Tracer;
  readonly memory?: MemoryPressure | undefined;
  readonly limitReached?: (limit: QueueLimit) => void;
}

type Readers = Readonly<Record<"linearizable" | "serializable", Reader>>;

const LEADER_POLL_MS = 500;
/**
 * How many election timeouts the gateway waits for the first leader. A member starts an election after one to
 * two of them.
 */
const FIRST_ELECTION_TIMEOUTS = 3;
const BATCH_CALLS_MAX = 1024;
const BATCH_BYTES_MAX = 1024 * 1024;
/** A batch waits for its slowest lease, so several may be in flight. */
const LEASE_BATCHES_IN_FLIGHT = 16;
/**
 * The options for reads that take several steps. They share one thread, so more at once would only make each
 * slower. An early second attempt would double the work.
 */
const STEPPED_READ_OPTIONS = { batchesInFlightMax: 2, attemptMs: 4000 };
/** The most leases in one batch that lists their keys. Writes wait while the leader reads them. */
const LISTED_LEASES_MAX = 4;
/** The longest attempt of a large range. Its first slice has 2 MiB, which take long on a slow link. */
const LONG_ATTEMPT_MS_MAX = 32_000;
const BACK_OFF = { firstMs: 10, maxMs: 500 };

/** Finds the leader and the other members, and sends them the calls in batches. */
export class Routing {
  readonly tracker: LeaderTracker;
  readonly leaderContact: LeaderContact;
  readonly timeoutCause: TimeoutCause;
  readonly queries: NodeQueries;
  readonly directory: MemberDirectory;
  readonly newestSeen = new NewestRevision();
  readonly proposer: Proposer;
  readonly leaderRequests: LeaderRequests;
  readonly linearizable: Reader;
  readonly serializable: Reader;
  /** Large ranges have readers of their own, so that short reads don't wait for them. */
  readonly long: Readers;
  /**
   * Sorted ranges and transactions that take many steps go one by one, so that they don't fill the batches of
   * large ranges.
   */
  readonly stepped: Readers;
  /**
   * The readers for the users and roles. They are separate, so that a full queue of reads doesn't keep
   * callers and their renewals from being checked.
   */
  readonly authReaders: Readers;
  readonly leaseReader: Reader<LeaseQueryCall>;
  /**
   * Lists the keys of a lease. That may take seconds, so renewals must not wait for it, and it is repeated
   * only late.
   */
  readonly leaseKeys: Reader<LeaseQueryCall>;
  /** Checks who may renew a lease. */
  readonly leaderState: Reader;
  /**
   * Polls for the jobs of work queues. Only one member can keep their workers apart, so it reads at the
   * leader.
   */
  readonly jobPolls: Reader;
  /**
   * Lists leases. A gateway without a home member asks the leader first, so that a client sees the lease that
   * it has just got.
   */
  readonly leaseLister: Reader;
  readonly #unresponsiveMembers: UnresponsiveMembers;
  readonly #readers: readonly Pick<Reader, "idle" | "isFilling" | "close">[];

  constructor(
    private readonly options: RoutingOptions,
    private readonly dependencies: RoutingDependencies,
  ) {
    const { transport, subjects, clock } = dependencies;
    const { electionTimeoutMs, homeMember } = options;
    const firstElectionMs = FIRST_ELECTION_TIMEOUTS * electionTimeoutMs;
    const tracker = new LeaderTracker(
      LEADER_POLL_MS,
      transport,
      subjects,
      clock,
      firstElectionMs,
      electionTimeoutMs,
    );
    this.tracker = tracker;
    this.timeoutCause = new TimeoutCause(electionTimeoutMs, tracker, transport, clock);
    this.queries = new NodeQueries(transport, subjects);
    this.leaderContact = new LeaderContact(tracker, this.queries, clock);
    this.#unresponsiveMembers = new UnresponsiveMembers(this.queries, clock);
    this.directory = new MemberDirectory(homeMember, this.queries, tracker, clock);
    this.proposer = this.#newProposer();
    const { readPreference } = options;
    this.linearizable = this.#newReader(false, readPreference);
    this.serializable = this.#newReader(true, readPreference);
    this.authReaders = this.#newReaders(readPreference, () => ({ queue: this.#unthrottledQueueOptions }));
    // Transferring a large response from another member costs more than the request for the read index.
    const largeReadPreference = readPreference === "auto" ? "home" : readPreference;
    this.long = this.#newReaders(largeReadPreference, (serializable) => ({
      attemptMsMax: LONG_ATTEMPT_MS_MAX,
      requestType: longRead(serializable, "long"),
    }));
    const steppedOptions = { ...STEPPED_READ_OPTIONS, queue: { ...this.#queueOptions, batchCallsMax: 1 } };
    this.stepped = this.#newReaders(largeReadPreference, (serializable) => ({
      ...steppedOptions,
      requestType: longRead(serializable, "steps"),
    }));
    this.leaseReader = this.#newLeaderReader(LEASE_QUERY);
    this.leaseKeys = this.#newLeaderReader(
      LEASE_QUERY,
      Math.max(STEPPED_READ_OPTIONS.attemptMs, electionTimeoutMs),
      {
        batchesInFlightMax: STEPPED_READ_OPTIONS.batchesInFlightMax,
        queue: { ...this.#unthrottledQueueOptions, batchCallsMax: LISTED_LEASES_MAX },
      },
    );
    this.leaderState = this.#newLeaderReader(SERIALIZABLE_READ);
    this.jobPolls = this.#newLeaderReader(SERIALIZABLE_READ, electionTimeoutMs, {
      batchesInFlightMax: options.readBatchesInFlight,
      queue: this.#queueOptions,
    });
    this.leaseLister = this.#newReader(true, "leader", { ...steppedOptions, attemptMs: electionTimeoutMs });
    // Reads in steps and lists of keys are left out, because a second attempt would double much work.
    const leaderDependentReaders = [
      this.linearizable,
      this.authReaders.linearizable,
      this.long.linearizable,
      this.leaseReader,
      this.leaderState,
      this.jobPolls,
    ];
    let formerLeader: LeaderTerm | undefined;
    tracker.onChange(() => {
      const { leader } = tracker;
      if (leader === undefined || leader.term === formerLeader?.term) return;
      // The others have just refused reads, so the readers would prefer the former leader, which may hang.
      if (formerLeader !== undefined && formerLeader.member !== leader.member)
        this.#unresponsiveMembers.add(formerLeader.member);
      formerLeader = leader;
      for (const reader of leaderDependentReaders) reader.leaderChanged();
    });
    this.leaderRequests = new LeaderRequests(transport, subjects, clock, tracker, this.timeoutCause);
    this.#readers = [
      ...[this, this.long, this.stepped, this.authReaders].flatMap((pair) => [
        pair.linearizable,
        pair.serializable,
      ]),
      ...[this.leaseReader, this.leaseKeys, this.leaderState, this.jobPolls, this.leaseLister],
    ];
  }

  /**
   * Returns the member id for all response headers. Clients expect one id from one endpoint, whichever member
   * responds.
   */
  readonly answerAs = (): RespondAs => this.directory.homeMember ?? this.tracker.leader?.member;

  /** True if no call is running. */
  get idle(): boolean {
    return this.leaderRequests.idle && this.proposer.idle && this.#readers.every((reader) => reader.idle);
  }

  /** True if the calls of one kind have begun to fill their queue. */
  get isFilling(): boolean {
    return this.proposer.isFilling || this.#readers.some((reader) => reader.isFilling);
  }

  /** Fails all waiting calls with the error of a stopped server. Idempotent. */
  close(): void {
    this.leaderRequests.close();
    this.proposer.close();
    for (const reader of this.#readers) reader.close();
    this.directory.close();
    this.timeoutCause.close();
    this.leaderContact.close();
    this.tracker.close();
  }

  get #queueOptions(): CallQueueOptions {
    return {
      callsMax: this.options.queueCallsMax,
      bytesMax: this.options.queueBytesMax,
      batchCallsMax: BATCH_CALLS_MAX,
      batchBytesMax: BATCH_BYTES_MAX,
      memory: this.dependencies.memory,
    };
  }

  /**
   * The options of a queue that ignores memory pressure. Leases may be what fills the memory, and their
   * renewals must go on.
   */
  get #unthrottledQueueOptions(): CallQueueOptions {
    return { ...this.#queueOptions, memory: undefined };
  }

  #newProposer(): Proposer {
    const { gateway, writeBatchesInFlight, electionTimeoutMs } = this.options;
    const { tracker, timeoutCause, answerAs: headerMemberId, newestSeen } = this;
    return new Proposer(
      {
        gateway,
        batchesInFlightMax: writeBatchesInFlight,
        queue: this.#queueOptions,
        deposedGraceMs: electionTimeoutMs,
        backOff: { firstMs: 20, maxMs: 500 },
      },
      { ...this.dependencies, tracker, timeoutCause, answerAs: headerMemberId, newestSeen },
    );
  }

  #newReaders(
    preference: ReadPreference,
    getOverrides: (serializable: boolean) => Partial<ReaderOptions>,
  ): Readers {
    return {
      linearizable: this.#newReader(false, preference, getOverrides(false)),
      serializable: this.#newReader(true, preference, getOverrides(true)),
    };
  }

  #newReader(
    serializable: boolean,
    readPreference: ReadPreference,
    overrides: Partial<ReaderOptions> = {},
  ): Reader {
    const { isLeaderFar, readBatchesInFlight } = this.options;
    const { tracker, directory, answerAs: headerMemberId, newestSeen } = this;
    const withoutHome = readPreference === "home" ? "auto" : readPreference;
    // Serializable reads need no ReadIndex, so every member is as fast as the leader, which has more work.
    const preference = serializable && withoutHome === "auto" ? "spread" : withoutHome;
    const preferenceWithHome = serializable ? "home" : readPreference;
    return new Reader(
      {
        requestType: serializable ? SERIALIZABLE_READ : LINEARIZABLE_READ,
        batchesInFlightMax: readBatchesInFlight,
        queue: this.#queueOptions,
        attemptMs: 500,
        attemptMsMax: 4000,
        backOff: BACK_OFF,
        ...overrides,
      },
      {
        ...this.dependencies,
        answerAs: headerMemberId,
        newestSeen,
        targets: new ReadTargets(
          { preference, preferenceWithHome, isLeaderFar, learners: serializable, avoidMs: 1000 },
          directory,
          tracker,
          this.dependencies.clock,
          this.#unresponsiveMembers,
        ),
      },
    );
  }

  #newLeaderReader<C extends RoutedCall>(
    requestType: NodeRequestType<C>,
    attemptMs = this.options.electionTimeoutMs,
    overrides: Partial<ReaderOptions<C>> = {},
  ): Reader<C> {
    const { tracker, answerAs: headerMemberId, newestSeen } = this;
    return new Reader(
      {
        requestType,
        batchesInFlightMax: LEASE_BATCHES_IN_FLIGHT,
        queue: this.#unthrottledQueueOptions,
        // A request for a lease that is about to expire waits for a commit. If that takes longer than an
        // election timeout, there may be another leader.
        attemptMs,
        attemptMsMax: 4 * attemptMs,
        backOff: BACK_OFF,
        ...overrides,
      },
      { ...this.dependencies, answerAs: headerMemberId, newestSeen, targets: new LeaderTarget(tracker) },
    );
  }
}
