import type { Clock, Scheduler } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";
import type { Tracer } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import type { AnswerAs, Subjects } from "@quorate/wire";
import type { LeaseQueryCall, RoutedCall } from "../call/routed-call";
import { LeaderContact } from "./leader-contact";
import { LeaderRequests } from "./leader-requests";
import { LeaderTarget, ReadTargets, type ReadPreference, type ReadTargetsOptions } from "./read-targets";
import { LeaderTracker } from "./leader-tracker";
import type { LeaderAt, MemberId } from "./leader-view";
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
import { SilentMembers } from "./silent-members";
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

const ASK_LEADER_MS = 500;
/** A member asks for votes after one to two election timeouts. */
const FIRST_ELECTION_TIMEOUTS = 3;
const BATCH_CALLS_MAX = 1024;
const BATCH_BYTES_MAX = 1024 * 1024;
/** A batch waits for its slowest lease, so several may be in flight. */
const LEASE_BATCHES_IN_FLIGHT = 16;
/** Reads in steps share one thread, so more at once would only make each slower. An early second attempt would double the work. */
const IN_STEPS = { batchesInFlightMax: 2, attemptMs: 4000 };
/** The leases of one batch whose keys are listed. Writes wait while the leader reads them. */
const LISTED_LEASES_MAX = 4;
/** The first part of a large range has 2 MiB, which need long on a slow link. */
const LONG_ATTEMPT_MS_MAX = 32_000;
const BACK_OFF = { firstMs: 10, maxMs: 500 };

/** Finds the leader and the other members, and sends them the calls in batches. */
export class Routing {
  readonly tracker: LeaderTracker;
  readonly leaderContact: LeaderContact;
  readonly timeoutCause: TimeoutCause;
  readonly queries: NodeQueries;
  readonly directory: MemberDirectory;
  readonly newest = new NewestRevision();
  readonly proposer: Proposer;
  readonly leaderRequests: LeaderRequests;
  readonly linearizable: Reader;
  readonly serializable: Reader;
  /** Large ranges have readers of their own, so that short reads don't wait for them. */
  readonly long: Readers;
  /** Sorted ranges and transactions that take many steps go one by one, so that they don't fill the batches of large ranges. */
  readonly stepped: Readers;
  /** The users and roles have readers too, so that a full queue of reads doesn't keep callers and their renewals from being checked. */
  readonly users: Readers;
  readonly leaseReader: Reader<LeaseQueryCall>;
  /** Lists the keys of a lease. That may take seconds, so renewals must not wait for it, and it is repeated only late. */
  readonly leaseKeys: Reader<LeaseQueryCall>;
  /** Checks who may renew a lease. */
  readonly leaderState: Reader;
  /** Asks for the jobs of queues. Only one member can keep their workers apart. */
  readonly offers: Reader;
  /** Lists leases. A gateway without a home member asks the leader first, so that a client sees the lease that it has just got. */
  readonly leaseLister: Reader;
  readonly #silentMembers: SilentMembers;
  readonly #readers: readonly Pick<Reader, "idle" | "isFilling" | "close">[];

