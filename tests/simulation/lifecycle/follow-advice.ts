import { hexId, randomPick } from "@quorate/base";
import {
  remedyForOtherCluster,
  type AdmissionRefusal,
  type LeaderRefusal,
  type Remedy,
} from "@quorate/lifecycle";
import { compareLogEnds } from "@quorate/lineage";
import { roleOfLearnerFlag } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import { isLearner } from "@quorate/state-machine";
import { doctor } from "./commands";
import { hasCopy } from "./copies";
import { emptyDisk, endOf, lastEntry } from "./data";
import { addedFlags, contactFlags, forcingFlags, nodeFlags, onSharedBrokers } from "./flags";
import type { ExitReason, Machine } from "./machine";
import type { Node, NodeMachine } from "./node";
import { keepSide, recover } from "./recover";
import { checkOneSideServes, checkReadiness } from "./rules";
import { failOver } from "./sites";
import { check } from "./violation";
import type { World } from "./world";

/**
 * A cluster has settled after this time without a change. It is longer than any wait of healing, of `--join`,
 * or before a report.
 */
const QUIET_MS = 24_000;
const SETTLE_MS_MAX = 300_000;
/**
 * A start with other flags or on an emptied directory counts as a command, as does each `member` command and
 * `recover`.
 */
const COMMANDS_PER_MEMBER = 3;
/**
 * How much advice one member may need. Adding a member by hand takes three commands, so one member may take
 * more commands if others take fewer. But its advice must not go on and on.
 */
const ADVICE_MAX = 3;

/** What the log of a machine, or `doctor` there, tells the operator. */
interface Advice {
  readonly machine: Machine;
  /** The kind "ending" stands for an exit of the process that has its advice only in its message. */
  readonly remedy: Remedy | { readonly kind: "ending"; readonly ending: ExitReason };
}

/** What the operator has done for one member. */
interface OperatorAction {
  readonly member: string;
  readonly commands: number;
}

/**
 * The operator does what the product says, and nothing else, until every machine serves and no problem is
 * left.
 */
export async function followAdvice(world: World): Promise<void> {
  const actions: OperatorAction[] = [];
  // An added machine that is lost for good takes one command, which removes it.
  const lost = world.lostNames.filter(
    (name) => !world.initialMembers.some((initialMember) => initialMember.name === name),
  ).length;
  // So does a lost initial member. The bound allows three for each initial member already, but an added
  // machine in its place may need all of those.
  const remainingInitialMembers = world.initialMembers.filter(({ name }) =>
    world.machines.some((machine) => machine.name === name),
  ).length;
  const replaced = Math.min(world.initialMembers.length, world.machines.length) - remainingInitialMembers;
  const commandsMax =
    COMMANDS_PER_MEMBER * Math.max(world.machines.length, world.initialMembers.length) + lost + replaced;
  for (;;) {
    await settle(world);
    // A supervisor starts a process again that has ended, and its refusal may be out of date.
    if (world.machines.some(({ host }) => host === undefined)) {
      for (const machine of world.machines) machine.start();
      await settle(world);
    }
    if (!world.machines.some(hasCopy)) return;
    checkReadiness(world.nodes);
    checkOneSideServes(world.nodes);
    const advice = world.machines.flatMap(collectAdvice);
    if (advice.length === 0 && world.machines.every(({ node }) => node?.leader)) return checkGateway(world);
    const first = randomPick(world.prng, [...advice.keys(), 0]);
    let action: OperatorAction | undefined;
    // Doctor names two clusters first, because all work on the one that doesn't stay is in vain.
    const choices = advice.filter(({ remedy }) => ["choose-cluster", "keep-side"].includes(remedy.kind));
    for (const candidate of [...choices, ...advice.slice(first), ...advice.slice(0, first)]) {
      action = follow(candidate, world);
      if (action === undefined) continue;
      world.recordEvent(`ADVICE at ${candidate.machine.name}, followed for ${action.member}:`, {
        remedy: candidate.remedy,
      });
      break;
    }
    check(action !== undefined, () => `no advice helps: ${world.machines.map(describeMachine).join("; ")}`);
    const { member } = action;
    actions.push(action);
    const commands = actions.reduce((sum, earlier) => sum + earlier.commands, 0);
    check(commands <= commandsMax, () => `the operator needs more than ${commandsMax} commands`);
    check(
      actions.filter((earlier) => earlier.member === member).length <= ADVICE_MAX,
      () => `${member} needs too much advice`,
    );
  }
}

/**
 * Checks that a separate gateway serves the cluster that is left, at the latest after the restart that its
 * log advises.
 */
async function checkGateway(world: World): Promise<void> {
  check(!world.gateways.missesLeader, () => "the gateway keeps to a term that the cluster has not reached");
  if (world.gateways.areServing) return;
  world.gateways.restart(world.machines[0]!.flags.cluster);
  await settle(world);
  check(world.gateways.areServing, () => "the gateway serves no cluster");
}

