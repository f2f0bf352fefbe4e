import { randomInteger } from "@quorate/base";
import { membersOf } from "@quorate/quorum";
import { isJoint } from "../../src/configuration/change";
import { describeConfiguration, nameOf } from "../describe";
import { isQuorum } from "../naive-quorum";
import type { SimulatedMember } from "../simulated-member";
import type { InTransit } from "./random-network";
import type { OperatedCluster, RandomOperator } from "./random-operator";
import type { RandomWitness } from "./random-witness";

/** The part of a random cluster that is needed to end its faults and to check it. */
export interface SettlingCluster extends OperatedCluster {
  readonly operator: RandomOperator;
  readonly witness: RandomWitness | undefined;
  readonly limits: { readonly tailMax: number };
  start(member: SimulatedMember): void;
  unblock(member: SimulatedMember): void;
  resumeAll(): void;
  arrive(message: InTransit): void;
  snapshotWork(member: SimulatedMember, succeeds: boolean): boolean;
}

/**
 * The time in which a healthy cluster must elect a leader, commit and catch up: at least seven election
 * timeouts.
 */
const SETTLE_TICKS = 60;
const PROPOSE_AT_TICK = 40;
const CLOSE_VIEWS_AT_TICK = 20;
/** More than the pause between two reads of an object and the longest wait for a renewal together. */
const RENEWAL_TICKS = 600;
/** The maximum number of message rounds within a tick. More means that members answer each other forever. */
const ROUNDS_MAX = 2000;

/**
 * Ends all faults and checks that the cluster works again. First only a majority is running, if possible,
 * then all members. At last all of them are blocked at an entry, or with a witness half of them are lost.
 */
export function settle(cluster: SettlingCluster): void {
  cluster.network.heal();
  cluster.resumeAll();
  for (const member of cluster.members) if (!cluster.failed) cluster.unblock(member);
  if (cluster.crashes.mayBeStuck) return void runUntilCommit(cluster, cluster.members);
  const stopped = randomMinority(cluster);
  if (stopped.length > 0) {
    const active = cluster.members.filter((member) => !stopped.includes(member));
    for (const member of stopped) if (member.running) cluster.crashes.crash(member);
    if (cluster.failed) return;
    const leader = runUntilCommit(cluster, active);
    if (cluster.failed) return;
    if (leader === undefined)
      return cluster.checker.recordViolation("liveness", `no decision without ${namesOf(stopped)}`);
    cluster.occurrences.record("decided without a minority");
  }
  const leader = runUntilCommit(cluster, cluster.members);
  if (cluster.failed) return;
  if (leader === undefined)
    return cluster.checker.recordViolation("liveness", "no decision after all faults have ended");
  expectAgreement(cluster, leader);
  if (cluster.witness !== undefined) return expectEitherHalfDecides(cluster, cluster.witness, leader);
  // A real start loads all uncommitted entries.
  if (cluster.limits.tailMax > 3) expectBlockedClusterDecides(cluster, leader);
}

/**
 * Checks that the leader comes to report fault tolerance. From that very moment, either half must be able to
 * go on alone, even after a power cut.
 */
function expectEitherHalfDecides(
  cluster: SettlingCluster,
  witness: RandomWitness,
  leader: SimulatedMember,
): void {
  const { prng, checker } = cluster;
  const { incoming, incomingObject } = leader.raft.status().configuration;
  if (incomingObject === undefined) return;
  const voters = cluster.members.filter(({ id }) => incoming.includes(id));
  for (const member of cluster.members) if (member.running && !voters.includes(member)) member.crash();
  const isFaultTolerant = (): boolean => {
    const { witness: status, configuration } = leader.raft.status();
    // The leader learns of a late claim or of a deletion only at its next read.
    return (
      status?.isChangeFinished === true &&
      status.object === "open" &&
      witness.store.stateOf(configuration.incomingObject!).kind === "open"
    );
  };
  for (let tick = 0; !isFaultTolerant() && !cluster.failed; tick += 1) {
    if (tick === RENEWAL_TICKS) return checker.recordViolation("liveness", "the witness is never renewed");
    for (const member of voters) cluster.step(member, { kind: "tick" });
    witness.renewIfDue(leader);
    drain(cluster, voters, isFaultTolerant);
  }
  for (const member of voters) member.crash();
  cluster.network.takeAll();
  const half = [...voters];
  while (2 * half.length > incoming.length) half.splice(randomInteger(prng, 0, half.length - 1), 1);
  if (cluster.failed) return;
  if (runUntilCommit(cluster, half) !== undefined) cluster.occurrences.record("decided without a half");
  else if (!cluster.failed) checker.recordViolation("liveness", `no decision by the half ${namesOf(half)}`);
}

/**
 * Checks that members that are all blocked at an entry elect a leader, which they need to decide about the
 * entry. A change may be committed meanwhile.
 */
