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
  /** The id of this gateway process: 64 random bits, new at each start. */
  readonly gateway: bigint;
  /**
   * The gateway's home member (the member whose id it reports to clients) at the start. `Routing.directory`
   * has the current one.
   */
  readonly homeMember: MemberId | undefined;
  /** The nodes' minimum election timeout. */
  readonly electionTimeoutMs: number;
  readonly readPreference: Exclude<ReadPreference, "home">;
  /** The maximum number of write batches in flight. */
  readonly writeBatchesInFlight: number;
  /** The maximum number of read batches in flight, for each reader. */
  readonly readBatchesInFlight: number;
  /**
   * The maximum number of calls that may wait in each queue. Writes, linearizable reads and serializable
   * reads each have their own queue.
   */
  readonly queueCallsMax: number;
  /** The maximum total size of the requests that may wait in each queue, in bytes. */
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
 * two election timeouts.
 */
const FIRST_ELECTION_TIMEOUTS = 3;
const BATCH_CALLS_MAX = 1024;
const BATCH_BYTES_MAX = 1024 * 1024;
/**
 * The maximum number of lease request batches in flight. A batch is answered only when its slowest lease is
 * done, so one batch must not hold up the others.
 */
const LEASE_BATCHES_IN_FLIGHT = 16;
/**
 * The options for expensive reads that a member runs in several steps, such as sorted ranges.
 *
 * Few batches may be in flight: the member runs these reads on one thread, so more at once would only make
 * each slower. The timeout of an attempt is long, because an early retry would double the work.
 */
const STEPPED_READ_OPTIONS = { batchesInFlightMax: 2, attemptMs: 4000 };
/**
 * The maximum number of requests in a batch, for requests that list the keys of a lease. The batch is small
 * because writes wait while the leader reads those keys.
 */
const LISTED_LEASES_MAX = 4;
/**
 * The maximum timeout of one attempt to read a large range. The first part of the response has up to 2 MiB,
 * which takes long on a slow link.
 */
const LONG_ATTEMPT_MS_MAX = 32_000;
const BACK_OFF = { firstMs: 10, maxMs: 500 };

/** Finds the leader and the other members, and sends them the calls in batches. */
export class Routing {
  readonly tracker: LeaderTracker;
  readonly leaderContact: LeaderContact;
  /** Finds out why a request has timed out. */
  readonly timeoutCause: TimeoutCause;
  /** Sends single requests, without batching, to one node. */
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
   * The readers for sorted ranges and transactions that a member runs in many steps. Each such call is sent
   * in a batch of its own, so that it takes no room in the batches of large ranges.
   */
  readonly stepped: Readers;
  /**
   * The readers for users and roles. They have their own queues, so that a full queue of key reads doesn't
   * block the permission checks of other calls, such as lease renewals.
   */
  readonly authReaders: Readers;
  readonly leaseReader: Reader<LeaseQueryCall>;
  /**
   * The reader that lists the keys of a lease. Listing may take seconds, so it is separate from the lease
   * renewals, and has a long timeout before a retry.
   */
  readonly leaseKeys: Reader<LeaseQueryCall>;
  /** The reader for serializable reads at the leader. It is used to check who may renew a lease. */
  readonly leaderState: Reader;
  /**
   * The reader that polls work queues for jobs. All polls go to the leader, because a single member must hand
   * out the jobs to keep two workers from getting the same job.
   */
  readonly jobPolls: Reader;
  /**
   * The reader that lists all leases. A gateway without a home member asks the leader first, so that a client
   * sees a lease that it has just been granted.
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
    // Large reads prefer the gateway's home member. The home member must ask the leader for a read index, but
    // that is cheaper than transferring a large response from another member.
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
    // The readers that are notified of a leader change, so that they can retry at once. `stepped` and
    // `leaseKeys` are left out, because retrying their reads would repeat a lot of work.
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
      // During the election the other members refused reads, so the readers would now prefer the former
      // leader. But the former leader may hang, so it counts as unresponsive until it answers a probe.
      if (formerLeader !== undefined && formerLeader.member !== leader.member)
        this.#unresponsiveMembers.add(formerLeader.member);
      formerLeader = leader;
      for (const reader of leaderDependentReaders) reader.leaderChanged();
    });
    this.leaderRequests = new LeaderRequests(transport, subjects, clock, tracker, this.timeoutCause);
    this.#readers = [
      ...[this, this.long, this.stepped, this.authReaders].flatMap((readerPair) => [
        readerPair.linearizable,
        readerPair.serializable,
      ]),
      ...[this.leaseReader, this.leaseKeys, this.leaderState, this.jobPolls, this.leaseLister],
    ];
  }

  /**
   * Returns the member id to put into all response headers. Clients expect one endpoint to report the same id
   * every time, whichever member has served the request.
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
   * The options of a queue that accepts calls even while memory is short. Lease renewals need such a queue:
   * the leases themselves may be what fills the memory, and they must still be renewed.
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
        lateResponseMs: electionTimeoutMs,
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
    const preferenceWithoutHome = readPreference === "home" ? "auto" : readPreference;
    // Serializable reads need no ReadIndex, so a follower serves them as fast as the leader. They are spread
    // over all members, because the leader has other work.
    const preference = serializable && preferenceWithoutHome === "auto" ? "spread" : preferenceWithoutHome;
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
        // A request for a lease that is about to expire waits for a commit at the leader. If an attempt takes
        // longer than an election timeout, the leader may have changed, so the request is retried.
        attemptMs,
        attemptMsMax: 4 * attemptMs,
        backOff: BACK_OFF,
        ...overrides,
      },
      { ...this.dependencies, answerAs: headerMemberId, newestSeen, targets: new LeaderTarget(tracker) },
    );
  }
}