async function settle(world: World): Promise<void> {
  const { now: since } = world;
  while (world.now - Math.max(since, world.changedAt) < QUIET_MS) {
    check(world.now - since < SETTLE_MS_MAX, () => "the members never come to rest");
    await world.tick();
  }
}

function collectAdvice(machine: Machine): Advice[] {
  const { node, wait, exitReason: ending } = machine;
  const remedies: (Advice["remedy"] | undefined)[] = node
    ? doctor(node).map(({ action }) => action)
    : [
        ending
          ? (machine.describe(ending).remedy ?? {
              kind: "ending",
              ending,
            })
          : wait?.remedy,
      ];
  // A member without a leader says so in its log, also before it knows the members.
  if (node && !node.leader && !node.isFenced) remedies.push({ kind: "restore-majority" });
  if (machine.otherCluster) remedies.push(remedyForOtherCluster(machine.otherCluster));
  return remedies.flatMap((remedy) => (remedy === undefined ? [] : [{ machine, remedy }]));
}

/**
 * Follows one piece of advice.
 *
 * @returns `undefined` if, by its own conditions, the advice doesn't apply now.
 */
function follow({ machine, remedy }: Advice, world: World): OperatorAction | undefined {
  switch (remedy.kind) {
    case "ending":
      return followEnding(machine, remedy.ending, world);
    case "start":
      // The attempt to follow other advice may have stopped this member.
      return machine.node && removeLost(machine.node, remedy.members);
    case "restore-majority":
      return restoreMajority(machine, remedy.standbySite, world);
    case "keep-side":
      return keepSide(machine) === undefined
        ? { member: `the side of ${machine.name}`, commands: 1 }
        : undefined;
    case "replace-member":
      return startWith(machine, { autoHeal: true });
    case "add-member":
      return addMember(machine, world.leaders[0]);
    case "choose-cluster":
      return chooseCluster(world);
    case "choose-data":
      // The advice shows how much each side has, and nobody gives up the only data.
      if (!world.machines.some((other) => other !== machine && hasCopy(other)))
        return startWith(machine, forcingFlags(machine));
      return rejoinEmpty(machine, world.leaders[0] ?? world.nodes[0]);
    // Data of the cluster live, so it must not begin empty.
    case "start-founders":
      return joinAt(machine, world.leaders[0]);
    case "await-cancel":
    case "choose-restore":
    case "start-after-restore":
    case "separate-copy":
    case "read-kept-writes":
      return undefined;
  }
}

/**
 * Removes a lost member. All machines that exist have been started, so of the advice only "if it won't come,
 * remove it" is left.
 */
function removeLost(queried: Node, names: readonly string[]): OperatorAction | undefined {
  const { leader, membership, machine } = queried;
  // After a swap of volumes, two members may share a name. The command in the advice has the id of the
  // unresponsive one.
  const responsiveIds = [queried, ...queried.peers()].map(({ id }) => id);
  const stopped = machine.world.machines.filter(({ node }) => node === undefined);
  const lost = membership.members.find(
    ({ id, name, peerUrls }) =>
      names.includes(name || `member ${hexId(id)}`) &&
      !responsiveIds.includes(id) &&
      // A machine whose start has failed has better advice in its log. After a swap of volumes, only its name
      // leads there.
      !stopped.some(
        ({ url, flags, disk }) => url === peerUrls[0] || (flags.name === name && disk.data?.memberId === id),
      ),
  );
  return lost && leader?.command({ kind: "remove", id: lost.id })
    ? { member: `member ${lost.id}`, commands: 1 }
    : undefined;
}