function expectBlockedClusterDecides(cluster: SettlingCluster, leader: SimulatedMember): void {
  const ids = membersOf(leader.raft.status().configuration);
  const members = cluster.members.filter(({ id }) => ids.includes(id));
  for (const member of cluster.members) if (member.running && !members.includes(member)) member.crash();
  for (const member of members) member.failNextEntry();
  cluster.operator.change(leader);
  drain(cluster, members);
  for (const member of members) member.crash();
  if (cluster.failed) return;
  if (runUntilCommit(cluster, members) !== undefined)
    cluster.occurrences.record("decided while all are held");
  else if (!cluster.failed)
    cluster.checker.recordViolation("liveness", "no decision while all members are held");
}

/**
 * Picks random members that the others can do without. Returns none while a configuration change is unapplied
 * or known only to a minority: until it is applied, the old voters are still needed.
 */
function randomMinority(cluster: SettlingCluster): SimulatedMember[] {
  const { prng, members, checker, crashes } = cluster;
  const { index, configuration } = checker.newest;
  const informedMembers = members.filter(
    (member) => member.disk.durableCommit >= index && !crashes.isRetired(member),
  );
  if (crashes.isChanging || !isQuorum(configuration, idsOf(informedMembers))) return [];
  const stopped: SimulatedMember[] = [];
  const voters = members.filter(({ id }) => membersOf(configuration).includes(id));
  for (let left = randomInteger(prng, 0, voters.length); left > 0; left -= 1) {
    const [member] = voters.splice(randomInteger(prng, 0, voters.length - 1), 1);
    if (crashes.canLead(configuration, [...stopped, member!])) stopped.push(member!);
  }
  return stopped;
}

/**
 * Runs these members without faults, and proposes a command.
 *
 * @returns The leader, if it has committed that command.
 */
function runUntilCommit(
  cluster: SettlingCluster,
  active: readonly SimulatedMember[],
): SimulatedMember | undefined {
  const members = active.filter((member) => !cluster.crashes.isRetired(member));
  for (const member of members) if (!member.running) cluster.start(member);
  const findLeader = (): SimulatedMember | undefined =>
    members.find((member) => member.raft.status().established);
  let proposed: string | undefined;
  for (let tick = 0; tick < SETTLE_TICKS && !cluster.failed; tick += 1) {
    for (const member of members) cluster.step(member, { kind: "tick" });
    // Closes views that their receivers don't read, because their logs already start later.
    if (tick === CLOSE_VIEWS_AT_TICK)
      for (const member of members) cluster.guard(member, () => member.closeAllViews());
    drain(cluster, members);
    const leader = findLeader();
    if (leader === undefined || proposed !== undefined || tick < PROPOSE_AT_TICK) continue;
    proposed = cluster.operator.proposeTo(leader);
  }
  const last = cluster.checker.lastCommitted;
  return last !== undefined && Buffer.from(last.data).toString() === proposed ? findLeader() : undefined;
}

function drain(cluster: SettlingCluster, members: readonly SimulatedMember[], isDone?: () => boolean): void {
  for (let round = 0; round < ROUNDS_MAX && !cluster.failed; round += 1) {
    if (isDone?.() === true) return;
    const messages = cluster.network.takeAll();
    messages.forEach((message) => cluster.arrive(message));
    let worked = cluster.witness?.drain() === true || messages.length > 0;
    for (const member of members) while (workOnce(cluster, member)) worked = true;
    if (!worked) return;
  }
  if (!cluster.failed)
    cluster.checker.recordViolation("liveness", "members of a healthy cluster send messages forever");
}

function workOnce(cluster: SettlingCluster, member: SimulatedMember): boolean {
  if (!member.hasWork) return false;
  let done = false;
  cluster.guard(member, () => {
    done =
      member.completeWrite() ||
      member.completeFetch() ||
      member.completeApply() ||
      cluster.snapshotWork(member, true);
  });
  return done && !cluster.failed;
}

/** Checks that every member in the leader's configuration has caught up. Other members may be behind. */
function expectAgreement(cluster: SettlingCluster, leader: SimulatedMember): void {
  const { checker } = cluster;
  const { configuration } = leader.raft.status();
  if (isJoint(configuration)) checker.recordViolation("liveness", "a joint configuration is never left");
  const last = checker.lastCommitted;
  for (const member of cluster.members) {
    if (!membersOf(configuration).includes(member.id)) continue;
    const label = `${nameOf(member.id)} of ${describeConfiguration(configuration)}`;
    if (checker.logOf(member.id).at(-1)?.chain !== last?.chain)
      checker.recordViolation("liveness", `${label} has another log after all faults have ended`);
    if (member.raft.status().applied !== last?.index)
      checker.recordViolation("liveness", `${label} has not applied everything`);
  }
}

function idsOf(members: readonly SimulatedMember[]): SimulatedMember["id"][] {
  return members.map(({ id }) => id);
}

function namesOf(members: readonly SimulatedMember[]): string {
  return members.map(({ id }) => nameOf(id)).join(",");
}