  constructor(
    private readonly options: RoutingOptions,
    private readonly dependencies: RoutingDependencies,
  ) {
    const { transport, subjects, clock } = dependencies;
    const { electionTimeoutMs, homeMember } = options;
    const firstElectionMs = FIRST_ELECTION_TIMEOUTS * electionTimeoutMs;
    const tracker = (this.tracker = new LeaderTracker(
      ASK_LEADER_MS,
      transport,
      subjects,
      clock,
      firstElectionMs,
      electionTimeoutMs,
    ));
    this.timeoutCause = new TimeoutCause(electionTimeoutMs, tracker, transport, clock);
    this.queries = new NodeQueries(transport, subjects);
    this.leaderContact = new LeaderContact(tracker, this.queries, clock);
    this.#silentMembers = new SilentMembers(this.queries, clock);
    this.directory = new MemberDirectory(homeMember, this.queries, tracker, clock);
    this.proposer = this.#newProposer();
    const { readPreference } = options;
    this.linearizable = this.#newReader(false, readPreference);
    this.serializable = this.#newReader(true, readPreference);
    this.users = this.#newReaders(readPreference, () => ({ queue: this.#vitalQueue }));
    // A large response costs more on its way from another member than the question for the read index.
    const forLarge = readPreference === "auto" ? "home" : readPreference;
    this.long = this.#newReaders(forLarge, (serializable) => ({
      attemptMsMax: LONG_ATTEMPT_MS_MAX,
      question: longRead(serializable, "long"),
    }));
    const inSteps = { ...IN_STEPS, queue: { ...this.#queue, batchCallsMax: 1 } };
    this.stepped = this.#newReaders(forLarge, (serializable) => ({
      ...inSteps,
      question: longRead(serializable, "steps"),
    }));
    this.leaseReader = this.#newLeaderReader(LEASE_QUERY);
    this.leaseKeys = this.#newLeaderReader(LEASE_QUERY, Math.max(IN_STEPS.attemptMs, electionTimeoutMs), {
      batchesInFlightMax: IN_STEPS.batchesInFlightMax,
      queue: { ...this.#vitalQueue, batchCallsMax: LISTED_LEASES_MAX },
    });
    this.leaderState = this.#newLeaderReader(SERIALIZABLE_READ);
    this.offers = this.#newLeaderReader(SERIALIZABLE_READ, electionTimeoutMs, {
      batchesInFlightMax: options.readBatchesInFlight,
      queue: this.#queue,
    });
    this.leaseLister = this.#newReader(true, "leader", { ...inSteps, attemptMs: electionTimeoutMs });
    // Reads in steps and lists of keys are left out, because a second attempt would double much work.
    const needLeader = [
      this.linearizable,
      this.users.linearizable,
      this.long.linearizable,
      this.leaseReader,
      this.leaderState,
      this.offers,
    ];
    let former: LeaderAt | undefined;
    tracker.onChange(() => {
      const { leader } = tracker;
      if (leader === undefined || leader.term === former?.term) return;
      // The others have just refused reads, so the readers would prefer the former leader, which may hang.
      if (former !== undefined && former.member !== leader.member) this.#silentMembers.add(former.member);
      former = leader;
      for (const reader of needLeader) reader.leaderChanged();
    });
    this.leaderRequests = new LeaderRequests(transport, subjects, clock, tracker, this.timeoutCause);
    this.#readers = [
      ...[this, this.long, this.stepped, this.users].flatMap((pair) => [
        pair.linearizable,
        pair.serializable,
      ]),
      ...[this.leaseReader, this.leaseKeys, this.leaderState, this.offers, this.leaseLister],
    ];
  }

  /** The member id in all answers. Clients expect one id from one endpoint, whichever member answers. */
  readonly answerAs = (): AnswerAs => this.directory.homeMember ?? this.tracker.leader?.member;

  /** True if no call is running. */
  get idle(): boolean {
    return this.leaderRequests.idle && this.proposer.idle && this.#readers.every((reader) => reader.idle);
  }

  /** True if the calls of one kind have begun to fill their queue. */
  get isFilling(): boolean {
    return this.proposer.isFilling || this.#readers.some((reader) => reader.isFilling);
  }

  /** Answers all waiting calls with the error of a stopped server. Idempotent. */
  close(): void {
    this.leaderRequests.close();
    this.proposer.close();
    for (const reader of this.#readers) reader.close();
    this.directory.close();
    this.timeoutCause.close();
    this.leaderContact.close();
    this.tracker.close();
  }

  get #queue(): CallQueueOptions {
    return {
      callsMax: this.options.queueCallsMax,
      bytesMax: this.options.queueBytesMax,
      batchCallsMax: BATCH_CALLS_MAX,
      batchBytesMax: BATCH_BYTES_MAX,
      memory: this.dependencies.memory,
    };
  }

  /** Leases may be what fills the memory, and their renewals must go on. */
  get #vitalQueue(): CallQueueOptions {
    return { ...this.#queue, memory: undefined };
  }

  #newProposer(): Proposer {
    const { gateway, writeBatchesInFlight, electionTimeoutMs } = this.options;
    const { tracker, timeoutCause, answerAs, newest } = this;
    return new Proposer(
      {
        gateway,
        batchesInFlightMax: writeBatchesInFlight,
        queue: this.#queue,
        deposedGraceMs: electionTimeoutMs,
        backOff: { firstMs: 20, maxMs: 500 },
      },
      { ...this.dependencies, tracker, timeoutCause, answerAs, newest },
    );
  }

  #newReaders(
    preference: ReadPreference,
    othersOf: (serializable: boolean) => Partial<ReaderOptions>,
  ): Readers {
    return {
      linearizable: this.#newReader(false, preference, othersOf(false)),
      serializable: this.#newReader(true, preference, othersOf(true)),
    };
  }

  #newReader(
    serializable: boolean,
    readPreference: ReadPreference,
    others: Partial<ReaderOptions> = {},
  ): Reader {
    const { isLeaderFar, readBatchesInFlight } = this.options;
    const { tracker, directory, answerAs, newest } = this;
    const withoutHome = readPreference === "home" ? "auto" : readPreference;
    // Serializable reads need no ReadIndex, so every member is as fast as the leader, which has more work.
    const preference = serializable && withoutHome === "auto" ? "spread" : withoutHome;
    const withHome = serializable ? "home" : readPreference;
    return new Reader(
      {
        question: serializable ? SERIALIZABLE_READ : LINEARIZABLE_READ,
        batchesInFlightMax: readBatchesInFlight,
        queue: this.#queue,
        attemptMs: 500,
        attemptMsMax: 4000,
        backOff: BACK_OFF,
        ...others,
      },
      {
        ...this.dependencies,
        answerAs,
        newest,
        targets: new ReadTargets(
          { preference, withHome, isLeaderFar, learners: serializable, avoidMs: 1000 },
          directory,
          tracker,
          this.dependencies.clock,
          this.#silentMembers,
        ),
      },
    );
  }

  #newLeaderReader<C extends RoutedCall>(
    question: NodeRequestType<C>,
    attemptMs = this.options.electionTimeoutMs,
    others: Partial<ReaderOptions<C>> = {},
  ): Reader<C> {
    const { tracker, answerAs, newest } = this;
    return new Reader(
      {
        question,
        batchesInFlightMax: LEASE_BATCHES_IN_FLIGHT,
        queue: this.#vitalQueue,
        // A request for a lease that is about to expire waits for a commit. If that takes longer than an election timeout, there may be
        // another leader.
        attemptMs,
        attemptMsMax: 4 * attemptMs,
        backOff: BACK_OFF,
        ...others,
      },
      { ...this.dependencies, answerAs, newest, targets: new LeaderTarget(tracker) },
    );
  }
}
