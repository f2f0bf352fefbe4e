import { setImmediate } from "node:timers/promises";
import { maxOf, type Prng, randomChance, randomInteger, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb } from "@quorate/protocol";
import { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import { isOk, mayChange, type Operation } from "../consistency/checkers/history";
import { checkLeases, type LeaseStatistics } from "../consistency/checkers/leases";
import { checkLinearizable, SEARCH_LIMITS } from "../consistency/checkers/linearizability/check-linearizable";
import { checkListAppend } from "../consistency/checkers/list-append/check-list-append";
import { checkRevisions } from "../consistency/checkers/revision-replay";
import { HistoryViolation, NotCheckedError } from "../consistency/checkers/violation";
import { checkWatches, type WatchRecord } from "../consistency/checkers/watches";
import { toChanges } from "../consistency/workloads/store-messages";
import { LISTS, Participants, SUBJECTS } from "./participants";
import { haveConverged, expectAgreement } from "./convergence";
import { directFaults, randomDirectMode, directOptions, type DirectMode } from "./direct-mode";
import { generateSchedule } from "./generate-schedule";
import { CommitChecker } from "./commit-checker";
import { Cuts } from "./faults/cuts";
import { SimulatedBrokers } from "./faults/simulated-brokers";
import { pickHalf } from "./faults/witness-faults";
import { expectFresh } from "./fresh-responses";
import { recordRareStatesInHistory } from "./history-rare-states";
import { ReachedStates } from "./rare-states";
import { Nemesis } from "./nemesis";
import { QuorumChecker } from "./quorum-checker";
import { ClusterObserver } from "./cluster-observer";
import { expectPast } from "./past-reads";
import type { Schedule } from "./schedule";
import { generateSeedOptions, type SeedOptions } from "./seed-options";
import type { SimulatedMember } from "./simulated-member";
import { SimulatedWitness } from "./simulated-witness";
import type { SimulationReport } from "./simulation-report";
import { randomStream } from "./streams";
import { WitnessChecker } from "./witness-checker";

const FAULTS_MS = { usual: 12_000, witness: 24_000 };
/**
 * The time within which the witness must give fault tolerance again. A leader waits a minute at most before
 * it renews the witness or tests a store again, and a slow test may take as long.
 */
const FAULT_TOLERANCE_RETURN_MS = 130_000;
/** The time for the cluster to work again after all faults have ended. */
const RECOVERY_MS = 15_000;
/** The time for members to become equal after the last write. */
const AGREEMENT_MS = 40_000;
/** At the end, the members are upgraded to this version one after the other. */
const UPGRADE_EVERY_MS = 400;
/** The number of messages that are kept to be replayed late. */
const REPLAY_BUFFER_MESSAGES = 5000;
/**
 * The limit of the linearizability search, which takes some seconds. It is counted in steps and not in time,
 * so that a seed gives the same result everywhere.
 */
const SEARCH_STEPS_MAX = 300_000;

/** A part of a run, which yields after each step of the time. */
type Steps = Generator<undefined, void>;

/**
 * Runs a whole cluster with one seed: real cores and actors, with simulated time, broker, disks and clients.
 * The faults come from the seed or from a given schedule. Throws if a guarantee was broken, and otherwise
 * returns a report.
 */
export class Simulation {
  /** The external events: generated from the seed, or given. */
  readonly schedule: Schedule;
  readonly #time = new VirtualTime();
  readonly #options: SeedOptions;
  readonly #prng: Prng;
  readonly #rareStates = new ReachedStates();
  readonly #observer: ClusterObserver;
  readonly #participants: Participants;
  readonly #nemesis: Nemesis;
  readonly #witness: WitnessChecker;
  readonly #faultsMs: number;
  /** The indexes of the entries that made NOSPACE active. */
  readonly #spaceAlarms = new Set<number>();
  /** True after the last proposal. */
  #isOver = false;

  constructor(
    private readonly seed: number,
    schedule?: Schedule,
    direct: DirectMode = randomDirectMode(seed),
  ) {
    const time = this.#time;
    this.#prng = randomStream(seed, "afterwards");
    this.#options = generateSeedOptions(seed);
    const { initialMembers, hasWitness, losesLogs } = this.#options;
    this.#faultsMs = hasWitness ? FAULTS_MS.witness : FAULTS_MS.usual;
    const stores = new SimulatedWitness(time, randomStream(seed, "stores"));
    this.#witness = new WitnessChecker(initialMembers, stores, this.#rareStates);
    const commits = new CommitChecker(
      initialMembers,
      (id) => this.#participants.members.find((member) => member.id === id),
      (witnessKey) => stores.claimOf(witnessKey),
    );
    const now = (): number => time.now();
    const quorums = new QuorumChecker({ now, subjects: SUBJECTS, commits });
    this.#observer = new ClusterObserver(now, commits, quorums, (key) => {
      this.#rareStates.record("a write used the margin beyond the quota");
      return this.#options.listsUseMargin && LISTS.includes(key);
    });
    const network = new MemoryNetwork(
      { replayBufferSize: REPLAY_BUFFER_MESSAGES, ...directOptions(direct) },
      { clock: time, scheduler: time, prng: randomStream(seed, "network") },
    );
    network.faults.setEverywhere(directFaults(direct));
    const participants = new Participants(seed, this.#options, {
      time,
      network,
      rareStates: this.#rareStates,
      stores,
      applied: (member, position, events) => {
        this.#observer.applied(member, position, events);
        if (hasWitness) this.#witness.applied(member, position.index, this.#participants.members);
      },
      voted: (...args) => commits.votes(...args),
      committed: (...args) => {
        commits.onCommitted(...args);
        quorums.onCommitted(...args);
      },
      spaceAlarm: (index) => this.#spaceAlarms.add(index),
      quorums,
    });
    this.#participants = participants;
    const callers = participants.callers;
    this.schedule =
      schedule ??
      generateSchedule(seed, {
        ...this.#options,
        voters: participants.initialMembers.length,
        endMs: this.#faultsMs,
        callers: hasWitness
          ? pickFewCallers([...callers.keys()], randomStream(seed, "callers"))
          : [...callers.keys()],
      });
    const cuts = new Cuts(network.faults);
    this.#nemesis = new Nemesis(this.schedule, {
      time,
      network,
      brokers: new SimulatedBrokers(participants.names, { time, network, cuts }),
      cuts,
      rareStates: this.#rareStates,
      members: participants.members,
      configuration: () => this.#witness.configuration,
      stores,
      reliesOnWitness: hasWitness && losesLogs,
      isProtected: () => this.#witness.isProtected(participants.members),
      gateways: ["g1", "g2"],
      watchServices: participants.watchServices,
      operator: participants.operator,
      foreignCluster: (pick) => participants.foreignCluster(pick),
      join: (caller) => callers.get(caller)?.start(),
      compact: (behind) => this.#compact(this.#observer.revision - behind),
    });
  }

  async run(): Promise<SimulationReport> {
    // A member talks to the stores of a witness by promises, which go on only between the steps.
    for (const steps = this.#steps(); steps.next().done !== true;)
      if (this.#options.hasWitness) await setImmediate();
    return this.#checkHistories();
  }

  *#steps(): Steps {
    const {
      initialMembers,
      watchServices: watching,
      watchClients,
      disarmer,
      quotaSetter,
    } = this.#participants;
    for (const member of initialMembers) member.start();
    for (const process of watching) process.start();
    if (this.#options.quota?.alarmClearing === "manual") disarmer.start();
    if (this.#options.hasPrefixQuotas) quotaSetter.start();
    this.#nemesis.start();
    yield* this.#advance(this.#faultsMs);
    this.#nemesis.stop();
    quotaSetter.stop();
    yield* this.#recover();
    yield* this.#outlastLateHeartbeats();
    const lost = this.#options.hasWitness ? yield* this.#loseHalf() : [];
    yield* this.#checkLiveness();
    for (const member of lost) member.start();
    yield* this.#checkConvergence();
    for (const client of watchClients) client.finish();
  }

  *#advance(durationMs: number): Steps {
    for (let passed = 0; passed < durationMs; passed += 20) {
      this.#time.advance(20);
      this.#observer.checkLeaders(this.#participants.members);
      if (this.#options.hasWitness) this.#witness.check(this.#participants.members);
      yield;
    }
  }

  /** Starts all members with this version, and ends the clients' work. */
  *#recover(): Steps {
    const { members, watchServices: watching, watchClients, writers } = this.#participants;
    if (this.#options.compacts) this.#compactLater();
    for (const member of members) member.endStalls();
    for (const process of [...members.filter(({ started }) => started), ...watching])
      if (!process.running) process.start();
    for (const [index, member] of members.entries())
      this.#time.setTimer(index * UPGRADE_EVERY_MS, () => member.upgrade());
    for (const client of watchClients) client.settle();
    yield* this.#advance(RECOVERY_MS / 3);
    for (const caller of writers) caller.stop();
    // Nobody writes any more, so that compaction or the operator can clear the last alarm.
    if (this.#options.quota !== undefined) yield* this.#advance(RECOVERY_MS / 3);
  }

  /**
   * Reordered messages arrive after the faults have ended. Late heartbeats of a former leader make its
   * followers refuse their votes, so the time for an election starts after the last of them.
   */
  *#outlastLateHeartbeats(): Steps {
    const delays = this.schedule.map((item) =>
      item.kind === "network-quality" && item.reorderChance > 0 ? item.reorderMs : 0,
    );
    const endMs = this.#faultsMs + maxOf([0, ...delays]) + RECOVERY_MS / 3;
    const { members } = this.#participants;
    while (this.#time.now() < endMs && !members.some(({ node, id }) => node?.status().leader === id))
      yield* this.#advance(RECOVERY_MS / 15);
  }

  /**
   * Checks that the fault tolerance comes back by itself. Then half of the voters lose power, and the others
   * must serve.
   */
  *#loseHalf(): Generator<undefined, readonly SimulatedMember[]> {
    const { members } = this.#participants;
    const needsNoWitnessKey = ({ id, node, state }: SimulatedMember): boolean => {
      if (node?.status().leader !== id) return false;
      const { witness, configuration } = state!.stateMachine.membership;
      return witness?.address === "" || configuration.incoming.length % 2 === 1;
    };
    const endMs = this.#time.now() + FAULT_TOLERANCE_RETURN_MS;
    while (
      !(this.#witness.isProtected(members) && haveConverged(members)) ||
      this.#witness.mayBeClaimedLate
    ) {
      if (members.some(needsNoWitnessKey)) return [];
      if (this.#time.now() > endMs) throw new HistoryViolation("the witness gives no reserve again");
      yield* this.#advance(100);
    }
    const half = pickHalf({ members, configuration: () => this.#witness.configuration }, this.seed);
    for (const member of half) member.crash(true);
    this.#rareStates.record("a half served alone in the end");
    yield* this.#advance(RECOVERY_MS / 3);
    return half;
  }

  /** Checks liveness: without faults, every key can be read and written within the recovery time. */
  *#checkLiveness(): Steps {
    const { clients, keys } = this.#participants;
    const [client] = clients;
    let served = 0;
    const responded = (operation: Operation): void => {
      if (isOk(operation)) served += 1;
    };
    for (const key of keys) client!.finalCall({ kind: "range", key }, responded);
    client!.finalCall({ kind: "put", key: "end", value: "end" }, responded);
    yield* this.#advance(RECOVERY_MS / 3);
    if (served !== keys.length + 1)
      throw new HistoryViolation(`the cluster does not serve requests again: ${served} answers`);
  }

  /**
   * After the faults: once, or repeatedly until the end if space is short, because the last writes need some.
   */
  #compactLater(): void {
    this.#time.setTimer(randomInteger(this.#prng, 100, 2000), () => {
      this.#compact(this.#observer.revision);
      if (this.#options.quota !== undefined && !this.#isOver) this.#compactLater();
    });
  }

  #compact(revision: number): void {
    const [gateway] = this.#participants.gateways;
    const bytes = etcdserverpb.CompactionRequest.encode({ revision }).finish();
    if (revision > 0) gateway.write({ kind: "compact", bytes }, () => undefined);
  }

  *#checkConvergence(): Steps {
    const { members, disarmer } = this.#participants;
    this.#isOver = true;
    disarmer.stop();
    // A snapshot in the smallest chunks, one at a time, takes longer than everything else.
    const endMs = this.#time.now() + AGREEMENT_MS;
    while (!haveConverged(members) && this.#time.now() < endMs) yield* this.#advance(RECOVERY_MS / 15);
    // The time of the watchers starts now, because their fan-out may follow the member that was behind.
    do yield* this.#advance(RECOVERY_MS / 3);
    while (!haveConverged(members) && this.#time.now() < endMs);
    const { compactRevision, revision } = this.#observer;
    expectAgreement(members, [Math.max(compactRevision, 1) as Revision, revision]);
  }

  /** Checks that the recorded histories were possible. */
  #checkHistories(): SimulationReport {
    const {
      members,
      clients,
      listClients,
      leaseHolders: holders,
      watchClients,
      writers,
    } = this.#participants;
    const { revisionTimes, leadersSeenAt, compactRevision, events } = this.#observer;
    const operations = writers.flatMap((caller) => caller.operations);
    const log = toChanges(events);
    checkRevisions(operations, log);
    expectFresh(operations, revisionTimes);
    const { stateMachine } = members.find(({ node, id }) => node?.status().leader === id)!.state!;
    const { revision } = this.#observer;
    expectPast(stateMachine, log, [
      compactRevision - 1,
      compactRevision,
      (compactRevision + revision) >> 1,
      revision,
    ]);
    const searched = tryCheckLinearizable(clients.flatMap((client) => client.operations));
    const { elements } = checkListAppend(listClients.flatMap((client) => client.operations));
    const leases = holders.flatMap((holder) => holder.leases);
    const leaseCounts = checkLeases(leases, log, (revision) => revisionTimes[revision]!);
    const records = watchClients.flatMap((client) => client.records);
    checkWatches(records, log, compactRevision);
    const watchesResumed = watchClients.reduce((sum, { resumed }) => sum + resumed, 0);
    recordRareStatesInHistory(this.#rareStates, {
      operations,
      log,
      watches: records,
      watchesResumed,
      leadersSeenAt,
    });
    return {
      ...this.#report(operations, leaseCounts, records),
      searched,
      listElements: elements,
      watchesResumed,
    };
  }

  #report(
    operations: readonly Operation[],
    leases: LeaseStatistics,
    records: readonly WatchRecord[],
  ): Omit<SimulationReport, "searched" | "listElements" | "watchesResumed"> {
    const { members, operator } = this.#participants;
    const acknowledged = operations.filter(isOk);
    const writes = acknowledged.filter(({ request }) => mayChange(request)).length;
    for (const { events } of records)
      this.#observer.addToTrace(events.map(({ revision }) => revision).join());
    for (const { returnedAt, outcome } of operations)
      this.#observer.addToTrace(`${returnedAt} ${JSON.stringify(outcome)}`);
    const counted = (name: keyof (typeof members)[0]["counts"]): number =>
      members.reduce((sum, { counts }) => sum + counts[name], 0);
    return {
      seed: this.seed,
      members: members.length,
      acknowledgedWrites: writes,
      reads: acknowledged.length - writes,
      unknown: operations.filter(({ outcome }) => outcome.kind === "unknown").length,
      leaders: this.#observer.terms,
      faults: this.#nemesis.counts,
      diskDeaths: counted("diskDeaths"),
      boundaryDeaths: counted("boundaryDeaths"),
      snapshots: counted("snapshots"),
      damages: counted("damages"),
      losses: counted("losses"),
      repairs: counted("repairs"),
      changes: operator?.changes ?? 0,
      transfers: operator?.transfers ?? 0,
      ordersRefused: operator?.refused ?? 0,
      retired: members.filter(({ retired }) => retired).length,
      ...leases,
      refusedForSpace: operations.filter(
        ({ outcome }) => outcome.kind === "refused" && outcome.code === "no-space",
      ).length,
      spaceAlarms: this.#spaceAlarms.size,
      refusals: members.reduce((sum, { refusals }) => sum + refusals, 0),
      watchEvents: records.reduce((sum, { events }) => sum + events.length, 0),
      watchProgress: records.reduce((sum, { progress }) => sum + progress.length, 0),
      watchesCompacted: records.filter(({ compactRevision }) => compactRevision !== undefined).length,
      rareStates: this.#rareStates.reached,
      virtualMs: this.#time.now(),
      traceHash: this.#observer.traceHash,
    };
  }
}

/** Keeps one client at each gateway, and some other callers. Calls take most of the time of a seed. */
function pickFewCallers(callers: readonly string[], prng: Prng): string[] {
  return callers.filter((_, index) => index < 2 || randomChance(prng, 0.1));
}

/**
 * Checks that the operations are linearizable.
 *
 * @returns False if the search was too long to finish.
 * @throws {HistoryViolation}
 */
function tryCheckLinearizable(operations: readonly Operation[]): boolean {
  try {
    checkLinearizable(operations, [], { ...SEARCH_LIMITS, timeMsMax: Infinity, stepsMax: SEARCH_STEPS_MAX });
    return true;
  } catch (error) {
    if (error instanceof NotCheckedError) return false;
    throw error;
  }
}