function restoreMajority(
  machine: Machine,
  standbySite: string | undefined,
  world: World,
): OperatorAction | undefined {
  // If no copy of its own cluster lives, the other members are whichever run.
  const origin = world.machines
    .filter(hasCopy)
    .map(({ disk }) => disk.data!.origin)
    .find((candidate) => candidate === machine.disk.data?.origin);
  const isOwn = (other: NodeMachine): boolean => origin === undefined || other.disk.data?.origin === origin;
  // The operator knows of a cluster that was forced under a new name.
  const leader = world.leaders.find(
    (candidate) => isOwn(candidate.machine) || candidate.machine.flags.cluster !== machine.flags.cluster,
  );
  if (leader !== undefined) return rejoinEmpty(machine, leader);
  const survivors = world.machines.filter((other) => hasCopy(other) && isOwn(other));
  if (survivors.length === 0) return undefined;
  // "Members that hang must be stopped first": a removed one waits for a voter that has forgotten the
  // removal.
  for (const other of survivors) if (other.node?.membership.removed.includes(other.node.id)) other.end();
  // So does one whose disk has gone back to before a switch gave it its vote.
  for (const other of world.hasSites ? survivors : [])
    if (
      other.node?.data.origin?.hasRaftGuarantees === false &&
      isLearner(other.node.membership, other.node.id)
    )
      other.end();
  const source = standbySite === undefined ? undefined : failOver(world, standbySite, machine.node);
  if (source !== undefined) return { member: source.name, commands: 1 };
  const first = randomPick(world.prng, survivors);
  if (recover(first) === "split-brain") return undefined;
  const tryEach = (): Machine | undefined =>
    [first, ...survivors].find((other) => recover(other) === undefined);
  let chosen = tryEach();
  // Voters whose disks have gone back to before a change of the voters hang too, because `recover` counts
  // them by the newest list.
  if (chosen === undefined && origin?.hasRaftGuarantees === false) {
    for (const other of withOlderVoters(survivors)) other.end();
    chosen = tryEach();
  }
  check(chosen !== undefined, () => `recover is advised, and refuses: ${recover(first)}`);
  for (const other of world.machines) other.start();
  return { member: chosen.name, commands: 1 };
}

/** Returns the machines whose logs end with other voters than the newest log among them. */
function withOlderVoters(machines: readonly Machine[]): Machine[] {
  const votersAt = ({ disk }: Machine): string =>
    lastEntry(disk.data!).membership.configuration.incoming.join();
  const [newest] = machines.toSorted((a, b) => compareLogEnds(endOf(b.disk.data!), endOf(a.disk.data!)));
  return machines.filter((machine) => votersAt(machine) !== votersAt(newest!));
}

function followEnding(machine: Machine, ending: ExitReason, world: World): OperatorAction | undefined {
  const [leader] = world.leaders;
  switch (ending.kind) {
    case "removed":
      return world.nodes.length === 0
        ? startWith(machine, forcingFlags(machine))
        : rejoinEmpty(machine, leader);
    case "id-in-use":
      return rejoinEmpty(machine, leader);
    case "other-member": {
      const { memberId, clusterId } = machine.disk.data!;
      return startWith(machine, nodeFlags(memberId, clusterId, machine.disk.record.lineage));
    }
    case "other-cluster-name":
      return world.isSeparateNode
        ? startWith(machine, { ...onSharedBrokers(ending.stored), forceNewCluster: false })
        : undefined;
    case "join-unanswered":
    case "brokers-unanswered":
      return joinAt(machine, leader);
    case "corrupt":
    case "force-needs-whole-data":
    case "force-needs-data":
    case "empty-but-existing":
      return startWith(machine, { autoHeal: true, forceNewCluster: false });
    case "move-unlisted":
    case "move-unconfirmed":
      return startWith(machine, { movedFrom: ending.from[0] });
    case "name-in-use":
      return rename(machine);
    case "rejoin-refused":
      return removeUnnamed(refusalCause(ending), leader) ?? rejoinEmpty(machine, leader);
    case "admission-refused":
    case "healing-refused":
      return followLeader(machine, refusalCause(ending), world);
    default:
      return undefined;
  }
}

function refusalCause({ verdict }: { readonly verdict: LeaderRefusal }): AdmissionRefusal | undefined {
  return verdict.kind === "refused" ? verdict.cause : undefined;
}

function followLeader(
  machine: Machine,
  cause: AdmissionRefusal | undefined,
  world: World,
): OperatorAction | undefined {
  const [leader] = world.leaders;
  switch (cause?.kind) {
    case "unnamed":
    case "unknown-name":
    case "removed-by-person":
      return removeUnnamed(cause, leader) ?? rejoinEmpty(machine, leader);
    case "needs-auto-heal":
      if (leader !== undefined) machine.disk = emptyDisk();
      return addMember(machine, leader);
    case "name-taken":
      return rename(machine);
    case "url-outdated": {
      const { id, runsAt: peerUrls } = cause.first;
      const isUpdated = leader?.command({ kind: "update", id: id as MemberId, peerUrls });
      return isUpdated === true ? { member: `member ${hexId(id)}`, commands: 1 } : undefined;
    }
    case "url-taken":
      return freeAddress(machine, cause, world);
    default:
      return undefined;
  }
}

function removeUnnamed(
  cause: AdmissionRefusal | undefined,
  leader: Node | undefined,
): OperatorAction | undefined {
  if (cause?.kind !== "unnamed") return undefined;
  const id = cause.listed.id as MemberId;
  return leader?.command({ kind: "remove", id }) ? { member: `member ${hexId(id)}`, commands: 1 } : undefined;
}

function rename(machine: Machine): OperatorAction {
  return startWith(machine, { name: `${machine.name}-b` });
}

/**
 * Removes the member that is listed at this machine's address if it is gone, or else gives the machine
 * another address.
 */
