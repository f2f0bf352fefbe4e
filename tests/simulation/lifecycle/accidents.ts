import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { ACTIVE_RECORD } from "@quorate/lifecycle";
import { doctor, mayUpdate } from "./commands";
import { takeBackup, hasCopy, listQuarantined, withDataQuarantined } from "./copies";
import { copyDisk, emptyDisk, firstEntry, type Disk } from "./data";
import {
  addedFlags,
  CLUSTER,
  contactFlags,
  FLAGS_CLUSTER_ID,
  forcingFlags,
  nodeFlags,
  onSharedBrokers,
} from "./flags";
import { checkLosses } from "./loss-check";
import type { Machine } from "./machine";
import { keepSide, recover, useAnyCopy } from "./recover";
import { SlowRecoveries } from "./slow-recoveries";
import { Staging } from "./staging";
import type { World } from "./world";

const MACHINES_MAX = 7;
const ROLLBACK_TERMS = 40;
const COMMON_ACCIDENTS = ["start", "start", "kill", "repair"] as const;
const COMMON_ACCIDENTS_WITH_SLOW_RECOVERY = [
  ...COMMON_ACCIDENTS,
  "kill",
  "recover",
  "recover",
  "recoverAndStartOthers",
] as const;
/**
 * For some accidents, one that often follows it. These pairs are harmful, and would be rare by chance alone.
 */
const FOLLOW_UPS = {
  cutOffLeader: "panic",
  wipe: "lose",
  swapVolumes: "wipe",
  recoverAndStartOthers: "restartAll",
  recover: "backUpAndLose",
  backUpAndLose: "recover",
} as const;

/**
 * Injects faults and operator mistakes. Each seed has its own few kinds, so that rare ones often coincide.
 */
export class Accidents {
  readonly #kinds: readonly (keyof Accidents["all"])[];
  readonly #snapshots = new Map<Machine, Disk>();
  readonly #unmounted = new Map<Machine, Disk>();
  readonly #clones = new Set<Machine>();
  readonly #recoveries: SlowRecoveries;
  #staging: Staging | undefined;
  #followUp: keyof Accidents["all"] | undefined;

  constructor(private readonly world: World) {
    const { prng } = world;
    const kinds = Object.keys(this.all) as (keyof Accidents["all"])[];
    const always = world.hasSlowRecovery ? COMMON_ACCIDENTS_WITH_SLOW_RECOVERY : COMMON_ACCIDENTS;
    this.#kinds = [...always, ...kinds.filter(() => randomChance(prng, 0.35))];
    this.#recoveries = new SlowRecoveries(world);
    // Such a cluster was taken over from etcd, and a restore brings its id back.
    if (randomChance(prng, 0.3)) this.#restore(world.machines);
  }

  injectNext(): void {
    const { world } = this;
    const kind = this.#followUp ?? randomPick(world.prng, this.#kinds);
    const machine = randomPick(world.prng, this.machines);
    this.#followUp =
      kind in FOLLOW_UPS && randomChance(world.prng, 0.5)
        ? FOLLOW_UPS[kind as keyof typeof FOLLOW_UPS]
        : undefined;
    world.recordEvent(`ACCIDENT ${kind} at ${machine.name}`);
    if (!this.#snapshots.has(machine) || randomChance(world.prng, 0.2))
      this.#snapshots.set(machine, copyDisk(machine.disk));
    world.nodes.forEach(mayUpdate);
    checkLosses([
      ...this.machines.filter(hasCopy),
      ...listQuarantined(machine),
      ...(world.backup ? [world.backup] : []),
    ]);
    this.all[kind](machine);
    for (const node of world.nodes) if (node.isStalled && node.leader) doctor(node.leader);
  }

  /** Whether a copy of a whole cluster runs, which needs some time to meet its original. */
  get hasStaging(): boolean {
    return this.#staging !== undefined;
  }

  async tick(): Promise<void> {
    await this.world.tick();
    this.#staging?.tick();
    this.#recoveries.tick();
  }

  /**
   * Ends all faults: the network, the stores and the volumes come back, hanging disks go on, and clones are
   * thrown away.
   */
  end(): void {
    const { world } = this;
    this.#recoveries.end();
    world.network.repair();
    world.interruptsUntil = 0;
    world.witnessStore.faults.clear();
    for (const machine of this.#unmounted.keys()) this.#mount(machine);
    for (const clone of [...this.#clones, ...(this.#staging?.machines ?? [])]) world.lose(clone);
    for (const node of world.nodes) node.isStalled = false;
    for (const { host } of world.machines) if (host !== undefined) host.changesLeft = Infinity;
    for (const machine of world.machines) machine.start();
  }

  private readonly all = {
    start: () => {
      for (const machine of this.world.machines) if (randomChance(this.world.prng, 0.7)) machine.start();
    },
    kill: (machine: Machine) => machine.end(),
    restart: (machine: Machine) => machine.restart(),
    killBetweenSteps: (machine: Machine) => {
      if (machine.node !== undefined || machine.host === undefined) machine.restart();
      machine.host!.changesLeft = randomInteger(this.world.prng, 1, 6);
    },
    killAll: () => {
      for (const machine of this.world.machines) machine.end();
    },
    lose: (machine: Machine) => {
      if (this.machines.length > 1) this.world.lose(machine);
    },
    wipe: (machine: Machine) => this.#swap(machine, emptyDisk()),
    wipeNewest: () => this.#swap(this.machines.at(-1)!, emptyDisk()),
    unmount: (machine: Machine) => {
      if (this.#unmounted.has(machine)) return this.#mount(machine);
      this.#unmounted.set(machine, machine.disk);
      this.#swap(machine, emptyDisk());
    },
    rollBack: (machine: Machine) => this.#swap(machine, this.#copyAsRollback(this.#snapshots.get(machine)!)),
    // The images of the machines are from different moments, and not all machines start at once.
    rollBackAll: () => {
      this.world.termOffset -= ROLLBACK_TERMS;
      for (const machine of this.machines) {
        this.#swap(machine, this.#copyAsRollback(this.#snapshots.get(machine) ?? machine.disk));
        if (randomChance(this.world.prng, 0.3)) machine.end();
      }
    },
    swapVolumes: (machine: Machine) => {
      const other = machine.node?.peers()[0]?.machine as Machine | undefined;
      if (other === undefined || this.world.isSeparateNode || !this.machines.includes(other)) return;
      const ownDisk = machine.disk;
      const otherDisk = other.disk;
      this.#swap(machine, otherDisk);
      this.#swap(other, ownDisk);
    },
    copyForStaging: (machine: Machine) => {
      if (this.#staging === undefined) this.#staging = Staging.of(this.world, machine);
      else this.#staging.disturb();
    },
    clone: (machine: Machine) => {
      if (machine.disk.data === undefined || this.#clones.size > 0) return;
      const clone = this.world.addMachine(machine.flags);
      this.#clones.add(clone);
      this.#swap(clone, this.#copyAsRollback(machine.disk));
    },
    damage: (machine: Machine) => {
      const { disk, node } = machine;
      if (node === undefined || node.membership.configuration.incoming.length < 2) return;
      const part = randomPick(this.world.prng, ["log", "state"] as const);
      const explanation = "its data are corrupt, and must be replaced; --auto-heal does that by itself.";
      disk.corruption = { part, why: "damage", explanation, isOnlyCopy: false, memberId: node.id };
      machine.restart();
    },
    stall: ({ node }: Machine) => void (node && (node.isStalled = !node.isStalled)),
    cutOff: (machine: Machine) => {
      const { network, machines, prng } = this.world;
      const isOneWay = randomChance(prng, 0.3);
      const side = machines.filter((other) => other === machine || randomChance(prng, 0.2));
      for (const inside of side)
        for (const outside of machines.filter((other) => !side.includes(other))) {
          network.block(outside, inside);
          if (!isOneWay) network.block(inside, outside);
        }
    },
    // The others elect a leader, while this one still appends entries.
    cutOffLeader: () => {
      const { network, machines, leaders } = this.world;
      for (const { machine } of leaders.slice(0, 1)) network.separate([machine], machines);
    },
    cutBroker: (machine: Machine) => this.world.network.cutBroker(machine, this.world.now),
    cutDirect: (machine: Machine) => this.world.network.cutDirect(machine),
    update: (machine: Machine) => {
      if (machine.node !== undefined && mayUpdate(machine.node)) machine.restart();
    },
    restartGateway: () => void (this.world.isSeparateNode && this.world.gateways.restart()),
    // As the manual says, a raft-node that has run gets `--initial-cluster-state existing`.
    sayExisting: (machine: Machine) => {
      if (this.world.isSeparateNode && machine.node)
        machine.flags = { ...machine.flags, whenEmpty: this.world.hasIdsInFlags ? "lost" : "added" };
    },
    // The operator stops a member that has no leader, loses the leader, and recovers the stopped one.
    panic: (machine: Machine) => {
      const { world } = this;
      const stopped = this.machines.find(({ node }) => node && !node.leader) ?? machine;
      stopped.end();
      for (const other of this.machines) if (other.node?.isLeader === true) world.lose(other);
      world.network.repair();
      this.all.recover(stopped);
    },
    repair: () => this.world.network.repair(),
    join: (machine: Machine) => this.#join(machine),
    joinOnAddress: (machine: Machine) => {
      const other = this.machines.find((candidate) => candidate !== machine);
      if (other === undefined || this.world.isSeparateNode) return;
      this.world.lose(machine);
      this.#join(other, machine.url);
    },
    add: ({ node }: Machine) => {
      const { world } = this;
      if (node?.leader === undefined || world.machines.length >= MACHINES_MAX) return;
      const id = world.nextId();
      const machine = world.addMachine(addedFlags(id, node));
      const member = { id, name: "", peerUrls: [machine.url], clientUrls: [] };
      if (node.leader.command({ kind: "add", member, role: "voter", learnersMax: 1 })) machine.start();
      else world.lose(machine);
    },
    remove: (machine: Machine) => {
      const { node } = machine;
      if (node?.leader?.command({ kind: "remove", id: node.id }) === true) this.all.lose(machine);
    },
    recover: (machine: Machine) => {
      const { world } = this;
      const options = randomChance(world.prng, 0.3) ? useAnyCopy(machine) : {};
      if (world.hasSlowRecovery) this.#recoveries.start(machine, options);
      else recover(machine, options);
      if (randomChance(world.prng, 0.3)) world.interruptsUntil = world.now + 10_000;
    },
    keep: (machine: Machine) => void keepSide(machine),
    force: (machine: Machine) => {
      if (!hasCopy(machine)) return;
      const { flags } = machine;
      machine.flags = {
        ...flags,
        ...(flags.forceNewCluster ? { forceNewCluster: false } : forcingFlags(machine)),
      };
      machine.restart();
    },
    // The operator recovers one member, thinks again, and restores a snapshot on the others.
    recoverAndRestore: (machine: Machine) => {
      this.all.killAll();
      this.all.recover(machine);
      this.#restore(this.world.machines.filter((other) => other !== machine));
    },
    // The former members serve again before the recovered member is started.
    recoverAndStartOthers: (machine: Machine) => {
      this.all.killAll();
      this.all.recover(machine);
      for (const other of this.world.machines)
        if ((other.disk.stagedRestore ?? other.disk.inPlaceIntent) === undefined) other.start();
    },
    backUp: () => {
      const leader = this.machines.findLast(({ node }) => node?.isLeader)?.node;
      if (leader !== undefined && !this.world.isSeparateNode) this.world.backup = takeBackup(leader);
    },
    // The recovered cluster is backed up and lost.
    backUpAndLose: () => {
      this.all.backUp();
      for (const machine of this.machines) if (machine.node?.lineage.ancestors.length) this.all.lose(machine);
    },
    compact: () => {
      for (const { data } of this.world.nodes) if (data.commit > 0) data.compacted = data.commit;
    },
    restartAll: () => {
      for (const machine of this.world.machines) machine.restart();
    },
    restore: () => {
      const { world } = this;
      this.#restore(world.machines.filter(() => randomChance(world.prng, 0.8)));
    },
  };

  /** The copies for staging have accidents of their own. */
  get machines(): Machine[] {
    return this.world.machines.filter((machine) => this.#staging?.machines.includes(machine) !== true);
  }

  #swap(machine: Machine, disk: Disk): void {
    machine.end();
    machine.disk = disk;
    machine.start();
  }

  /** Mounts a machine's volume again. A process that still waits notices the volume by itself. */
  #mount(machine: Machine): void {
    const disk = this.#unmounted.get(machine)!;
    this.#unmounted.delete(machine);
    // Two disks have run under one id, which is as bad as one that goes back in time.
    const { origin, memberId } = machine.disk.data ?? {};
    if (origin !== undefined && memberId === disk.data?.memberId) origin.hasRaftGuarantees = false;
    const restored = disk.etcd?.data;
    if (restored?.origin!.voters.has(restored.memberId)) restored.origin!.hasRaftGuarantees = false;
    if (machine.node === undefined && machine.disk.etcd === undefined) machine.disk = disk;
    else this.#swap(machine, disk);
  }

  #copyAsRollback(disk: Disk): Disk {
    for (const origin of this.world.origins) origin.hasRaftGuarantees = false;
    this.world.hasCopiedEmptyDisk ||= disk.data === undefined && disk.record.directoryId !== undefined;
    return copyDisk({ ...disk, stagedRestore: undefined });
  }

  #join(contact: Machine, address?: string): void {
    const { world } = this;
    if (!world.autoHeal || world.hasIdsInFlags || world.machines.length >= MACHINES_MAX) return;
    const requestedRole = randomPick(world.prng, ["voter", "voter", "spare"] as const);
    world.addMachine({ mustJoin: true, requestedRole, ...contactFlags(contact) }, address).start();
  }

  /**
   * `etcdutl snapshot restore` on these initial members, or `quorate restore` for raft-nodes. It needs a
   * majority of them.
   */
  #restore(machines: readonly Machine[]): void {
    const { world } = this;
    const members = world.membersOf(world.initialMembers);
    const restored = members.flatMap((member) => {
      const machine = machines.find(({ name, url }) => name === member.name && url === member.peerUrls[0]);
      return machine === undefined ? [] : [{ member, machine }];
    });
    if (restored.length * 2 <= members.length) return;
    const clusterId = FLAGS_CLUSTER_ID;
    const initialData = { origin: world.newOrigin("restored"), log: [firstEntry(clusterId, members)] };
    const nonce = Number(world.nextId());
    for (const { member, machine } of restored) {
      const ids = { memberId: member.id, clusterId };
      const peers = members.filter((other) => other !== member).flatMap(({ peerUrls }) => peerUrls);
      const data = { ...ids, ...initialData, term: 1, commit: 1, starts: 0 };
      this.#unmounted.delete(machine);
      machine.flags = {
        ...machine.flags,
        ...(world.isSeparateNode && (world.hasIdsInFlags ? nodeFlags(member.id) : onSharedBrokers(CLUSTER))),
        forceNewCluster: false,
      };
      this.#swap(
        machine,
        world.isSeparateNode
          ? {
              record: {
                ...ACTIVE_RECORD,
                lineage: { clusterId, mark: nonce, ancestors: [], restoredIndex: 1 },
              },
              data,
            }
          : {
              ...emptyDisk(),
              quarantined: withDataQuarantined(machine.disk),
              etcd: { member: { ...ids, cluster: CLUSTER, peers }, mark: nonce, data },
            },
      );
    }
  }
}