function freeAddress(
  machine: Machine,
  { holder: { id }, isUnresponsive: isSilent }: Extract<AdmissionRefusal, { kind: "url-taken" }>,
  world: World,
): OperatorAction {
  const [leader] = world.leaders;
  const isGone = isSilent && !world.machines.some(({ disk }) => disk.data?.memberId === id);
  if (isGone && leader?.command({ kind: "remove", id: id as MemberId }))
    return { member: `member ${id}`, commands: 1 };
  const isDisplaced = ({ id, machine: { url } }: Node): boolean =>
    url !== machine.url &&
    leader!.membership.members.some((member) => member.id === id && member.peerUrls[0] === machine.url);
  check(
    world.leaders.length !== 1 || !leader!.acknowledging().some(isDisplaced),
    () => `${machine.name} is sent away from an address that nobody else has`,
  );
  const movedFrom = machine.url;
  machine.url += "-b";
  return startWith(machine, { peerUrls: [machine.url], movedFrom });
}

function joinAt(machine: Machine, member: Node | undefined, isAlone = true): OperatorAction | undefined {
  if (machine.world.hasIdsInFlags) return member && joinAsNode(machine, member, isAlone);
  const requestedRole = machine.flags.requestedRole === "spare" ? "spare" : "voter";
  return (
    member &&
    startWith(machine, { mustJoin: true, requestedRole, autoHeal: true, ...contactFlags(member.machine) })
  );
}

function joinAsNode(machine: Machine, member: Node, isAlone: boolean): OperatorAction | undefined {
  const listed = member.membership.members.find(
    ({ name, peerUrls }) => name === machine.name || peerUrls[0] === machine.url,
  );
  if (listed === undefined) return addMember(machine, member.leader, isAlone);
  return startWith(machine, { ...addedFlags(listed.id, member), autoHeal: true });
}

/**
 * `member add`, a start with the flags that it prints, and `member promote`, all in one.
 *
 * @param mayVote A single new member of a whole cluster may be added as a voter, which needs no promotion.
 */
function addMember(machine: Machine, leader: Node | undefined, mayVote = false): OperatorAction | undefined {
  const { world, url } = machine;
  if (leader === undefined) return undefined;
  const learner = !mayVote || leader.acknowledging().length < leader.membership.members.length;
  const member = { id: world.nextId(), name: "", peerUrls: [url], clientUrls: [] };
  const standing = learner && ({ standing: "joining" } as const);
  if (
    !leader.command({
      kind: "add",
      member: { ...member, ...standing },
      role: roleOfLearnerFlag(learner),
      learnersMax: 8,
    })
  )
    return undefined;
  return { ...startWith(machine, addedFlags(member.id, leader)), commands: learner ? 3 : 2 };
}

function chooseCluster(world: World): OperatorAction | undefined {
  const { leaders, nodes, machines, prng } = world;
  const candidates = leaders.length > 0 ? leaders : nodes.filter(({ data }) => data.origin);
  if (candidates.length === 0) return undefined;
  const staying = randomPick(prng, candidates);
  const others = machines.filter(
    // A raft-node whose flags name the other cluster belongs to it, also if it has no data.
    ({ disk, wait }) =>
      (disk.record.identity ??
        disk.data ??
        (world.hasIdsInFlags && wait?.remedy?.kind === "choose-cluster")) &&
      disk.data?.origin !== staying.data.origin,
  );
  const actions = others.flatMap((machine) => rejoinEmpty(machine, staying, others.length === 1) ?? []);
  return actions[0] && { ...actions[0], commands: actions.reduce((sum, { commands }) => sum + commands, 0) };
}

/** Moves the data directory away, and starts the machine as a new member beside `member`. */
function rejoinEmpty(machine: Machine, member: Node | undefined, isAlone = true): OperatorAction | undefined {
  if (member === undefined) return undefined;
  machine.end();
  machine.disk = emptyDisk();
  machine.flags = { ...machine.flags, forceNewCluster: false };
  const mayJoin = machine.world.hasIdsInFlags || member.machine.flags.autoHeal || !member.leader;
  return (
    (mayJoin ? undefined : addMember(machine, member.leader, isAlone)) ?? joinAt(machine, member, isAlone)
  );
}

function startWith(machine: Machine, flags: Partial<Machine["flags"]>): OperatorAction {
  machine.flags = { ...machine.flags, ...flags };
  machine.restart();
  return { member: machine.name, commands: 1 };
}

function describeMachine(machine: Machine): string {
  const { name, node, wait, exitReason: ending } = machine;
  if (node) return `${name} runs in ${node.data.origin?.name} ${node.leader ? "with" : "without"} a leader`;
  return `${name}: ${(ending ? machine.describe(ending) : wait)?.text ?? "says nothing"}`;
}
